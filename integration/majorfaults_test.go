//go:build integration

package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

// repointFails has the leader fail to write pgBackRest's configuration, after pg_upgrade.
func (u *upgrading) repointFails(t *testing.T) {
	const config = "/etc/pgbackrest/pgbackrest.conf"
	w, leader := u.write(t, "repointed"), u.leader(t)
	on(t, leader, "mount", "--bind", config, config) // no file can take its place
	r := u.run(t).says(t, "PostgreSQL "+u.from+" serves again with nothing lost: "+leader.Name+": ")
	on(t, leader, "umount", config)
	if r.code == 0 {
		t.Fatal("pgBackRest's step failed, and the run did not")
	}
	w.flows(t, time.Minute)
	w.end(t, "failed upgrade", 2*time.Minute)
	u.serves(t, u.from, "1000")
}

// lagIsRefused has a replica, for which no commit waits, stop replaying and then receiving.
func (u *upgrading) lagIsRefused(t *testing.T) {
	leader := u.leader(t)
	lags := u.Host(sql(t, leader, "SELECT application_name FROM pg_stat_replication ORDER BY sync_state = 'sync' LIMIT 1"))
	segments := func(n int) {
		for range n {
			sql(t, leader, "SELECT pg_logical_emit_message(false, 'lag', ''), pg_switch_wal()")
		}
	}
	// Paused, it holds no lock when it stops. A pause alone would not last: Patroni ends it.
	replayer := sql(t, lags,
		"SELECT pid FROM pg_stat_activity, pg_wal_replay_pause(), pg_sleep(0.2) WHERE backend_type = 'startup'")
	on(t, lags, "sh", "-c", "kill -STOP $0", replayer)
	segments(6)
	u.refusedSoon(t, "of WAL to replay")
	on(t, lags, "sh", "-c", "kill -CONT $0", replayer)
	sql(t, lags, "SELECT pg_wal_replay_resume()")

	receiver := sql(t, lags, "SELECT pid FROM pg_stat_wal_receiver")
	on(t, lags, "sh", "-c", "kill -STOP $0", receiver)
	segments(2)
	u.refusedSoon(t, lags.Name+" has a lag")
	on(t, lags, "sh", "-c", "kill -CONT $0", receiver)
	u.whole(t, time.Minute)
}

// refusedSoon holds when an upgrade is refused, once the members have noticed the reason.
func (u *upgrading) refusedSoon(t *testing.T, why string) {
	t.Helper()
	eventually(t, 30*time.Second, func(context.Context) error {
		if r := u.run(t, "--check"); !strings.Contains(r.stdout, why) {
			return fmt.Errorf("exit %d without %q", r.code, why)
		}
		return nil
	})
	u.run(t).want(t, gateRefused).says(t, why)
}

// openRestoreIsRefused gives etcd the journal of a restore.
func (u *upgrading) openRestoreIsRefused(t *testing.T) {
	const open = `{"journal":{"procedure":"restore","step":"prepare","what":"the cluster is being restored"}}`
	key := "/pgrun/" + u.name + "/restore"
	etcdctl(t, u.Host("db1"), "put", key, open)
	u.run(t).want(t, gateRefused).says(t, "run restore.yml again")
	if got := etcdctl(t, u.Host("db1"), "get", "--print-value-only", key); strings.TrimSpace(got) != open {
		t.Errorf("the journal is now %s", got)
	}
	etcdctl(t, u.Host("db1"), "del", key)
}

// unequal upgrades with a replica that has a page more than the leader. The repository has only backups of the old
// version then.
func (u *upgrading) unequal(t *testing.T) {
	h := u.replica(t) // the first; the last is kept
	on(t, h, "truncate", "--size=+8192",
		u.app(t, h, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('t1')"))
	u.upgradeCopying(t, h.Name)
	const size = "SELECT pg_relation_size('t1')"
	if got, want := u.app(t, h, size), u.app(t, u.leader(t), size); got != want {
		t.Errorf("the table has %s bytes on %s, and %s on the leader", got, h.Name, want)
	}
}
