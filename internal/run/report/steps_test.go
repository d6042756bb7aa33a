package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func labeledStep(state runner.State, why string, label modules.Label) runner.Event {
	e := step("db1", "etcd", "name", state)
	e.Why, e.Label = why, label
	return e
}

func TestStepsHaveVerbs(t *testing.T) {
	reload, wait := modules.VerbReload.Of("a.service").Because("a.yml has changed"), modules.VerbWait.Of("for a leader")
	check, verbose := Options{Check: true}, Options{Verbose: true}
	for want, c := range map[string]struct {
		options Options
		event   runner.Event
	}{
		"changed    db1  etcd: reloaded a.service: a.yml has changed": {event: labeledStep(runner.Changed, "old", reload)},
		"to change  db1  etcd: reload a.service: a.yml has changed":   {check, labeledStep(runner.Changed, "old", reload)},

		"failed     db1  etcd: reload a.service":    {event: labeledStep(runner.Failed, "", reload.Internal())},
		"changed    db1  etcd: name (absent)":       {event: labeledStep(runner.Changed, "absent", modules.Label{})},
		"unchanged  db1  etcd: waited for a leader": {verbose, labeledStep(runner.Unchanged, "none", wait)},

		"to change  db1  etcd: would wait for a leader (none)": {
			check, labeledStep(runner.Changed, "would wait: none", wait),
		},
	} {
		if got := renderEvents(t, c.options, []runner.Event{c.event}); !strings.HasPrefix(got, "  "+want+"\n") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRunningStepSaysWhatItWaitsFor(t *testing.T) {
	e := labeledStep("", "1 of 3", modules.VerbWait.Of("for a quorum"))
	e.Event = runner.EventStart
	l := newLog(Options{})
	l.Event(e)
	if got := l.after(minHeartbeat); got != "  running    db1  etcd: waiting for a quorum (1 of 3)  10 s\n" {
		t.Error(got)
	}
}

func TestBookkeepingIsShownOnlyWithVerbose(t *testing.T) {
	events := []runner.Event{
		{Event: runner.EventPlay, Play: "etcd"},
		labeledStep(runner.Changed, "", modules.VerbRemove.Of("marker").Internal()),
		{Event: runner.EventRecap, Hosts: map[string]runner.Counts{"db1": {Changed: 1}}},
	}
	const note = "includes 1 change to pgrun's own bookkeeping"
	if got := renderEvents(t, Options{}, events); !strings.HasPrefix(got, "\nRECAP") || !strings.Contains(got, note) {
		t.Error(got)
	}
	got := renderEvents(t, Options{Verbose: true}, events)
	if !strings.Contains(got, "removed marker") || strings.Contains(got, note) {
		t.Error(got)
	}
}

func TestPlanLeavesOutQuietSkips(t *testing.T) {
	got := renderEvents(t, Options{Check: true}, []runner.Event{
		step("db1", "etcd", "file", runner.Changed),
		labeledStep(runner.Skipped, "always", modules.Label{IsInternal: true}),
		labeledStep(runner.Skipped, "unknown", modules.Label{}),
	})
	if strings.Contains(got, "always") || !strings.Contains(got, "unknown") {
		t.Error(got)
	}
}

func TestHeadingsCountWithoutHoles(t *testing.T) {
	play := func(number int, title string, state runner.State) []runner.Event {
		return []runner.Event{
			{Event: runner.EventPlay, Play: "etcd", Title: title, Number: number, Of: 4}, step("db1", "etcd", "x", state),
		}
	}
	got := renderEvents(t, Options{}, slices.Concat(play(1, "check", runner.Unchanged), play(2, "start", runner.Changed),
		play(3, "verify", runner.Unchanged), play(4, "", runner.Changed)))
	const line = "  changed    db1  etcd: x\n"
	if got != "\nPLAY 1: start\n"+line+"\nPLAY 2: etcd\n"+line {
		t.Error(got)
	}
}
