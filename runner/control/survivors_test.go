package control

import (
	"context"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

// rescue is a role that makes the scripted role's action "agree" run on survivors.
type rescue struct{}

func (*rescue) Validate(*runner.View) {}

func (*rescue) Apply(context.Context, *runner.Target) error { return nil }

func (*rescue) Procedures() []runner.Procedure {
	return []runner.Procedure{{Scope: runner.OnSurvivors, Steps: []runner.Step{{Role: "thing", Action: "agree"}}}}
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
	if summary, _ = l.run(threeHosts, playOf("agree"), nil); !summary.Kinds[runner.KindUnreachable] {
		t.Errorf("without any host: %+v", summary)
	}
}
