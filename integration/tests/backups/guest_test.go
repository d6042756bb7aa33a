//go:build integration

package backups

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestSharedBackupHost stores the backups of two clusters on one machine, with pgBackRest 2.45.
// TestOneMonitorForTwoClusters covers a shared machine with 2.55.
func TestSharedBackupHost(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "guest", Release: "bookworm", Hosts: []string{"db1", "db2", "backup1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		string(harness.ReadFile(t, harness.Testdata(t, "guest.yml")))))
	harness.Must(t, os.Mkdir(c.Dir+"/stock", 0o700))
	harness.Run(t, "init", c.Dir+"/stock/starter.yml").Want(t, 0) // creates its CA
	alone := c.Site(t, "-l", "stock").Want(t, harness.ExitRefused).WantOutput(t, "only backup1 installs packages")
	if changes := alone.Changes(); len(changes) > 0 {
		t.Errorf("a guest without its owner changed %q", changes)
	}
	c.Site(t, "--check").Want(t, 7)
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, 4)

	t.Run("isolated repositories", func(t *testing.T) { checkRepositoriesIsolated(t, c) })
	t.Run("restored", func(t *testing.T) { restoreGuest(t, c) })
	t.Run("hostile table", func(t *testing.T) { checkHostileTableName(t, c) })
	t.Run("after a boot", func(t *testing.T) {
		harness.Must(t, c.Host("backup1").Kill(t.Context()))
		harness.Must(t, c.Start(t.Context(), c.Host("backup1")))
		if state := harness.Exec(t, c.Host("backup1"), "systemctl", "show", "-P", "LoadState",
			"postgresql@15-any"); !strings.Contains(state, "masked") {
			t.Errorf("postgres could run programs as the guest's user: postgresql@ is %s", state)
		}
		harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)
		harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	})
	harness.Run(t, "rolling-upgrade.yml", "-i", c.Inventory(), "-l", "orders").Want(t, 4)
	c.Site(t, "-l", "orders").WantUnchanged(t, 2)
	c.Site(t, "-l", "stock").WantUnchanged(t, 2)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}

// checkRepositoriesIsolated checks that a database host of one cluster cannot read the backups of the other.
func checkRepositoriesIsolated(t *testing.T, c *harness.Cluster) {
	for _, x := range []struct{ host, own, option, want string }{
		{"db2", "stock", "--repo1-path=/var/lib/pgbackrest", "Permission denied"},
		{"db2", "stock", "--repo1-host-config=/etc/pgbackrest/pgbackrest.conf", "Permission denied"},
		{"db2", "stock", "--repo1-host-port=8432", "No route to host"}, // by the firewall
		{"db1", "orders", "--repo1-path=/var/lib/pgbackrest-stock", "Permission denied"},
		{"db1", "orders", "--repo1-host-config=/etc/pgbackrest-stock/pgbackrest.conf", "Permission denied"},
	} {
		out, err := c.Host(x.host).Exec(t.Context(), "runuser", "-u", "postgres", "--", "pgbackrest", "repo-ls",
			"--stanza="+x.own, "--io-timeout=5", x.option)
		if err == nil || !strings.Contains(out+err.Error(), x.want) {
			t.Errorf("%s with %s: %s, %v; want %q", x.host, x.option, out, err, x.want)
		}
	}
}

// checkHostileTableName runs a restore test on a table name that escapes its quotes under settings that a database
// owner can change.
func checkHostileTableName(t *testing.T, c *harness.Cluster) {
	harness.SQL(t, c.Host("db1"), "CREATE DATABASE app")
	harness.AppSQL(t, c.Host("db1"), `CREATE TABLE U&"\00A5';COPY(SELECT)TO PROGRAM $$id>/tmp/ran$$;--" AS SELECT 1 n;
		ALTER DATABASE app SET client_encoding = 'SJIS'; ALTER DATABASE app SET standard_conforming_strings = off; `+
		`ALTER DATABASE app SET backslash_quote = on`)
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory(), "-l", "orders").Want(t, 0).WantOutput(t,
		"tables: 2; rows: 11")
	harness.Exec(t, c.Host("backup1"), "test", "!", "-e", "/tmp/ran")
}

// restoreGuest restores the guest's cluster to a point in time, and checks that the other cluster keeps its data.
func restoreGuest(t *testing.T, c *harness.Cluster) {
	for _, h := range c.Databases() {
		harness.SQL(t, h, "CREATE TABLE kept AS SELECT generate_series(1, 1000) n")
	}
	stock := []string{"-i", c.Inventory(), "-l", "stock"}
	run := func(args ...string) harness.Result { return harness.Run(t, append(args, stock...)...).Want(t, 0) }
	run("backup-verify.yml").WantOutput(t, "rows: 1000")
	moment := harness.TimeTarget(time.Now())
	for _, h := range c.Databases() {
		harness.SQL(t, h, "DELETE FROM kept WHERE n > 10")
	}
	run("backup-verify.yml").WantOutput(t, "postgres.public.kept (1000 to 10)")
	run("restore-copy.yml", "-e", moment).WantOutput(t, "ssh backup1 sudo -u pgbackrest-stock")
	run("restore-copy.yml", "-e", "end=true")
	run("restore.yml", "-e", moment, "-e", "consent=stock")
	for host, want := range map[string]string{"db1": "10", "db2": "1000"} {
		if got := harness.SQL(t, c.Host(host), "SELECT count(*) FROM kept"); got != want {
			t.Errorf("%s has %s rows, want %s", host, got, want)
		}
	}
}
