//go:build integration

package releases

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/scenario"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestClusterOfFormat1 takes over a cluster that release 0.1.0 deployed, with the inventory of that release's lab.
func TestClusterOfFormat1(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, "cc3ec25")
	c := harness.StartLab(t, lab.Config{Name: "format-1"})
	inventory, err := template.ParseFiles(filepath.Join(former.Dir, "integration/lab/inventory.yml.tmpl"))
	harness.Must(t, err)
	var text bytes.Buffer
	harness.Must(t, inventory.Execute(&text, c.Lab))
	harness.WriteFile(t, c.Inventory(), text.String())
	former.Run(t, c, "site.yml")
	c.RewriteInventory(t, "cluster: {",
		"pki: {members: false, required: false}\n    cluster: {require_backups: false, ")
	c.AwaitMembers(t, time.Minute)
	stored := storeRows(t, c)

	// That release left synchronous_mode off, but the current default is on.
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused).WantOutput(t,
		"synchronous_mode is off").WantOutput(t, "site.yml")
	if plan := c.Site(t, "--check").Want(t, harness.ExitWouldChange); strings.Contains(plan.Stdout, "would be refused") {
		t.Errorf("--check predicts a refusal, but the run succeeds:\n%s", harness.Tail(plan.Stdout, 6000))
	}
	harness.Exec(t, c.Host("db1"), "test", "-e", formerSysctl)

	takeOver(t, c, stored)
	for _, h := range c.Hosts {
		harness.Exec(t, h, "test", "!", "-e", formerSysctl)
	}
}

const formerSysctl = "/etc/sysctl.d/90-pgrun.conf"

// TestClusterOfFormat2 takes over the production example as release 0.2.0 deployed it, and restores a backup of that
// release.
func TestClusterOfFormat2(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, "92be421")
	c := harness.StartLab(t, lab.Config{
		Name: "format-2", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"},
	})
	inventory := string(harness.ReadFile(t, filepath.Join(former.Dir, "playbooks/examples/production.yml")))
	harness.Must(t, c.Describe(t.Context(), former.Binary(), harness.PostponeBackups(inventory)))
	former.Run(t, c, "site.yml")
	stored := storeRows(t, c)
	former.Run(t, c, "backup.yml")
	w := c.StartWriting(t, "moment") // these rows are only in the archive
	w.AwaitWrites(t, 10*time.Second)
	moment := time.Now()
	w.AwaitWrites(t, 10*time.Second)
	w.Stop()
	c.AwaitArchived(t, harness.SwitchWAL(t, c.Leader(t)))

	checkArchivingThroughout(t, c, func() { takeOver(t, c, stored) })
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	harness.AppSQL(t, c.Leader(t), "DROP TABLE stored")
	harness.Run(t, c.RestoreArgs(harness.TimeTarget(moment))...).Want(t, 0)
	c.CheckRowsUntil(t, w, moment)
	checkStoredRows(t, c, stored)
	changes := c.Site(t).Want(t, 0).Changes()
	if count := strings.Count(strings.Join(changes, "\n"), "function pgbouncer.login"); count != 1 {
		t.Errorf("the former login function was replaced %d times, want once", count)
	}
	for _, change := range changes {
		// The restored data lacks the extension and one function, and has the former release's version of the other.
		if !strings.HasSuffix(change, "function pgbouncer.settings") &&
			!strings.HasSuffix(change, "extension pg_stat_statements") &&
			!strings.HasSuffix(change, "function pgbouncer.login") {
			t.Errorf("the run after the restore changed %s", change)
		}
	}
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// checkArchivingThroughout checks that archiving never fails while the old release's Perl scripts are replaced.
func checkArchivingThroughout(t *testing.T, c *harness.Cluster, takeOver func()) {
	t.Helper()
	const failed = "SELECT failed_count FROM pg_stat_archiver"
	leader := c.Leader(t)
	before := harness.SQL(t, leader, failed)
	harness.Exec(t, leader, "systemd-run", "--unit=switching", "--uid=postgres", "sh", "-c",
		"while sleep 2; do psql -Xc 'SELECT pg_switch_wal()'; done")
	takeOver()
	harness.Exec(t, leader, "systemctl", "stop", "switching")
	harness.SQL(t, leader, "SELECT pg_current_xact_id()") // a segment without any record would not be switched
	c.AwaitArchived(t, harness.SQL(t, leader, "SELECT pg_walfile_name(pg_switch_wal() - 1)"))
	if after := harness.SQL(t, leader, failed); after != before {
		t.Errorf("the archiver's failure count rose from %s to %s", before, after)
	}
	for _, h := range c.Hosts {
		left := harness.Exec(t, h, "sh", "-c", "grep -rsl usr/bin/perl /etc/pgbackrest /etc/haproxy /etc/keepalived; :")
		if left != "" {
			t.Errorf("%s still has Perl in %s", h.Name, left)
		}
	}
}

const storedChecksum = "SELECT count(*), md5(string_agg(s::text, ',' ORDER BY n)) FROM stored s"

// storeRows fills a table, and returns its checksum.
func storeRows(t *testing.T, c *harness.Cluster) string {
	t.Helper()
	leader := c.Leader(t)
	// Create it as the owner. If a superuser owned the table, the next run would have to grant it to the readers.
	harness.AppSQL(t, leader, "SET ROLE app; CREATE TABLE stored AS SELECT n, md5(random()::text) FROM "+
		"generate_series(1, 1e5) n")
	return harness.AppSQL(t, leader, storedChecksum)
}

// checkStoredRows checks that every member has the table of storeRows, with the same checksum.
func checkStoredRows(t *testing.T, c *harness.Cluster, checksum string) {
	t.Helper()
	c.AwaitMembers(t, 2*time.Minute)
	for _, h := range c.Databases() {
		if got := harness.AppSQL(t, h, storedChecksum); got != checksum {
			t.Errorf("%s has the checksum %s, want %s", h.Name, got, checksum)
		}
	}
}

// takeOver runs the current site.yml while a client writes. No row may be lost, and a second run must change nothing.
func takeOver(t *testing.T, c *harness.Cluster, stored string) {
	t.Helper()
	w := c.StartWriting(t, "meanwhile")
	r := c.Site(t).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "first run of a newer pgrun", harness.SwitchoverNorm)
	t.Logf("measured: first run of a newer pgrun: %d changes in %.0f s", len(r.Changes()), r.Took.Seconds())
	checkStoredRows(t, c, stored)
	scenario.CheckSecondRun(t, c)
	c.CheckHealthy(t)
}
