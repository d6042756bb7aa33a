//go:build integration

package backups

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRestoreAfterLosses replaces all database hosts, and then loses one of two backup hosts in the middle of a
// restore.
func TestRestoreAfterLosses(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "losses", Ready: true, Hosts: []string{"db1", "db2", "backup1", "backup2"}})
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	text += `    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    backup1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    backup: {hosts: {backup1: {}}}
`
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text)))
	c.Site(t).Want(t, 0)
	harness.AppSQL(t, c.Host("db1"), "CREATE TABLE kept AS SELECT generate_series(1, 1000)")
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)

	restore := []string{"restore.yml", "-i", c.Inventory(), "-e", "consent=minimum", "-e", "latest=true"}
	if t.Run("all database hosts", func(t *testing.T) { replaceHosts(t, c, restore) }) {
		t.Run("a backup host", func(t *testing.T) { loseRepositoryWhileStopped(t, c, restore) })
		t.Run("all repositories", func(t *testing.T) { removeRepositories(t, c) })
	}
}

// removeRepositories takes the backup hosts out of the inventory: first by mistake, and then on purpose.
func removeRepositories(t *testing.T, c *harness.Cluster) {
	db := c.Host("db2")
	harness.WriteFile(t, c.Inventory(),
		regexp.MustCompile(`(?m)^.*backup1.*\n`).ReplaceAllString(string(harness.ReadFile(t, c.Inventory())), ""))
	if changes := c.Site(t).Want(t, harness.ExitRefused).WantOutput(t,
		"would stop archiving").Changes(); len(changes) > 0 {
		t.Errorf("the refused run changed %q", changes)
	}
	c.Site(t, "-i", c.Overlay(t, "postgres: {parameters: {archive_command: /bin/true}}"), "-e", "consent=minimum").
		Want(t, 0)
	if got := harness.SQL(t, db, "SHOW archive_command"); got != "/bin/true" {
		t.Errorf("archive_command is %q", got)
	}
	c.Site(t).WantUnchanged(t, 1)
}

// replaceHosts replaces the database host and adds a backup host. The new repository must get no backup of the empty
// cluster, or the restore would pick that one.
func replaceHosts(t *testing.T, c *harness.Cluster, restore []string) {
	lost, next := c.Host("db1"), c.Host("db2")
	harness.Must(t, lost.Kill(t.Context()))
	harness.WriteFile(t, c.Inventory(), strings.NewReplacer(
		"db1", "db2", lost.Address.String(), next.Address.String(),
		"backup1: {}", "backup1: {}, backup2: {ansible_host: "+c.Host("backup2").Address.String()+"}",
	).Replace(string(harness.ReadFile(t, c.Inventory()))))
	harness.Run(t, "site.yml", "-i", c.Inventory(), "-l", next.Name).Want(t, harness.ExitRefused).WantOutput(t,
		"on the backup host too")
	c.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "restore.yml -e latest=true")
	c.Site(t, "-l", "backup").Want(t, harness.ExitRefused).WantOutput(t, "restore.yml -e latest=true")
	hideBackupDisk(t, c, next)
	if made := harness.Exec(t, c.Host("backup2"), "find", "/var/lib/pgbackrest", "-name", "backup.info"); made != "" {
		t.Errorf("the new repository was made for the empty cluster: %s", made)
	}
	if got := harness.SQL(t, next, "SELECT count(*) FROM pg_roles WHERE rolname = 'app'"); got != "0" {
		t.Fatal("applications can log in to the empty cluster")
	}
	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", "latest=true", "--check").Want(t, harness.ExitWouldChange).
		Show(t, "disaster-recovery-plan")
	done := harness.Run(t, restore...).Want(t, 0)
	t.Logf("measured: restored on new hosts in %s", done.Took.Round(time.Second))
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, 3)
	if got := harness.AppSQL(t, next, "SELECT count(*) FROM kept"); got != "1000" {
		t.Errorf("%s rows, want 1000", got)
	}
}

// hideBackupDisk hides the backups, as if their disk were not mounted. The backup host stays reachable.
func hideBackupDisk(t *testing.T, c *harness.Cluster, db *lab.Host) {
	backup := c.Host("backup1")
	harness.Exec(t, backup, "mv", "/var/lib/pgbackrest/backup", "/var/lib/hidden")
	c.Site(t, "-l", db.Name).Want(t, harness.ExitRefused).WantOutput(t, "disk is mounted")
	c.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "disk is mounted")
	c.Site(t, "-l", "backup").Want(t, harness.ExitRefused).WantOutput(t, "disk is mounted")
	c.Site(t, "-t", "pgbackrest").Want(t, harness.ExitRefused).WantOutput(t, "disk is mounted")
	harness.Exec(t, backup, "mv", "-T", "/var/lib/hidden", "/var/lib/pgbackrest/backup")

	// no daemon-reload, so systemd does not know this mount
	harness.Exec(t, backup, "sh", "-c", "echo '/var/lib/pgbackrest /var/lib/pgbackrest none bind' >>/etc/fstab")
	c.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "run `mount /var/lib/pgbackrest`")
	harness.Exec(t, backup, "mount", "/var/lib/pgbackrest")
}

// loseRepositoryWhileStopped loses the repository from which the backup was copied.
func loseRepositoryWhileStopped(t *testing.T, c *harness.Cluster, restore []string) {
	db, lost := c.Host("db2"), c.Host("backup2")
	harness.Run(t, "backup.yml", "-i", c.Inventory(), "-l", lost.Name).Want(t, 0)
	harness.AppSQL(t, db, "INSERT INTO kept SELECT generate_series(1, 1000)")
	p := harness.Prepare(t.Context(), t, append(restore, "--output", "json")...)
	p.Cmd.Stdout = &harness.EventWriter{Do: func(e harness.Event) {
		if e.Play == "members stop" && e.Event == "step" && e.State == "changed" { // the member still finishes stopping
			_ = p.Cmd.Process.Kill() // it may already have been killed at the previous step
		}
	}}
	p.Start(t).Wait(t)
	harness.Exec(t, db, "flock", "--timeout", "600", "/run/pgrun/lock", "systemctl", "stop", "patroni")
	harness.Exec(t, db, "sh", "-c", "cd /var/lib/postgresql/* && test -e minimum.restored.copied && test ! -e "+
		"minimum.restored.promoted")
	harness.Must(t, lost.Kill(t.Context()))

	r := harness.Run(t, restore...).Want(t, harness.ExitUnreachable)
	t.Logf("measured: the restore took %s", r.Took.Round(time.Second))
	if got := harness.AppSQL(t, db, "SELECT count(*) FROM kept"); got != "2000" {
		t.Errorf("%s rows, want 2000", got)
	}
	harness.Must(t, c.Start(t.Context(), lost))
	harness.Run(t, restore...).Want(t, 0)
}
