//go:build integration

package cluster

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// checkClientsHeld does maintenance on the leader while a client writes through the poolers on the balancers. The
// client must wait without errors, even if the controller is killed meanwhile.
func checkClientsHeld(t *testing.T, c *harness.Cluster) {
	e := c.Endpoint(t, 6432)
	e.Patience = 2 * harness.MaxHold
	for _, h := range c.Balancers() {
		if open := strings.Count(harness.Exec(t, h, "ss", "-4", "-Hltn", "sport = :6432"), ":6432"); open != 2 {
			t.Errorf("%d processes of PgBouncer share the port on %s, want 2", open, h.Name)
		}
	}
	restart := c.Overlay(t, "postgres: {parameters: {max_connections: 210}}")
	for _, work := range []struct {
		what, table string
		do          func()
		bound       time.Duration
	}{
		{"a switchover behind poolers", "held_1", func() { harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0) },
			harness.HeldGap},
		{"restarts behind poolers", "held_2", func() { c.Site(t, "-i", restart).Want(t, 0) }, harness.HeldGap},
		{"the controller killed during a switchover behind poolers", "held_3", func() { killWhilePaused(t, c) },
			harness.MaxHold +
				harness.HeldGap},
	} {
		w := harness.WriteTo(t, e, work.table)
		work.do()
		w.AwaitWrites(t, 2*harness.MaxHold)
		w.Finish(t, work.what, work.bound)
		if w.Ledger.Errors > 0 {
			t.Errorf("%s: %d errors, the last %v", work.what, w.Ledger.Errors, w.Ledger.Last)
		}
	}
	c.RunAfterUnlock(t, "-i", restart).Want(t, 0)
	c.Site(t, "-i", restart).WantUnchanged(t, len(c.Hosts))
}

// killWhilePaused kills the controller of a switchover while all poolers are paused.
func killWhilePaused(t *testing.T, c *harness.Cluster) {
	t.Helper()
	p := harness.Start(t.Context(), t, "switchover.yml", "-i", c.Inventory())
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		for _, h := range c.Balancers() {
			state, err := h.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAth", "/run/pgbouncer", "-p", "6432", "-d",
				"pgbouncer", "-c", "SHOW STATE")
			if err != nil {
				return err
			}
			if !strings.Contains(state, "paused|yes") {
				return fmt.Errorf("PgBouncer on %s is not paused", h.Name)
			}
		}
		return nil
	})
	harness.Must(t, p.Cmd.Process.Signal(syscall.SIGKILL))
	p.Wait(t)
}
