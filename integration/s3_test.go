//go:build integration

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// gateway is a server that speaks S3 and keeps objects in a folder.
const gateway = "github.com/versity/versitygw/cmd/versitygw@v1.8.0"

// TestS3 builds a cluster whose backups are in a bucket only, with a certificate of a private authority. The cluster writes on
// without the bucket, and is brought back to an earlier moment from there.
func TestS3(t *testing.T) {
	t.Parallel()
	programs := buildGateway(t)
	c := hosts(t, lab.Config{Name: "s3", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	must(t, c.Describe(t.Context(), binary(t), string(read(t, "../playbooks/examples/bare-minimum.yml"))))
	c.storeIn(t, c.Host("vote1"), programs)
	c.site(t).want(t, 0)
	c.site(t).unchanged(t, len(c.Hosts))
	for _, step := range []struct {
		name string
		do   func(*testing.T, *cluster)
	}{
		{"bucket gone", bucketGone},
		{"restore from the bucket", restoreFromBucket},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return
		}
	}
}

// buildGateway returns a folder with the program. Go's cache keeps what it was built from.
func buildGateway(t *testing.T) string {
	t.Helper()
	folder := t.TempDir()
	install := exec.CommandContext(t.Context(), "go", "install", gateway)
	install.Dir, install.Env = folder, append(os.Environ(), "GOBIN="+folder)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return folder
}

// serveBucket has a host serve the bucket backups. Its certificate is s3.crt in the lab's folder.
func (c *cluster) serveBucket(t *testing.T, h *lab.Host, programs string) {
	t.Helper()
	must(t, h.Copy(t.Context(), programs, "/usr/local/bin"))
	on(t, h, "mkdir", "-p", "/srv/s3/backups")
	on(t, h, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
		"-subj", "/CN=storage", "-addext", "subjectAltName=DNS:"+h.Container(), "-keyout", "/srv/s3.key", "-out", "/srv/s3.crt")
	on(t, h, "systemd-run", "--unit=s3", "--setenv=ROOT_ACCESS_KEY=operator", "--setenv=ROOT_SECRET_KEY=not a secret",
		"versitygw", "--port=:9000", "--region=here", "--cert=/srv/s3.crt", "--key=/srv/s3.key", "posix", "/srv/s3")
	write(t, filepath.Join(c.Dir, "s3.crt"), on(t, h, "cat", "/srv/s3.crt")+"\n")
}

// storeIn has a host serve the bucket, and the cluster keep its backups there.
func (c *cluster) storeIn(t *testing.T, h *lab.Host, programs string) {
	t.Helper()
	c.serveBucket(t, h, programs)
	write(t, filepath.Join(c.Dir, "group_vars", "postgres.yml"), fmt.Sprintf(`pgbackrest:
  cipher_pass: a password of many characters
  s3:
    bucket: backups
    endpoint: %s:9000
    region: here
    style: path
    key: operator
    key_secret: not a secret
    ca_certificate: !file ../s3.crt
`, h.Container()))
}

// bucketGone holds for the time without it: clients write, the operator is told why there are no backups, and the WAL arrives later.
func bucketGone(t *testing.T, c *cluster) {
	pgrun(t, "status", "-i", c.Inventory()).want(t, 0)
	on(t, c.Host("vote1"), "mv", "/srv/s3/backups", "/srv/elsewhere")
	c.connects(t, 10*time.Second)
	kept := sql(t, c.leader(t), "SELECT pg_walfile_name(pg_switch_wal())")
	r := pgrun(t, "status", "-i", c.Inventory())
	if r.code == 0 || !strings.Contains(r.stdout+r.stderr, "NoSuchBucket") {
		t.Errorf("exit %d, and it does not say that the bucket is gone:\n%s%s", r.code, r.stdout, r.stderr)
	}
	on(t, c.Host("vote1"), "mv", "/srv/elsewhere", "/srv/s3/backups")
	c.archives(t, kept)
}

// restoreFromBucket brings a table back that was dropped.
func restoreFromBucket(t *testing.T, c *cluster) {
	moment := sql(t, c.leader(t), "SELECT to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.US\"Z\"')")
	app(t, c.leader(t), "DROP TABLE came")
	pgrun(t, "restore.yml", "-i", c.Inventory(), "-e", "time="+moment, "-e", "consent=minimum").want(t, 0)
	if rows := app(t, c.leader(t), "SELECT count(*) > 0 FROM came"); !strings.HasPrefix(rows, "t") {
		t.Errorf("the table is there: %s", rows)
	}
	c.whole(t, 2*time.Minute)
}
