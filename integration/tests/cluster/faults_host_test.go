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

// hostFaults returns the faults of hosts and of the network.
func hostFaults() []fault {
	return []fault{
		// No run during this fault: it would wait two minutes for etcd.
		{name: "leader cut off, and the balancer still reaches it", do: cutOff, undo: healPartition, skipRun: true,
			bound: harness.FailoverGap + harness.FailoverGapWithEtcd},
		{name: "leader frozen", do: freezeHost, code: harness.ExitUnreachable, undo: thawHost, bound: harness.FailoverGap +
			harness.FailoverGapWithEtcd},
		// No run during these two faults: over such a link, SSH has no predictable end.
		{name: "leader loses ever more packets", do: worsenLink, undo: repairLinks, skipRun: true,
			bound: harness.FailoverGap + harness.FailoverGapWithEtcd + 2*lossStep},
		{name: "leader killed while both replicas lose packets", do: killBesideLossyLinks, undo: repairLinksAndStart,
			skipRun: true, bound: harness.FailoverGap + harness.FailoverGapWithEtcd},
		{name: "power failure, and the old leader comes last", do: powerFailure, code: harness.ExitUnreachable,
			undo: restorePower, bound: 75 * time.Second},
	}
}

// cutOff partitions a host from the other members only. It returns once another member is the leader.
func cutOff(t *testing.T, c *faultLab, h *lab.Host) {
	setPartition(t, c, h, "--insert")
	awaitSuccessor(t, c, h)
}

// awaitSuccessor waits until another member than h is the leader, and the client writes again.
func awaitSuccessor(t *testing.T, c *faultLab, h *lab.Host) {
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		for _, other := range c.otherDatabases(h) {
			out, err := other.Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc", "select pg_is_in_recovery()")
			if err == nil && strings.TrimSpace(out) == "f" {
				return nil
			}
		}
		return errors.New("there is no new leader")
	})
	c.w.AwaitWrites(t, time.Minute)
}

func healPartition(t *testing.T, c *faultLab, h *lab.Host) { setPartition(t, c, h, "--delete") }

func setPartition(t *testing.T, c *faultLab, h *lab.Host, operation string) {
	t.Helper()
	for _, other := range c.otherDatabases(h) {
		harness.Must(t, h.Iptables(t.Context(), operation, "INPUT", "--source", other.Address.String(), "--jump", "DROP"))
		harness.Must(t, h.Iptables(t.Context(), operation, "OUTPUT", "--destination", other.Address.String(), "--jump",
			"DROP"))
	}
}

func freezeHost(t *testing.T, _ *faultLab, h *lab.Host) { harness.Must(t, h.Pause(t.Context())) }

// thawHost unfreezes the former leader once another member accepts writes.
func thawHost(t *testing.T, c *faultLab, h *lab.Host) {
	c.w.AwaitWrites(t, time.Minute)
	harness.Must(t, h.Unpause(t.Context()))
}

// powerFailure kills all hosts, and boots all except h again.
func powerFailure(t *testing.T, c *faultLab, h *lab.Host) {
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

func restorePower(t *testing.T, c *faultLab, h *lab.Host) {
	c.w.AwaitWrites(t, 2*time.Minute)
	harness.Must(t, c.Start(t.Context(), h))
}
