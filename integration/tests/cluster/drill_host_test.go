//go:build integration

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestDrillHost silences the leader's host: without a firewall, with one while pgrun dies, and on a balancer.
func TestDrillHost(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "drill", Ready: true})
	c.Site(t).Want(t, 0)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"host", drillStep("host", harness.LostFast)},
		{"leader", drillStep("leader", harness.LostFast)},
		{"pgrun dies, with a firewall", killDrillDuringSilence},
		{"virtual IP", drillHostsWithVirtualIP},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(t, c); awaitNoDrillLeft(t, c) }) {
			return
		}
	}
}

// awaitNoDrillLeft waits until no host has a rule or a unit of a drill.
func awaitNoDrillLeft(t *testing.T, c *harness.Cluster) {
	t.Helper()
	const script = `{ nft list tables; systemctl list-units --all --plain --no-legend; } 2>&1 | grep 'pgrun.drill' || true`
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		for _, h := range c.Databases() {
			if left, err := h.Exec(ctx, "sh", "-c", script); err != nil || strings.TrimSpace(left) != "" {
				return errors.Join(fmt.Errorf("%s has %q", h.Name, left), err)
			}
		}
		return nil
	})
}

// isSilent reports whether a connection is neither accepted nor refused.
func isSilent(ctx context.Context, h *lab.Host, port uint16) bool {
	dialer := net.Dialer{Timeout: time.Second}
	connection, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(h.Address, port).String())
	if err == nil {
		_ = connection.Close()
	}
	var failure net.Error
	return errors.As(err, &failure) && failure.Timeout()
}

// The firewall rejects this machine at etcd's ports, so even a timeout there shows that the drill's rules come first.
func killDrillDuringSilence(t *testing.T, c *harness.Cluster) {
	// The lab queries Patroni from this machine.
	firewall := fmt.Sprintf("    firewall: {enabled: true, allow: [{port: 8008, networks: [%s]}]}\n", c.Subnet)
	c.RewriteInventory(t, "    apt_repo:", firewall+"    apt_repo:")
	c.Site(t).Want(t, 0)
	leader := c.Leader(t)
	w := c.StartWriting(t, "silence")
	drill := harness.Start(t.Context(), t, "drill", "-i", c.Inventory(), "--kill", "host", "--yes", c.Name)
	harness.Eventually(t, 2*time.Minute, func(ctx context.Context) error {
		if !isSilent(ctx, leader, 5432) {
			return errors.New("the leader responds")
		}
		return nil
	})
	harness.Must(t, drill.Cmd.Process.Kill())
	if !isSilent(t.Context(), leader, 8008) || !isSilent(t.Context(), leader, 2380) || isSilent(t.Context(), leader, 22) {
		t.Error("Patroni and etcd must be silent, and sshd must not")
	}
	drill.Wait(t)
	w.AwaitWrites(t, time.Minute)
	if members := c.AwaitMembers(t, 3*time.Minute); lab.Leader(members).Name == leader.Name {
		t.Errorf("no failover happened: %+v", members)
	}
	w.Finish(t, "drill --kill host, and pgrun is killed", harness.LostFast)
	awaitNoDrillLeft(t, c)
	c.RunAfterUnlock(t).WantUnchanged(t, len(c.Hosts))
}

// drillHostsWithVirtualIP makes all hosts balancers. The silent host must give up the address, and must not claim it.
func drillHostsWithVirtualIP(t *testing.T, c *harness.Cluster) {
	octets := c.Subnet.Addr().As4()
	octets[3] = 254
	address := netip.AddrFrom4(octets).String()
	c.RewriteInventory(t,
		"    balancers:\n      hosts:\n", "    balancers:\n      hosts:\n        db1: {}\n        db2: {}\n        db3: {}\n",
		"        haproxy:", "        keepalived: {virtual_ips: ["+address+"]}\n        haproxy:")
	c.Site(t).Want(t, 0)
	findHolder := func() *lab.Host {
		for _, h := range c.Hosts {
			if strings.TrimSpace(harness.Exec(t, h, "ip", "-brief", "address", "show", "to", address)) != "" {
				return h
			}
		}
		t.Fatalf("no host has %s", address)
		return nil
	}
	if findHolder() == c.Host("lb1") {
		harness.Exec(t, c.Host("lb1"), "systemctl", "restart", "keepalived")
		time.Sleep(5 * time.Second) // for another balancer to take the address
	}
	for _, isHolder := range []bool{true, false} {
		holder := findHolder()
		if (c.Leader(t) == holder) != isHolder {
			args := []string{"switchover.yml", "-i", c.Inventory()}
			if isHolder {
				args = append(args, "-e", "to="+holder.Name)
			}
			harness.Run(t, args...).Want(t, 0)
		}
		endpoint := c.Endpoint(t, 5000)
		endpoint.Host = address
		w := harness.WriteTo(t, endpoint, fmt.Sprint("holder_", isHolder))
		r := harness.Run(t, "drill", "-i", c.Inventory(), "--kill", "host", "--yes", c.Name, "--output", "json")
		r.Want(t, findDrillExitCode(collectFigures(r)))
		t.Logf("measured: the leader holds the address: %t; %v", isHolder, collectFigures(r))
		w.AwaitWrites(t, 10*time.Second)
		w.Finish(t, "drill --kill host on a balancer", harness.LostFast)
		if now := findHolder(); (now != holder) != isHolder {
			t.Errorf("%s had the address, and now %s has it", holder.Name, now.Name)
		}
	}
}
