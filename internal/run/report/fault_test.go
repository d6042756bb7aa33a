package report

import (
	"errors"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func TestFaultHasOneShapeHoweverItWasMade(t *testing.T) {
	const command = "sudo systemctl restart a-service-with-a-long-name.service"
	class, cure := runner.Finding{Code: "stuck"}, advice.RunOn("db1", command)
	fromError := func(err error) runner.Finding { return runner.AllFindings(runner.Status{}, class.Wrap(err))[0] }
	explained := class.Cure("it hangs", cure).Explain("It logged nothing.")
	for name, f := range map[string]runner.Finding{
		"explained": explained, "gate": fromError(explained.Refuse()),
		"refusal": fromError(runner.Refusing("it hangs").Because("it logged nothing").Next("%s", cure)),
		"hint":    fromError(modules.Hint(errors.New("it hangs\nit logged nothing"), "%s", cure)),
		"wait":    fromError(modules.Hopeless(&explained.Problem)),
	} {
		v := newView(Options{columns: func() int { return 40 }})
		got := v.formatFault(red, "db1", runner.Event{Role: "patroni", Why: f.String(), Finding: f})
		if got != "  db1: it hangs  [stuck]\n    It logged nothing.\n    Run on db1:\n      "+command+"\n" {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

func TestFaultOfAnotherProgramKeepsItsRole(t *testing.T) {
	e := runner.Event{Role: "cache"}.With(*advice.Errorf("it is cold").Next("run `warm`"))
	if got := newView(Options{}).formatFault(red, "db1", e); got != "  db1: cache: it is cold\n    Run:\n      warm\n" {
		t.Error(got)
	}
}

func TestDetailNeverBecomesCommand(t *testing.T) {
	f := runner.Finding{Code: "stuck"}.With("it hangs").Explain("It logged: run `false` on db1.")
	if got := splitFault(runner.Event{Why: f.String(), Finding: f}); len(got.steps) > 0 || got.detail != f.Why.String() {
		t.Errorf("%+v", got)
	}
}

func TestPlanShowsEndlessOutage(t *testing.T) {
	v := newView(Options{})
	v.handleEvent(runner.Event{Event: runner.EventPlan, Host: "db1", Why: "PostgreSQL stops", Endless: true})
	if got := v.planSection(); !strings.Contains(got, "PostgreSQL stops (no writes for an unlimited time)") {
		t.Error(got)
	}
}

func TestDatabasesTableComesFirst(t *testing.T) {
	var out strings.Builder
	r := Status(&out, Options{First: "patroni"}, nil, []string{"db1"}, func(string) string { return "orders" })
	r.Event(runner.Event{Event: runner.EventStatus, Host: "db1", Role: "pki", Step: "first to end", Why: "etcd"})
	r.Event(runner.Event{Event: runner.EventStatus, Host: "db1", Role: "patroni", Step: "role", Why: "leader"})
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "leader\n\n  pki  first to expire\n") {
		t.Error(&out)
	}
}
