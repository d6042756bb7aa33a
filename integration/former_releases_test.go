//go:build integration

package integration

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"text/template"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// formerRelease is a checkout of a release, with its binary built.
type formerRelease struct{ dir string }

func buildRelease(t *testing.T, commit string) formerRelease {
	t.Helper()
	dir := t.TempDir()
	command(t, "", "git", "clone", "--quiet", "--shared", "--no-checkout", "..", dir)
	command(t, dir, "git", "checkout", "--quiet", commit)
	command(t, dir, "make", "build")
	return formerRelease{dir}
}

func (f formerRelease) binary() string { return filepath.Join(f.dir, "bin", "pgrun") }

// run runs the release's own pgrun on the cluster, and expects exit 0.
func (f formerRelease) run(t *testing.T, c *cluster, args ...string) {
	t.Helper()
	p := prepare(t.Context(), t, append(args, "-i", c.Inventory())...)
	p.cmd.Path = f.binary()
	p.start(t).end(t).want(t, 0)
}

// TestClusterOfFormat1 takes over what cc3ec25 built, with the inventory of that release's lab.
func TestClusterOfFormat1(t *testing.T) {
	t.Parallel()
	former := buildRelease(t, "cc3ec25")
	c := hosts(t, lab.Config{Name: "format-1"})
	inventory, err := template.ParseFiles(filepath.Join(former.dir, "integration/lab/inventory.yml.tmpl"))
	must(t, err)
	var text bytes.Buffer
	must(t, inventory.Execute(&text, c.Lab))
	write(t, c.Inventory(), text.String())
	former.run(t, c, "site.yml")
	c.whole(t, time.Minute)
	stored := c.store(t)

	// That release left synchronous_mode off, where today's default has it on.
	pgrun(t, "status", "-i", c.Inventory()).want(t, gateRefused).says(t, "synchronous_mode is off").says(t, "site.yml")
	if plan := c.site(t, "--check").want(t, wouldChange); strings.Contains(plan.stdout, "would be refused") {
		t.Errorf("the check expects a refusal of a run that succeeds:\n%s", last(plan.stdout, 6000))
	}
	on(t, c.Host("db1"), "test", "-e", formerSysctl)

	c.takeOver(t, stored)
	for _, h := range c.Hosts {
		on(t, h, "test", "!", "-e", formerSysctl)
	}
}

const formerSysctl = "/etc/sysctl.d/90-pgrun.conf"

// TestClusterOfFormat2 takes over the example production as 92be421 built it, and restores a backup of that release.
func TestClusterOfFormat2(t *testing.T) {
	t.Parallel()
	former := buildRelease(t, "92be421")
	c := hosts(t, lab.Config{
		Name: "format-2", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1", "mon1"},
	})
	inventory := string(read(t, filepath.Join(former.dir, "playbooks/examples/production.yml")))
	must(t, c.Describe(t.Context(), former.binary(), laterBackups(inventory)))
	former.run(t, c, "site.yml")
	stored := c.store(t)
	former.run(t, c, "backup.yml")
	w := c.write(t, "moment") // these rows are only in the archive
	w.flows(t, 10*time.Second)
	moment := time.Now()
	w.flows(t, 10*time.Second)
	w.stop()
	c.archives(t, sql(t, c.leader(t), "SELECT pg_walfile_name(pg_switch_wal())"))

	c.archivesThroughout(t, func() { c.takeOver(t, stored) })
	pgrun(t, "backup-verify.yml", "-i", c.Inventory()).want(t, 0)
	app(t, c.leader(t), "DROP TABLE stored")
	pgrun(t, c.restore(at(moment))...).want(t, 0)
	c.hasUntil(t, w, moment)
	c.hasStored(t, stored)
	for _, change := range c.site(t).want(t, 0).changes() {
		if !strings.HasSuffix(change, "function pgbouncer.settings") { // which the restored data lacks
			t.Errorf("the run after the restore changed %s", change)
		}
	}
	c.site(t).unchanged(t, len(c.Hosts))
}

// archivesThroughout expects that no segment fails while the Perl of that release is replaced.
func (c *cluster) archivesThroughout(t *testing.T, takeOver func()) {
	t.Helper()
	const failed = "SELECT failed_count FROM pg_stat_archiver"
	leader := c.leader(t)
	before := sql(t, leader, failed)
	on(t, leader, "systemd-run", "--unit=switching", "--uid=postgres", "sh", "-c",
		"while sleep 2; do psql -Xc 'SELECT pg_switch_wal()'; done")
	takeOver()
	on(t, leader, "systemctl", "stop", "switching")
	sql(t, leader, "SELECT pg_current_xact_id()") // a segment without any record would not be switched
	c.archives(t, sql(t, leader, "SELECT pg_walfile_name(pg_switch_wal() - 1)"))
	if after := sql(t, leader, failed); after != before {
		t.Errorf("the archiver had failed %s times, and now has %s", before, after)
	}
	for _, h := range c.Hosts {
		left := on(t, h, "sh", "-c", "grep -rsl usr/bin/perl /etc/pgbackrest /etc/haproxy /etc/keepalived; :")
		if left != "" {
			t.Errorf("%s still has Perl in %s", h.Name, left)
		}
	}
}

const storedChecksum = "SELECT count(*), md5(string_agg(s::text, ',' ORDER BY n)) FROM stored s"

// store fills a table, and returns its checksum.
func (c *cluster) store(t *testing.T) string {
	t.Helper()
	leader := c.leader(t)
	// As the owner: the next run would have to grant a superuser's table to the readers.
	app(t, leader, "SET ROLE app; CREATE TABLE stored AS SELECT n, md5(random()::text) FROM generate_series(1, 1e5) n")
	return app(t, leader, storedChecksum)
}

// hasStored expects that table on every member.
func (c *cluster) hasStored(t *testing.T, checksum string) {
	t.Helper()
	c.whole(t, 2*time.Minute)
	for _, h := range c.Databases() {
		if got := app(t, h, storedChecksum); got != checksum {
			t.Errorf("%s has the rows %s, and %s were stored", h.Name, got, checksum)
		}
	}
}

// takeOver runs today's site.yml while a client writes. No row is lost, and a second run changes nothing.
func (c *cluster) takeOver(t *testing.T, stored string) {
	t.Helper()
	w := c.write(t, "meanwhile")
	r := c.site(t).want(t, 0)
	w.flows(t, 10*time.Second)
	w.end(t, "first run of a newer pgrun", switchoverNorm)
	t.Logf("measured: first run of a newer pgrun: %d changes in %.0f s", len(r.changes()), r.took.Seconds())
	c.hasStored(t, stored)
	second(t, c)
	c.well(t)
}
