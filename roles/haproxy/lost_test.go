package haproxy_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// patroniAt simulates a Patroni that responds at an address.
func patroniAt(b *balancer, address, name, role, cluster string) {
	b.Serve("GET", "http://"+address+":8008/patroni", 200, `{"state":"running","role":"`+role+`","patroni":{"scope":"`+cluster+`","name":"`+name+`"}}`)
}

// While a server runs at the address that HAProxy routes to, that address is not replaced: with a wrong one in the
// inventory, clients would lose the leader.
func TestAServerThatRunsIsNotLost(t *testing.T) {
	view, _ := newCluster("", "").View(t, "lb1", "haproxy")
	mine := view.Cluster
	move := func(addresses ...string) func(*roletest.Cluster) {
		return func(c *roletest.Cluster) {
			for i, a := range addresses {
				if a != "" {
					c.Hosts[i+1].Address = a
				}
			}
		}
	}
	for name, x := range map[string]struct {
		change  func(*roletest.Cluster)
		running map[string]string // members by address
		cluster string
		want    string // "": it is reloaded
	}{
		"a typo in the leader's address": {move("", "10.0.0.222"), map[string]string{"10.0.0.1": "db1", "10.0.0.2": "db2",
			"10.0.0.3": "db3"}, mine, "Patroni of db2 responds at 10.0.0.2, but not at its inventory address 10.0.0.222"},
		"all have another address": {move("10.9.0.1", "10.9.0.2", "10.9.0.3"), map[string]string{"10.0.0.1": "db1",
			"10.0.0.2": "db2"}, mine, "Patroni of db1 responds at 10.0.0.1"},
		"all have moved":     {move("10.9.0.1", "10.9.0.2", "10.9.0.3"), map[string]string{"10.9.0.2": "db2"}, mine, ""},
		"it answers at both": {move("", "10.9.0.2"), map[string]string{"10.0.0.2": "db2", "10.9.0.2": "db2"}, mine, ""},
		"all are down":       {move("", "10.9.0.2"), nil, mine, ""},
		"the leader is left out": {func(c *roletest.Cluster) { c.Hosts = append(c.Hosts[:2:2], c.Hosts[3]) },
			map[string]string{"10.0.0.2": "db2"}, mine, "db2 (10.0.0.2) is the leader, but is not in the inventory"},
		"it led to another cluster": {func(c *roletest.Cluster) { c.Hosts = append(c.Hosts[:2:2], c.Hosts[3]) },
			map[string]string{"10.0.0.2": "db2"}, "another", ""},
		"the others are down": {
			move("", "10.0.0.222"), map[string]string{"10.0.0.2": "db2"},
			mine, "restore the old address in the inventory",
		},
		"the address of another member": {
			move("", "10.0.0.222"), map[string]string{"10.0.0.2": "db2", "10.0.0.222": "db7"},
			mine, "restore the old address in the inventory",
		},
	} {
		c, b := newCluster("", "", "", ""), newBalancer()
		applyRole(t, c, b, false)
		before := b.Content(configFile)
		for address, member := range x.running {
			role := "replica"
			if member == "db2" {
				role = "primary"
			}
			patroniAt(b, address, member, role, x.cluster)
		}
		x.change(&c)
		for _, check := range []bool{true, false} {
			_, err := c.Apply(t, "lb1", "haproxy", b, check)
			if x.want == "" && err != nil || x.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), x.want)) {
				t.Errorf("%s, check mode %t: %v, want %q", name, check, err, x.want)
			}
		}
		if written := b.Content(configFile) != before; written != (x.want == "") {
			t.Errorf("%s: the configuration was written: %t", name, written)
		}
	}
}

// A failover, or a lost leader, changes no address: HAProxy gets its configuration.
func TestAFailoverDoesNotBlockAReload(t *testing.T) {
	b := newBalancer()
	view, _ := newCluster("", "").View(t, "lb1", "haproxy")
	applyRole(t, newCluster("", "", "", ""), b, false)
	patroniAt(b, "10.0.0.1", "db1", "replica", view.Cluster)
	b.states = "DOWN DOWN DOWN"
	c := newCluster("", "rto: fast", "rto: fast", "rto: fast")
	c.Patience = 1
	_, err := c.Apply(t, "lb1", "haproxy", b, false)
	if err == nil || runner.IsRefused(err) || !strings.Contains(b.Content(configFile), "inter 1000ms") {
		t.Errorf("%v\n%s", err, b.Content(configFile))
	}
}

// Members that use TLS are queried with TLS at their old addresses too.
func TestAServerWithTLSIsNotLost(t *testing.T) {
	secured := "secured: true"
	c, b := newCluster("", secured, secured), newBalancer()
	b.states = "UP DOWN"
	applyRole(t, c, b, false)
	view, _ := c.View(t, "lb1", "haproxy")
	b.Serve("GET", "https://10.0.0.1:8008/patroni", 200, `{"role":"primary","patroni":{"scope":"`+view.Cluster+`","name":"db1"}}`)
	c.Hosts[1].Address = "10.0.0.111"
	if _, err := c.Apply(t, "lb1", "haproxy", b, false); !runner.IsRefused(err) {
		t.Errorf("not refused: %v", err)
	}
}
