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

// TestFirewallCutsOff has hosts that reach each other by a VXLAN, whose port no role claims: packets come to it from any port, so they
// are no answers to the kernel. Rules without it let SSH in and cut the hosts off from each other, with nothing faked.
func TestFirewallCutsOff(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "tunnel", Ready: true, Hosts: []string{"db1", "lb1"}})
	x := tunnelled(t, c)
	for _, step := range []struct {
		name string
		do   func(*testing.T, tunnel)
	}{
		{"pushed", cutOffByAPush},
		{"no answers", cutOffFromTheGateway},
		{"built", func(t *testing.T, x tunnel) { x.Site(t, "-i", x.open).Want(t, 0) }},
		{"line lost", cutOffLocally},
		{"line lost and killed", cutOffAndKilled},
		{"line found", func(t *testing.T, x tunnel) {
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
	open, closed string    // inventories of a firewall that lets the tunnel in, and of one that does not
}

func tunnelled(t *testing.T, c *harness.Cluster) tunnel {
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
	const walls = "all:\n  vars: {firewall: {enabled: true%s}}\n  hosts: {db1: {address: 172.31.255.1}, lb1: {address: 172.31.255.2}}\n"
	harness.WriteFile(t, x.open, fmt.Sprintf(walls, fmt.Sprintf(", allow: [{port: 4789, protocol: udp, networks: [%s]}]",
		c.Subnet)))
	harness.WriteFile(t, x.closed, fmt.Sprintf(walls, ""))
	program := harness.Binary(t)
	harness.Must(t, balancer.Copy(t.Context(), filepath.Dir(program), "/opt/pgrun", filepath.Base(program)))
	harness.Must(t, balancer.Copy(t.Context(), c.Dir, "/etc/pgrun", "inventory.yml", "secrets", "open.yml", "closed.yml"))
	harness.Exec(t, balancer, "apt-get", "install", "--yes", "--no-install-recommends", "iputils-ping")
	return x
}

// local is what the balancer does by itself, as with cloud-init.
func (x tunnel) local(t *testing.T, inventory string) string {
	return "/opt/pgrun/" + filepath.Base(harness.Binary(t)) + " site.yml --local -i /etc/pgrun/inventory.yml -i " +
		"/etc/pgrun/" + filepath.Base(inventory)
}

// refuses ends the test unless the balancer takes the rules of its own run back, and says who no longer answers.
func (x tunnel) refuses(t *testing.T, inventory, who string) {
	t.Helper()
	out := harness.Exec(t, x.balancer, "sh", "-c", x.local(t, inventory)+" 2>&1; echo exit $?")
	if !strings.Contains(out, "the new rules were rolled back: these were reachable from this host before, and no "+
		"longer are: "+who+"\n") || !strings.HasSuffix(out, "exit 2") {
		t.Fatalf("%s was to be missed:\n%s", who, harness.Tail(out, 4000))
	}
}

func (x tunnel) answers(ctx context.Context) error {
	if !reaches(ctx, x.balancer, x.peer, 22) {
		return errors.New("db1 does not answer lb1")
	}
	return nil
}

func cutOffByAPush(t *testing.T, x tunnel) {
	x.Site(t, "-i", x.closed).Want(t, 2).WantOutput(t, "these were reachable from this host before, and no longer are: "+
		"db1")
	for _, h := range x.Hosts {
		if tables := harness.Exec(t, h, "nft", "list", "tables"); strings.Contains(tables, "pgrun") {
			t.Errorf("%s keeps the rules", h.Name)
		}
	}
	harness.Must(t, x.answers(t.Context()))
}

// cutOffFromTheGateway has a kernel that tracks no connections, as some tune it: answers to UDP and ping do not come in any more.
func cutOffFromTheGateway(t *testing.T, x tunnel) {
	harness.Exec(t, x.balancer, "nft", "add table ip raw; add chain ip raw out { type filter hook output priority raw; "+
		"}; add rule ip raw out notrack; "+
		"add chain ip raw in { type filter hook prerouting priority raw; }; add rule ip raw in notrack")
	x.refuses(t, x.open, "the gateway "+x.Subnet.Addr().Next().String())
	harness.Exec(t, x.balancer, "nft", "delete", "table", "ip", "raw")
}

// cutOffLocally loses the line for the tunnel from the inventory. The last play of the run would close it.
func cutOffLocally(t *testing.T, x tunnel) {
	before := harness.Exec(t, x.balancer, "nft", "list", "table", "inet", "pgrun")
	x.refuses(t, x.closed, "db1")
	if after := harness.Exec(t, x.balancer, "nft", "list", "table", "inet", "pgrun"); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	harness.Must(t, x.answers(t.Context()))
}

// cutOffAndKilled ends pgrun while the host is cut off, which nobody but the host's timer can mend.
func cutOffAndKilled(t *testing.T, x tunnel) {
	before := harness.Exec(t, x.balancer, "nft", "list", "table", "inet", "pgrun")
	harness.Exec(t, x.balancer, "bash", "-c", x.local(t, x.closed)+
		` >/dev/null 2>&1 & while nft list table inet pgrun | grep -q 4789; do kill -0 $! || exit; done; kill -KILL $!`)
	if x.answers(t.Context()) == nil {
		t.Fatal("db1 answers before the host took the rules back")
	}
	harness.Eventually(t, 70*time.Second, x.answers)
	if after := harness.Exec(t, x.balancer, "nft", "list", "table", "inet", "pgrun"); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}
