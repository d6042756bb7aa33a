//go:build integration

package backups

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestRepositoryPasswords gives two backup hosts and a bucket three passwords, and then retires the first host.
func TestRepositoryPasswords(t *testing.T) {
	t.Parallel()
	programs := harness.BuildGateway(t)
	c := harness.StartLab(t, lab.Config{Name: "ciphers", Ready: true, Hosts: []string{"db1", "backup1", "backup2"}})
	text, _, _ := strings.Cut(harness.ReadExample(t, "bare-minimum"), "  hosts:\n")
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.PostponeBackups(text+
		`    pgbackrest: {cipher_pass: !file secrets/backups}
  children:
    etcd: {hosts: {db1: {}}}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.11}
    backup:
      hosts:
        backup1: {ansible_host: 10.0.0.31}
`)))
	c.Site(t).Want(t, 0)
	harness.AppSQL(t, c.Host("db1"), "CREATE TABLE kept (id int)")
	early, segment := addRows(t, c)
	c.AwaitArchived(t, segment)

	harness.RunCommand(t, c.Dir, "sh", "-ec", "umask 077\n"+harness.FindSQL(t, "backups.md", "mv secrets/backups")+
		"openssl rand -hex 24 >secrets/bucket")
	r := harness.Run(t, "site.yml", "-i", c.Inventory()).Want(t, harness.ExitRefused).
		WantMentions(t, "pgbackrest.cipher_pass of the host backup1")
	t.Log(r.Stdout, r.Stderr)

	c.ServeBucket(t, c.Host("backup2"), programs)
	entry := func(name string) string { return fmt.Sprintf("%s: {ansible_host: %s", name, c.Host(name).Address) }
	retiring := entry("backup1") + ", pgbackrest: {cipher_pass: !file secrets/backups_old}}\n        "
	c.RewriteInventory(t, entry("backup1"), retiring+entry("backup2"), "secrets/backups}", "secrets/backups, "+
		"s3: {cipher_pass: !file secrets/bucket, bucket: backups, region: here, style: path, key: operator, "+
		"key_secret: not a secret, ca_certificate: !file s3.crt, endpoint: '"+c.Host("backup2").Container()+":9000'}}")
	applyPasswords(t, c)
	t.Run("restore from the old repository", func(t *testing.T) { wantRestoredRows(t, c, early, "100") })

	addRows(t, c)
	c.RewriteInventory(t, retiring, "")
	applyPasswords(t, c)
	c.Site(t).WantUnchanged(t, 2)
	harness.Must(t, c.Host("backup1").Kill(t.Context()))
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	for number, name := range map[int]string{1: "backup2", 2: "s3"} {
		harness.Exec(t, c.Host("db1"), "runuser", "-u", "postgres", "--", "pgbackrest", "restore", "--stanza=minimum",
			fmt.Sprint("--repo=", number), "--pg1-path=/var/lib/postgresql/from-"+name)
	}
	late, _ := addRows(t, c)
	addRows(t, c)
	wantRestoredRows(t, c, late, "300")
}

// applyPasswords runs site.yml, and checks which password opens each repository.
func applyPasswords(t *testing.T, c *harness.Cluster) {
	t.Helper()
	r := harness.Run(t, "site.yml", "-i", c.Inventory(), "--diff", "-e", "consent=minimum").Want(t, 0)
	for _, x := range []struct{ secret, host, dir string }{
		{"backups_old", "backup1", repositoryDir},
		{"backups", "backup2", repositoryDir},
		{"bucket", "backup2", "/srv/s3/backups/pgbackrest"},
	} {
		password := strings.TrimSpace(string(harness.ReadFile(t, c.Dir+"/secrets/"+x.secret)))
		r.WantNoSecrets(t, map[string]string{x.secret: password})
		harness.Exec(t, c.Host(x.host), "openssl", "enc", "-d", "-aes-256-cbc", "-md", "sha1", "-k", password,
			"-in", x.dir+"/backup/minimum/backup.info")
		// On a busy machine, site.yml leaves a first backup running.
		harness.Exec(t, c.Host(x.host), "sh", "-c",
			"while test $(systemctl is-active pgrun-backup@full) = activating; do sleep 1; done")
	}
	t.Log(harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0).Stdout)
}

func wantRestoredRows(t *testing.T, c *harness.Cluster, target, want string) {
	t.Helper()
	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", "consent=minimum", "-e", target).Want(t, 0)
	if rows := harness.AppSQL(t, c.Host("db1"), "SELECT count(*) FROM kept"); rows != want {
		t.Errorf("the restored table has %s rows, want %s", rows, want)
	}
}
