//go:build integration

package upgrades

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
)

// failRepointing has the leader fail to write pgBackRest's configuration, after pg_upgrade.
func failRepointing(t *testing.T, u *upgradelab.Upgrade) {
	const config = "/etc/pgbackrest/pgbackrest.conf"
	w, leader := u.StartWriting(t, "repointed"), u.Leader(t)
	harness.Exec(t, leader, "mount", "--bind", config, config) // no file can take its place
	r := u.Run(t).WantOutput(t, "failed and was rolled back to PostgreSQL "+u.From+" with no data loss: "+leader.Name+": ")
	harness.Exec(t, leader, "umount", config)
	if r.Code == 0 {
		t.Fatal("pgBackRest's step failed, and the run did not")
	}
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "failed upgrade", 2*time.Minute)
	checkServing(t, u, u.From, "1000")
}

// checkLagRefused has a replica, for which no commit waits, stop replaying and then receiving.
func checkLagRefused(t *testing.T, u *upgradelab.Upgrade) {
	leader := u.Leader(t)
	lags := u.Host(harness.SQL(t, leader, "SELECT application_name FROM pg_stat_replication ORDER BY sync_state = "+
		"'sync' LIMIT 1"))
	segments := func(n int) {
		for range n {
			harness.SQL(t, leader, "SELECT pg_logical_emit_message(false, 'lag', ''), pg_switch_wal()")
		}
	}
	// Paused, it holds no lock when it stops. A pause alone would not last: Patroni ends it.
	replayer := harness.SQL(t, lags,
		"SELECT pid FROM pg_stat_activity, pg_wal_replay_pause(), pg_sleep(0.2) WHERE backend_type = 'startup'")
	harness.Exec(t, lags, "sh", "-c", "kill -STOP $0", replayer)
	segments(6)
	awaitRefusal(t, u, "of WAL to replay")
	harness.Exec(t, lags, "sh", "-c", "kill -CONT $0", replayer)
	harness.SQL(t, lags, "SELECT pg_wal_replay_resume()")

	receiver := harness.SQL(t, lags, "SELECT pid FROM pg_stat_wal_receiver")
	harness.Exec(t, lags, "sh", "-c", "kill -STOP $0", receiver)
	segments(2)
	awaitRefusal(t, u, lags.Name+" has a lag")
	harness.Exec(t, lags, "sh", "-c", "kill -CONT $0", receiver)
	u.AwaitMembers(t, time.Minute)
}

// awaitRefusal checks that an upgrade is refused, once the members have noticed the reason.
func awaitRefusal(t *testing.T, u *upgradelab.Upgrade, why string) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, func(context.Context) error {
		if r := u.Run(t, "--check"); !strings.Contains(r.Stdout, why) {
			return fmt.Errorf("exit %d without %q", r.Code, why)
		}
		return nil
	})
	u.Run(t).Want(t, harness.ExitRefused).WantOutput(t, why)
}

// checkOpenRestoreRefused gives etcd the journal of a restore.
func checkOpenRestoreRefused(t *testing.T, u *upgradelab.Upgrade) {
	const open = `{"journal":{"procedure":"restore","step":"prepare","what":"the cluster is being restored"}}`
	key := "/pgrun/" + u.ClusterName + "/restore"
	harness.Etcdctl(t, u.Host("db1"), "put", key, open)
	u.Run(t).Want(t, harness.ExitRefused).WantOutput(t, "run restore.yml again")
	if got := harness.Etcdctl(t, u.Host("db1"), "get", "--print-value-only", key); strings.TrimSpace(got) != open {
		t.Errorf("the journal is now %s", got)
	}
	harness.Etcdctl(t, u.Host("db1"), "del", key)
}

// upgradeUnequalReplica upgrades with a replica that has a page more than the leader. The repository has only backups
// of the old version then.
func upgradeUnequalReplica(t *testing.T, u *upgradelab.Upgrade) {
	h := u.Replica(t) // the first; the last is kept
	harness.Exec(t, h, "truncate", "--size=+8192",
		u.AppSQL(t, h, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('t1')"))
	upgradeCopying(t, u, h.Name)
	const size = "SELECT pg_relation_size('t1')"
	if got, want := u.AppSQL(t, h, size), u.AppSQL(t, u.Leader(t), size); got != want {
		t.Errorf("the table has %s bytes on %s, and %s on the leader", got, h.Name, want)
	}
}
