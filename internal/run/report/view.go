package report

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

// Options are the options of Plain and Terminal.
type Options struct {
	Verbose bool // show unchanged, skipped and internal steps too
	Check   bool // the run is in check mode
	Diff    bool // show the changes in files
	Color   bool
	Next    string   // what to do after a run that has changed something; "": nothing
	First   string   // the role whose table comes first in the status
	Last    []string // roles whose tables come last in the status
	// Now returns the time; nil is time.Now.
	Now func() time.Time

	columns func() int // the width at which to wrap lines; nil: no wrapping
}

// view turns events into permanent text. It must not be used by several
// goroutines at once; Plain and Terminal have a lock.
type view struct {
	Options
	live       liveState
	merger     lineMerger
	began      time.Time // of the run
	head       string    // the title of the play, until it is shown
	isNumbered bool      // the heading has a number
	since      time.Time // when the play began
	steps      map[runner.State]int
	hosts      map[string]bool // with an unchanged or skipped step in this play
	indent     int             // width of the column of hosts
	failures   failureTracker
	changes    bool           // a step of the run has changed something, or would
	skipped    []runner.Event // steps of this play that --check skipped before the first change

	headings      int // how many have been shown
	hiddenChanges int // counted by the recap, but shown only with -v

	keys []runner.KeyChange // of the list that is being reported
	gap  string             // sets the next line apart from that list

	// These are shown before the recap.
	reports  remarks
	warnings remarks
	plans    remarks
	faults   remarks // the diagnosis of a run that has failed
	dues     remarks // postponed restarts

	lastCause runner.Event // of the diagnosis
	folded    int          // effects that are not shown
}

func newView(o Options) *view {
	if o.Now == nil {
		o.Now = time.Now
	}
	none := failureTracker{first: map[string]string{}, steps: map[string]int{}, hosts: map[string]int{}}
	return &view{Options: o, began: o.Now(), failures: none}
}

// handleEvent returns the lines to show immediately for an event. Most events have none.
func (v *view) handleEvent(e runner.Event) string {
	v.alignFor(e)
	v.live.update(e, v.Now(), v.outcomeTense())
	if play := v.live.play; e.Play == play.Play {
		e.Play = cmp.Or(play.Title, play.Play) // a failure names its play as the heading does
	}
	if v.foldEffect(e) {
		return ""
	}
	switch e.Event {
	case runner.EventPlay:
		end := v.flushLines() + v.endPlay()
		v.beginPlay(e)
		return end
	case runner.EventStep:
		v.countStep(e)
		return v.formatStep(e)
	case runner.EventChange:
		return v.formatChanges(e)
	case runner.EventHost:
		return v.formatHostEvent(e)
	case runner.EventNote:
		return v.formatRemark(e, "note", dim)
	case runner.EventWarning:
		if e.Role == "" && e.Step != platform.StepDiagnosis {
			return v.formatRemark(e, "warning", yellow)
		}
		v.warnings.add(e) // shown at the end, where it is not lost among the steps
	case runner.EventRecap:
		return v.flushLines() + v.endPlay() + v.reportSection() + v.planSection() + v.dueSection() + v.warningsSection() +
			v.diagnosisSection() + v.formatRecap(e)
	default:
		v.keepForRecap(e)
	}
	return ""
}

// keepForRecap adds an event to its section before the recap.
func (v *view) keepForRecap(e runner.Event) {
	switch e.Event {
	case runner.EventStatus:
		if e.Step == platform.StepDiagnosis {
			v.faults.add(e)
		}
	case runner.EventReport:
		v.reports.add(e)
	case runner.EventPlan:
		v.plans.add(e)
	case runner.EventDue:
		v.dues.add(e)
	}
}

func (v *view) formatStep(e runner.Event) string {
	if v.isHidden(e) {
		if e.State == runner.Changed {
			v.hiddenChanges++
		}
		return ""
	}
	text, output := v.describeStep(e), v.formatOutput(e.Output)
	switch e.State {
	case runner.Failed:
		return v.formatFailure(withVerb(e, infinitive))
	case runner.Changed:
		word := "changed"
		if v.Check {
			word = "to change"
		}
		return v.firstChange() + v.queueLine(e, lineContent{state: word, color: yellow, text: text, below: output +
			v.formatDiff(e.Diff)})
	case runner.Skipped:
		return v.formatSkipped(e)
	case runner.Unchanged:
		if output != "" {
			return v.queueLine(e, lineContent{state: "unchanged", color: green, text: text, below: output})
		}
		if v.Verbose {
			return v.queueLine(e, lineContent{state: "unchanged", color: green, text: stepTitle(withVerb(e, pastTense))})
		}
	}
	return ""
}

// formatSkipped returns the output for a skipped step, or "" if there is nothing to show yet.
func (v *view) formatSkipped(e runner.Event) string {
	if v.Verbose || v.Check && v.changes || e.Output != "" {
		return v.queueLine(e, lineContent{state: "skipped", color: cyan, text: v.describeStep(e),
			below: v.formatOutput(e.Output)})
	}
	// --check skips the steps whose result it cannot predict. Hold them back until another step reports a change.
	if v.Check && len(v.skipped) < maxPending {
		v.skipped = append(v.skipped, e)
	}
	return ""
}

// firstChange records that the run has a change. It returns the lines for skipped steps, which are withheld until the
// first change.
func (v *view) firstChange() (text string) {
	v.changes = true
	for _, e := range v.skipped {
		text += v.formatSkipped(e)
	}
	v.skipped = nil
	return text
}

// belowStep is the indentation of the lines that belong to a step.
const belowStep = "             "

// formatOutput returns a task's output, as lines below its step.
func (v *view) formatOutput(text string) string {
	if text == "" {
		return ""
	}
	return v.indentText(text, belowStep)
}

func (v *view) formatHostEvent(e runner.Event) string {
	switch {
	case e.Failure != nil:
		return v.formatFailure(e)
	case v.Verbose && e.Why != "":
		return v.queueLine(e, lineContent{state: "host", color: dim, text: e.Why})
	}
	return ""
}

// formatRemark flushes the waiting lines, then adds a note or a warning.
func (v *view) formatRemark(e runner.Event, word string, c color) string {
	text := v.flushLines()
	if e.Play != "" || v.head == "" {
		text += v.takeHeading()
	}
	return text + v.formatRow(word, c, e.Host, e.Why, "")
}

func (v *view) beginPlay(e runner.Event) {
	v.since = v.Now()
	v.steps, v.hosts, v.skipped = map[runner.State]int{}, map[string]bool{}, nil
	v.head, v.isNumbered = " "+e.Play, e.Number > 0
}

// takeHeading returns the play's heading on the first call and "" afterwards, so a play without lines has no heading.
// Only the headings that are shown are counted, so their total is not known in advance.
func (v *view) takeHeading() string {
	head, gap := v.head, v.gap
	if v.gap = ""; head == "" {
		return gap
	}
	v.head = ""
	if v.isNumbered {
		v.headings++
		head = fmt.Sprintf(" %d:%s", v.headings, head)
	}
	return "\n" + v.colorize(bold, "PLAY"+head) + "\n"
}

// countStep counts a step for endPlay.
func (v *view) countStep(e runner.Event) {
	if v.steps == nil { // before the first play
		return
	}
	v.steps[e.State]++
	if e.State == runner.Unchanged || e.State == runner.Skipped {
		v.hosts[e.Host] = true
	}
}

// endPlay returns a summary of the unchanged and skipped steps, or "" if the play has printed nothing else.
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
	sum += fmt.Sprintf(" on %s  (%s)", Count(len(v.hosts), "host"), duration.Measured(v.Now().Sub(v.since)))
	return "  " + v.colorize(green, sum) + "\n"
}

// formatDiff returns the lines of a diff, if they are to be shown.
func (v *view) formatDiff(diff string) string {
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
		b.WriteString("      " + v.colorize(c, l) + "\n")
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

func (v *view) colorize(c color, s string) string {
	if !v.Color || c == plain || s == "" {
		return s
	}
	return "\x1b[" + string(c) + "m" + s + "\x1b[0m"
}
