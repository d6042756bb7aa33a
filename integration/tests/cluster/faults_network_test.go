//go:build integration

package cluster

import (
	"strconv"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// lossStep is how long a link stays at one rate of loss.
const lossStep = 15 * time.Second

// worsenLink takes the leader through rates at which it may keep its lock, lose it or win it back, to one at which it
// cannot keep it. Unlike in a partition, some of its heartbeats, WAL and clients still get through.
func worsenLink(t *testing.T, c *faultLab, h *lab.Host) {
	for _, share := range []float64{0.25, 0.5} {
		setPacketLoss(t, h, share)
		time.Sleep(lossStep) // the length of the fault: at these rates, no outcome is certain enough to wait for
	}
	setPacketLoss(t, h, 0.75)
	awaitSuccessor(t, c, h)
}

// killBesideLossyLinks leaves the election and the synchronous commits to two members with bad links.
func killBesideLossyLinks(t *testing.T, c *faultLab, h *lab.Host) {
	for _, replica := range c.otherDatabases(h) {
		setPacketLoss(t, replica, 0.05) // 10 % between the two
	}
	harness.Must(t, h.Kill(t.Context()))
	awaitSuccessor(t, c, h)
}

func repairLinks(t *testing.T, _ *faultLab, h *lab.Host) { setPacketLoss(t, h, 0) }

func repairLinksAndStart(t *testing.T, c *faultLab, h *lab.Host) {
	for _, replica := range c.otherDatabases(h) {
		setPacketLoss(t, replica, 0)
	}
	harness.Must(t, c.Start(t.Context(), h))
}

// setPacketLoss makes a host drop a share of the packets in each direction. The table mangle has no other rules.
func setPacketLoss(t *testing.T, h *lab.Host, share float64) {
	t.Helper()
	for chain, device := range map[string]string{"INPUT": "-i", "OUTPUT": "-o"} {
		harness.Must(t, h.Iptables(t.Context(), "-t", "mangle", "-F", chain))
		if share > 0 {
			harness.Must(t, h.Iptables(t.Context(), "-t", "mangle", "-A", chain, "!", device, "lo", "-m", "statistic",
				"--mode", "random", "--probability", strconv.FormatFloat(share, 'f', 2, 64), "-j", "DROP"))
		}
	}
}
