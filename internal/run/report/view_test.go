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

// clock is a clock that is set by hand.
type clock struct{ now time.Time }

func (c *clock) read() time.Time         { return c.now }
func (c *clock) advance(d time.Duration) { c.now = c.now.Add(d) }

func newClock() *clock { return &clock{now: time.Unix(1_700_000_000, 0)} }

func step(host, role, what string, state runner.State) runner.Event {
	return runner.Event{Event: runner.EventStep, Host: host, Play: "etcd", Role: role, Step: what, State: state}
}

// aRun has events of every kind.
func aRun() []runner.Event {
	no := false
	changed := step("db1", "etcd", "file /etc/etcd/etcd.yml", runner.Changed)
	changed.Diff, changed.MS = "@@ -1 +1 @@\n-a\n+b\n", 1500
	failed := step("db2", "etcd", "start etcd.service", runner.Failed)
	failed.MS = 91_000
	failed.Failure = &runner.Failure{Code: 1, Argv: []string{"systemctl", "start", "etcd server.service"},
		Output: strings.Repeat("old\n", 30) + "RECAP\nlast\n", Problem: advice.Problem{Kind: advice.KindFailed,
			What:  advice.Say("the unit did not come up within 90 s\nit says: activating"),
			Steps: []advice.Text{advice.Say("look at journalctl -u etcd.service\nand run again")}, IsHint: true}}
	skipped := step("db1", "etcd", "settings", runner.Skipped)
	skipped.Why = "db3 does it"
	return []runner.Event{
		{Event: runner.EventNote, Why: "using the built-in site.yml"},
		{Event: runner.EventHost, Host: "db-eins",
			Failure: &runner.Failure{Problem: advice.Problem{Kind: advice.KindUnreachable,
				What: advice.Say("dial tcp 10.0.0.1:22: i/o timeout"), Steps: []advice.Text{advice.Say("is it up?")},
				IsHint: true}}},
		{Event: runner.EventPlay, Play: "etcd"},
		step("db1", "os", "hosts", runner.Unchanged),
		step("db2", "os", "hosts", runner.Unchanged),
		changed, skipped, failed,
		{Event: runner.EventRecap, OK: &no, Check: &no, Hosts: map[string]runner.Counts{
			"db1": {Changed: 1, Unchanged: 1, Skipped: 1}, "db2": {Unchanged: 1, Failed: 1}, "db-eins": {Unreachable: true},
		}},
	}
}

func renderEvents(t *testing.T, o Options, events []runner.Event) string {
	t.Helper()
	c := newClock()
	o.Now = c.read
	var out bytes.Buffer
	p := newPlain(&out, o)
	for _, e := range events {
		c.advance(time.Second)
		p.Event(e)
	}
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestPlain(t *testing.T) {
	want := `  note       using the built-in site.yml
  unreachable  db-eins  dial tcp 10.0.0.1:22: i/o timeout
             Is it up?

PLAY etcd
  changed    db1      etcd: file /etc/etcd/etcd.yml  1.5 s
  failed     db2      etcd: start etcd.service  91 s
             the unit did not come up within 90 s
             it says: activating
             play:       etcd
             command:    systemctl start 'etcd server.service'
             exit code:  1
             output:
` + strings.Repeat("             | old\n", 18) + `             | RECAP
             | last
             Look at journalctl -u etcd.service
             and run again
  2 steps unchanged, 1 skipped on 2 hosts  (6.0 s)

RECAP
  host          changed  unchanged  skipped  failed
  db-eins   unreachable
  db2                 0          1        0       1
  db1                 1          1        1       0

failed on 2 hosts in 9.0 s
`
	if got := renderEvents(t, Options{}, aRun()); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// Most errors of commands have the output in them.
func TestOutputOnce(t *testing.T) {
	failed := step("db1", "etcd", "start etcd.service", runner.Failed)
	failed.Failure = &runner.Failure{Output: "first\nlast\n", Code: 1, Argv: []string{"systemctl", "start",
		"etcd.service"}, Problem: advice.Problem{What: advice.Say("start: systemctl start etcd.service exited with 1: " +
		"first\nlast")}}
	if got := renderEvents(t, Options{}, []runner.Event{failed}); strings.Count(got, "first") != 1 ||
		strings.Contains(got, "output:") || !strings.Contains(got, "exit code:  1") {
		t.Errorf("got:\n%s", got)
	}
}

func TestPlainVerboseWithDiff(t *testing.T) {
	got := renderEvents(t, Options{Verbose: true, Diff: true}, aRun())
	for _, want := range []string{
		"  unchanged  db1 db2  os: hosts\n",
		"  skipped    db1      etcd: settings (db3 does it)\n",
		"etcd.yml  1.5 s\n      @@ -1 +1 @@\n      -a\n      +b\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}

func TestPlainInCheckMode(t *testing.T) {
	got := renderEvents(t, Options{Check: true}, aRun())
	for _, want := range []string{
		"  to change  db1      etcd: file /etc/etcd/etcd.yml  1.5 s\n",
		"  skipped    db1      etcd: settings (db3 does it)\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing in:\n%s", want, got)
		}
	}
}

func TestHostsCannotForgeLines(t *testing.T) {
	e := step("db1", "etcd", "x\n\nRECAP\n", runner.Failed)
	e.Failure = &runner.Failure{Output: "o\n\x1b[9ARECAP\rRECAP", Argv: []string{"a\nRECAP"},
		Problem: advice.Problem{Kind: advice.KindFailed, What: advice.Say("e\nRECAP"),
			Steps: []advice.Text{advice.Say("h\nRECAP")}, IsHint: true}}
	e.Diff = "+\nRECAP"
	for line := range strings.Lines(renderEvents(t, Options{Diff: true}, []runner.Event{e})) {
		if !strings.HasPrefix(line, "  ") {
			t.Errorf("a line of the host's own: %q", line)
		}
	}
}

func TestClosingLine(t *testing.T) {
	yes, no := true, false
	for _, c := range []struct {
		name      string
		ok, check *bool
		counts    runner.Counts
		want      string
	}{
		{"nothing", &yes, &no, runner.Counts{Unchanged: 3}, "done: nothing to change in 1.0 s"},
		{"changed", &yes, &no, runner.Counts{Changed: 1}, "done: 1 step changed in 1.0 s"},
		{"check, nothing", &yes, &yes, runner.Counts{Unchanged: 3}, "nothing would change in 1.0 s"},
		{"check", &yes, &yes, runner.Counts{Changed: 2}, "2 steps would change; nothing was changed in 1.0 s"},
		{"interrupted", &no, &no, runner.Counts{Changed: 2}, "stopped in 1.0 s"},
	} {
		got := renderEvents(t, Options{}, []runner.Event{{Event: runner.EventRecap, OK: c.ok, Check: c.check,
			Hosts: map[string]runner.Counts{"db1": c.counts}}})
		if !strings.HasSuffix(got, "\n\n"+c.want+"\n") {
			t.Errorf("%s: got:\n%s", c.name, got)
		}
		if c.name == "changed" {
			c.want += "\nconnect"
		}
		got = renderEvents(t, Options{Next: "connect"}, []runner.Event{{Event: runner.EventRecap, OK: c.ok, Check: c.check,
			Hosts: map[string]runner.Counts{"db1": c.counts}}})
		if !strings.HasSuffix(got, "\n\n"+c.want+"\n") {
			t.Errorf("%s, with what to do next: got:\n%s", c.name, got)
		}
	}
}

func TestHeartbeat(t *testing.T) {
	c := newClock()
	var out bytes.Buffer
	p := newPlain(&out, Options{Now: c.read})
	p.Event(runner.Event{Event: runner.EventStart, Host: "db1", Role: "patroni", Step: "wait for a leader"})
	for range 25 {
		c.advance(time.Second)
		p.tick()
	}
	p.Event(step("db1", "patroni", "wait for a leader", runner.Unchanged))
	for range 25 {
		c.advance(time.Second)
		p.tick()
	}
	want := "  running    db1  patroni: wait for a leader  10 s\n  running    db1  patroni: wait for a leader  20 s\n"
	if out.String() != want {
		t.Errorf("got:\n%s", out.String())
	}
}

// At growing intervals, a log shows that a step is still running, what it waits for, and how many hosts are done.
func TestLongStepsInALog(t *testing.T) {
	l := newLog(Options{})
	l.Event(runner.Event{Event: runner.EventPlay, Play: "postgres", Number: 1, Of: 2, On: 3})
	l.Event(runner.Event{Event: runner.EventDone, Host: "db3"})
	for _, host := range []string{"db1", "db2"} {
		l.Event(runner.Event{Event: runner.EventStart, Host: host, Role: "patroni", Step: "a leader",
			Why: "none so far; waiting up to 5m0s", MS: 1000})
	}
	var times []string
	text := l.after(5 * time.Minute)
	for line := range strings.Lines(text) {
		rest, ok := strings.CutPrefix(line, "  running    db1 db2  patroni: a leader (none so far; waiting up to 5m0s)  ")
		clock, done := strings.CutSuffix(rest, ", 1 of 3 hosts done\n")
		if ok && done {
			times = append(times, clock)
		}
	}
	want := []string{"10 s", "20 s", "40 s", "80 s", "2 min 20 s", "3 min 20 s", "4 min 20 s"}
	if !slices.Equal(times, want) {
		t.Errorf("got %q in:\n%s", times, text)
	}
}

// The warnings of hosts are shown at the end, each once.
func TestWarningsOfHosts(t *testing.T) {
	warning := runner.Event{Event: runner.EventWarning, Host: "db1", Role: "patroni", Why: "db3 leads and is not in this run"}
	other := warning
	other.Host = "db2"
	shown := renderEvents(t, Options{}, []runner.Event{
		{Event: runner.EventPlay, Play: "etcd"}, warning, other, warning,
		step("db1", "etcd", "hosts", runner.Unchanged), step("db1", "etcd", "file", runner.Changed),
		{Event: runner.EventRecap},
	})
	want := "  1 step unchanged on 1 host  (6.0 s)\n\nWARNINGS\n  db1 db2  db3 leads and is not in this run\n\nRECAP\n"
	if strings.Count(shown, "db3 leads") != 1 || !strings.Contains(shown, want) {
		t.Error(shown)
	}
}

// quietPlay has a slow step, a skipped one and further events.
func quietPlay(name string, more ...runner.Event) []runner.Event {
	return append([]runner.Event{
		{Event: runner.EventPlay, Play: name},
		{Event: runner.EventStart, Host: "db1", Role: "etcd", Step: "packages"},
		step("db1", "etcd", "packages", runner.Unchanged),
		step("db1", "etcd", "clock of "+name, runner.Skipped),
	}, more...)
}

func TestUnchangedRunShowsOnlyTheRecap(t *testing.T) {
	events := slices.Concat(quietPlay("a"), quietPlay("b"), []runner.Event{{Event: runner.EventRecap}})
	for _, o := range []Options{{}, {Check: true, Diff: true}} {
		if got := renderEvents(t, o, events); !strings.HasPrefix(got, "\nRECAP\n") {
			t.Errorf("%+v:\n%s", o, got)
		}
	}
	if got := renderEvents(t, Options{Verbose: true}, events); !strings.Contains(got, "\nPLAY b\n  unchanged  db1") {
		t.Errorf("verbose:\n%s", got)
	}
}

func TestEveryLineHasTheHeadingOfItsPlay(t *testing.T) {
	debug := step("db1", "", "debug", runner.Unchanged)
	debug.Output = "hello"
	for word, e := range map[string]runner.Event{
		"changed":   step("db1", "etcd", "file", runner.Changed),
		"failed":    step("db1", "etcd", "file", runner.Failed),
		"unchanged": debug,
		"note":      {Event: runner.EventNote, Play: "b", Why: "stopped at db1"},
		"warning":   {Event: runner.EventWarning, Play: "b", Why: "no host matches"},
		"unreachable": {Event: runner.EventHost, Host: "db1",
			Failure: &runner.Failure{Problem: advice.Problem{Kind: advice.KindUnreachable}}},
	} {
		got := renderEvents(t, Options{}, slices.Concat(quietPlay("a"), quietPlay("b", e), quietPlay("c")))
		if !strings.HasPrefix(got, "\nPLAY b\n  "+word) || strings.Count(got, "PLAY") != 1 {
			t.Errorf("%s:\n%s", word, got)
		}
	}
	l := newLog(Options{})
	for _, e := range quietPlay("a")[:2] {
		l.Event(e)
	}
	if got, want := l.after(minHeartbeat), "\nPLAY a\n  running    db1  etcd: packages  10 s\n"; got != want {
		t.Errorf("a long step:\n%s", got)
	}
}

func TestCheckShowsSkippedStepsOnceSomethingWouldChange(t *testing.T) {
	changed := step("db1", "etcd", "file", runner.Changed)
	got := renderEvents(t, Options{Check: true}, slices.Concat(quietPlay("a"), quietPlay("b", changed), quietPlay("c")))
	if !strings.HasPrefix(got, "\nPLAY b\n  skipped    db1  etcd: clock of b\n  to change  db1  etcd: file\n") ||
		!strings.HasSuffix(got, "\nPLAY c\n  skipped    db1  etcd: clock of c\n") {
		t.Error(got)
	}
}
