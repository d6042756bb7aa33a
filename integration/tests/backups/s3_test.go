//go:build integration

package backups

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestS3 builds a cluster whose only repository is a bucket with a certificate from a private CA. The cluster accepts
// writes while the bucket is gone, and is restored from it to an earlier point.
func TestS3(t *testing.T) {
	t.Parallel()
	programs := harness.BuildGateway(t)
	c := harness.StartLab(t, lab.Config{Name: "s3", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	storeInBucket(t, c, c.Host("vote1"), programs)
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"bucket gone", loseBucket},
		{"restore from the bucket", restoreFromBucket},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return
		}
	}
}

// storeInBucket serves the bucket on a host, and configures it as the cluster's repository.
func storeInBucket(t *testing.T, c *harness.Cluster, h *lab.Host, programs string) {
	t.Helper()
	c.ServeBucket(t, h, programs)
	harness.WriteFile(t, filepath.Join(c.Dir, "group_vars", "postgres.yml"), fmt.Sprintf(`pgbackrest:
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

// loseBucket checks that, while the bucket is gone, clients can write and pgrun status reports the cause. The WAL is
// archived once the bucket is back.
func loseBucket(t *testing.T, c *harness.Cluster) {
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0)
	harness.Exec(t, c.Host("vote1"), "mv", "/srv/s3/backups", "/srv/elsewhere")
	c.AwaitWritable(t, 10*time.Second)
	kept := harness.SwitchWAL(t, c.Leader(t))
	r := harness.Run(t, "status", "-i", c.Inventory())
	if r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, "NoSuchBucket") {
		t.Errorf("exit %d, and the output does not report that the bucket is gone:\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	harness.Exec(t, c.Host("vote1"), "mv", "/srv/elsewhere", "/srv/s3/backups")
	c.AwaitArchived(t, kept)
}

// restoreFromBucket recovers a dropped table.
func restoreFromBucket(t *testing.T, c *harness.Cluster) {
	moment := harness.SQL(t, c.Leader(t), "SELECT to_char(now() AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.US\"Z\"')")
	harness.AppSQL(t, c.Leader(t), "DROP TABLE came")
	harness.Run(t, "restore.yml", "-i", c.Inventory(), "-e", "time="+moment, "-e", "consent=minimum").Want(t, 0)
	if rows := harness.AppSQL(t, c.Leader(t), "SELECT count(*) > 0 FROM came"); !strings.HasPrefix(rows, "t") {
		t.Errorf("the restored table has no rows: %s", rows)
	}
	c.AwaitMembers(t, 2*time.Minute)
}
