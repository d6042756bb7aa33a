// Package historyreport joins what the hosts report to `pgrun history`, decides why each leader was lost, and prints
// the result.
package historyreport

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/logs/history"
)

// Report is the history of one cluster.
type Report struct {
	Cluster  string
	Period   history.Period
	Entries  []Entry // oldest first
	Earlier  int     // promotions in Patroni's history before the period
	Warnings []Warning
	// EarlierRevisions is the number of revisions before the period.
	EarlierRevisions int
	// Unasked are the hosts that --limit or --local has left out.
	Unasked []string
}

// Kind is what an entry is about.
type Kind string

// The kinds. Those up to KindDemotion are changes of leader.
const (
	KindBootstrap  Kind = "bootstrap"
	KindSwitchover Kind = "switchover"
	KindFailover   Kind = "failover"
	KindRestart    Kind = "restart" // the same member was promoted again
	KindRestore    Kind = "restore"
	KindChange     Kind = "leader-change" // it is not known whether it was planned
	KindPromotion  Kind = "promotion"     // of a standby cluster
	KindDemotion   Kind = "demotion"      // to a standby cluster
	KindNoLeader   Kind = "no-leader"
	KindCrash      Kind = "crash" // of a server that kept its role
	KindBoot       Kind = "boot"
	KindBackup     Kind = "backup-failed"
	KindRun        Kind = "run"
	KindRevision   Kind = "revision"
)

// Entry is one thing that happened. Its JSON is that of `pgrun history --output json`.
type Entry struct {
	Time time.Time `json:"time"`
	Kind Kind      `json:"kind"`
	Host string    `json:"host,omitempty"` // for a change of leader, the new one
	Text string    `json:"text"`

	From          string   `json:"from,omitempty"` // the old leader
	Timeline      int      `json:"timeline,omitempty"`
	WithoutLeader *Gap     `json:"without_leader,omitempty"`
	Cause         Cause    `json:"cause,omitempty"`
	Why           string   `json:"why,omitempty"`
	EarlyRelease  string   `json:"early_release,omitempty"` // why the leader key was released before it expired
	Lines         []Quote  `json:"lines,omitempty"`
	During        *Starter `json:"during,omitempty"` // the run that was under way

	Run      *Run               `json:"run,omitempty"`
	Revision *revision.Revision `json:"revision,omitempty"`

	lost time.Time // when the old leader stopped to serve
}

// Gap is the time without a leader.
type Gap struct {
	MS        int64     `json:"ms"`
	Precision Precision `json:"precision"`
}

// Precision says how well the start of a gap is known.
type Precision string

// The precisions.
const (
	Exact  Precision = "exact"
	AtMost Precision = "at-most" // it is the last line of a healthy leader
	About  Precision = "about"   // it is worked out from the successor's log
)

// Quote is a line of a host's log.
type Quote struct {
	Host string `json:"host"`
	history.Line
}

// Starter says who ran what.
type Starter struct {
	Playbook string `json:"playbook"`
	User     string `json:"user"`
	Login    string `json:"login,omitempty"`
}

// Run is a run of pgrun, on all the hosts that it has changed.
type Run struct {
	Starter
	Hosts   []string  `json:"hosts"`
	Changed int       `json:"changed"`
	Failed  bool      `json:"failed"`
	Ended   time.Time `json:"ended,omitzero"` // zero unless every host has logged an end
	Release string    `json:"release,omitempty"`
	// IsInterrupted is set if the run was stopped or killed between two steps.
	IsInterrupted bool `json:"interrupted,omitempty"`

	isFinished bool
	id         string
	last       time.Time // of any host's entry
}

// Warning says what the report lacks.
type Warning struct {
	Host string      `json:"host,omitempty"`
	Why  string      `json:"why"`
	Kind advice.Kind `json:"kind,omitempty"` // of the failure, if something could not be read
}

func (c *cluster) buildReport() Report {
	runs := c.listRuns()
	entries := slices.Concat(runs, c.listLeaderEntries(runs), c.listHostEntries(runs), c.listCrashes(runs))
	entries = slices.Concat(entries, c.listRestores(entries), c.listRevisions())
	slices.SortStableFunc(entries, func(a, b Entry) int {
		return c.correct(a.Host, a.Time).Compare(c.correct(b.Host, b.Time))
	})
	r := Report{Cluster: c.name, Period: c.period, Warnings: c.listWarnings()}
	c.addRevisionLogs(&r)
	for _, e := range entries {
		if c.period.Includes(c.correct(e.Host, e.Time)) || e.Kind == KindNoLeader {
			e.Time, e.Text = e.Time.UTC(), cmp.Or(e.Text, e.describeChange())
			r.Entries = append(r.Entries, e)
		}
	}
	for i, t := range c.findPatroni().Timelines {
		if !t.Time.IsZero() && c.correct(t.Leader, t.Time).Before(c.period.Since) {
			r.Earlier = i + 1 // including those that have no time
		}
	}
	return r
}

// listRestores adds the restored moment to the entries of each restore. It returns entries for those that have none.
func (c *cluster) listRestores(entries []Entry) (more []Entry) {
	for _, r := range c.findPatroni().Restores {
		why := "the data was restored to " + r.To.UTC().Format(time.DateTime) + " UTC"
		i := slices.IndexFunc(entries, func(e Entry) bool { return e.Kind == KindRestore && e.Time.After(r.Began) })
		if i >= 0 && entries[i].Time.Before(r.At.Add(history.MaxFailover)) {
			entries[i].Why = why
		} else {
			more = append(more, Entry{Time: r.At, Kind: KindRestore, Text: why})
		}
	}
	return more
}

// listHostEntries returns the boots and the failed backups.
func (c *cluster) listHostEntries(runs []Entry) (entries []Entry) {
	for _, h := range c.hosts {
		for _, b := range h.boots {
			e := Entry{Time: b.Time, Kind: KindBoot, Host: h.name, Text: h.name + " booted"}
			if isFound(b.Shutdown) {
				e.Text += ", " + duration.Measured(b.Time.Sub(b.Shutdown.Time)) + " after its shutdown began"
				e.During = describeRun(c.findRun(runs, h.name, b.Shutdown.Time))
			} else if !b.IsFirst {
				e.Text += "; no shutdown was logged before"
			}
			entries = append(entries, e)
		}
		for _, job := range h.jobs {
			e := Entry{Time: job.Time, Kind: KindBackup, Host: h.name, Text: job.What + " failed on " + h.name}
			for _, line := range job.Lines {
				e.Lines = append(e.Lines, Quote{h.name, line})
			}
			entries = append(entries, e)
		}
	}
	return entries
}

// listRuns joins the hosts' entries of each run. A host has two pairs of them if the run has rebooted it.
func (c *cluster) listRuns() (entries []Entry) {
	unended := map[string]bool{}
	for _, h := range c.hosts {
		isOpen := map[string]bool{}
		for _, r := range h.runs {
			i := slices.IndexFunc(entries, func(e Entry) bool { return e.Run.id == r.ID })
			if i < 0 {
				run := &Run{Starter: Starter{r.Playbook, r.User, r.Login}, Release: r.Release, id: r.ID}
				i, entries = len(entries), append(entries, Entry{Time: c.correct(h.name, r.Began), Kind: KindRun, Run: run})
			}
			entries[i].addRun(h, r)
			isOpen[r.ID] = r.Ended.IsZero()
		}
		for id, is := range isOpen {
			unended[id] = unended[id] || is
		}
	}
	for i, e := range entries {
		if !unended[e.Run.id] {
			e.Run.Ended = e.Run.last.UTC()
			e.Run.IsInterrupted = e.Run.Release != "" && !e.Run.isFinished && !e.Run.Failed
		}
		entries[i].Text = e.describeRun()
	}
	return entries
}

func (e *Entry) addRun(h *host, r history.Run) {
	if began := r.Began.Add(-h.ahead); began.Before(e.Time) {
		e.Time = began
	}
	e.Run.Hosts = lists.AppendNew(e.Run.Hosts, h.name)
	e.Run.Changed, e.Run.Failed = e.Run.Changed+r.Changed, e.Run.Failed || r.Failed
	e.Run.isFinished = e.Run.isFinished || r.IsFinished
	e.Run.last = later(e.Run.last, later(r.Began, r.Ended).Add(-h.ahead))
}

// covers reports whether a run is known to have been under way at a time.
func (e *Entry) covers(at time.Time) bool { return !at.Before(e.Time) && !at.After(e.Run.last) }

// findRun returns the run that was under way at a time of a host, or nil. It prefers one that has changed that host.
func (c *cluster) findRun(runs []Entry, host string, at time.Time) (found *Entry) {
	at = c.correct(host, at)
	for i := range runs {
		if runs[i].covers(at) && (found == nil || slices.Contains(runs[i].Run.Hosts, host)) {
			found = &runs[i]
		}
	}
	return found
}

func describeRun(e *Entry) *Starter {
	if e == nil {
		return nil
	}
	return &e.Run.Starter
}

func (c *cluster) listWarnings() (warnings []Warning) {
	var hasMember bool
	for _, h := range c.hosts {
		warnings, hasMember = append(warnings, h.warnings...), hasMember || !h.member.Oldest.IsZero()
		if h.ahead != 0 {
			direction := map[bool]string{true: "ahead of", false: "behind"}[h.ahead > 0]
			warnings = append(warnings, Warning{Host: h.name, Why: fmt.Sprintf(
				"its clock is %s %s this machine's; its times are shown as it has logged them",
				duration.Measured(h.ahead.Abs()), direction)})
		}
	}
	patroni := c.findPatroni()
	if hasMember && !patroni.HasTimelines {
		warnings = append(warnings, Warning{Why: "no member could read Patroni's history from etcd, " +
			"so changes of leader are listed only as far as journald has them"})
	}
	return warnings
}
