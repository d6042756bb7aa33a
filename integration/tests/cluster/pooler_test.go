//go:build integration

package cluster

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// addAndRemovePooler adds poolers between the balancer and the servers and removes them again, while a client writes. A
// pooler must accept only the logins that the server would.
func addAndRemovePooler(t *testing.T, c *harness.Cluster) {
	overlay := filepath.Join(t.TempDir(), "poolers.yml")
	harness.WriteFile(t, overlay, "poolers: {hosts: {db1: {}, db2: {}, db3: {}}}\n")
	w := c.StartWriting(t, "pooled")
	c.Site(t, "-i", overlay).Want(t, 0)
	c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "a pooler is added", 2*time.Second)

	// The pooler connects over the server's Unix socket, which has no address.
	if pooled, err := c.Endpoint(t, 5000).Bool(t.Context(), "select inet_server_addr() is null"); err != nil || !pooled {
		t.Errorf("the balancer should route to the pooler: %v, %v", pooled, err)
	}
	wantLoginRejected(t, c, "app", "a wrong password")
	superuser, err := c.Secret("superuser")
	harness.Must(t, err)
	wantLoginRejected(t, c, "postgres", superuser)
	rewind, err := c.Secret("rewind")
	harness.Must(t, err)
	wantLoginRejected(t, c, "rewind_user", rewind)
	wantLoginRejected(t, c, "pgbouncer", "md5") // the hash that PgBouncer derives for a role without a password

	w = c.StartWriting(t, "pooled_switchover")
	harness.Must(t, c.WritableEndpoint(t.Context()))
	harness.Run(t, "switchover.yml", "-i", c.Inventory(), "-i", overlay).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "switchover behind a pooler", harness.SwitchoverGap)
	// The new leader's pooler reports a standby to its clients until it reconnects.
	harness.Eventually(t, 10*time.Second, c.WritableEndpoint)

	c.Site(t).Want(t, 0)
	if pooled, err := c.Endpoint(t, 5000).Bool(t.Context(), "select inet_server_addr() is null"); err != nil || pooled {
		t.Errorf("the balancer should route to the servers again: pooled %v, %v", pooled, err)
	}
}

func wantLoginRejected(t *testing.T, c *harness.Cluster, user, password string) {
	t.Helper()
	e := c.AppEndpoint(5000, password)
	e.User = user
	if _, err := e.Bool(t.Context(), "select true"); err == nil || strings.Contains(err.Error(), "timeout") {
		t.Errorf("%s was not rejected by the pooler: %v", user, err)
	}
}
