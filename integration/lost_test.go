//go:build integration

package integration

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// TestRestoreAfterLosses replaces all database hosts, and then loses one of two backup hosts in the middle of a restore.
func TestRestoreAfterLosses(t *testing.T) {
	t.Parallel()
	c := hosts(t, lab.Config{Name: "losses", Ready: true, Hosts: []string{"db1", "db2", "backup1", "backup2"}})
	text, _, _ := strings.Cut(string(read(t, "../playbooks/examples/bare-minimum.yml")), "  hosts:\n")
	text += `    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    backup1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    backup: {hosts: {backup1: {}}}
`
	must(t, c.Describe(t.Context(), binary(t), laterBackups(text)))
	c.site(t).want(t, 0)
	app(t, c.Host("db1"), "CREATE TABLE kept AS SELECT generate_series(1, 1000)")
	pgrun(t, "backup.yml", "-i", c.Inventory()).want(t, 0)

	restore := []string{"restore.yml", "-i", c.Inventory(), "-e", "consent=minimum", "-e", "latest=true"}
	if t.Run("all database hosts", func(t *testing.T) { c.replacedHosts(t, restore) }) {
		t.Run("a backup host", func(t *testing.T) { c.lostWhileStopped(t, restore) })
		t.Run("all repositories", c.withoutRepositories)
	}
}

// withoutRepositories takes the backup hosts out of the inventory: first by mistake, and then on purpose.
func (c *cluster) withoutRepositories(t *testing.T) {
	db := c.Host("db2")
	write(t, c.Inventory(), regexp.MustCompile(`(?m)^.*backup1.*\n`).ReplaceAllString(string(read(t, c.Inventory())), ""))
	if changes := c.site(t).want(t, gateRefused).says(t, "would stop archiving").changes(); len(changes) > 0 {
		t.Errorf("the refused run changed %q", changes)
	}
	c.site(t, "-i", c.overlay(t, "postgres: {parameters: {archive_command: /bin/true}}")).want(t, 0)
	if got := sql(t, db, "SHOW archive_command"); got != "/bin/true" {
		t.Errorf("archive_command is %q", got)
	}
	c.site(t).unchanged(t, 1)
}

// replacedHosts also adds a backup host: a backup of the empty cluster there would be the one that is restored.
func (c *cluster) replacedHosts(t *testing.T, restore []string) {
	lost, next := c.Host("db1"), c.Host("db2")
	must(t, lost.Kill(t.Context()))
	write(t, c.Inventory(), strings.NewReplacer(
		"db1", "db2", lost.Address.String(), next.Address.String(),
		"backup1: {}", "backup1: {}, backup2: {ansible_host: "+c.Host("backup2").Address.String()+"}",
	).Replace(string(read(t, c.Inventory()))))
	pgrun(t, "site.yml", "-i", c.Inventory(), "-l", next.Name).want(t, gateRefused).says(t, "on the backup host too")
	c.site(t).want(t, gateRefused).says(t, "restore.yml -e latest=true")
	c.site(t, "-l", "backup").want(t, gateRefused).says(t, "restore.yml -e latest=true")
	c.withoutBackupDisk(t, next)
	if made := on(t, c.Host("backup2"), "find", "/var/lib/pgbackrest", "-name", "backup.info"); made != "" {
		t.Errorf("the new repository was made for the empty cluster: %s", made)
	}
	if got := sql(t, next, "SELECT count(*) FROM pg_roles WHERE rolname = 'app'"); got != "0" {
		t.Fatal("applications can log in to the empty cluster")
	}
	pgrun(t, append(restore, "--check")...).want(t, wouldChange)
	t.Logf("measured: restored on new hosts in %s", pgrun(t, restore...).want(t, 0).took.Round(time.Second))
	c.site(t).want(t, 0)
	c.site(t).unchanged(t, 3)
	if got := app(t, next, "SELECT count(*) FROM kept"); got != "1000" {
		t.Errorf("%s rows, want 1000", got)
	}
}

// withoutBackupDisk hides the backups, as if their disk were not mounted. The backup host still answers.
func (c *cluster) withoutBackupDisk(t *testing.T, db *lab.Host) {
	backup := c.Host("backup1")
	on(t, backup, "mv", "/var/lib/pgbackrest/backup", "/var/lib/hidden")
	c.site(t, "-l", db.Name).want(t, gateRefused).says(t, "disk is mounted")
	c.site(t).want(t, gateRefused).says(t, "disk is mounted")
	c.site(t, "-l", "backup").want(t, gateRefused).says(t, "disk is mounted")
	c.site(t, "-t", "pgbackrest").want(t, gateRefused).says(t, "disk is mounted")
	on(t, backup, "mv", "-T", "/var/lib/hidden", "/var/lib/pgbackrest/backup")

	on(t, backup, "sh", "-c", "echo '/var/lib/pgbackrest /var/lib/pgbackrest none bind' >>/etc/fstab") // systemd is not told
	c.site(t).want(t, gateRefused).says(t, "run `mount /var/lib/pgbackrest`")
	on(t, backup, "mount", "/var/lib/pgbackrest")
}

// lostWhileStopped loses the repository from which the backup was copied.
func (c *cluster) lostWhileStopped(t *testing.T, restore []string) {
	db, lost := c.Host("db2"), c.Host("backup2")
	pgrun(t, "backup.yml", "-i", c.Inventory(), "-l", lost.Name).want(t, 0)
	app(t, db, "INSERT INTO kept SELECT generate_series(1, 1000)")
	p := prepare(t.Context(), t, append(restore, "--output", "json")...)
	p.cmd.Stdout = &events{do: func(e event) {
		if e.Play == "members stop" && e.Event == "step" && e.State == "changed" { // the member goes on to stop
			_ = p.cmd.Process.Kill() // it may have been killed at the step before
		}
	}}
	p.start(t).end(t)
	on(t, db, "flock", "--timeout", "600", "/run/pgrun/lock", "systemctl", "stop", "patroni")
	on(t, db, "sh", "-c", "cd /var/lib/postgresql/* && test -e minimum.restored.copied && test ! -e minimum.restored.promoted")
	must(t, lost.Kill(t.Context()))

	r := pgrun(t, restore...).want(t, unreachable)
	t.Logf("measured: the restore went on for %s", r.took.Round(time.Second))
	if got := app(t, db, "SELECT count(*) FROM kept"); got != "2000" {
		t.Errorf("%s rows, want 2000", got)
	}
	must(t, c.Start(t.Context(), lost))
	pgrun(t, restore...).want(t, 0)
}
