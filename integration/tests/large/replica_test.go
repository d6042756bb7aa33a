//go:build integration

package large_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
	"github.com/pgrun/pgrun/integration/lab"
)

const replicaInventory = `all:
  vars:
    cluster: {name: copies, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}
    pgbackrest: {cipher_pass: !file secrets/backups}
    patroni:
      rto: fast
      primary_start_timeout: -1
      copy_max_rate_mb: 20
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      wal_dir: /srv/wal
      tablespaces: [{name: small, location: /srv/small/main}]
      parameters: {max_slot_wal_keep_size: 16MB}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    backup1: {ansible_host: 10.0.0.21}
  children:
    etcd: {hosts: {backup1: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    backup: {hosts: {backup1: {}}}
`

// replicaLab has a backup from before a switchover, with the tables kept and lost. The latter is on a small disk.
type replicaLab struct {
	*harness.Cluster

	leader, replica, repository *lab.Host
}

func TestReplicaCopies(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "large-replica", Ready: true, Hosts: []string{"db1", "db2", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(replicaInventory)))
	for _, name := range []string{"db1", "db2"} {
		harness.Exec(t, c.Host(name), "mount", "--mkdir", "-t", "tmpfs", "-o", "size=4g,mode=755", "none", "/srv/small")
	}
	c.Site(t).Want(t, 0).WantMentions(t, "its data comes from the leader")
	l := replicaLab{Cluster: c, replica: c.Leader(t), repository: c.Host("backup1")}
	harness.SQL(t, l.replica, `CREATE TABLE kept WITH (autovacuum_enabled = off) AS SELECT 1;
CREATE TABLE lost TABLESPACE small AS SELECT sha512(n::text::bytea) FROM generate_series(1, 300000) n`)
	l.run(t, "backup.yml").Want(t, 0)
	l.run(t, "switchover.yml").Want(t, 0)
	l.leader = c.Leader(t)
	harness.Exec(t, l.leader, "sh", "-c",
		"patronictl -c /etc/patroni/config.yml show-config | grep -x 'primary_start_timeout: 0'")
	l.runRow(t, "plan", l.checkPlan)
	l.runRow(t, "earlier timeline", l.checkEarlierTimeline)
	l.runRow(t, "full disk", l.checkFullDisk)
	l.runRow(t, "repository goes away", l.checkLostRepository)
	l.runRow(t, "from the leader", l.checkLeader)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

func (l replicaLab) run(t *testing.T, playbook string, args ...string) harness.Result {
	return harness.Run(t, append([]string{playbook, "-i", l.Inventory()}, args...)...)
}

func (l replicaLab) reinit(t *testing.T, args ...string) harness.Result {
	r := l.run(t, "reinit.yml", append(args, "-e", "host="+l.replica.Name)...)
	t.Log(r.Stdout, r.Stderr)
	return r
}

func (l replicaLab) runRow(t *testing.T, name string, row func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		defer func() {
			t.Log(harness.Exec(t, l.replica, "journalctl", "-u", "patroni", "-n", "45", "-o", "short-precise", "--no-pager"))
		}()
		row(t)
		l.AwaitMembers(t, time.Minute)
		harness.AwaitAnswer(t, l.replica, "postgres", "SELECT count(*) FROM lost", "300000")
	})
}

func (l replicaLab) findFile(t *testing.T, table string) string {
	return harness.SQL(t, l.leader, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('"+table+"')")
}

// watchKept returns a function that fails if the file of the table kept was created again.
func (l replicaLab) watchKept(t *testing.T) (check func()) {
	stat := []string{"stat", "--format=%i %w", l.findFile(t, "kept")}
	before := harness.Exec(t, l.replica, stat...)
	return func() {
		if after := harness.Exec(t, l.replica, stat...); after != before {
			t.Errorf("the file was copied again: %s, then %s", before, after)
		}
	}
}

func (l replicaLab) shrinkDisk(t *testing.T) (grow func()) {
	harness.Exec(t, l.replica, "rm", l.findFile(t, "lost"))
	harness.Exec(t, l.replica, "mount", "-o", "remount,size=10m", "/srv/small")
	return func() { harness.Exec(t, l.replica, "mount", "-o", "remount,size=4g", "/srv/small") }
}

func (l replicaLab) switchWAL(t *testing.T) (segment string) {
	return harness.SQL(t, l.leader, "SELECT pg_walfile_name(pg_switch_wal()) FROM pg_logical_emit_message(true, '', '')")
}

func (l replicaLab) checkPlan(t *testing.T) {
	plan := l.reinit(t, "--check").WantMentions(t, l.replica.Name+" is copied from the backup ")
	if strings.Contains(plan.Output(), "outlasts") {
		t.Error("it warns of a copy of seconds")
	}
	harness.SQL(t, l.leader, "SELECT pg_logical_emit_message(true, '', repeat('x', 60000000))")
	l.reinit(t, "--check", "-e", "{patroni: {copy_max_rate_mb: 1}}").WantMentions(t, "outlasts max_slot_wal_keep_size")
}

// checkEarlierTimeline holds up the archiver, so that only the leader has the last segments.
func (l replicaLab) checkEarlierTimeline(t *testing.T) {
	defer l.watchKept(t)()
	slowlab.Freeze(t, l.leader, "^postgres: copies: archiver")
	l.switchWAL(t)
	l.switchWAL(t)
	l.reinit(t, "--check").WantMentions(t, " is copied from the backup ")
	l.reinit(t).Want(t, 0).WantMentions(t, "its data comes from the backup ", "by delta")
}

func (l replicaLab) checkFullDisk(t *testing.T) {
	defer l.watchKept(t)()
	harness.Exec(t, l.replica, "systemctl", "stop", "patroni")
	defer l.shrinkDisk(t)()
	l.reinit(t).Want(t, 2).WantMentions(t, "has filled the disk /srv/small", "It keeps its files")
	l.run(t, "status").WantMentions(t, "/srv/small", "is full")
}

func (l replicaLab) checkLostRepository(t *testing.T) {
	defer l.watchKept(t)()
	lost := l.findFile(t, "lost")
	harness.Exec(t, l.replica, "rm", lost)
	lift := slowlab.LimitRate(t, l.repository, 8432, 1_000_000)
	run := slowlab.Start(t, "reinit.yml", "-i", l.Inventory(), "-e", "host="+l.replica.Name)
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := l.replica.Exec(ctx, "test", "-s", lost)
		return err
	})
	harness.Exec(t, l.repository, "systemctl", "stop", "pgbackrest")
	lift()
	run.Wait(t)
	failed := l.reinit(t) // without the lab's short timeout, which is less than pgBackRest's own retries
	harness.Exec(t, l.repository, "systemctl", "start", "pgbackrest")
	failed.Want(t, 2).WantMentions(t, "repository 1 cannot be read", "It keeps its files")
	l.AwaitMembers(t, time.Minute)
}

func (l replicaLab) checkLeader(t *testing.T) {
	gap := l.switchWAL(t)
	l.AwaitArchived(t, l.switchWAL(t))
	harness.Exec(t, l.repository, "find", "/var/lib/pgbackrest", "-name", gap+"-*", "-delete")
	reason := "because the archive lacks the WAL segment " + gap
	l.reinit(t, "--check").WantMentions(t, "is copied from the leader, "+reason)
	harness.Exec(t, l.replica, "systemctl", "stop", "patroni")
	grow := l.shrinkDisk(t)
	failed := l.reinit(t)
	grow()
	failed.Want(t, 2).WantMentions(t, " MB on the disk /srv/small, which has 10 MB free")
	l.AwaitMembers(t, time.Minute)
	l.reinit(t).WantMentions(t, "comes from the leader (compressed since the link gives ", "copy_max_rate_mb", reason)
	l.run(t, "backup.yml").Want(t, 0)
}
