package control

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

// rescue is a role that makes the scripted role's action "agree" run on survivors.
type rescue struct{ more runner.Scope }

func (*rescue) Validate(*runner.View) {}

func (*rescue) Apply(context.Context, *runner.Target) error { return nil }

func (r *rescue) Procedures() []runner.Procedure {
	return []runner.Procedure{
		{Scope: platform.OnSurvivors | r.more, Steps: []runner.Step{{Role: "thing", Action: "agree"}}},
	}
}

func TestRunOnSurvivorsNeedsOneHost(t *testing.T) {
	l := newLab(t)
	l.more = runner.Registry{{Name: "rescue", New: func() runner.Role { return &rescue{} }}}
	l.down = []string{"db1", "db3"}
	summary, problems := l.run(threeHosts, playOf("agree"), nil)
	if problems != "" || !summary.OK() || !slices.Equal(l.log, []string{"db2 agrees"}) {
		t.Errorf("%s %+v, did %q", problems, summary, l.log)
	}
	l.down = append(l.down, "db2")
	if summary, _ = l.run(threeHosts, playOf("agree"), nil); !summary.Kinds[advice.KindUnreachable] {
		t.Errorf("without any host: %+v", summary)
	}
}

func TestARefusedFailoverGivesUpNoHost(t *testing.T) {
	const hosts = "postgres: {hosts: {db1: {ansible_host: 10.0.0.1}, db2: {ansible_host: 10.0.0.2}}}"
	aboutLost := map[string][]runner.Finding{"db2": {{Hosts: []string{"db1"},
		Problem: advice.Problem{What: advice.Say("db1 is silent")}}}}
	l := newLab(t)
	l.down, l.more = []string{"db1"}, runner.Registry{
		{Name: "rescue", New: func() runner.Role { return &rescue{platform.RemovesLost} }},
		{Name: "patient", Group: "postgres", New: func() runner.Role {
			return &patient{findings: aboutLost, reported: &atomic.Bool{}}
		}},
	}
	l.run(hosts, "- {hosts: all, roles: [{role: thing, action: agree}, patient]}", func(o *Options) {
		o.Playbook.Plays[0].BuiltIn = true
	})
	if !slices.ContainsFunc(l.events, func(e runner.Event) bool { return strings.Contains(e.Why, "db1 is silent") }) {
		t.Errorf("the diagnosis treats db1 as removed: %+v", l.events)
	}
}
