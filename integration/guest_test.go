//go:build integration

package integration

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestSharedBackupHost has one machine keep the backups of two clusters. It has pgBackRest 2.45;
// TestOneMonitorForTwoClusters shares a machine with 2.55.
func TestSharedBackupHost(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "guest", Release: "bookworm", Hosts: []string{"db1", "db2", "backup1"}})
	must(t, c.Describe(t.Context(), binary(t), string(read(t, "testdata/guest.yml"))))
	must(t, os.Mkdir(c.Dir+"/stock", 0o700))
	pgrun(t, "init", c.Dir+"/stock/starter.yml").want(t, 0) // for its authority
	alone := c.site(t, "-l", "stock").want(t, gateRefused).says(t, "only backup1 installs packages")
	if changes := alone.changes(); len(changes) > 0 {
		t.Errorf("a guest without its owner changed %q", changes)
	}
	c.site(t, "--check").want(t, 7)
	c.site(t).want(t, 0)
	c.site(t).unchanged(t, 4)

	t.Run("kept apart", c.keptApart)
	t.Run("restored", c.guestRestored)
	t.Run("hostile table", c.hostileTable)
	t.Run("after a boot", func(t *testing.T) {
		must(t, c.Host("backup1").Kill(t.Context()))
		must(t, c.Start(t.Context(), c.Host("backup1")))
		if state := on(t, c.Host("backup1"), "systemctl", "show", "-P", "LoadState", "postgresql@15-any"); !strings.Contains(state, "masked") {
			t.Errorf("postgres could run programs as the guest's user: postgresql@ is %s", state)
		}
		pgrun(t, "backup.yml", "-i", c.Inventory()).want(t, 0)
		pgrun(t, "backup-verify.yml", "-i", c.Inventory()).want(t, 0)
	})
	pgrun(t, "rolling-upgrade.yml", "-i", c.Inventory(), "-l", "orders").want(t, 4)
	c.site(t, "-l", "orders").unchanged(t, 2)
	c.site(t, "-l", "stock").unchanged(t, 2)
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)
}

// keptApart has a database host of each cluster ask for the backups of the other.
func (c *cluster) keptApart(t *testing.T) {
	for _, x := range []struct{ host, own, option, want string }{
		{"db2", "stock", "--repo1-path=/var/lib/pgbackrest", "Permission denied"},
		{"db2", "stock", "--repo1-host-config=/etc/pgbackrest/pgbackrest.conf", "Permission denied"},
		{"db2", "stock", "--repo1-host-port=8432", "No route to host"}, // by the firewall
		{"db1", "orders", "--repo1-path=/var/lib/pgbackrest-stock", "Permission denied"},
		{"db1", "orders", "--repo1-host-config=/etc/pgbackrest-stock/pgbackrest.conf", "Permission denied"},
	} {
		out, err := c.Host(x.host).Exec(t.Context(), "runuser", "-u", "postgres", "--", "pgbackrest", "repo-ls", "--stanza="+x.own, "--io-timeout=5", x.option)
		if err == nil || !strings.Contains(out+err.Error(), x.want) {
			t.Errorf("%s with %s: %s, %v; want %q", x.host, x.option, out, err, x.want)
		}
	}
}

// hostileTable has a name that breaks out of its quotes, with settings that a database's owner can make.
func (c *cluster) hostileTable(t *testing.T) {
	sql(t, c.Host("db1"), "CREATE DATABASE app")
	app(t, c.Host("db1"), `CREATE TABLE U&"\00A5';COPY(SELECT)TO PROGRAM $$id>/tmp/ran$$;--" AS SELECT 1 n;
		ALTER DATABASE app SET client_encoding = 'SJIS'; ALTER DATABASE app SET standard_conforming_strings = off; ALTER DATABASE app SET backslash_quote = on`)
	pgrun(t, "backup-verify.yml", "-i", c.Inventory(), "-l", "orders").want(t, 0).says(t, "tables: 2; rows: 11")
	on(t, c.Host("backup1"), "test", "!", "-e", "/tmp/ran")
}

// guestRestored takes the guest's cluster back to a moment, and the other one keeps its data.
func (c *cluster) guestRestored(t *testing.T) {
	for _, h := range c.Databases() {
		sql(t, h, "CREATE TABLE kept AS SELECT generate_series(1, 1000) n")
	}
	stock := []string{"-i", c.Inventory(), "-l", "stock"}
	run := func(args ...string) result { return pgrun(t, append(args, stock...)...).want(t, 0) }
	run("backup-verify.yml").says(t, "rows: 1000")
	moment := at(time.Now())
	for _, h := range c.Databases() {
		sql(t, h, "DELETE FROM kept WHERE n > 10")
	}
	run("backup-verify.yml").says(t, "postgres.public.kept (1000 to 10)")
	run("restore-copy.yml", "-e", moment).says(t, "ssh backup1 sudo -u pgbackrest-stock")
	run("restore-copy.yml", "-e", "end=true")
	run("restore.yml", "-e", moment, "-e", "consent=stock")
	for host, want := range map[string]string{"db1": "10", "db2": "1000"} {
		if got := sql(t, c.Host(host), "SELECT count(*) FROM kept"); got != want {
			t.Errorf("%s has %s rows, want %s", host, got, want)
		}
	}
}
