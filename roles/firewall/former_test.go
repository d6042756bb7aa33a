package firewall_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// listenOn has sockets that listen on the ports of a host.
func listenOn(h *fake.Host, ports ...int) {
	var table strings.Builder
	for i, port := range ports {
		fmt.Fprintf(&table, "%4d: 00000000:%04X 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 %d 1\n", i, port, 4711+i)
	}
	h.Put("/proc/net/tcp", table.String())
}

// applyAndTighten applies two inventories one after the other, and closes what the second does
// not need.
func applyAndTighten(t *testing.T, host string, h *fake.Host, c roletest.Cluster, change func(c *roletest.Cluster)) {
	t.Helper()
	if steps, err := c.Apply(t, host, "firewall", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	change(&c)
	for _, again := range []bool{false, true} {
		steps, err := c.Apply(t, host, "firewall", h, false)
		if err != nil || again && len(steps.Changed()) > 0 {
			t.Fatalf("again %t: %v\n%s", again, err, steps)
		}
		target, steps := c.Target(t, host, "firewall", h, false)
		if err := c.Action(t, host, "firewall", "tighten").Do(t.Context(), target); err != nil || again && len(steps.Changed()) > 0 {
			t.Fatalf("again %t: %v\n%s", again, err, steps)
		}
	}
}

// A host that failed, or that --limit excluded, has not moved to its new address. Its services keep running at the old
// one, and the others still admit it.
func TestAHostThatDidNotMoveIsLetIn(t *testing.T) {
	for name, c := range map[string]struct {
		change func(c *roletest.Cluster)
		open   bool
	}{
		"failed":   {func(c *roletest.Cluster) { c.Failed = []string{"db2"} }, true},
		"left out": {func(c *roletest.Cluster) { c.LeftOut = []string{"db2"} }, true},
		"moved":    {func(*roletest.Cluster) {}, false},
	} {
		cluster := newCluster(on)
		cluster.Hosts[1].Address = "10.5.0.12"
		h, k := newMachine()
		applyAndTighten(t, "db1", h, cluster, func(cluster *roletest.Cluster) {
			cluster.Hosts[1].Address = "10.6.0.12"
			c.change(cluster)
		})
		if !strings.Contains(k.table, "10.6.0.12") || strings.Contains(k.table, "10.5.0.12") != c.open {
			t.Errorf("%s:\n%s", name, k.table)
		}
	}
}

// A service whose restart was postponed listens on its old port, and clients come there.
func TestAPortClosesWhenNobodyListens(t *testing.T) {
	for _, listens := range []bool{true, false} {
		c := newCluster(on)
		for i := range c.Hosts[:2] {
			c.Hosts[i].Groups = append(c.Hosts[i].Groups, "poolers")
		}
		h, k := newMachine()
		if listens {
			listenOn(h, 6432, 2379)
		}
		applyAndTighten(t, "db1", h, c, func(c *roletest.Cluster) {
			for i := range c.Hosts {
				c.Hosts[i].Sections["pgbouncer"] = "port: 6433"
			}
		})
		if !strings.Contains(k.table, "dport 6433 ") || strings.Contains(k.table, "dport 6432 ") != listens {
			t.Errorf("somebody listens: %t\n%s", listens, k.table)
		}
	}
}

// HAProxy and keepalived on a host that has left the group balancers keep running until someone stops them.
func TestAFormerBalancerKeepsServing(t *testing.T) {
	h, k := newMachine()
	listenOn(h, 5000)
	h.Put("/proc/net/raw", " 112: 00000000:0070 00000000:0000 07 00000000:00000000 00:00000000 00000000     0        0 4714 2 0000000000000000 0\n")
	applyAndTighten(t, "lb2", h, newCluster(on), func(c *roletest.Cluster) { c.Hosts[3].Groups = nil })
	if !strings.Contains(k.table, "dport 5000 ") || !strings.Contains(k.table, "l4proto 112 ") || strings.Contains(k.table, "dport 5001 ") {
		t.Errorf("%s", k.table)
	}
}

// The HAProxy of such a host still queries Patroni and routes to PostgreSQL.
func TestAFormerBalancerIsLetIn(t *testing.T) {
	h, k := newMachine()
	listenOn(h, 5432, 8008)
	applyAndTighten(t, "db1", h, newCluster(on), func(c *roletest.Cluster) { c.Hosts[3].Groups = nil })
	for _, want := range []string{"ip saddr { 10.1.0.21 } tcp dport 8008 ", "ip saddr { 10.1.0.22 } tcp dport 8008 ", "ip saddr { 10.1.0.22 } tcp dport 5432 "} {
		if strings.Count(k.table, want) != 1 {
			t.Errorf("not %s\n%s", want, k.table)
		}
	}
	c := newCluster(on)
	c.Hosts = c.Hosts[:3]
	applyAndTighten(t, "db1", h, c, func(*roletest.Cluster) {})
	if strings.Contains(k.table, "10.1.0.22") {
		t.Errorf("it has left the inventory\n%s", k.table)
	}
}

// The operator's networks apply as written, whatever is listening and whichever host has failed.
func TestNetworksThatAreTakenOutAreClosed(t *testing.T) {
	h, k := newMachine()
	listenOn(h, 5432, 9100, 22)
	c := newCluster(on + "\nssh_networks: [203.0.113.0/24, 198.51.100.0/24, 10.1.0.22/32]\nallow: [{port: 9100, " +
		"networks: [10.9.0.0/16]}]")
	applyAndTighten(t, "db1", h, c, func(c *roletest.Cluster) {
		c.Hosts[0].Sections["firewall"] = on + "\nssh_networks: [203.0.113.0/24]"
		c.Hosts[0].Sections["cluster"] = "networks: [10.0.0.0/24]"
		c.Failed = []string{"db2"}
	})
	for _, gone := range []string{"198.51.100.0/24", "10.1.0.22 } tcp dport 22 ", "10.9.0.0/16", "192.0.2.0/24"} {
		if strings.Contains(k.table, gone) {
			t.Errorf("%s is still let in\n%s", gone, k.table)
		}
	}
}
