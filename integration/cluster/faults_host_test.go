//go:build integration

package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// hostFaults are what happens to hosts and to what is between them.
func hostFaults() []fault {
	return []fault{
		// a run waits two minutes for etcd
		{name: "leader cut off, and the balancer still reaches it", do: cutOff, undo: heal, idle: true,
			bound: harness.FailoverGap + harness.FailoverGapWithEtcd},
		{name: "leader frozen", do: freeze, code: harness.ExitUnreachable, undo: thaw, bound: harness.FailoverGap +
			harness.FailoverGapWithEtcd},
		{name: "power failure, and the old leader comes last", do: powerFailure, code: harness.ExitUnreachable,
			undo: powerBack, bound: 75 * time.Second},
	}
}

// cutOff parts a host from all other members, and from nobody else. It returns when another leads.
func cutOff(t *testing.T, c *trial, h *lab.Host) {
	partition(t, c, h, "--insert")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		for _, other := range c.others(h) {
			out, err := other.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc", "select pg_is_in_recovery()")
			if err == nil && strings.TrimSpace(out) == "f" {
				return nil
			}
		}
		return errors.New("no other leads")
	})
	c.w.AwaitWrites(t, time.Minute)
}

func heal(t *testing.T, c *trial, h *lab.Host) { partition(t, c, h, "--delete") }

func partition(t *testing.T, c *trial, h *lab.Host, verb string) {
	t.Helper()
	for _, other := range c.others(h) {
		harness.Must(t, h.Iptables(t.Context(), verb, "INPUT", "--source", other.Address.String(), "--jump", "DROP"))
		harness.Must(t, h.Iptables(t.Context(), verb, "OUTPUT", "--destination", other.Address.String(), "--jump", "DROP"))
	}
}

func freeze(t *testing.T, _ *trial, h *lab.Host) { harness.Must(t, h.Pause(t.Context())) }

// thaw lets the former leader go on, when another leads.
func thaw(t *testing.T, c *trial, h *lab.Host) {
	c.w.AwaitWrites(t, time.Minute)
	harness.Must(t, h.Unpause(t.Context()))
}

// powerFailure takes all hosts down, and brings all but one up again.
func powerFailure(t *testing.T, c *trial, h *lab.Host) {
	var stops, starts errgroup.Group
	for _, each := range c.Hosts {
		stops.Go(func() error { return each.Kill(t.Context()) })
	}
	harness.Must(t, stops.Wait())
	for _, each := range c.Hosts {
		if each.Name != h.Name {
			starts.Go(func() error { return c.Start(t.Context(), each) })
		}
	}
	harness.Must(t, starts.Wait())
}

func powerBack(t *testing.T, c *trial, h *lab.Host) {
	c.w.AwaitWrites(t, 2*time.Minute)
	harness.Must(t, c.Start(t.Context(), h))
}
