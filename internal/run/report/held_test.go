package report

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

// log is a plain view whose clock and ticks are the test's.
type log struct {
	*plainView
	clock *clock
	out   bytes.Buffer
}

func newLog(o Options) *log {
	l := &log{clock: newClock()}
	o.Now = l.clock.read
	l.plainView = newPlain(&l.out, o)
	return l
}

// after lets time pass, and returns what was written since the last call.
func (l *log) after(d time.Duration) string {
	for ; d > 0; d -= time.Second {
		l.clock.advance(min(d, time.Second))
		l.tick()
	}
	text := l.out.String()
	l.out.Reset()
	return text
}

func (l *log) changed(step string, hosts ...string) {
	for _, host := range hosts {
		e := runner.Event{Event: runner.EventStep, Host: host, Role: "etcd", Step: step, State: runner.Changed}
		e.Why, e.Diff = "absent", "+"+step+"\n"
		l.Event(e)
	}
}

func TestEqualLinesAreOne(t *testing.T) {
	l := newLog(Options{})
	for _, step := range []string{"directory /etc/etcd", "file /etc/etcd/etcd.yml"} {
		l.changed(step, "db2", "db1", "db3")
	}
	want := "  changed    db1 db2 db3  etcd: directory /etc/etcd (absent)\n  changed    db1 db2 db3  etcd: file /etc/etcd/etcd.yml (absent)\n"
	if got := l.after(time.Second); got != want {
		t.Errorf("got:\n%s", got)
	}
}

// A line waits for slower hosts, but not for long. Hosts that arrive even later share a line too.
func TestALineWaitsForOtherHosts(t *testing.T) {
	l := newLog(Options{})
	l.Event(runner.Event{Event: runner.EventStart, Host: "db3", Role: "etcd", Step: "packages"})
	l.changed("directory", "db1")
	if got := l.after(5 * time.Second); got != "" {
		t.Errorf("shown although db3 has not come so far:\n%s", got)
	}
	l.changed("directory", "db2")
	if got, want := l.after(5*time.Second), "  changed    db1 db2  etcd: directory (absent)\n"; !strings.HasPrefix(got, want) {
		t.Errorf("after 10 s:\n%s", got)
	}
	l.Event(runner.Event{Event: runner.EventStart, Host: "db5", Role: "etcd", Step: "packages"})
	l.changed("directory", "db3")
	if got := l.after(20 * time.Second); strings.Contains(got, "changed") {
		t.Errorf("a line that is known was repeated soon:\n%s", got)
	}
	l.changed("directory", "db4", "db5")
	if got, want := l.after(time.Second), "  changed    db3 db4 db5  etcd: directory (absent)\n"; got != want {
		t.Errorf("when all have come so far:\n%s", got)
	}
}

// A failure is shown at once, after all earlier lines.
func TestAFailureIsShownAtOnce(t *testing.T) {
	l := newLog(Options{})
	l.changed("directory", "db1", "db2")
	e := step("db2", "etcd", "file", runner.Failed)
	e.Failure = &runner.Failure{Problem: advice.Problem{What: advice.Say("disk full")}}
	l.Event(e)
	want := "  changed    db1 db2  etcd: directory (absent)\n  failed     db2      etcd: file\n             disk full\n"
	if got := l.out.String(); !strings.HasPrefix(got, want) {
		t.Errorf("got:\n%s", got)
	}
}

// Hosts that are restarted one at a time must not appear to restart together.
func TestRollingStepsAreNotMerged(t *testing.T) {
	l := newLog(Options{})
	l.Event(runner.Event{Event: runner.EventPlay, Play: "restarts", Number: 1, Of: 1, On: 2, OneByOne: true})
	want := "\nPLAY 1: restarts\n"
	for _, host := range []string{"db1", "db2"} {
		l.changed("restart", host)
		want += "  changed    " + host + "  etcd: restart (absent)\n"
		if got := l.out.String(); got != want {
			t.Errorf("after the turn of %s:\n%s", host, got)
		}
	}
}

func TestOnlyEqualDiffsAreJoined(t *testing.T) {
	l := newLog(Options{Diff: true})
	l.changed("file", "db1", "db2")
	e := runner.Event{Event: runner.EventStep, Host: "db3", Role: "etcd", Step: "file", State: runner.Changed, Why: "absent", Diff: "+other\n"}
	l.Event(e)
	e.Host = "db4"
	l.Event(e)
	want := "  changed    db1 db2  etcd: file (absent)\n      +file\n  changed    db3 db4  etcd: file (absent)\n      +other\n"
	if got := l.after(time.Second); got != want {
		t.Errorf("got:\n%s", got)
	}
}

// The lines of each host keep their order, whatever the others do.
func TestHostsKeepTheirOrder(t *testing.T) {
	did := map[string][]string{
		"db1": {"a", "b", "c", "d"}, "db2": {"a", "x", "b", "d"}, "db3": {"d", "a", "b", "a"}, "lb1": {"y", "d"},
	}
	l := newLog(Options{})
	for i := range 4 {
		for _, host := range []string{"db1", "db2", "db3", "lb1"} {
			if i < len(did[host]) {
				l.changed(did[host][i], host)
			}
		}
	}
	shown := map[string][]string{}
	text := l.after(time.Minute)
	for line := range strings.Lines(text) {
		hosts, what, _ := strings.Cut(strings.TrimPrefix(line, "  changed    "), "  etcd: ")
		for host := range strings.FieldsSeq(hosts) {
			shown[host] = append(shown[host], strings.Fields(what)[0])
		}
	}
	for host, want := range did {
		if !slices.Equal(shown[host], want) {
			t.Errorf("%s did %v, and the log has %v:\n%s", host, want, shown[host], text)
		}
	}
}

// The first deployment of 100 hosts reads like one of 3, though some are slow.
func TestAHundredHosts(t *testing.T) {
	l := newLog(Options{})
	l.Event(runner.Event{Event: runner.EventPlay, Play: "etcd", Number: 1, Of: 1, On: 100})
	hosts := numberedHosts("db%d", 1, 100)
	for _, host := range hosts {
		l.Event(runner.Event{Event: runner.EventStart, Host: host, Role: "etcd", Step: "packages"})
	}
	text := ""
	for _, host := range hosts { // one each half second
		for i := range 50 {
			l.changed(fmt.Sprint("file ", i), host)
		}
		l.Event(runner.Event{Event: runner.EventDone, Host: host})
		text += l.after(500 * time.Millisecond)
	}
	text += l.after(time.Second)
	if lines := strings.Count(text, "changed"); lines > 3*50 {
		t.Errorf("%d lines", lines)
	}
}

// A host's endless lines are printed instead of filling the memory.
func TestAFloodIsNotKept(t *testing.T) {
	for _, c := range []struct{ lines, size int }{{3 * maxPending, 1}, {3 * maxPendingBytes >> 16, 1 << 16}} {
		l := newLog(Options{Diff: true})
		for i := range c.lines {
			e := step("db1", "etcd", fmt.Sprint("file ", i), runner.Changed)
			e.Diff = strings.Repeat("x", c.size)
			l.Event(e)
			if held := l.view.merger; held.bytes > maxPendingBytes || len(held.lines) > maxPending {
				t.Fatalf("%d lines with %d bytes are held", len(held.lines), held.bytes)
			}
		}
		if err := l.Close(); err != nil || strings.Count(l.out.String(), "changed") != c.lines {
			t.Errorf("%v, %d lines of %d", err, strings.Count(l.out.String(), "changed"), c.lines)
		}
	}
}
