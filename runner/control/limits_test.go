package control

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// verboseRole uses each way in which a role reports to the operator.
type verboseRole struct{}

func (*verboseRole) Validate(*runner.View) {}

func (*verboseRole) Apply(ctx context.Context, t *runner.Target) error {
	t.Warn("a warning")
	t.Plan(time.Second, "an outage")
	t.Report("a result", 0)
	return t.Ensure(ctx, modules.Always("a slow step", modules.Change{
		Apply: func(ctx context.Context, _ modules.Host) error { return modules.Pause(ctx, 10*time.Second) },
	}))
}

func (*verboseRole) Actions() []runner.Action {
	return []runner.Action{{Name: "status", Show: func(context.Context, *runner.Observer) (runner.Status, error) {
		return runner.Status{
			Facts: []runner.Fact{{Name: "size", Value: "a fact"}}, Notes: []runner.Note{{Text: advice.Say("a note")}},
			Findings: []runner.Finding{{Problem: advice.Problem{What: advice.Say("a fault")}}},
			Records:  []runner.Record{{Type: "a record", Data: []byte("1")}},
		}, nil
	}}}
}

// The controller must accept every kind of event that a worker sends. Otherwise it would treat the host as compromised.
func TestEveryEventOfAWorkerIsAdmitted(t *testing.T) {
	inSynctest(t, func(t *testing.T, l *lab) {
		l.more = runner.Registry{{Name: "verbose", New: func() runner.Role { return &verboseRole{} }}}
		const play = "- {name: mine, hosts: all, roles: [verbose, {role: verbose, action: status}]}\n"
		for _, isCheck := range []bool{false, true} {
			if _, problems := l.run(oneHost, play, func(o *Options) { o.Check = isCheck }); problems != "" {
				t.Fatal(problems)
			}
		}
		for text, kind := range map[string]string{
			"a warning": runner.EventWarning, "an outage": runner.EventPlan, "a result": runner.EventReport,
			"a slow step": runner.EventStart, string(runner.Changed): runner.EventStep, "a note": runner.EventNote,
			"a fact": runner.EventStatus, "a fault": runner.EventStatus, "a record": runner.EventRecord,
		} {
			if !slices.ContainsFunc(l.events, func(e runner.Event) bool {
				return e.Event == kind && slices.Contains([]string{e.Why, e.Step, string(e.State), e.Record.Type}, text)
			}) {
				t.Errorf("the operator got no %s event with %q", kind, text)
			}
		}
	})
}

func TestPartsOfARefusalAreLimited(t *testing.T) {
	long := advice.Say(strings.Repeat("x", 2*wire.MaxError))
	f := &runner.Failure{Problem: advice.Problem{What: long, Why: long, Steps: slices.Repeat([]advice.Text{long, nil},
		1000)}}
	size := truncateReply(&wire.Reply{Event: &runner.Event{Failure: f}})
	if kept := len(f.String()); size != kept || kept > wire.MaxError+2*wire.MaxWhy+100 {
		t.Errorf("%d steps, %d bytes, of which %d are counted", len(f.Steps), kept, size)
	}
}

func TestFindingsOfAHostAreLimited(t *testing.T) {
	long := strings.Repeat("x", 2*wire.MaxWhy)
	e := &runner.Event{Finding: runner.Finding{Code: "<b>", Object: long, Query: long}.WithCure(advice.RunOn("db1", long))}
	size := truncateReply(&wire.Reply{Event: e})
	f := sanitizeFinding(e.Finding, true)
	if kept := len(f.Object + f.Query + f.String()); size != kept || kept > wire.MaxStep+wire.MaxWhy+100 {
		t.Errorf("%d bytes, of which %d are counted", kept, size)
	}
	if f.Code != fault.Other || sanitizeFinding(f, false).Query != "" {
		t.Errorf("the code is %q, or the query is kept without -v", f.Code)
	}
}
