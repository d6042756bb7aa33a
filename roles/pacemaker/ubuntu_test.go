package pacemaker_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// Ubuntu 24.04 has no package resource-agents.
func TestAgentsOfUbuntu(t *testing.T) {
	c, h := newBalancers(fenced, fenced, fenced), newMachine()
	c.Hosts[0].Facts = runner.Facts{OS: "ubuntu", Version: "24.04", Codename: "noble"}
	offer := func(version string) {
		for _, name := range []string{"resource-agents-base", "fence-agents-base", "fence-agents-extra"} {
			h.Offer(fake.Package{Name: name, Version: version})
		}
	}
	offer("1")
	if steps, err := c.Apply(t, "lb1", "pacemaker", h, false); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if log := h.Log(); !strings.Contains(log, " resource-agents-base pcs fence-agents-base fence-agents-extra") {
		t.Errorf("installed:\n%s", log)
	}
	offer("2")
	why, err := c.Action(t, "lb1", "pacemaker", "upgrade").Due(t.Context(), c.Observer(t, "lb1", "pacemaker", h))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(why, "resource-agents-base is 1, not 2") {
		t.Errorf("an upgrade is due since %q", why)
	}
}
