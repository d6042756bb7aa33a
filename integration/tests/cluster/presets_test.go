//go:build integration

package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

type preset struct {
	rto, mode, standby string
	ttl                int
	bound              time.Duration
	isEarly            bool // the watch releases the leader key
}

// rtoPresets returns all presets except fast, which the other tests use.
func rtoPresets() []preset {
	return []preset{
		{"norm", "on", "sync_standby", 30, harness.LostNormEarly, true},
		{"safe", "quorum", "quorum_standby", 60, harness.LostSafe, false},
		{"wide", "off", "replica", 120, harness.LostWide, false},
	}
}

// TestPresets kills the leader under each preset. No acknowledged write may be lost.
func TestPresets(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "presets", Ready: true})
	for _, p := range rtoPresets() {
		ok := t.Run(p.rto+", synchronous "+p.mode, func(t *testing.T) {
			overlay := c.Overlay(t, fmt.Sprintf("patroni: {rto: %s, synchronous_mode: %q}", p.rto, p.mode))
			c.Site(t, "-i", overlay).Want(t, 0)
			c.AwaitSyncReplica(t, p.standby)
			awaitLeaderTTL(t, c, p.ttl)
			since := time.Now().UTC().Format(time.RFC3339)
			loseLeader(t, c, p.rto, p.bound)
			r := harness.Run(t, "history", "-i", c.Inventory(), "--since", since).Want(t, 0).WantMentions(t, "failover")
			if strings.Contains(r.Stdout, "was released early") != p.isEarly {
				t.Errorf("want an early release: %t\n%s", p.isEarly, r.Stdout)
			}
			c.AwaitSyncReplica(t, p.standby)
			c.Site(t, "-i", overlay).WantUnchanged(t, len(c.Hosts))
			if p.rto == "norm" {
				switchOverByPlaybook(t, c, overlay)
				checkRollingRestart(t, c, p.rto, p.mode)
			}
		})
		if !ok {
			return
		}
	}
}

// awaitLeaderTTL waits until the leader key has the preset's TTL. The leader applies a new ttl in its next HA loop.
func awaitLeaderTTL(t *testing.T, c *harness.Cluster, ttl int) {
	t.Helper()
	h := c.Leader(t)
	script := fmt.Sprintf(`export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=http://%s:2379
lease=$(etcdctl get /service/%s/leader -w fields | sed -n 's/"Lease" : //p')
etcdctl lease timetolive $(printf '%%x' $lease)`, h.Address, c.Name)
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		out, err := h.Exec(ctx, "sh", "-c", script)
		if err == nil && !strings.Contains(out, fmt.Sprintf("granted with TTL(%ds)", ttl)) {
			err = fmt.Errorf("want a ttl of %d s: %s", ttl, out)
		}
		return err
	})
}

// switchOverByPlaybook switches over with a user-written playbook.
func switchOverByPlaybook(t *testing.T, c *harness.Cluster, overlay string) {
	playbook := filepath.Join(t.TempDir(), "move.yml")
	harness.WriteFile(t, playbook, "- {hosts: postgres, roles: [{role: patroni, action: switchover}]}\n")
	former := c.Leader(t)
	w := c.StartWriting(t, "handover")
	r := harness.Run(t, playbook, "-i", c.Inventory(), "-i", overlay, "--output", "json").Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "switchover, rto: norm, synchronous", harness.SwitchoverNorm)
	if now := c.Leader(t); now.Name == former.Name || !strings.Contains(r.Stdout, "handed over to "+now.Name) {
		t.Errorf("the leader was %s, and is now %s:\n%s", former.Name, now.Name, harness.Tail(r.Stdout, 2000))
	}
	c.AwaitMembers(t, time.Minute)
}

// checkRollingRestart changes a setting that needs a restart. Even the restart of the synchronous replica must not
// block clients.
func checkRollingRestart(t *testing.T, c *harness.Cluster, rto, mode string) {
	overlay := c.Overlay(t, fmt.Sprintf("patroni: {rto: %s, synchronous_mode: %q}\npostgres: {parameters: "+
		"{max_connections: 234}}", rto, mode))
	w := c.StartWriting(t, "sync_restarts")
	c.Site(t, "-i", overlay).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "max_connections changed, rto: norm, synchronous", harness.SwitchoverNorm)
	c.AwaitMembers(t, time.Minute)
}
