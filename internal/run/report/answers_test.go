package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

func answerEvent(host string, state runner.State, output string) runner.Event {
	e := step(host, "", "say it", state)
	e.Output = output
	return e
}

func TestEqualAnswersAreShownOnceAndFailuresLast(t *testing.T) {
	failed := func(host string) runner.Event {
		e := answerEvent(host, runner.Failed, "")
		e.Failure = &runner.Failure{Code: 2, Output: "no such file", Problem: advice.Problem{Kind: advice.KindFailed,
			What: advice.Say("the command failed")}}
		return e
	}
	lost := func(host string) runner.Event {
		f := &runner.Failure{Problem: advice.Problem{Kind: advice.KindUnreachable, What: advice.Say(host + ":22: no answer"),
			Steps: []advice.Text{advice.Say("is it up?")}, IsHint: true}}
		return runner.Event{Event: runner.EventHost, Host: host, State: runner.Failed, Failure: f}
	}
	events := []runner.Event{
		{Event: runner.EventWarning, Why: "mind this"}, lost("a2"), lost("a1"), {Event: runner.EventPlay, Play: "all"},
		failed("b1"), failed("b2"), lost("b2"),
		answerEvent("db10", runner.Changed, "17\n"), answerEvent("db2", runner.Changed, "\x1b[31m17"),
		answerEvent("db3", runner.Changed, "16"), {Event: runner.EventRecap},
	}
	for i := range 9 {
		events = append(events, answerEvent(fmt.Sprint("lb", i+1), runner.Unchanged, ""))
	}
	var out, remarks strings.Builder
	r := Answers(&out, &remarks, Options{})
	for _, e := range events {
		r.Event(e)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	const want = `db2, db10 | changed
17

db3 | changed
16

lb[1:9] | ok

b1, b2 | failed | exit code 2
the command failed
no such file

a1, a2 | unreachable
a1:22: no answer
a2:22: no answer
Is it up?
`
	if out.String() != want || remarks.String() != "warning: mind this\n" {
		t.Errorf("got\n%s\nand %q", &out, &remarks)
	}
}

func TestOutputIsShownBelowItsStep(t *testing.T) {
	for _, state := range []runner.State{runner.Changed, runner.Unchanged, runner.Skipped, runner.Failed} {
		got := renderEvents(t, Options{}, []runner.Event{
			{Event: runner.EventPlay, Play: "tasks"}, answerEvent("db1", state, "one\x1b[2J\x07\nRECAP"),
			{Event: runner.EventRecap},
		})
		want := "db1  say it\n" + belowStep + "one\n" + belowStep + "RECAP\n"
		if !strings.Contains(strings.ReplaceAll(got, "\n\n", "\n"), want) {
			t.Errorf("%s:\n%s", state, got)
		}
	}
}
