package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/runner"
)

// liveState tracks the progress of the play and the activity of each host.
type liveState struct {
	play  runner.Event
	order []string
	at    map[string]*hostActivity
}

// hostPhase is a host's state within the play.
type hostPhase int

const (
	atWork hostPhase = iota
	done
	gone // it has left the run
)

type hostActivity struct {
	what       string
	why        string        // the step's current status
	since      time.Time     // when the step began; zero if it has ended
	lastLogged time.Time     // when the step was last logged as running
	figures    gauge.Figures // of the step's gauge, if it has one
	steps      int           // steps finished in this play
	phase      hostPhase
}

// update records what a host is doing.
func (l *liveState) update(e runner.Event, now time.Time, outcome tense) {
	switch {
	case e.Event == runner.EventPlay, e.Event == runner.EventRecap:
		*l = liveState{play: e}
	case e.Host == "":
	case e.Event == runner.EventStart:
		l.startStep(e, now)
	case e.State == runner.Failed:
		l.endStep(e.Host, "", gone)
	case e.Event == runner.EventStep:
		if e = withVerb(e, outcome); e.Label.IsInternal {
			e.Step = ""
		}
		l.endStep(e.Host, stepTitle(e), atWork)
		l.at[e.Host].steps++
	case e.Event == runner.EventHost:
		l.endStep(e.Host, e.Why, atWork)
	case e.Event == runner.EventDone:
		l.endStep(e.Host, "", done)
	}
}

// startStep is called when a slow step is announced, and again when its status changes.
func (l *liveState) startStep(e runner.Event, now time.Time) {
	d := l.activityOf(e.Host)
	if what := stepTitle(withVerb(e, progressive)); d.what != what || d.since.IsZero() {
		d.what, d.since, d.lastLogged = what, now.Add(-time.Duration(e.MS)*time.Millisecond), time.Time{}
	}
	d.why, d.figures, d.phase = cleanLine(e.Why), e.Figures, atWork
}

func (l *liveState) endStep(host, what string, at hostPhase) {
	d := l.activityOf(host)
	d.what, d.why, d.figures, d.since, d.phase = what, "", nil, time.Time{}, at
}

func (l *liveState) activityOf(name string) *hostActivity {
	if l.at == nil {
		l.at = map[string]*hostActivity{}
	}
	if l.at[name] == nil {
		l.order = append(l.order, name)
		l.at[name] = &hostActivity{}
	}
	return l.at[name]
}

// finishedSteps returns how many steps a host has finished.
func (l *liveState) finishedSteps(host string) int {
	if d := l.at[host]; d != nil {
		return d.steps
	}
	return 0
}

// minSteps returns the number of steps that every active host has finished.
func (l *liveState) minSteps() int {
	fewest := math.MaxInt
	for _, d := range l.at {
		if d.phase == atWork {
			fewest = min(fewest, d.steps)
		}
	}
	return fewest
}

// formatProgress returns the run's progress: "stop the replicas: 1 of 3 hosts done; 9 plays left". It leaves out the
// play's number, which differs from that of the heading.
func (l *liveState) formatProgress() string {
	if l.play.Number == 0 {
		return ""
	}
	text := cmp.Or(l.play.Title, l.play.Play)
	if hosts := l.formatHostCounts(); hosts != "" {
		text += ": " + hosts
	}
	if left := l.play.Of - l.play.Number; left > 0 {
		text += "; " + Count(left, "play") + " left"
	}
	return text
}

// formatHostCounts returns how many hosts have finished the play: "1 of 3 hosts done, 1 failed".
func (l *liveState) formatHostCounts() string {
	if l.play.On < 2 {
		return ""
	}
	count := map[hostPhase]int{}
	for _, d := range l.at {
		count[d.phase]++
	}
	text := fmt.Sprintf("%d of %d hosts done", count[done], l.play.On)
	if count[gone] > 0 {
		text += fmt.Sprintf(", %d failed", count[gone])
	}
	return text
}

const (
	// minHeartbeat is how long a step runs before it is logged as running.
	minHeartbeat = 10 * time.Second
	// maxHeartbeat is the longest interval between such log lines.
	maxHeartbeat = time.Minute
)

// activity is what one or several hosts are doing.
type activity struct {
	hosts      []string
	what       string
	since      time.Time // when the first host started; zero if the step has ended
	why        string    // the step's current status
	figures    gauge.Figures
	whose      string    // the host that has this status
	mixed      bool      // other hosts have a different status
	lastLogged time.Time // when the step was last logged as running
}

func (a *activity) add(host string, d *hostActivity) {
	a.hosts = append(a.hosts, host)
	if a.why == "" && d.why != "" {
		a.why, a.whose = d.why, host
	}
	a.mixed = a.mixed || d.why != a.why
	if d.since.Before(a.since) {
		a.since = d.since
	}
	if d.lastLogged.After(a.lastLogged) {
		a.lastLogged = d.lastLogged
	}
}

func (a *activity) text() string {
	if a.mixed {
		return a.what + inParens(a.whose+": "+a.why)
	}
	return a.what + inParens(a.why)
}

// groupActivities returns what the hosts are doing, with running steps first.
func (l *liveState) groupActivities() []*activity {
	type key struct {
		what   string
		gauged string // a host with a gauge gets its own line
		idle   bool
	}
	var running, idle []*activity
	at := map[key]*activity{}
	for _, host := range l.order {
		d := l.at[host]
		k := key{what: d.what, idle: d.since.IsZero()}
		if d.figures != nil {
			k.gauged = host
		}
		if d.phase != atWork {
			continue
		}
		if at[k] == nil {
			at[k] = &activity{what: d.what, since: d.since, figures: d.figures}
			if k.idle {
				idle = append(idle, at[k])
			} else {
				running = append(running, at[k])
			}
		}
		at[k].add(host, d)
	}
	return append(running, idle...)
}

// dueHeartbeats returns the running steps that need a progress line now. A step gets its first line after 10 s, and
// further lines at growing intervals.
func (l *liveState) dueHeartbeats(now time.Time) []*activity {
	list := slices.DeleteFunc(l.groupActivities(), func(a *activity) bool { return !a.isHeartbeatDue(now) })
	for _, a := range list {
		for _, host := range a.hosts {
			l.at[host].lastLogged = now
		}
	}
	return list
}

func (a *activity) isHeartbeatDue(now time.Time) bool {
	last := a.lastLogged
	if last.IsZero() {
		last = a.since
	}
	return !a.since.IsZero() && now.Sub(last) >= min(max(minHeartbeat, last.Sub(a.since)), maxHeartbeat)
}
