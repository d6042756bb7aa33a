package report

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/pgrun/pgrun/runner"
)

// live knows how far the play is, and what each of its hosts does.
type live struct {
	play  runner.Event
	order []string
	at    map[string]*doing
}

// place is where a host is in the play.
type place int

const (
	atWork place = iota
	done
	gone // it has left the run
)

type doing struct {
	what  string
	why   string    // what the step does or waits for at the moment
	since time.Time // when the step began; zero if it has ended
	told  time.Time // when a log said last that it runs
	steps int       // that have ended in this play
	place place
}

// event updates what a host is doing.
func (l *live) event(e runner.Event, now time.Time) {
	switch {
	case e.Event == runner.EventPlay, e.Event == runner.EventRecap:
		*l = live{play: e}
	case e.Host == "":
	case e.Event == runner.EventStart:
		l.start(e, now)
	case e.State == runner.Failed:
		l.ended(e.Host, "", gone)
	case e.Event == runner.EventStep:
		l.ended(e.Host, title(e), atWork)
		l.at[e.Host].steps++
	case e.Event == runner.EventHost:
		l.ended(e.Host, e.Why, atWork)
	case e.Event == runner.EventDone:
		l.ended(e.Host, "", done)
	}
}

// start is called when a step takes long, and again when it tells more.
func (l *live) start(e runner.Event, now time.Time) {
	d := l.host(e.Host)
	if what := title(e); d.what != what || d.since.IsZero() {
		d.what, d.since, d.told = what, now.Add(-time.Duration(e.MS)*time.Millisecond), time.Time{}
	}
	d.why, d.place = line(e.Why), atWork
}

func (l *live) ended(host, what string, at place) {
	d := l.host(host)
	d.what, d.why, d.since, d.place = what, "", time.Time{}, at
}

func (l *live) host(name string) *doing {
	if l.at == nil {
		l.at = map[string]*doing{}
	}
	if l.at[name] == nil {
		l.order = append(l.order, name)
		l.at[name] = &doing{}
	}
	return l.at[name]
}

// steps returns how many steps a host has ended.
func (l *live) steps(host string) int {
	if d := l.at[host]; d != nil {
		return d.steps
	}
	return 0
}

// least returns how many steps every host that is at work has ended.
func (l *live) least() int {
	least := math.MaxInt
	for _, d := range l.at {
		if d.place == atWork {
			least = min(least, d.steps)
		}
	}
	return least
}

// progress says how far the run is: "play 3 of 12 (apply, etcd): 1 of 3 hosts done".
func (l *live) progress() string {
	if l.play.Number == 0 {
		return ""
	}
	text := fmt.Sprintf("play %d of %d (%s)", l.play.Number, l.play.Of, l.play.Play)
	if hosts := l.hosts(); hosts != "" {
		text += ": " + hosts
	}
	return text
}

// hosts says how many hosts have done the play: "1 of 3 hosts done, 1 failed".
func (l *live) hosts() string {
	if l.play.On < 2 {
		return ""
	}
	count := map[place]int{}
	for _, d := range l.at {
		count[d.place]++
	}
	text := fmt.Sprintf("%d of %d hosts done", count[done], l.play.On)
	if count[gone] > 0 {
		text += fmt.Sprintf(", %d failed", count[gone])
	}
	return text
}

const (
	// heartbeat is how long a step runs before a log says so.
	heartbeat = 10 * time.Second
	// slowest is the longest time until the log says so again.
	slowest = time.Minute
)

// activity is what one or several hosts are doing.
type activity struct {
	hosts []string
	what  string
	since time.Time // of the host that began first; zero if the step has ended
	why   string    // what the step does or waits for at the moment
	whose string    // the host of which that is said
	mixed bool      // others do or wait for something else
	told  time.Time // when a log said last that the step runs
}

func (a *activity) add(host string, d *doing) {
	a.hosts = append(a.hosts, host)
	if a.why == "" && d.why != "" {
		a.why, a.whose = d.why, host
	}
	a.mixed = a.mixed || d.why != a.why
	if d.since.Before(a.since) {
		a.since = d.since
	}
	if d.told.After(a.told) {
		a.told = d.told
	}
}

func (a *activity) text() string {
	if a.mixed {
		return a.what + because(a.whose+": "+a.why)
	}
	return a.what + because(a.why)
}

// activities returns what the hosts are doing, with running steps first.
func (l *live) activities() []*activity {
	type key struct {
		what string
		idle bool
	}
	var running, idle []*activity
	at := map[key]*activity{}
	for _, host := range l.order {
		d := l.at[host]
		k := key{d.what, d.since.IsZero()}
		if d.place != atWork {
			continue
		}
		if at[k] == nil {
			at[k] = &activity{what: d.what, since: d.since}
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

// overdue returns the running steps that a log should mention now: after 10 s, then
// ever more rarely.
func (l *live) overdue(now time.Time) []*activity {
	list := slices.DeleteFunc(l.activities(), func(a *activity) bool { return !a.overdue(now) })
	for _, a := range list {
		for _, host := range a.hosts {
			l.at[host].told = now
		}
	}
	return list
}

func (a *activity) overdue(now time.Time) bool {
	last := a.told
	if last.IsZero() {
		last = a.since
	}
	return !a.since.IsZero() && now.Sub(last) >= min(max(heartbeat, last.Sub(a.since)), slowest)
}
