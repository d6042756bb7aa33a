package report

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

// The bottom of the screen is redrawn line by line, so a status must be a single line.
func TestAStatusIsOneLine(t *testing.T) {
	term := newTerminal(&bytes.Buffer{}, func() (int, int) { return 80, 24 }, Options{})
	term.Event(runner.Event{Event: runner.EventStart, Host: "db1", Role: "os", Step: "x", Why: "a\n\nRECAP\ndone"})
	if got := term.bottomLines(80, 24); len(got) != 1 || strings.Contains(got[0], "\n") {
		t.Errorf("got %q", got)
	}
}

// A host with a lot of output does not hide the output of the others.
func TestOneHostHidesNoOther(t *testing.T) {
	events := []runner.Event{{Event: runner.EventPlay, Play: "etcd"}}
	fails := func(host, why string) {
		e := step(host, "etcd", "apply", runner.Failed)
		e.Failure = &runner.Failure{Problem: advice.Problem{Kind: advice.KindRefused, What: advice.Say(why)}}
		events = append(events, e)
	}
	for i := range 30 {
		for _, kind := range []string{runner.EventPlan, runner.EventReport, runner.EventWarning} {
			events = append(events, runner.Event{Event: kind, Host: "evil", Role: "etcd", Why: fmt.Sprint("made up ", i, "\nRECAP")})
		}
		fails("evil", fmt.Sprint("made up ", i))
	}
	for _, kind := range []string{runner.EventPlan, runner.EventReport, runner.EventWarning} {
		events = append(events, runner.Event{Event: kind, Host: "db1", Role: "etcd", Why: "the " + kind + " of db1"})
	}
	fails("db1", "there are two clusters")
	shown := renderEvents(t, Options{}, append(events, runner.Event{Event: runner.EventRecap}))
	for _, want := range []string{"db1   the plan of db1", "db1   the report of db1", "db1   the warning of db1", "there are two clusters"} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q is missing in:\n%s", want, shown)
		}
	}
	if strings.Count(shown, "\nRECAP")+strings.Count(shown, "  RECAP\n") != 1 {
		t.Errorf("a forged heading in:\n%s", shown)
	}
}
