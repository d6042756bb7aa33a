package keepalived_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestAddressesThatCannotBeHadAreRefused(t *testing.T) {
	const other, lb2 = "02:00:00:00:00:99", "02:00:00:00:00:12"
	for name, c := range map[string]struct {
		section    string
		addresses  []string
		neighbours map[string]string
		want       string
	}{
		"free":     {section: shared},
		"balancer": {section: shared, neighbours: map[string]string{"10.0.0.20": lb2, "10.0.0.12": lb2}},
		"taken": {section: shared, neighbours: map[string]string{"10.0.0.20": other, "10.0.0.12": lb2},
			want: "10.0.0.20 is taken: a machine that is not a balancer has it (02:00:00:00:00:99)"},
		"own": {section: shared, addresses: []string{"10.0.0.20"}, want: "10.0.0.20 is already an address of lb1"},
		"nowhere": {section: "virtual_ips: [10.9.0.20]", want: "10.9.0.20 is in none of the networks of lb1 (10.0.0.0/24, " +
			"fd00::/64, 192.0.2.0/28)"},
		"broadcast": {section: "virtual_ips: [10.0.0.255]", want: "10.0.0.255 is the network or broadcast address of a " +
			"network"},
		"interface": {section: shared + "\ninterface: eth7", want: "lb1 has no network interface eth7"},
	} {
		inventory := newBalancers("", c.section, c.section)
		h := newMachine(c.addresses, c.neighbours)
		target, _ := inventory.Target(t, "lb1", "keepalived", h, false)
		err := inventory.Action(t, "lb1", "keepalived", "check").Do(t.Context(), target)
		if c.want == "" && err != nil || c.want != "" && (!runner.IsRefused(err) || !strings.HasPrefix(err.Error(), c.want)) {
			t.Errorf("%s: %v", name, err)
		}
		if h.Log() != "" {
			t.Errorf("%s: looking did\n%s", name, h.Log())
		}
	}
}

// It would no longer get the others' advertisements, and would take the address too.
func TestABalancerThatStillRunsIsNotForgotten(t *testing.T) {
	h := newMachine(nil, nil)
	if _, err := newBalancers("", shared, shared, shared).Apply(t, "lb1", "keepalived", h, false); err != nil {
		t.Fatal(err)
	}
	for _, runs := range []bool{false, true} {
		if runs {
			h.Serve("GET", "tcp://10.0.0.13:7000", 0, "")
		}
		c := newBalancers("", shared, shared)
		target, _ := c.Target(t, "lb1", "keepalived", h, false)
		err := c.Action(t, "lb1", "keepalived", "check").Do(t.Context(), target)
		if runs != runner.IsRefused(err) || runs && !strings.HasPrefix(err.Error(),
			"a balancer at 10.0.0.13 still runs, but the inventory has no balancer at that address") {
			t.Errorf("runs %t: %v", runs, err)
		}
	}
}

func TestSomebodyElsesConfigurationStays(t *testing.T) {
	h := newMachine(nil, nil)
	h.Put("/etc/keepalived/keepalived.conf", "vrrp_instance router {}\n")
	_, err := newBalancers("", shared, shared).Apply(t, "lb1", "keepalived", h, false)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "/etc/keepalived/keepalived.conf on lb1 was written by somebody else") {
		t.Error(err)
	}
}
