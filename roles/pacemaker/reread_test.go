package pacemaker_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// With another key, a balancer is lost to the others, who would switch it off.
func TestAllBalancersGetANewKeyOrNone(t *testing.T) {
	another := strings.Replace(unfenced, "a secret", "another secret", 1)
	for name, c := range map[string]struct {
		section         string
		leftOut, failed []string
		check, verify   string
	}{
		"all": {section: another},
		"one is left out": {section: another, leftOut: []string{"lb3"},
			check:  "pacemaker.secret has changed, but this run does not reach lb3",
			verify: "corosync keeps its former settings, since this run does not reach lb3"},
		"one has failed": {section: another, failed: []string{"lb2"},
			check:  "pacemaker.secret has changed, but this run does not reach lb2",
			verify: "corosync keeps its former settings, since this run does not reach lb2"},
		"the same secret":  {section: unfenced, leftOut: []string{"lb3"}},
		"a database's out": {section: another, leftOut: []string{"db1"}},
	} {
		h, now := newMachine(), &cib{}
		now.serve(h)
		setOnline(h, "true", "lb1", "lb2", "lb3")
		h.Serve("GET", "tcp://10.0.0.20:7000", 0, "")
		if steps, err := newBalancers(unfenced, unfenced, unfenced).Apply(t, "lb1", "pacemaker", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		inventory := newBalancers(c.section, c.section, c.section)
		inventory.LeftOut, inventory.Failed = c.leftOut, c.failed
		act := func(action, want string) {
			t.Helper()
			h.ClearLog()
			target, _ := inventory.Target(t, "lb1", "pacemaker", h, false)
			err := inventory.Action(t, "lb1", "pacemaker", action).Do(t.Context(), target)
			if want == "" && err != nil || want != "" && (!runner.IsRefused(err) || !strings.HasPrefix(err.Error(), want)) {
				t.Errorf("%s: %s: %v, want %q", name, action, err, want)
			}
			if reloaded := strings.Contains(h.Log(), "reload corosync"); reloaded != (action == "verify" && want == "" && c.section == another) {
				t.Errorf("%s: %s:\n%s", name, action, h.Log())
			}
		}
		act("check", c.check)
		if steps, err := inventory.Apply(t, "lb1", "pacemaker", h, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		act("verify", c.verify)
	}
}
