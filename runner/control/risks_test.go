package control

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/runner"
)

// risky is a role whose check finds a risk on some hosts, and a plain refusal on others.
type risky struct {
	lab             func() *lab
	risk            string
	hosts, refusing []string
}

func (*risky) Validate(*runner.View) {}

func (*risky) Apply(context.Context, *runner.Target) error { return nil }

func (r *risky) Actions() []runner.Action {
	check := func(_ context.Context, t *runner.Target) error {
		if slices.Contains(r.refusing, t.Host.Name) {
			return runner.Refusing("a second primary")
		}
		var risks override.Risks
		if slices.Contains(r.hosts, t.Host.Name) {
			risks.Add(t.Observer, override.Force(), runner.Refusing("%s", r.risk).Next("cure"))
		}
		return risks.Settle(t)
	}
	remove := func(_ context.Context, t *runner.Target) error {
		r.lab().note("deleted on " + t.Host.Name)
		return nil
	}
	return []runner.Action{{Name: "check", Do: check}, {Name: "delete", Do: remove}}
}

func runRiskyChecks(t *testing.T, refusing ...string) (refusals []string) {
	l := newLab(t)
	l.more = runner.Registry{
		{Name: "front", New: func() runner.Role { return &risky{l.self, "clients", []string{"db1", "lb1"}, nil} }},
		{Name: "back", New: func() runner.Role { return &risky{l.self, "WAL", []string{"db1"}, refusing} }},
	}
	summary, problems := l.run(twoSides, `
- {hosts: 'db1,lb1', any_errors_fatal: true, roles: [{role: front, action: check}]}
- {hosts: 'db1', any_errors_fatal: true, roles: [{role: back, action: check}]}
- {hosts: 'db1,lb1', roles: [{role: back, action: delete}]}
`, nil)
	if problems != "" || len(l.log) > 0 || !summary.Kinds[advice.KindRefused] || summary.Kinds[advice.KindFailed] {
		t.Fatalf("%s %+v after %q", problems, summary, l.log)
	}
	for _, e := range l.events {
		if e.Failure != nil {
			refusals = append(refusals, e.Host+": "+e.Failure.Error())
		}
	}
	return refusals
}

func TestAllRisksAreListedBeforeTheOverrideIsOffered(t *testing.T) {
	want := []string{"db1: clients: cure", "db1: WAL: cure",
		"lb1: clients: cure; or, to accept all that is refused above, run this again with -e force=true"}
	if got := runRiskyChecks(t); !slices.Equal(got, want) {
		t.Errorf("the refusals are %q", got)
	}
}

func TestNoOverrideIsOfferedBesideAPlainRefusal(t *testing.T) {
	got := runRiskyChecks(t, "db1")
	if len(got) != 3 || strings.Contains(strings.Join(got, ""), "force") {
		t.Errorf("the refusals are %q", got)
	}
}
