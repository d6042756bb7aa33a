//go:build integration

package backups

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// startOneHost builds a cluster of one host that has its own repository, and a table of several MiB.
func startOneHost(t *testing.T, name, release string) (*harness.Cluster, *lab.Host) {
	t.Helper()
	c := harness.StartLab(t, lab.Config{Name: name, Release: release, Ready: true, Hosts: []string{"db1"}})
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text+
		`    pgbackrest: {cipher_pass: !file secrets/backups, keep_full: 3, shared_folder: `+repositoryDir+`}
  hosts:
    db1: {ansible_host: 10.0.0.11}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
`)))
	db := c.Host("db1")
	harness.Exec(t, db, "mount", "--mkdir", "-t", "tmpfs", "-o", "size=4g", "disk", repositoryDir)
	c.Site(t).Want(t, 0)
	t.Logf("measured: %s", harness.Exec(t, db, "pgbackrest", "version"))
	harness.AppSQL(t, db, "CREATE TABLE kept (id int) WITH (autovacuum_enabled = off); "+fillTable)
	return c, db
}

const fillTable = "INSERT INTO kept SELECT generate_series(1, 100000)"

// truncateDuringBackup vacuums after pgBackRest has listed the files. It copies the largest first.
const truncateDuringBackup = `unit=pgrun-backup@diff
runuser -u postgres -- dd if=/dev/urandom of=$1/ballast bs=1M count=200
systemctl start --no-block $unit
timeout 300 sh -c 'until test -e ` + repositoryDir + `/backup/minimum/*D/backup.manifest.copy; do sleep 0.02; done'
systemctl kill --signal=STOP $unit
runuser -u postgres -- psql -Xc 'VACUUM kept' app
rm $1/ballast
systemctl kill --signal=CONT $unit
while test $(systemctl is-active $unit) = activating; do sleep 1; done`

// TestBrokenIncremental needs a pgBackRest from 2.55 to 2.59.1.
func TestBrokenIncremental(t *testing.T) {
	t.Parallel()
	c, db := startOneHost(t, "incremental", "trixie")
	takeBackup(t, c, "full")
	harness.AppSQL(t, db, "DELETE FROM kept")
	harness.Exec(t, db, "sh", "-ec", truncateDuringBackup, "sh", harness.SQL(t, db, "SHOW data_directory"))
	harness.AppSQL(t, db, fillTable)

	r := harness.Run(t, "backup.yml", "-i", c.Inventory())
	t.Log(r.Stdout, r.Stderr, harness.Exec(t, db, "journalctl", "--unit=pgrun-backup@*"))
	r.Want(t, 0).WantMentions(t, "got a differential backup instead")
	harness.AppSQL(t, db, fillTable)
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0).WantMentions(t, "I of ")
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)

	labels := listLabels(t, db)
	harness.Exec(t, db, "runuser", "-u", "postgres", "--", "pgbackrest", "restore", "--stanza=minimum",
		"--set="+labels[2], "--pg1-path=/var/lib/postgresql/with-empty-map")
	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", "set="+labels[4], "-e", "consent=minimum").Want(t, 0)
	if rows := harness.AppSQL(t, db, "SELECT count(*) FROM kept"); rows != "200000" {
		t.Errorf("the restored table has %s rows, want 200000", rows)
	}
}

// TestExpiryBesideDamage needs pgBackRest 2.60 or later.
func TestExpiryBesideDamage(t *testing.T) {
	t.Parallel()
	c, db := startOneHost(t, "damage", "forky")
	backUp := func() { // systemd allows only five starts in 10 s
		harness.Exec(t, db, "sh", "-c", "systemctl reset-failed; systemctl start pgrun-backup@full")
	}
	wantLeft := func(want []string) {
		t.Helper()
		if got := listLabels(t, db); !slices.Equal(got, want) {
			t.Fatalf("the backups are %v, want %v", got, want)
		}
	}
	backUp()
	file := harness.AppSQL(t, db, "SELECT current_setting('data_directory') || '/' || pg_relation_filepath('kept')")
	harness.Exec(t, db, "sh", "-c", "echo damage | dd bs=1 seek=4000 conv=notrunc of="+file)
	backUp()
	labels := listLabels(t, db)
	harness.Exec(t, db, "sh", "-c", "runuser -u postgres -- pgbackrest expire --stanza=minimum "+
		"--repo1-retention-full=1; test $? = 104")

	runExpire(t, c, "--check", "-e", "keep_full=1").Want(t, exitWouldChange).WantMentions(t, "would be refused")
	r := runExpire(t, c, "-e", "keep_full=1").Want(t, harness.ExitRefused).WantMentions(t, labels[1], "force=true")
	t.Log(r.Stdout, r.Stderr)
	wantLeft(labels)
	r = runExpire(t, c, "-e", "keep_full=1", "-e", "force=true").Want(t, 0)
	t.Log(r.Stdout, r.Stderr)
	wantLeft(labels[2:])

	backUp()
	backUp()
	harness.AppSQL(t, db, "DROP TABLE kept")
	backUp()
	t.Log(harness.Exec(t, db, "journalctl", "--unit=pgrun-backup@full"))
	if labels = listLabels(t, db); len(labels) != 3 {
		t.Fatalf("the expiry after a backup has left %v", labels)
	}
	runExpire(t, c, "-e", "keep_full=2").Want(t, 0).WantMentions(t, "has page checksum errors")
	wantLeft(labels[1:])
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
}
