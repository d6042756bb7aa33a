package control

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

const convergePlay = `
- {hosts: all, roles: [thing]}
- {hosts: all, roles: [{role: thing, action: restart}]}
`

func (l *lab) postponedRestarts() string {
	var hosts []string
	for _, e := range l.events {
		if e.Event == runner.EventDue {
			hosts = append(hosts, e.Host+" "+e.Why)
		}
	}
	return strings.Join(hosts, ", ")
}

func TestRestartsArePostponed(t *testing.T) {
	postpone := strings.Replace(threeHosts, "cluster: {name: orders}", "cluster: {name: orders, restarts: postpone}", 1)
	const alone = "- {hosts: all, roles: [{role: thing, action: restart}]}\n"
	for name, c := range map[string]struct {
		inventory, play string
		noRestart       bool
		left            string
	}{
		"allowed":               {threeHosts, convergePlay, false, ""},
		"by the flag":           {threeHosts, convergePlay, true, "db3 stale, db1 stale"},
		"by the inventory":      {postpone, convergePlay, false, "db3 stale, db1 stale"},
		"a playbook for it":     {postpone, alone, false, ""},
		"but not with the flag": {postpone, alone, true, "db3 stale, db1 stale"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			l.rank = map[string]int{"db1": 2, "db3": 1}
			summary, problems := l.run(c.inventory, c.play, func(o *Options) { o.NoRestart = c.noRestart })
			turns := strings.Count(strings.Join(l.log, " "), "turn")
			if problems != "" || !summary.OK() || l.postponedRestarts() != c.left || (turns == 0) != (c.left != "") {
				t.Errorf("left %q, did %q, %s %+v", l.postponedRestarts(), l.log, problems, summary)
			}
		})
	}
}

// A refusal of the last host must be known before the first one acts.
func TestEarlyGatesRunBeforeTheFirstHostActs(t *testing.T) {
	l := newLab(t)
	l.rank = map[string]int{"db1": 2, "db3": 1}
	l.early = map[string]error{"db1": errors.New("a transaction has been open for 600 s")}
	summary, _ := l.run(threeHosts, "- {hosts: all, roles: [{role: thing, action: restart}]}\n", nil)
	if len(l.log) > 0 || !summary.Kinds[advice.KindRefused] || summary.Hosts["db1"].Failed != 1 {
		t.Errorf("did %q, %+v", l.log, summary)
	}
}

func TestAHostMayRepeatAfterTheOthers(t *testing.T) {
	l := newLab(t)
	l.rank = map[string]int{"db1": 0, "db2": 1, "db3": 2}
	l.again = map[string]bool{"db1": true}
	summary, _ := l.run(threeHosts, "- {hosts: all, roles: [{role: thing, action: restart}]}\n", nil)
	if got := strings.Join(l.log, ", "); !summary.OK() || got != "turn db1, turn db2, turn db3, turn db1" {
		t.Errorf("did %s, %+v", got, summary)
	}
}

func TestPreviewOfAPlanChangesNothing(t *testing.T) {
	plan := &Plan{setups: map[string]wire.Setup{"db1": {Host: "db1"}}}
	preview := plan.Preview()
	if !preview.setups["db1"].Check || !preview.options.Check || plan.setups["db1"].Check || plan.options.Check {
		t.Errorf("%+v from %+v", preview, plan)
	}
}

// upgrader is a role whose action always interrupts a service.
type upgrader struct{}

func (upgrader) Validate(*runner.View) {}

func (upgrader) Apply(context.Context, *runner.Target) error { return nil }

func (upgrader) Actions() []runner.Action {
	return []runner.Action{{Name: "upgrade", OneByOne: true}, {Name: "restart", OneByOne: true, Restarts: true}, {Name: "ready"}}
}

func TestWorkThatCannotBePostponed(t *testing.T) {
	for actions, want := range map[string]bool{"ready upgrade": true, "ready": false, "upgrade restart": false, "": false} {
		plan := &Plan{options: Options{Registry: runner.Registry{{Name: "thing", New: func() runner.Role { return upgrader{} }}}}}
		for _, action := range strings.Split(actions, " ") {
			plan.Plays = append(plan.Plays, PlannedPlay{Play: playbooks.Play{Roles: []playbooks.RoleEntry{{Role: "thing", Action: action}}}})
		}
		if got := plan.Interrupts(); got != want {
			t.Errorf("%q: %t", actions, got)
		}
	}
}

func TestNullNameIsUnset(t *testing.T) {
	for _, name := range []string{"~", "null", `""`} {
		plan, err := newLab(t).prepare("all: {hosts: {db1: {ansible_host: 10.0.0.1, cluster: {name: "+name+"}}}}", onePlay, nil)
		if err != nil || plan.Cluster("db1") != "main" {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAProgramCannotRunWithoutConsent(t *testing.T) {
	plan := &Plan{pendingConsent: "consent", options: Options{Playbook: &playbooks.Playbook{Path: "destroy.yml"}}}
	if summary := Run(t.Context(), plan, Operator{}); !summary.Kinds[advice.KindRefused] {
		t.Errorf("%+v", summary)
	}
}
