//go:build integration

package releases

import (
	"maps"
	"regexp"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// format7 is the commit of release 0.7.0, which has format version 7.
const format7 = "b247cd2a"

// format7Inventory is a small form of the release's reference: the pooler is on the balancer.
const format7Inventory = `all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    haproxy: {statistics_password: !file secrets/statistics}
    pgbouncer: {password: !file secrets/pooler}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.21}
  children:
    etcd: {hosts: {db1: {}, db2: {}, db3: {}}}
    postgres: {hosts: {db1: {}, db2: {}, db3: {}}}
    balancers: {hosts: {lb1: {}}}
    poolers: {hosts: {lb1: {}}}
`

// TestClusterOfFormat7 takes over a cluster that release 0.7.0 has built, while clients write through its balancer and
// its pooler. The cluster must then survive the loss of its leader's host.
func TestClusterOfFormat7(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format7)
	c := harness.StartLab(t, lab.Config{
		Name: "format-7", Ready: true, KeepsDefaults: true, Hosts: []string{"db1", "db2", "db3", "lb1"},
	})
	harness.Must(t, c.Describe(t.Context(), former.Binary(), format7Inventory))
	former.Run(t, c, "site.yml")
	c.AwaitSyncReplica(t, "quorum_standby")
	stored, leader, started := storeRows(t, c), c.Leader(t), c.PostmasterStartTimes(t)
	const currentTimeline = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"
	timeline := harness.SQL(t, leader, currentTimeline)

	writers := map[string]*harness.Traffic{
		"balancer": c.StartWriting(t, "balanced"), "pooler": harness.WriteTo(t, c.Endpoint(t, 6432), "pooled"),
	}
	const noBackups, pooled = "require_backups: false", "pool_mode: transaction"
	refused := c.Site(t).Want(t, harness.ExitRefused).WantMentions(t, noBackups, pooled, "pool_mode: session")
	if changes := refused.Changes(); len(changes) > 0 {
		t.Errorf("the refused run has changed %q", changes)
	}
	t.Log(harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, harness.ExitRefused).Output())
	harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, "has no repository")
	c.RewriteInventory(t, "cluster: {", "cluster: {"+noBackups+", ", "pgbouncer: {", "pgbouncer: {"+pooled+", ")
	r := c.Site(t).Want(t, 0)
	t.Logf("measured: the first run over 0.7.0: %d changes in %.0f s", len(r.Changes()), r.Took.Seconds())
	scenario.CheckSecondRun(t, c)
	for through, w := range writers {
		w.AwaitWrites(t, 10*time.Second)
		w.Finish(t, "the first run over 0.7.0, through the "+through, harness.UndisturbedGap)
		if w.Ledger.Errors > 0 {
			t.Errorf("%d errors through the %s, the last %v", w.Ledger.Errors, through, w.Ledger.Last)
		}
	}
	if now := c.PostmasterStartTimes(t); !maps.Equal(now, started) {
		t.Errorf("PostgreSQL was restarted: %v, before %v", now, started)
	}
	if now := c.Leader(t); now.Name != leader.Name {
		t.Fatalf("the leader has moved from %s to %s", leader.Name, now.Name)
	}
	if now := harness.SQL(t, leader, currentTimeline); now != timeline {
		t.Errorf("the timeline has changed from %s to %s", timeline, now)
	}
	for _, h := range c.Databases() {
		harness.Exec(t, h, "systemctl", "is-active", "pgrun-watch.service")
	}
	c.CheckHealthy(t)

	scenario.FailoverUnderLoad(t, c)
	checkStoredRows(t, c, stored)
	c.CheckHealthy(t)
}

// format7WithBackups has two members and no TLS, for which the changelog has steps of their own.
const format7WithBackups = `all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}
    pgbackrest: {cipher_pass: !file secrets/backups}
    haproxy: {statistics_password: !file secrets/statistics}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    lb1: {ansible_host: 10.0.0.21}
  children:
    etcd: {hosts: {db1: {}, db2: {}, lb1: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    balancers: {hosts: {lb1: {}}}
    backup: {hosts: {lb1: {}}}
`

// TestBackupOfFormat7 takes over a cluster of release 0.7.0 and moves it to TLS, while a client writes. It then
// restores that release's backup, with the WAL that both releases have archived.
func TestBackupOfFormat7(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format7)
	c := harness.StartLab(t, lab.Config{
		Name: "backup-7", Ready: true, KeepsDefaults: true, Hosts: []string{"db1", "db2", "lb1"},
	})
	harness.Must(t, c.Describe(t.Context(), former.Binary(), harness.PostponeBackups(format7WithBackups)))
	former.Run(t, c, "site.yml")
	stored := storeRows(t, c)
	former.Run(t, c, "backup.yml")
	info := harness.Exec(t, c.Host("lb1"), "runuser", "-u", "postgres", "--", "pgbackrest", "info")
	label := regexp.MustCompile(`incr backup: (\S+)`).FindStringSubmatch(info)
	if label == nil {
		t.Fatalf("want an incremental backup: %s", info)
	}
	w := c.StartWriting(t, "moment")
	c.AwaitArchived(t, harness.SwitchWAL(t, c.Leader(t)))

	c.Site(t).Want(t, harness.ExitRefused).WantMentions(t, "members: true", "required: false")
	c.RewriteInventory(t, "pki: {", "pki: {members: true, required: false, ")
	c.Site(t).Want(t, 0)
	scenario.CheckSecondRun(t, c)
	w.AwaitWrites(t, 10*time.Second)
	moment := time.Now()
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "the first run over 0.7.0, with the move to TLS", harness.SwitchoverNorm)

	harness.AppSQL(t, c.Leader(t), "DELETE FROM stored WHERE n > 10")
	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", harness.TimeTarget(moment), "-e", "consent=orders").
		Want(t, 0).WantMentions(t, label[1])
	checkStoredRows(t, c, stored)
	c.CheckRowsUntil(t, w, moment)
	c.Site(t).Want(t, 0)
	c.CheckHealthy(t)
}
