package preflight

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/roletest"
)

func TestStatusReportsAFailedTimerRun(t *testing.T) {
	h, c := healthyHost(), inventory(trixieFacts())
	h.Put(FailedAttempt, "all.yml:1:11: unknown key\n    1 | cluster: {nam: orders}")
	s, err := c.Action(t, "db1", Name, "status").Show(t.Context(), c.Observer(t, "db1", Name, h))
	if err != nil {
		t.Fatal(err)
	}
	if len(roletest.Faults(s)) != 1 ||
		!strings.Contains(roletest.Faults(s)[0], "The error was: all.yml:1:11: unknown key: see") {
		t.Errorf("%+v", s)
	}
}

func TestAPushWarnsThatTheTimerRevertsIt(t *testing.T) {
	for name, c := range map[string]struct {
		timer                    string
		unattended, check, warns bool
	}{
		"a push":          {timer: "active", warns: true},
		"a check":         {timer: "active", check: true},
		"the timer's run": {timer: "active", unattended: true},
		"a stopped timer": {timer: "inactive"},
	} {
		h, in := healthyHost(), inventory(trixieFacts())
		in.Hosts[0].Instance, in.Unattended = "i-1", c.unattended
		h.SetUnit(modules.Unit{Name: "pgrun-converge.timer", LoadState: "loaded", ActiveState: c.timer})
		steps, err := in.Apply(t, "db1", Name, h, c.check)
		if err != nil || strings.Contains(strings.Join(steps.Warnings(), "\n"), "reverts") != c.warns {
			t.Errorf("%s: %v, %q", name, err, steps.Warnings())
		}
	}
}
