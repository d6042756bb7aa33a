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

// failRepointing makes the leader fail to write pgBackRest's configuration after pg_upgrade.
func failRepointing(t *testing.T, u *upgradelab.Upgrade) {
	const config = "/etc/pgbackrest/pgbackrest.conf"
	w, leader := u.StartWriting(t, "repointed"), u.Leader(t)
	harness.Exec(t, leader, "mount", "--bind", config, config) // a mount point cannot be replaced
	r := u.Run(t).WantOutput(t, "failed and was rolled back to PostgreSQL "+u.From+" with no data loss: "+leader.Name+": ")
	harness.Exec(t, leader, "umount", config)
	if r.Code == 0 {
		t.Fatal("pgBackRest's step failed, but the run succeeded")
	}
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "failed upgrade", 2*time.Minute)
	checkServing(t, u, u.From, "1000")
}

// checkLagRefused checks that an upgrade is refused when an asynchronous replica stops replaying WAL, and when it stops
// receiving it.
func checkLagRefused(t *testing.T, u *upgradelab.Upgrade) {
	leader := u.Leader(t)
	lagging := u.Host(harness.SQL(t, leader, "SELECT application_name FROM pg_stat_replication ORDER BY sync_state = "+
		"'sync' LIMIT 1"))
	segments := func(n int) {
		for range n {
			harness.SQL(t, leader, "SELECT pg_logical_emit_message(false, 'lag', ''), pg_switch_wal()")
		}
	}
	// Pause replay first, so that the process holds no lock when it is stopped. Pausing alone is not enough, because
	// Patroni resumes replay.
	replayer := harness.SQL(t, lagging,
		"SELECT pid FROM pg_stat_activity, pg_wal_replay_pause(), pg_sleep(0.2) WHERE backend_type = 'startup'")
	harness.Exec(t, lagging, "sh", "-c", "kill -STOP $0", replayer)
	segments(6)
	awaitRefusal(t, u, "WAL to replay on "+lagging.Name)
	harness.Exec(t, lagging, "sh", "-c", "kill -CONT $0", replayer)
	harness.SQL(t, lagging, "SELECT pg_wal_replay_resume()")

	receiver := harness.SQL(t, lagging, "SELECT pid FROM pg_stat_wal_receiver")
	harness.Exec(t, lagging, "sh", "-c", "kill -STOP $0", receiver)
	segments(2)
	awaitRefusal(t, u, lagging.Name+" has a lag")
	harness.Exec(t, lagging, "sh", "-c", "kill -CONT $0", receiver)
	u.AwaitMembers(t, time.Minute)
}

// awaitRefusal waits until the members have detected a problem, then checks that the upgrade is refused for that
// reason.
func awaitRefusal(t *testing.T, u *upgradelab.Upgrade, why string) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, func(context.Context) error {
		if r := u.Run(t, "--check"); !r.Mentions(why) {
			return fmt.Errorf("exit %d without %q", r.Code, why)
		}
		return nil
	})
	u.Run(t).Want(t, harness.ExitRefused).WantOutput(t, why)
}

// checkOpenRestoreRefused checks that an upgrade is refused while etcd has the procedure state of an unfinished
// restore.
func checkOpenRestoreRefused(t *testing.T, u *upgradelab.Upgrade) {
	const open = `{"journal":{"procedure":"restore","step":"prepare","what":"the cluster is being restored"}}`
	key := "/pgrun/" + u.ClusterName + "/restore"
	harness.Etcdctl(t, u.Host("db1"), "put", key, open)
	u.Run(t).Want(t, harness.ExitRefused).WantOutput(t, "run restore.yml again")
	if got := harness.Etcdctl(t, u.Host("db1"), "get", "--print-value-only", key); strings.TrimSpace(got) != open {
		t.Errorf("the procedure state changed to %s", got)
	}
	harness.Etcdctl(t, u.Host("db1"), "del", key)
}

// upgradeUnequalReplica upgrades while a table on one replica is a page longer than on the leader. At this point the
// repository has only backups of the old version.
func upgradeUnequalReplica(t *testing.T, u *upgradelab.Upgrade) {
	h := u.Replica(t) // the first replica; the last becomes the rollback replica
	harness.Exec(t, h, "truncate", "--size=+8192",
		u.AppSQL(t, h, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('t1')"))
	upgradeCopying(t, u, h.Name)
	const size = "SELECT pg_relation_size('t1')"
	if got, want := u.AppSQL(t, h, size), u.AppSQL(t, u.Leader(t), size); got != want {
		t.Errorf("the table has %s bytes on %s, and %s on the leader", got, h.Name, want)
	}
}
