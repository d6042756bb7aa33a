//go:build integration

package lifecycle

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestStopAndDestroyOfPartners has a source and a standby cluster, with their backups in one bucket.
func TestStopAndDestroyOfPartners(t *testing.T) {
	t.Parallel()
	programs := harness.BuildGateway(t)
	c := startDownLab(t, "partners", "pair.yml", "db1", "db2")
	source, standby := c.Host("db1"), c.Host("db2")
	c.ServeBucket(t, source, programs)
	c.RewriteInventory(t, "secrets/backups}", fmt.Sprintf(`secrets/backups, s3: {bucket: backups, endpoint: "%s:9000", `+
		`region: here, style: path, key: operator, key_secret: not a secret, ca_certificate: !file s3.crt}}`,
		source.Container()))
	harness.Must(t, os.Mkdir(c.Dir+"/spare", 0o700))
	harness.Run(t, "init", c.Dir+"/spare/starter.yml").Want(t, 0) // creates its CA
	c.Site(t).Want(t, 0)

	c.run(t, 0, "stop.yml -l spare")
	harness.SQL(t, source, "CREATE TABLE kept AS SELECT 1")
	c.run(t, 0, "start.yml -l spare")
	harness.AwaitAnswer(t, standby, "postgres", "SELECT (TABLE kept), pg_is_in_recovery()", "1|t")
	c.runUnchanged(t, 6, destroyOrders+" -l orders").WantOutput(t, "replicator from "+standby.Address.String())

	c.run(t, 0, "stop.yml -l orders")
	c.run(t, 0, "region-failover.yml -e to=spare -e consent=spare "+harness.NoOutage)
	c.run(t, 6, "start.yml -l orders").WantOutput(t, "region-rejoin.yml -e consent=orders")
	c.run(t, 6, "start.yml -l orders -e force=true").WantOutput(t, "region-rejoin.yml -e consent=orders")
	c.run(t, 0, "region-rejoin.yml -e consent=orders "+harness.NoOutage)
	c.run(t, 0, "start.yml -l orders")
	wantRow(t, source, "SELECT pg_is_in_recovery()", "t")

	c.run(t, 0, destroyOrders+" -l orders -e backups=delete")
	files := harness.Exec(t, source, "find", "/srv/s3/backups", "/var/lib/postgresql", "-type", "f")
	if strings.Contains(files, "/orders") || !strings.Contains(files, "/spare/backup.info") {
		t.Errorf("left: %s", files)
	}
	wantRow(t, standby, "INSERT INTO kept VALUES (2) RETURNING *", "2")
}

// TestStartBesideAStalePrimary stops a cluster that has taken over, and lets its former source come back meanwhile. It
// ends with a destroy that has two risks.
func TestStartBesideAStalePrimary(t *testing.T) {
	t.Parallel()
	c := startDownLab(t, "stale", "pair.yml", "db1", "db2", "backup1")
	stale, successor := c.Host("db1"), c.Host("db2")
	c.RewriteInventory(t, "    etcd: {hosts", "        backup1: {ansible_host: "+c.Host("backup1").Address.String()+
		"}\n    backup: {hosts: {backup1: {}}}\n    etcd: {hosts") // the last host of spare
	harness.Must(t, os.Mkdir(c.Dir+"/spare", 0o700))
	harness.Run(t, "init", c.Dir+"/spare/starter.yml").Want(t, 0) // creates its CA
	c.Site(t).Want(t, 0)
	harness.Must(t, stale.Kill(t.Context()))
	c.run(t, 0, "region-failover.yml -e to=spare -e consent=spare -l spare")
	harness.SQL(t, successor, "CREATE TABLE newest AS SELECT 1")
	c.run(t, 0, "stop.yml -l spare")
	harness.Must(t, c.Start(t.Context(), stale))
	harness.Eventually(t, 3*time.Minute, func(ctx context.Context) error {
		_, err := stale.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-Xc", "CREATE TABLE stale ()")
		return err
	})

	c.run(t, 6, "status").WantOutput(t, "spare has taken over from it")
	c.runUnchanged(t, 6, "region-failover.yml -e to=orders -e consent=orders")
	started := c.run(t, 0, "start.yml -l spare")
	if strings.Contains(started.Stdout, "consent=spare") {
		t.Error("the start advises giving up the cluster that has taken over")
	}
	harness.Exec(t, stale, "sh", "-c", "! grep -qsx postgres /proc/[0-9]*/comm")
	c.run(t, 0, "region-rejoin.yml -e consent=orders")
	harness.AwaitAnswer(t, stale, "postgres", "SELECT (TABLE newest), pg_is_in_recovery()", "1|t")

	// The standby cluster is a client, and the repository cannot be reached.
	harness.Exec(t, c.Host("backup1"), "systemctl", "stop", "pgbackrest")
	harness.SQL(t, successor, "INSERT INTO newest VALUES (2)")
	const destroy = "destroy.yml -l spare -e consent=spare"
	refused := c.run(t, 6, destroy)
	refused.WantMentions(t, "clients are connected", "does not reach the archive", "only copy is deleted")
	if offers := strings.Count(refused.Stdout, "-e force=true"); offers != 1 {
		t.Errorf("the override is offered %d times", offers)
	}
	forced := c.run(t, 0, destroy+" -e force=true")
	forced.WantMentions(t, "accepted by -e force=true: clients are connected",
		"accepted by -e force=true: the WAL of db2", "only copy is deleted")
	if before, _, _ := strings.Cut(forced.Stdout, "deletes the data"); !strings.Contains(before, "the commits after 20") {
		t.Errorf("the loss is not stated with its time before the deletion:\n%s", before)
	}
}
