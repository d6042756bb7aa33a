//go:build integration

package releases

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// format6 is the commit of release 0.6.0, which has format version 6.
const format6 = "bb649b7e"

// format6Inventory is a small form of the release's production: the poolers are behind the balancer.
const format6Inventory = `all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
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
    etcd: {hosts: {lb1: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    poolers: {hosts: {db1: {}, db2: {}}}
    balancers: {hosts: {lb1: {}}}
    backup: {hosts: {lb1: {}}}
`

// TestPooledClusterOfFormat6 takes over a cluster that release 0.6.0 has built, while a client writes through its
// poolers. It then restores the release's block incremental backups.
func TestPooledClusterOfFormat6(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format6)
	c := harness.StartLab(t, lab.Config{Name: "format-6", Ready: true, Hosts: []string{"db1", "db2", "lb1"}})
	harness.Must(t, c.Describe(t.Context(), former.Binary(), harness.PostponeBackups(format6Inventory)))
	former.Run(t, c, "site.yml")
	leader, store := c.Leader(t), c.Host("lb1")
	harness.AppSQL(t, leader, "SET ROLE app; CREATE TABLE stored AS SELECT n, md5(random()::text) FROM "+
		"generate_series(1, 1e5) n")
	for range 2 { // the first stores the table's blocks, and the second refers to them
		harness.AppSQL(t, leader, "UPDATE stored SET md5 = md5(md5) WHERE n <= 1000")
		former.Run(t, c, "backup.yml")
	}
	info := harness.Exec(t, store, "runuser", "-u", "postgres", "--", "pgbackrest", "info", "--output=json")
	if strings.Count(info, `"type":"incr"`) != 2 || strings.Count(info, `"delta-map"`) < 2 {
		t.Fatalf("want two block incremental backups: %s", info)
	}
	stored, moment, started := harness.AppSQL(t, leader, storedChecksum), time.Now(), c.PostmasterStartTimes(t)

	run := func(args ...string) harness.Result {
		return harness.Run(t, append(args, "-i", c.Inventory())...).Want(t, 0)
	}
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).
		WantMentions(t, "0.6.0 or earlier has set up", "synchronous_mode is off, but the inventory enables it")
	w := harness.WriteTo(t, c.Endpoint(t, 5000), "takeover")
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "the first run over 0.6.0", harness.SwitchoverNorm)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	if now := c.PostmasterStartTimes(t); !maps.Equal(now, started) {
		t.Errorf("PostgreSQL was restarted: %v, before %v", now, started)
	}
	run("history").WantMentions(t, "the first record on")
	wantRoute(t, c, 5000, "pooled primary")
	wantRoute(t, c, 5001, "pooled replica")
	wantRoute(t, c, 5004, "direct primary")

	harness.AppSQL(t, leader, "DELETE FROM stored WHERE n > 10")
	run("backup.yml")
	run("restore.yml", "-e", harness.TimeTarget(moment), "-e", "consent=orders")
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "app", storedChecksum, stored)
	}
	run("status")
}

// wantRoute checks where a port of the balancer leads. A pooler gives its client a process ID of its own making.
func wantRoute(t *testing.T, c *harness.Cluster, port int, want string) {
	t.Helper()
	const query = `SELECT CASE pg_backend_pid()::int8 WHEN $1::int8 THEN 'direct' ELSE 'pooled' END ||
  CASE WHEN pg_is_in_recovery() THEN ' replica' ELSE ' primary' END`
	harness.Must(t, c.Endpoint(t, port).Do(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
		var got string
		if err := conn.QueryRow(ctx, query, int64(conn.PgConn().PID())).Scan(&got); err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("port %d leads to the %s, want the %s", port, got, want)
		}
		return nil
	}))
}
