package removenode_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

// newBalancers returns an inventory from which lb1 is removed, and lb1's machine.
func newBalancers(hasSuccessor bool) (roletest.Cluster, *fake.Host) {
	groups := []string{"balancers", "poolers"}
	c := roletest.Cluster{Name: "orders", Registry: roles.Registry(), Given: map[string]string{"host": "lb1"},
		Hosts: []roletest.Host{{Name: "lb1", Address: "10.0.0.21", Groups: groups}}}
	if hasSuccessor {
		c.Hosts = append(c.Hosts, roletest.Host{Name: "lb2", Address: "10.0.0.22", Groups: groups})
	}
	h := fake.New()
	for _, name := range []string{"haproxy.service", "pgbouncer.service"} {
		h.SetUnit(modules.Unit{Name: name, ActiveState: "active", UnitFileState: "enabled"})
		h.Put("/etc/systemd/system/"+name+".d/pgrun.conf", "")
	}
	h.Serve("GET", "tcp://10.0.0.21:5000", 0, "")
	h.Serve("GET", "tcp://10.0.0.21:6432", 0, "")
	return c, h
}

func TestABalancerLeavesOnlyForAWorkingOne(t *testing.T) {
	for _, x := range []struct{ route, ports, want string }{
		{want: "lb1 is the only balancer"},
		{"port 5432 does not respond", "5000 6432", "lb2 does not run, or reaches no database host"},
		{queries.Reachable, "5000", "lb2 has no running service for the clients of port 6432"},
		{queries.Reachable, "5000 6432", ""},
	} {
		c, h := newBalancers(x.route != "")
		for port := range strings.FieldsSeq(x.ports) {
			h.Serve("GET", "tcp://10.0.0.22:"+port, 0, "")
		}
		target, _ := c.Target(t, "lb1", "cluster", h, false)
		target.Controller = func(context.Context, consult.Request) ([]byte, error) {
			return json.Marshal([]queries.Listing{{Host: "lb2", Value: queries.ByName{"db1": x.route}}})
		}
		err := c.Action(t, "lb1", "cluster", "removable").Do(t.Context(), target)
		isRefused := runner.IsRefused(err) && strings.Contains(err.Error(), x.want)
		if x.want == "" && err != nil || x.want != "" && !isRefused {
			t.Errorf("%+v: %v", x, err)
		}
	}
}

func TestARetiredHostCountsAsRemovedUntilItReturns(t *testing.T) {
	c, h := newBalancers(true)
	retire := func() []string {
		target, steps := c.Target(t, "lb1", "cluster", h, false)
		if err := c.Action(t, "lb1", "cluster", "retire").Do(t.Context(), target); err != nil {
			t.Fatal(err)
		}
		return steps.Changed()
	}
	isRemoved := func() bool {
		down := downtime.FindDowntime(t.Context(), h, "orders")
		return down != nil && down.Removed
	}
	if c.Tagged = true; len(retire()) > 0 || isRemoved() {
		t.Error("a run with tags has retired the host")
	}
	if c.Tagged = false; len(retire()) != 3 || !isRemoved() {
		t.Errorf("two services and the record should have changed:\n%s", h.Log())
	}
	if changed := retire(); len(changed) > 0 {
		t.Errorf("a second run changes %q", changed)
	}
	if h.SetUnit(modules.Unit{Name: "haproxy.service", ActiveState: "active"}); isRemoved() {
		t.Error("a host that serves again counts as removed")
	}
	retire()
	if _, err := c.Apply(t, "lb1", "cluster", h, false); err != nil || isRemoved() {
		t.Errorf("site.yml has not taken the host back: %v", err)
	}
}

func TestAnInterruptedDrainIsAnUnfinishedRemoval(t *testing.T) {
	c, h := newBalancers(true)
	target, _ := c.Target(t, "lb1", "cluster", h, false)
	_ = c.Action(t, "lb1", "cluster", "drain").Do(t.Context(), target) // the record must not depend on its outcome
	down := downtime.FindDowntime(t.Context(), h, "orders")
	if down == nil || !down.Ending || !strings.Contains(down.Refusal.Error(), "remove-node.yml -e host=lb1") {
		t.Fatalf("after the drain, the host has the downtime %+v", down)
	}
	if err := c.Action(t, "lb1", "cluster", "retire").Do(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	if down = downtime.FindDowntime(t.Context(), h, "orders"); down == nil || down.Ending {
		t.Errorf("after the removal, the host has the downtime %+v", down)
	}
}
