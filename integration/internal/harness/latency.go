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

// distantInventory returns a second inventory by which every host is reached over a round trip of 100 ms, and known
// there.
func (c *Cluster) distantInventory(t *testing.T) string {
	t.Helper()
	var inventory, known strings.Builder
	inventory.WriteString("all:\n  hosts:\n")
	for _, h := range c.Hosts {
		proxy, err := lab.Delay(t.Context(), h.Address.String()+":22", RoundTrip/2)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&inventory, "    %s: {ansible_host: 127.0.0.1, ansible_port: %d, address: %s}\n", h.Name, proxy.Port, h.Address)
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

// The second run's round trips: 10 to connect, 1 for each play and each survey, 2 to spare. Three of the plays look before
// anything is changed (members, settings), PostgreSQL's has two parts, and one writes as a client: that a run has nothing to
// change is worth little where nobody can write.
const MaxRoundTrips = 10 + 14 + 4 + 2

// CountRoundTrips counts the round trips of a run that has nothing to do, by the time that they add. It takes the
// quickest of six each, in turns: what else the machine does adds time, and never takes any away.
func (c *Cluster) CountRoundTrips(t *testing.T) float64 {
	t.Helper()
	far := c.distantInventory(t)
	c.Site(t, "-i", far).WantUnchanged(t, len(c.Hosts)) // what is cached by host is cached now
	away, here := time.Hour, time.Hour
	for range 6 {
		away = min(away, c.Site(t, "-i", far).WantUnchanged(t, len(c.Hosts)).Took)
		here = min(here, c.Site(t).WantUnchanged(t, len(c.Hosts)).Took)
	}
	return (away - here).Seconds() / RoundTrip.Seconds()
}
