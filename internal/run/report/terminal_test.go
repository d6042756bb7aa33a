package report

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

func TestTerminalRedraws(t *testing.T) {
	c := newClock()
	var out bytes.Buffer
	term := newTerminal(&out, func() (int, int) { return 40, 24 }, Options{Now: c.read})
	drawn := func() string {
		out.Reset()
		term.tick()
		return out.String()
	}
	term.Event(runner.Event{Event: runner.EventPlay, Play: "etcd"})
	term.Event(runner.Event{Event: runner.EventStart, Host: "db1", Role: "etcd", Step: "wait for a quorum of members that is long"})
	c.advance(3 * time.Second)
	want := "\r\x1b[J\x1b[?7l  db1  etcd: wait for a quorum ~  3.0 s\n\x1b[?7h"
	if got := drawn(); got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if got := drawn(); got != "" {
		t.Errorf("drawn again although nothing happened: %q", got)
	}
	c.advance(time.Second)
	if got := drawn(); !strings.HasPrefix(got, "\x1b[1A\r\x1b[J") || !strings.Contains(got, "4.0 s") {
		t.Errorf("the clock stands still: %q", got)
	}
	term.Event(step("db1", "etcd", "file x", runner.Changed))
	out.Reset()
	if err := term.Close(); err != nil {
		t.Fatal(err)
	}
	if got, want := out.String(), "\x1b[1A\r\x1b[J\nPLAY etcd\n  changed    db1  etcd: file x\n"; got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestTerminalKeepsToHalfTheScreen(t *testing.T) {
	term := newTerminal(&bytes.Buffer{}, func() (int, int) { return 80, 8 }, Options{})
	for _, host := range []string{"a", "b", "c", "d", "e", "f"} {
		term.Event(step(host, "os", "x of "+host, runner.Unchanged))
	}
	term.Event(runner.Event{Event: runner.EventStart, Host: "f", Role: "os", Step: "long"})
	bottom := term.bottomLines(80, 8)
	if len(bottom) != 4 || !strings.Contains(bottom[0], "os: long") || bottom[3] != "  ... and 3 more hosts" {
		t.Errorf("got %q", bottom)
	}
	if bottom := term.bottomLines(3, 1); len(bottom) != 1 {
		t.Errorf("tiny terminal: got %q", bottom)
	}
}

// The bottom shows the run's progress and a line for each running step.
func TestTerminalShowsProgress(t *testing.T) {
	c := newClock()
	term := newTerminal(&bytes.Buffer{}, func() (int, int) { return 80, 24 }, Options{Now: c.read})
	term.Event(runner.Event{Event: runner.EventPlay, Play: "apply, etcd", Number: 3, Of: 12, On: 5})
	start := func(host, why string) {
		term.Event(runner.Event{Event: runner.EventStart, Host: host, Role: "etcd", Step: "packages", Why: why, MS: 1000})
	}
	start("db1", "40 % downloaded")
	start("db2", "40 % downloaded")
	term.Event(runner.Event{Event: runner.EventDone, Host: "db3"})
	failed := step("db4", "etcd", "x", runner.Failed)
	failed.Failure = &runner.Failure{Problem: advice.Problem{What: advice.Say("disk full")}}
	term.Event(failed)
	c.advance(4 * time.Second)
	want := []string{
		"  apply, etcd: 1 of 5 hosts done, 1 failed; 9 plays left                  4.0 s",
		"  db1 db2  etcd: packages (40 % downloaded)                               5.0 s",
	}
	if got := term.bottomLines(80, 24); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	start("db2", "60 % downloaded")
	if got := term.bottomLines(80, 24)[1]; !strings.Contains(got, "db1 db2  etcd: packages (db1: 40 % downloaded) ") ||
		!strings.HasSuffix(got, "5.0 s") {
		t.Errorf("hosts at different points: %q", got)
	}
}

func TestTerminalWrapsProse(t *testing.T) {
	var out bytes.Buffer
	term := newTerminal(&out, func() (int, int) { return 50, 24 }, Options{})
	e := step("db1", "etcd", "a step with a name that is long enough", runner.Failed)
	e.Failure = &runner.Failure{Problem: advice.Problem{What: advice.Say("words that do not fit on one line of this " +
		"terminal"), Steps: []advice.Text{advice.Say("unbreakable" + strings.Repeat("x", 40))}, IsHint: true}}
	e.MS = 12_000
	term.Event(e)
	if err := term.Close(); err != nil {
		t.Fatal(err)
	}
	want := `  failed     db1  etcd: a step with a name
                  that is long enough  12 s
             words that do not fit on one line of
             this terminal
             play:       etcd
             Unbreakablexxxxxxxxxxxxxxxxxxxxxxxxxx
             xxxxxxxxxxxxxx.
`
	if got := strings.TrimPrefix(out.String(), "\r\x1b[J"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
