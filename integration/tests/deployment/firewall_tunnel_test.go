//go:build integration

package deployment

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestFirewallCutsOff connects the hosts through a VXLAN, whose port no role claims. VXLAN packets come from arbitrary
// source ports, so connection tracking does not treat them as replies. Rules without that port allow SSH but cut the
// hosts off from each other, with nothing faked.
func TestFirewallCutsOff(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "tunnel", Ready: true, Hosts: []string{"db1", "lb1"}})
	x := setUpTunnel(t, c)
	for _, step := range []struct {
		name string
		do   func(*testing.T, tunnel)
	}{
		{"pushed", cutOffByAPush},
		{"no replies", cutOffFromTheGateway},
		{"built", func(t *testing.T, x tunnel) { x.Site(t, "-i", x.open).Want(t, 0) }},
		{"rule removed", cutOffLocally},
		{"rule removed and killed", cutOffAndKilled},
		{"rule restored", func(t *testing.T, x tunnel) {
			// Without an edit, this file is older than the run that has removed the rule, and is refused.
			harness.WriteFile(t, x.open, string(harness.ReadFile(t, x.open)))
			x.Site(t, "-i", x.open).Want(t, 0)
			x.Site(t, "-i", x.open).WantUnchanged(t, len(x.Hosts))
		}},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, x) }) {
			return
		}
	}
}

// tunnel is a lab whose hosts have their addresses in a VXLAN.
type tunnel struct {
	*harness.Cluster
	balancer     *lab.Host
	peer         *lab.Host // db1, as the balancer reaches it
	open, closed string    // inventories whose firewalls allow and block the tunnel
}

func setUpTunnel(t *testing.T, c *harness.Cluster) tunnel {
	t.Helper()
	db, balancer := c.Host("db1"), c.Host("lb1")
	for _, end := range []struct {
		here, there *lab.Host
		address     string
	}{{db, balancer, "172.31.255.1/24"}, {balancer, db, "172.31.255.2/24"}} {
		harness.Exec(t, end.here, "ip", "link", "add", "tunnel", "type", "vxlan", "id", "7", "dstport", "4789", "dev", "eth0",
			"remote", end.there.Address.String())
		harness.Exec(t, end.here, "ip", "address", "add", end.address, "dev", "tunnel")
		harness.Exec(t, end.here, "ip", "link", "set", "tunnel", "up")
	}
	peer := *db
	peer.Address = netip.MustParseAddr("172.31.255.1")
	x := tunnel{Cluster: c, balancer: balancer, peer: &peer, open: filepath.Join(c.Dir, "open.yml"),
		closed: filepath.Join(c.Dir, "closed.yml")}
	const firewall = "all:\n  vars: {firewall: {enabled: true%s}}\n  hosts: {db1: {address: 172.31.255.1}, lb1: " +
		"{address: 172.31.255.2}}\n"
	harness.WriteFile(t, x.open, fmt.Sprintf(firewall, fmt.Sprintf(", allow: [{port: 4789, protocol: udp, networks: "+
		"[%s]}]",
		c.Subnet)))
	harness.WriteFile(t, x.closed, fmt.Sprintf(firewall, ""))
	program := harness.Binary(t)
	harness.Must(t, balancer.Copy(t.Context(), filepath.Dir(program), "/opt/pgrun", filepath.Base(program)))
	harness.Must(t, balancer.Copy(t.Context(), c.Dir, "/etc/pgrun", "inventory.yml", "secrets", "open.yml", "closed.yml"))
	harness.Exec(t, balancer, "apt-get", "install", "--yes", "--no-install-recommends", "iputils-ping")
	return x
}

// localCommand returns the command with which the balancer configures itself, as with cloud-init.
func (x tunnel) localCommand(t *testing.T, inventory string) string {
	return "/opt/pgrun/" + filepath.Base(harness.Binary(t)) + " site.yml --local -i /etc/pgrun/inventory.yml -i " +
		"/etc/pgrun/" + filepath.Base(inventory)
}

// wantRollback fails the test unless the balancer's local run rolls back its rules and names who as unreachable.
func (x tunnel) wantRollback(t *testing.T, inventory, who string) {
	t.Helper()
	out := harness.Exec(t, x.balancer, "sh", "-c", x.localCommand(t, inventory)+" 2>&1; echo exit $?")
	if !strings.Contains(out, "the new rules were rolled back: these were reachable from this host before, and no "+
		"longer are: "+who+"\n") || !strings.HasSuffix(out, "exit 2") {
		t.Fatalf("%s should be reported as unreachable:\n%s", who, harness.Tail(out, 4000))
	}
}

func (x tunnel) checkPeer(ctx context.Context) error {
	if !canReach(ctx, x.balancer, x.peer, 22) {
		return errors.New("db1 is unreachable from lb1")
	}
	return nil
}

// cutOffByAPush expects that the host which loads the rules first rolls them back, and that the other is spared.
func cutOffByAPush(t *testing.T, x tunnel) {
	run := x.Site(t, "-i", x.closed).Want(t, 2)
	first, spared := "db1", "lb1"
	if run.Mentions("no longer are: db1") {
		first, spared = spared, first
	}
	run.WantOutput(t, "these were reachable from this host before, and no longer are: "+spared)
	run.WantOutput(t, "the firewall was not reloaded, because its reload failed on "+first)
	for _, h := range x.Hosts {
		if tables := harness.Exec(t, h, "nft", "list", "tables"); strings.Contains(tables, "pgrun") {
			t.Errorf("%s keeps the rules", h.Name)
		}
	}
	harness.Must(t, x.checkPeer(t.Context()))
}

// cutOffFromTheGateway disables connection tracking, as some tuning does. Replies to UDP and ping are then blocked.
func cutOffFromTheGateway(t *testing.T, x tunnel) {
	harness.Exec(t, x.balancer, "nft", "add table ip raw; add chain ip raw out { type filter hook output priority raw; "+
		"}; add rule ip raw out notrack; "+
		"add chain ip raw in { type filter hook prerouting priority raw; }; add rule ip raw in notrack")
	x.wantRollback(t, x.open, "the gateway "+x.Subnet.Addr().Next().String())
	harness.Exec(t, x.balancer, "nft", "delete", "table", "ip", "raw")
}

// cutOffLocally removes the tunnel's rule from the inventory. The last play of the run would close the port.
func cutOffLocally(t *testing.T, x tunnel) {
	before := harness.Exec(t, x.balancer, "nft", "list", "table", "inet", "pgrun")
	x.wantRollback(t, x.closed, "db1")
	if after := harness.Exec(t, x.balancer, "nft", "list", "table", "inet", "pgrun"); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	harness.Must(t, x.checkPeer(t.Context()))
}

// cutOffAndKilled kills pgrun while the host is cut off, so only the host's timer can roll back the rules.
func cutOffAndKilled(t *testing.T, x tunnel) {
	before := harness.Exec(t, x.balancer, "nft", "list", "table", "inet", "pgrun")
	harness.Exec(t, x.balancer, "bash", "-c", x.localCommand(t, x.closed)+
		` >/dev/null 2>&1 & while nft list table inet pgrun | grep -q 4789; do kill -0 $! || exit; done; kill -KILL $!`)
	if x.checkPeer(t.Context()) == nil {
		t.Fatal("db1 is reachable before the host rolled back the rules")
	}
	harness.Eventually(t, 70*time.Second, x.checkPeer)
	if after := harness.Exec(t, x.balancer, "nft", "list", "table", "inet", "pgrun"); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}
