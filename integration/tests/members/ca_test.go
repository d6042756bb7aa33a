//go:build integration

package members

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// rotateCA replaces the CA while a client writes through PgBouncer. The first run is killed once the next CA starts
// signing, and a second run completes the rotation.
func rotateCA(t *testing.T, c *harness.Cluster, dir, overlay string) {
	t.Helper()
	harness.Run(t, "init", "--next", filepath.Join(dir, "inventory.yml")).Want(t, 0)
	next := filepath.Join(dir, "next.yml")
	harness.WriteFile(t, next, "all: {vars: {pki: {next_certificate: !file next.crt, next_key: !file "+
		"secrets/next.key}}}\n")
	args := []string{"rotate-ca.yml", "-i", c.Inventory(), "-i", overlay, "-i", next}

	w := harness.WriteTo(t, c.Endpoint(t, 6432), "authority")
	p := harness.Start(t.Context(), t, args...)
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := c.Databases()[0].Exec(ctx, "test", "-e", "/etc/ssl/pgrun/next.crt")
		return err
	})
	harness.Must(t, p.Cmd.Process.Signal(syscall.SIGKILL))
	p.Wait(t)
	c.AwaitUnlocked(t)
	harness.Run(t, append([]string{"status"}, args[1:]...)...).Want(t, harness.ExitRefused).
		WantMentions(t, "ca-rotation-unfinished", "pgrun rotate-ca.yml")
	reconnectPoolers(t, c, w)
	harness.Run(t, append(args, harness.NoOutage)...).Want(t, 0).WantOutput(t, "the next CA has replaced the old one")
	reconnectPoolers(t, c, w)
	w.Finish(t, "the CA is replaced", harness.UndisturbedGap)
	if w.Ledger.Errors > 0 {
		t.Errorf("%d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	harness.Run(t, append([]string{"status"}, args[1:]...)...).Want(t, 0)
	c.Site(t, "-i", overlay, "-i", next).WantUnchanged(t, len(c.Hosts))

	for _, name := range []string{"%s.crt", "secrets/%s.key"} {
		harness.Must(t, os.Rename(filepath.Join(dir, fmt.Sprintf(name, "next")), filepath.Join(dir, fmt.Sprintf(name, "ca"))))
	}
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
	checkVerifyFull(t, c, filepath.Join(dir, "ca.crt"))
	checkStatisticsTLS(t, c, filepath.Join(dir, "ca.crt"))
}

// reconnectPoolers makes PgBouncer reconnect to the leader, and so verify its certificate again.
func reconnectPoolers(t *testing.T, c *harness.Cluster, w *harness.Traffic) {
	t.Helper()
	harness.Exec(t, c.Balancers()[0], "runuser", "-u", "postgres", "--", "psql", "-Xqh", "/run/pgbouncer", "-p", "6432",
		"-d", "pgbouncer", "-c", "RECONNECT")
	w.AwaitWrites(t, 10*time.Second)
}

// checkReplicasVerifyTLS checks that the replicas stream over TLS with verify-full.
func checkReplicasVerifyTLS(t *testing.T, c *harness.Cluster) {
	t.Helper()
	leader := c.Leader(t)
	for _, h := range c.Databases() {
		if h == leader {
			continue
		}
		harness.Eventually(t, 10*time.Second, func(context.Context) error {
			if how := harness.SQL(t, h, "select conninfo from pg_stat_wal_receiver"); !strings.Contains(how,
				"sslmode=verify-full") {
				return fmt.Errorf("%s streams with %q", h.Name, how)
			}
			return nil
		})
	}
	if plain := harness.SQL(t, leader, "select count(*) from pg_stat_replication join pg_stat_ssl using (pid) where "+
		"not ssl"); plain != "0" {
		t.Errorf("%s replicas stream without TLS", plain)
	}
}
