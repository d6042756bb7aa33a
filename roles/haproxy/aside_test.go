package haproxy_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

const ready = `/usr/libexec/pgrun/pgrun __host haproxy-command /run/haproxy/admin.sock ` +
	`"set server writes/%s state ready"`

// A replica in maintenance is the operator's choice: the run names it, with the command to re-enable it. HAProxy does
// not check it, and the run does not wait for a check.
func TestAServerThatWasTakenOutIsAWarning(t *testing.T) {
	for states, want := range map[string]string{
		"UP DOWN MAINT": "somebody took writes/db3 (MAINT) out of service",
		"UP DRAIN DOWN": "somebody took writes/db2 (DRAIN) out of service",
		"UP DOWN DOWN":  "",
	} {
		c, b := newCluster("", "", "", ""), newBalancer()
		b.states = states
		steps := applyRole(t, c, b, false)
		told := strings.Join(steps.Warnings(), "\n")
		if (told == "") != (want == "") || !strings.Contains(told, want) {
			t.Errorf("%s: warned %q", states, told)
		}
		if strings.Contains(states, "MAINT") && !strings.Contains(told, strings.ReplaceAll(ready, "%s", "db3")) {
			t.Errorf("the cure is not in %q", told)
		}
		if err := c.Action(t, "lb1", "haproxy", "restart").Gate(t.Context(), c.Observer(t, "lb1", "haproxy", b)); err != nil {
			t.Errorf("%s, the gate: %v", states, err)
		}
		if again := applyRole(t, c, b, true).Changed(); len(again) != 0 {
			t.Errorf("%s: check mode would change %q", states, again)
		}
	}
}

// If the leader was disabled, no client can write until it is re-enabled, so waiting does not help.
func TestALeaderThatWasTakenOutIsRefusedAtOnce(t *testing.T) {
	for _, states := range []string{"MAINT DOWN DOWN", "DRAIN DOWN DOWN"} {
		c, b := newCluster("", "", "", ""), newBalancer()
		b.states = states
		b.Serve("GET", "http://10.0.0.1:8008/cluster", 200, `{"members":[{"name":"db1","role":"leader"},{"name":"db2","role":"replica"}]}`)
		want := "db1 is the leader, but it was disabled for writes through HAProxy's admin socket on lb1 (" +
			strings.Fields(states)[0] + ")"
		target, _ := c.Target(t, "lb1", "haproxy", b, false)
		_, err := c.Apply(t, "lb1", "haproxy", b, false)
		_, checked := c.Apply(t, "lb1", "haproxy", b, true)
		for name, err := range map[string]error{
			"apply": err, "check": checked,
			"gate":  c.Action(t, "lb1", "haproxy", "restart").Gate(t.Context(), c.Observer(t, "lb1", "haproxy", b)),
			"ready": c.Action(t, "lb1", "haproxy", "ready").Do(t.Context(), target),
		} {
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), strings.ReplaceAll(ready, "%s", "db1")) {
				t.Errorf("%s, %s: %v", states, name, err)
			}
			if err != nil && strings.Contains(err.Error(), "site.yml") {
				t.Errorf("%s, %s, site.yml does not help: %v", states, name, err)
			}
		}
	}
}
