//go:build integration

package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	deadHolderGap        = 5 * time.Second  // the balancer that holds the virtual IP is dead
	handoverGap          = 2 * time.Second  // it releases the virtual IP voluntarily
	unreachableLeaderGap = 30 * time.Second // it cannot reach the leader, but another balancer can
)

// TestKeepalived has a client write through the virtual IP of two balancers, while each in turn becomes unable to hold
// it.
func TestKeepalived(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "keepalived", Ready: true, Hosts: []string{"db1", "lb1", "lb2"}})
	c.Site(t).Want(t, 0)
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"killed", balancerKilled(deadHolderGap)},
		{"restarted", balancersRestarted(handoverGap)},
		{"drill", drillStep("balancer", deadHolderGap)},
		{"leader unreachable", cutHolderFromLeader},
		{"no leader", stopOnlyLeader},
		{"address in use", addressTaken},
		{"VRRP blocked", blockVRRP},
		{"address removed", removeVirtualIP},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c) }) {
			return
		}
	}
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// findAddressHolder returns the only balancer that holds the virtual IP.
func findAddressHolder(t *testing.T, c *harness.Cluster) *lab.Host {
	t.Helper()
	var holder *lab.Host
	harness.Eventually(t, 10*time.Second, func(ctx context.Context) error {
		var holders []string
		for _, h := range c.Balancers() {
			// A dead balancer holds no address.
			if out, err := h.Exec(ctx, "ip", "-brief", "address", "show", "to", c.Entry().String()); err == nil &&
				strings.TrimSpace(out) != "" {
				holder, holders = h, append(holders, h.Name)
			}
		}
		if len(holders) != 1 {
			return fmt.Errorf("balancers with the address: %v", holders)
		}
		return nil
	})
	return holder
}

func balancerKilled(bound time.Duration) func(*testing.T, *harness.Cluster) {
	return func(t *testing.T, c *harness.Cluster) {
		before := findAddressHolder(t, c)
		w := c.StartWriting(t, "killed")
		harness.Must(t, before.Kill(t.Context()))
		after := findAddressHolder(t, c)
		w.AwaitWrites(t, 2*bound)
		w.Finish(t, "the balancer with the address is killed", bound)
		harness.Must(t, c.Start(t.Context(), before))
		time.Sleep(5 * time.Second) // time for it to reclaim the address, which it must not do
		if now := findAddressHolder(t, c); after.Name == before.Name || now.Name != after.Name {
			t.Errorf("%s had the address, then %s, and %s after the first was back", before.Name, after.Name, now.Name)
		}
	}
}

// balancersRestarted makes a change that HAProxy cannot reload. All balancers restart, the holder last, so the virtual
// IP moves only once.
func balancersRestarted(bound time.Duration) func(*testing.T, *harness.Cluster) {
	return func(t *testing.T, c *harness.Cluster) {
		before := findAddressHolder(t, c)
		for _, h := range c.Balancers() {
			harness.Exec(t, h, "sh", "-c", "echo LimitCORE=0 >> /etc/systemd/system/haproxy.service.d/pgrun.conf")
		}
		w := c.StartWriting(t, "restarted")
		r := harness.Run(t, "restart.yml", "-i", c.Inventory(), "--output", "json").Want(t, 0)
		w.AwaitWrites(t, 10*time.Second)
		w.Finish(t, "the balancers restart", bound)
		changes := r.Changes()
		if len(changes) != len(c.Balancers()) ||
			!strings.HasPrefix(changes[len(changes)-1], before.Name+" haproxy: restart") {
			t.Errorf("%s has the address; changed: %v", before.Name, changes)
		}
		if after := findAddressHolder(t, c); after.Name == before.Name {
			t.Errorf("%s still has the address", after.Name)
		}
		c.Site(t).Want(t, 0) // restores the file, which is a change too
		c.Site(t).WantUnchanged(t, len(c.Hosts))
	}
}

// cutHolderFromLeader blocks the holder's traffic to the database, but not to its clients.
func cutHolderFromLeader(t *testing.T, c *harness.Cluster) {
	before := findAddressHolder(t, c)
	w := c.StartWriting(t, "blind")
	rule := []string{"OUTPUT", "-d", c.Databases()[0].Address.String(), "-j", "DROP"}
	harness.Must(t, before.Iptables(t.Context(), append([]string{"-A"}, rule...)...))
	harness.Eventually(t, unreachableLeaderGap, func(context.Context) error {
		if now := findAddressHolder(t, c); now.Name == before.Name {
			return fmt.Errorf("%s still has the address", now.Name)
		}
		return nil
	})
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "the balancer with the address does not reach the leader", unreachableLeaderGap)
	harness.Must(t, before.Iptables(t.Context(), append([]string{"-D"}, rule...)...))
}

// stopOnlyLeader leaves the cluster without a leader. The virtual IP must stay where it is, for read-only clients.
func stopOnlyLeader(t *testing.T, c *harness.Cluster) {
	before := findAddressHolder(t, c)
	harness.Exec(t, c.Databases()[0], "systemctl", "stop", "patroni")
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		if now := findAddressHolder(t, c); now.Name != before.Name {
			t.Fatalf("%s had the address, and now %s", before.Name, now.Name)
		}
	}
	harness.Exec(t, c.Databases()[0], "systemctl", "start", "patroni")
	c.AwaitMembers(t, time.Minute)
}

// removeVirtualIP removes the virtual IP from the inventory. It must stay up for the clients that still use it.
func removeVirtualIP(t *testing.T, c *harness.Cluster) {
	overlay := filepath.Join(t.TempDir(), "forgotten.yml")
	harness.WriteFile(t, overlay, "balancers: {vars: {keepalived: {virtual_ips: []}}}\n")
	before := findAddressHolder(t, c)
	c.Site(t, "-i", overlay).Want(t, 0).WantOutput(t, "keepalived still runs")
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		if now := findAddressHolder(t, c); now.Name != before.Name {
			t.Fatalf("%s had the address, and now %s", before.Name, now.Name)
		}
	}
	c.Site(t).Want(t, 0) // restores the guard of keepalived's package
}

// blockVRRP blocks VRRP between the balancers. Both then hold the virtual IP, and a run must report that.
func blockVRRP(t *testing.T, c *harness.Cluster) {
	for _, h := range c.Balancers() {
		harness.Must(t, h.Iptables(t.Context(), "-A", "INPUT", "-p", "vrrp", "-j", "DROP"))
	}
	time.Sleep(3 * time.Second) // time for the backup to declare the master dead
	c.Site(t).Want(t, harness.ExitRefused).WantOutput(t, "something blocks VRRP")
	for _, h := range c.Balancers() {
		harness.Must(t, h.Iptables(t.Context(), "-D", "INPUT", "-p", "vrrp", "-j", "DROP"))
	}
	findAddressHolder(t, c)
}

// addressTaken configures a virtual IP that a host other than a balancer already uses.
func addressTaken(t *testing.T, c *harness.Cluster) {
	octets := c.Entry().As4()
	octets[3]--
	taken := netip.AddrFrom4(octets).String()
	harness.Exec(t, c.Databases()[0], "ip", "address", "add", taken+"/32", "dev", "eth0")
	overlay := filepath.Join(t.TempDir(), "taken.yml")
	harness.WriteFile(t, overlay, "balancers: {vars: {keepalived: {virtual_ips: ["+taken+"]}}}\n")
	r := c.Site(t, "-i", overlay).Want(t, harness.ExitRefused).WantOutput(t, taken+" is taken")
	if changes := r.Changes(); len(changes) > 0 {
		t.Errorf("changed: %v", slices.Compact(changes))
	}
	harness.Exec(t, c.Databases()[0], "ip", "address", "del", taken+"/32", "dev", "eth0")
}
