package report

import (
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// Options are the options of Plain and Terminal.
type Options struct {
	Verbose bool // show unchanged and skipped steps too
	Check   bool // the run is in check mode
	Diff    bool // show the changes in files
	Color   bool
	Next    string   // what to do after a run that has changed something; "": nothing
	Last    []string // roles whose tables come last in the status
	// Now returns the time; nil is time.Now.
	Now func() time.Time

	columns func() int // where to wrap lines; nil: nowhere
}

// view turns events into permanent text. It must not be used by several
// goroutines at once; Plain and Terminal have a lock.
type view struct {
	Options
	live     live
	held     holder
	began    time.Time // of the run
	head     string    // the heading of the play, until it is shown
	since    time.Time // when the play began
	steps    map[runner.State]int
	hosts    map[string]bool // with an unchanged or skipped step in this play
	indent   int             // width of the column of hosts
	failures failures
	changes  bool           // a step of the run has changed something, or would
	skipped  []runner.Event // in this play under --check, before that

	// These are shown before the recap.
	reports  remarks
	warnings remarks
	plans    remarks
	dues     remarks // postponed restarts
}

func newView(o Options) *view {
	if o.Now == nil {
		o.Now = time.Now
	}
	none := failures{first: map[string]string{}, steps: map[string]int{}, hosts: map[string]int{}}
	return &view{Options: o, began: o.Now(), failures: none}
}

// event returns the lines for an event that are shown at once. Most events have
// none.
func (v *view) event(e runner.Event) string {
	v.alignFor(e)
	v.live.event(e, v.Now())
	switch e.Event {
	case runner.EventPlay:
		end := v.flush() + v.endPlay()
		v.beginPlay(e)
		return end
	case runner.EventStep:
		v.tally(e)
		return v.step(e)
	case runner.EventHost:
		return v.host(e)
	case runner.EventNote:
		return v.remark(e, "note", dim)
	case runner.EventWarning:
		if e.Role == "" {
			return v.remark(e, "warning", yellow)
		}
		v.warnings.add(e) // shown at the end, where it is not lost among the steps
	case runner.EventReport:
		v.reports.add(e)
	case runner.EventPlan:
		v.plans.add(e)
	case runner.EventDue:
		v.dues.add(e)
	case runner.EventRecap:
		return v.flush() + v.endPlay() + v.report() + v.plan() + v.due() + v.warned() + v.recap(e)
	}
	return ""
}

func (v *view) step(e runner.Event) string {
	text, output := title(e)+because(e.Why), v.output(e.Output)
	switch e.State {
	case runner.Failed:
		return v.failure(e)
	case runner.Changed:
		word := "changed"
		if v.Check {
			word = "to change"
		}
		return v.firstChange() + v.hold(e, said{state: word, color: yellow, text: text, below: output + v.diff(e.Diff)})
	case runner.Skipped:
		return v.skip(e)
	case runner.Unchanged:
		if output != "" {
			return v.hold(e, said{state: "unchanged", color: green, text: text, below: output})
		}
		if v.Verbose {
			return v.hold(e, said{state: "unchanged", color: green, text: title(e)})
		}
	}
	return ""
}

// skip shows a skipped step. Under --check it tells what cannot be foreseen, which matters once
// something would change.
func (v *view) skip(e runner.Event) string {
	if v.Verbose || v.Check && v.changes || e.Output != "" {
		return v.hold(e, said{state: "skipped", color: cyan, text: title(e) + because(e.Why), below: v.output(e.Output)})
	}
	if v.Check && len(v.skipped) < mostHeld {
		v.skipped = append(v.skipped, e)
	}
	return ""
}

// firstChange returns the steps that the play has skipped so far.
func (v *view) firstChange() (text string) {
	v.changes = true
	for _, e := range v.skipped {
		text += v.skip(e)
	}
	v.skipped = nil
	return text
}

// belowStep is the indentation of the lines that belong to a step.
const belowStep = "             "

// output returns what a task has to show, as lines below its step.
func (v *view) output(text string) string {
	if text == "" {
		return ""
	}
	return v.indented(text, belowStep)
}

func (v *view) host(e runner.Event) string {
	switch {
	case e.Failure != nil:
		return v.failure(e)
	case v.Verbose && e.Why != "":
		return v.hold(e, said{state: "host", color: dim, text: e.Why})
	}
	return ""
}

// remark returns a note or a warning, after the lines that came before it.
func (v *view) remark(e runner.Event, word string, c color) string {
	text := v.flush()
	if e.Play != "" {
		text += v.heading()
	}
	return text + v.row(word, c, e.Host, e.Why, "")
}

func (v *view) beginPlay(e runner.Event) {
	v.since = v.Now()
	v.steps, v.hosts, v.skipped = map[runner.State]int{}, map[string]bool{}, nil
	title := v.paint(bold, "PLAY "+e.Play)
	if e.Number > 0 {
		title += "  " + v.paint(dim, fmt.Sprintf("(%d of %d)", e.Number, e.Of))
	}
	v.head = "\n" + title + "\n"
}

// heading returns the heading of the play before its first line, and "" before the others.
// A play without lines has none.
func (v *view) heading() string {
	head := v.head
	v.head = ""
	return head
}

// tally counts a step for endPlay.
func (v *view) tally(e runner.Event) {
	if v.steps == nil { // before the first play
		return
	}
	v.steps[e.State]++
	if e.State == runner.Unchanged || e.State == runner.Skipped {
		v.hosts[e.Host] = true
	}
}

// endPlay sums up the steps that were not shown, if the play has shown any line.
func (v *view) endPlay() string {
	quiet := v.steps[runner.Unchanged]
	if v.head != "" || quiet == 0 && v.steps[runner.Skipped] == 0 || v.Verbose {
		return ""
	}
	sum := Count(quiet, "step") + " unchanged"
	switch skipped := v.steps[runner.Skipped]; {
	case quiet == 0:
		sum = Count(skipped, "step") + " skipped"
	case skipped > 0:
		sum += fmt.Sprintf(", %d skipped", skipped)
	}
	sum += fmt.Sprintf(" on %s  (%s)", Count(len(v.hosts), "host"), seconds(v.Now().Sub(v.since)))
	return "  " + v.paint(green, sum) + "\n"
}

// diff returns the lines of a diff, if they are to be shown.
func (v *view) diff(diff string) string {
	if !v.Diff || diff == "" {
		return ""
	}
	var b strings.Builder
	for l := range strings.Lines(diff) {
		l = strings.TrimSuffix(l, "\n")
		c := plain
		switch {
		case strings.HasPrefix(l, "+"):
			c = green
		case strings.HasPrefix(l, "-"):
			c = red
		case strings.HasPrefix(l, "@@"):
			c = cyan
		}
		b.WriteString("      " + v.paint(c, l) + "\n")
	}
	return b.String()
}

type color string

const (
	plain  color = ""
	bold   color = "1"
	dim    color = "2"
	red    color = "31"
	green  color = "32"
	yellow color = "33"
	cyan   color = "36"
	bright color = "1;31"
)

func (v *view) paint(c color, s string) string {
	if !v.Color || c == plain || s == "" {
		return s
	}
	return "\x1b[" + string(c) + "m" + s + "\x1b[0m"
}
