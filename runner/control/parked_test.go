package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// mover is a role of the group data, with a procedure that parks db2 and relays files.
type mover struct {
	lab    func() *lab
	parked *atomic.Bool
}

func (*mover) Validate(*runner.View) {}

func (m *mover) Apply(_ context.Context, t *runner.Target) error {
	m.lab().note(fmt.Sprintf("%s applies, db2 parked %v", t.Host.Name, t.Group("data")[1].Parked))
	return nil
}

func (m *mover) Journal(context.Context, *runner.Observer, bool) (*runner.Journal, error) {
	if !m.parked.Load() {
		return nil, nil
	}
	return &runner.Journal{Procedure: "move", Step: "park", What: "db2 waits", Parked: []string{"db2"}}, nil
}

func (*mover) Procedures() []runner.Procedure {
	return []runner.Procedure{{
		Name: "move", Occupies: "data", Scope: runner.AllHosts | runner.OneCluster, Steps: []runner.Step{
			{Role: "mover", Action: "park", Scope: platform.Parks, Whole: true}, {Role: "mover", Action: "end"},
			{Role: "mover", Action: "offer"}, {Role: "mover", Action: "fetch", Scope: platform.MayRelay},
			{Role: "mover", Action: "echo", Scope: platform.MayRelay},
		},
	}, {Name: "other", Scope: runner.AllHosts, Steps: []runner.Step{{Role: "mover", Action: "other"}}}}
}

func (m *mover) Actions() []runner.Action {
	action := func(name string, do func(context.Context, *runner.Target) error) runner.Action {
		return runner.Action{Name: name, Do: do}
	}
	end := func(_ context.Context, t *runner.Target) error {
		t.EndRun()
		return nil
	}
	return []runner.Action{
		action("park", func(context.Context, *runner.Target) error {
			m.parked.Store(true)
			return nil
		}),
		action("end", end), action("end-unasked", end), action("other", end),
		action("offer", func(ctx context.Context, t *runner.Target) error {
			t.Offer([]string{"/etc/offered"})
			return t.Ensure(ctx,
				modules.File{Path: "/etc/offered", Content: "of " + t.Host.Name, Attributes: modules.Root(0o600)})
		}),
		action("fetch", m.fetch), action("fetch-unasked", m.fetch),
		action("echo", m.fetchOwnFile), action("echo-unasked", m.fetchOwnFile),
	}
}

func (m *mover) fetch(ctx context.Context, t *runner.Target) error {
	for number := 0; number < 2 && t.Host.Name == "db2"; number++ {
		body, err := t.Fetch(ctx, "db1", number)
		m.lab().note(fmt.Sprintf("%q %v", body, err))
	}
	return nil
}

func (m *mover) fetchOwnFile(ctx context.Context, t *runner.Target) error {
	body, err := t.Fetch(ctx, t.Host.Name, 0)
	m.lab().note(string(body))
	return err
}

func TestWhatStepsOfProceduresMayDo(t *testing.T) {
	const both = "db1 applies, db2 parked false; db2 applies, db2 parked false"
	for _, c := range []struct {
		actions, want string
		ok            bool
	}{
		{"apply", both, true},
		{"park apply", "db1 applies, db2 parked true", true},
		{"end apply", "", true},
		{"end-unasked apply", both, true},
		{"offer fetch", `"" the host has not offered that file; "of db1" <nil>`, true},
		{"offer fetch-unasked", "", false},
		{"offer echo", "of db1; of db2", true},
		{"offer echo-unasked", "", false},
		{"parked apply", "db1 applies, db2 parked true", true},
		{"parked other", "", false},
	} {
		l, parked, plays := newLab(t), &atomic.Bool{}, ""
		l.fakes = true
		l.more = runner.Registry{{Name: "mover", Group: "data", New: func() runner.Role { return &mover{l.self, parked} }}}
		for action := range strings.FieldsSeq(c.actions) {
			switch action {
			case "parked":
				parked.Store(true)
			case "apply":
				plays += "- {hosts: data, roles: [mover]}\n"
			default:
				plays += "- {hosts: data, roles: [{role: mover, action: " + action + "}]}\n"
			}
		}
		summary, problems := l.run(threeHosts+"  children:\n    data: {hosts: {db1: {}, db2: {}}}\n", plays, nil)
		got := strings.Join(slices.Sorted(slices.Values(l.log)), "; ")
		if problems != "" || summary.OK() != c.ok || c.ok && got != c.want || !c.ok && strings.Contains(got, "of db1") {
			t.Errorf("%s: %s %q, %+v", c.actions, problems, got, summary)
		}
	}
}
