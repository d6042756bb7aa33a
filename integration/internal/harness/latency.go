//go:build integration || bench

package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

const RoundTrip = 100 * time.Millisecond

// distantInventory returns a second inventory that reaches every host through a proxy with a 100 ms round trip. It
// includes a known_hosts file for the proxies.
func (c *Cluster) distantInventory(t *testing.T) string {
	t.Helper()
	var inventory, known strings.Builder
	inventory.WriteString("all:\n  hosts:\n")
	for _, h := range c.Hosts {
		proxy, err := lab.Delay(t.Context(), h.Address.String()+":22", RoundTrip/2)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&inventory, "    %s: {ansible_host: 127.0.0.1, ansible_port: %d, address: %s}\n", h.Name, proxy.Port,
			h.Address)
		for line := range strings.Lines(Exec(t, h, "sh", "-c", "cat /etc/ssh/ssh_host_*_key.pub") + "\n") {
			fmt.Fprintf(&known, "[127.0.0.1]:%d %s", proxy.Port, line)
		}
	}
	dir := t.TempDir()
	fmt.Fprintf(&inventory, "  vars: {ansible_ssh_common_args: -o UserKnownHostsFile=%s/known_hosts}\n", dir)
	for name, text := range map[string]string{"far.yml": inventory.String(), "known_hosts": known.String()} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "far.yml")
}

// MaxRoundTrips is the budget for a run without changes: 10 to connect, 1 for each play and each survey, and 4 to
// spare. Three of the plays are checks before any change (members, settings), PostgreSQL's play has two parts, and one
// play writes as a client, because a run without changes proves little if clients cannot write.
const MaxRoundTrips = 10 + 14 + 4 + 4

// CountRoundTrips derives the round trips of a run without changes from the time that latency adds. It alternates six
// runs with latency and six without, and compares the fastest of each, because other load on the machine can only add
// time.
func (c *Cluster) CountRoundTrips(t *testing.T) float64 {
	t.Helper()
	far := c.distantInventory(t)
	c.Site(t, "-i", far).WantUnchanged(t, len(c.Hosts)) // warms the per-host caches
	away, here := time.Hour, time.Hour
	for range 6 {
		away = min(away, c.Site(t, "-i", far).WantUnchanged(t, len(c.Hosts)).Took)
		here = min(here, c.Site(t).WantUnchanged(t, len(c.Hosts)).Took)
	}
	return (away - here).Seconds() / RoundTrip.Seconds()
}
