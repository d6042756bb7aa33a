//go:build integration

package releases

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// format5 is the commit of release 0.5.0, which has format version 5.
const format5 = "29e38aed"

// TestClusterAndBundleOfFormat5 takes over a cluster that release 0.5.0 has built from its bundle, without a mirror.
// The bundle then serves a new replica, and the release's backup is restored from among block incremental ones.
func TestClusterAndBundleOfFormat5(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format5)
	c := harness.StartLab(t, lab.Config{Name: "format-5", Bare: true, Hosts: []string{"db1", "db2", "backup1"}})
	const inventory = `all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true, required: false}
    pgbackrest: {cipher_pass: !file secrets/backups}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    backup1: {ansible_host: 10.0.0.30}
  children:
    etcd: {hosts: {db1: {}}}
    backup: {hosts: {backup1: {}}}
    postgres:
      hosts: {db1: {}}
      vars:
        patroni:
          rto: fast
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          roles: [{name: app, password: !file secrets/app}]
          databases: [{name: app, owner: app}]
`
	harness.Must(t, c.Describe(t.Context(), former.Binary(), harness.PostponeBackups(inventory)))
	leader, replica, bundle := c.Host("db1"), c.Host("db2"), filepath.Join(c.Dir, "bundle")
	former.Run(t, c, "bundle.yml", "-e", "to="+bundle)
	for _, h := range c.Hosts {
		harness.Must(t, c.CutFromMirrors(t.Context(), h))
	}
	harness.WriteFile(t, filepath.Join(c.Dir, "group_vars", "postgres.yml"), fromBundle)
	harness.WriteFile(t, filepath.Join(c.Dir, "group_vars", "backup.yml"), fromBundle)
	former.Run(t, c, "site.yml")
	harness.AppSQL(t, leader, "SET ROLE app; CREATE TABLE stored AS SELECT n, md5(random()::text) FROM "+
		"generate_series(1, 1e5) n")
	stored := harness.AppSQL(t, leader, storedChecksum)
	former.Run(t, c, "backup.yml")
	moment := harness.AppSQL(t, leader, "SELECT clock_timestamp()")
	started := harness.AppSQL(t, leader, "SELECT pg_postmaster_start_time()")

	run := func(args ...string) harness.Result { return harness.Run(t, append(args, "-i", c.Inventory())...) }
	run("history").Want(t, 0).WantMentions(t, "site.yml", "backup.yml") // the release's entries in journald
	w := harness.WriteTo(t, c.PrintedEndpoint(t), "takeover")
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, 2)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "the first run over 0.5.0", harness.SwitchoverNorm)
	if got := harness.AppSQL(t, leader, "SELECT pg_postmaster_start_time()"); got != started {
		t.Errorf("PostgreSQL was restarted at %s", got)
	}
	changed := addBlockBackups(t, c)

	harness.WriteFile(t, filepath.Join(c.Dir, "replica.yml"),
		c.Here("postgres:\n  hosts:\n    db2: {ansible_host: 10.0.0.12}\n"))
	withReplica := func(args ...string) harness.Result {
		return run(append(args, "-i", filepath.Join(c.Dir, "replica.yml"))...)
	}
	withReplica("site.yml").Want(t, 0)
	harness.AwaitAnswer(t, replica, "app", storedChecksum, changed)

	harness.AppSQL(t, leader, "DELETE FROM stored WHERE n > 10")
	withReplica("restore.yml", "-e", "time='"+moment+"'", "-e", "consent=orders").Want(t, 0)
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "app", storedChecksum, stored)
	}
	withReplica("status").Want(t, 0)
	harness.RunCommand(t, bundle, "sha256sum", "--check", "--quiet", "SHA256SUMS")
}

// addBlockBackups takes block incremental backups on top of the release's, and restores them in a copy. It returns the
// new checksum of the table.
func addBlockBackups(t *testing.T, c *harness.Cluster) (checksum string) {
	t.Helper()
	leader, store := c.Host("db1"), c.Host("backup1")
	run := func(args ...string) { harness.Run(t, append(args, "-i", c.Inventory())...).Want(t, 0) }
	for range 2 { // the first stores the table's blocks, and the second refers to them
		harness.AppSQL(t, leader, "UPDATE stored SET md5 = md5(md5) WHERE n <= 1000")
		run("backup.yml")
	}
	checksum = harness.AppSQL(t, leader, storedChecksum)
	info := harness.Exec(t, store, "runuser", "-u", "postgres", "--", "pgbackrest", "info", "--output=json")
	if strings.Count(info, `"type":"full"`) != 1 || strings.Count(info, `"delta-map"`) != 2 {
		t.Fatalf("want two block incremental backups after the release's full one: %s", info)
	}
	labels := regexp.MustCompile(`"label":"(.*?)"`).FindAllStringSubmatch(info, -1)
	run("restore-copy.yml", "-e", "set="+labels[len(labels)-1][1])
	if got := harness.Exec(t, store, "runuser", "-u", "postgres", "--", "psql", "-XAt", "-h", "/var/lib/pgbackrest/copy",
		"-d", "app", "-c", storedChecksum); got != checksum {
		t.Errorf("the copy has %s, want %s", got, checksum)
	}
	run("restore-copy.yml", "-e", "end=true")
	return checksum
}

const fromBundle = "apt_repo: {source: bundle, path: ../bundle, from: distribution}\n"
