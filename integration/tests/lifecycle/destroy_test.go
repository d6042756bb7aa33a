//go:build integration

package lifecycle

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

const destroyOrders = "destroy.yml -e consent=orders"

func TestDestroy(t *testing.T) {
	t.Parallel()
	c := startDownLab(t, "destroy", "lifecycle.yml", "db1", "db2", "db3", "lb1", "backup1")
	c.Site(t).Want(t, 0)
	for _, h := range c.Databases() {
		harness.Exec(t, h, "install", "-d", "-o", "postgres", "/srv/space", "/srv/space/mine")
	}
	harness.SQL(t, c.Leader(t), "CREATE TABLESPACE space LOCATION '/srv/space'")
	harness.SQL(t, c.Leader(t), "CREATE TABLE old TABLESPACE space AS SELECT 1")
	for _, line := range []string{"destroy.yml", "destroy.yml -e consent=stock", destroyOrders + " -l db1,db2,db3",
		destroyOrders + " --local --as db1", destroyOrders + " -e backups=no"} {
		c.run(t, 4, line)
	}
	c.runUnchanged(t, 6, `destroy.yml -e consent=stock -e {"cluster":{"name":"stock"}}`)
	c.run(t, 7, "destroy.yml --check").WantMentions(t, "/var/lib/postgresql/17/orders", "/srv/wal/17/orders",
		"/srv/space/PG_17_", "keeps the backups")
	c.refuseForClients(t)
	harness.Exec(t, c.Host("backup1"), "systemctl", "stop", "pgbackrest")
	c.runUnchanged(t, 6, destroyOrders).WantOutput(t, "does not reach the archive")
	c.run(t, 0, "stop.yml -e force=true")
	c.runUnchanged(t, 6, destroyOrders).WantOutput(t, "on is not archived") // in postgres.wal_dir
	c.run(t, 0, "start.yml")                                                // the unit of pgBackRest was still enabled

	c.killAt(t, destroyOrders, "record: destroying ends", "stop Patroni and PostgreSQL: ", "set the backups aside",
		"delete /var/lib/etcd")
	for _, line := range []string{"site.yml", "start.yml", "stop.yml", "status"} {
		c.runUnchanged(t, 6, line).WantOutput(t, destroyOrders)
	}
	c.run(t, 0, destroyOrders)
	c.wantNothingActive(t)
	for _, h := range c.Hosts {
		if left := harness.Exec(t, h, "sh", "-c", "find /srv /var/lib/postgresql /var/lib/etcd /etc/ssl/pgrun "+
			"/etc/pgbackrest /etc/systemd/system/pgrun-*.timer /var/lib/pgrun/*orders* -type f 2>/dev/null; true"); left != "" {
			t.Errorf("left on %s: %s", h.Name, left)
		}
	}
	harness.Exec(t, c.Host("db1"), "test", "-d", "/srv/space/mine")
	c.runUnchanged(t, 0, destroyOrders)

	c.Site(t).Want(t, 0)
	wantRow(t, c.Leader(t), "SELECT to_regclass('old') IS NULL", "t")
	harness.Exec(t, c.Host("backup1"), "sh", "-c", "ls /var/lib/pgbackrest/destroyed-*/backup/orders/*F/backup.manifest")
	t.Run("start without the leader", c.startWithoutLeader)
}

// refuseForClients checks that one client on any port prevents the run, whether idle or connecting for each request.
func (c downLab) refuseForClients(t *testing.T) {
	password := strings.TrimSpace(string(harness.ReadFile(t, c.Dir+"/secrets/app")))
	from := c.Host("db1")
	balancer := c.Host("lb1").Address.String()
	const idle = "(echo 'SELECT 1;'; sleep 120) | psql -U app -h %s >/tmp/client"
	const brief = "while psql -U app -h %s -c 'SELECT 1'; do sleep 0.4; done >/tmp/client"
	for _, client := range [][2]string{
		{idle, balancer + " -p 6432"}, {idle, balancer + " -p 5000"}, {idle, c.Host("db2").Address.String()},
		{brief, balancer + " -p 6432"}, {brief, balancer + " -p 5000"},
	} {
		harness.Exec(t, from, "systemd-run", "--collect", "--unit=client", "--setenv=PGPASSWORD="+password, "sh", "-c",
			fmt.Sprintf(client[0], client[1]))
		harness.Eventually(t, time.Minute, func(ctx context.Context) error {
			_, err := from.Exec(ctx, "sh", "-c", "test -s /tmp/client && rm /tmp/client")
			return err
		})
		c.runUnchanged(t, 6, destroyOrders).WantOutput(t, "clients are connected")
		harness.Exec(t, from, "systemctl", "stop", "client")
	}
}

// TestDestroyBesideAnother destroys a cluster whose backup host and monitor host also work for another, and then that
// other cluster.
func TestDestroyBesideAnother(t *testing.T) {
	t.Parallel()
	c := startDownLab(t, "sharing", "guest.yml", "db1", "db2", "backup1")
	c.RewriteInventory(t, "monitor: {hosts: {db1: {}, db2: {}}}", "monitor: {hosts: {db1: {}}}",
		"scrape_interval: 5s", "scrape_interval: 5s, watched_by: orders")
	harness.Must(t, os.Mkdir(c.Dir+"/stock", 0o700))
	harness.Run(t, "init", c.Dir+"/stock/starter.yml").Want(t, 0) // creates its CA
	c.Site(t).Want(t, 0)
	c.run(t, 4, destroyOrders)
	c.run(t, 4, destroyOrders+" -l stock")
	c.run(t, 4, "stop.yml")

	harness.SQL(t, c.Host("db1"), "CREATE TABLE old AS SELECT 1")
	c.run(t, 0, "stop.yml -l orders")
	c.run(t, 6, "status").WantMentions(t, "orders: stopped", "stock: healthy")
	c.run(t, 6, "site.yml").WantOutput(t, "-l db2,stock-backup1")
	c.run(t, 0, destroyOrders+" -l orders")
	harness.Exec(t, c.Host("db1"), "systemctl", "is-active", "prometheus")
	harness.Exec(t, c.Host("db1"), "promtool", "check", "config", "/etc/prometheus/prometheus.yml")
	c.run(t, 0, "backup.yml -l stock")

	// The backups that were kept bring the cluster back.
	harness.Exec(t, c.Host("backup1"), "sh", "-ec",
		"cd /var/lib/pgbackrest; for d in archive backup; do mv -T destroyed-*/$d/orders $d/orders; done")
	c.run(t, 6, "site.yml -l orders").WantOutput(t, "restore.yml -e latest=true")
	c.run(t, 0, "restore.yml -l orders -e latest=true -e consent=orders")
	wantRow(t, c.Host("db1"), "TABLE old", "1")

	harness.Exec(t, c.Host("backup1"), "systemctl", "stop", "pgbackrest-stock")
	c.runUnchanged(t, 6, "stop.yml -l stock").WantOutput(t, "does not reach the archive")
	harness.Exec(t, c.Host("db2"), "sh", "-c", "systemctl stop etcd; rm /var/lib/postgresql/17/stock/global/pg_control")
	c.run(t, 0, "destroy.yml -l stock -e consent=stock -e backups=delete")
	if left := harness.Exec(t, c.Host("backup1"), "find", "/var/lib/pgbackrest-stock", "-type", "f"); left != "" {
		t.Errorf("left: %s", left)
	}
	c.run(t, 0, "backup.yml -l orders")
}
