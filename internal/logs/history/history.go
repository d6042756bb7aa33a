// Package history has the records from which `pgrun history` works out what happened to a cluster, and reads them
// from a host's logs. A host reports only what it has logged: command/internal/historyreport draws the conclusions.
package history

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// The read-only actions. A run has ClockAction first, so that no other result delays its answer.
const (
	ClockAction = "status-clock"
	Action      = "status-history"
)

// Clock is a host's time.
type Clock struct{ Now time.Time }

// ShowClock is the Show function of ClockAction.
func ShowClock(context.Context, *runner.Observer) (status runner.Status, err error) {
	record.Add(&status, Clock{time.Now()})
	return status, nil
}

// PeriodVariable is the variable that carries the Period to the hosts.
const PeriodVariable = "history_period"

// Period is the time that the operator asks about. Until is zero if it is open.
type Period struct{ Since, Until time.Time }

// Includes reports whether a time is in the period.
func (p Period) Includes(t time.Time) bool {
	return !t.Before(p.Since) && (p.Until.IsZero() || !t.After(p.Until))
}

// Encode returns the value of PeriodVariable. now is the controller's time.
func (p Period) Encode(now time.Time) string {
	return fmt.Sprintf("%d..%d..%d", p.Since.Unix(), p.Until.Unix(), now.Unix())
}

// decodePeriod returns a period that includes the one asked about, however much the host's clock differs.
func decodePeriod(value string, now time.Time) (p Period, err error) {
	var since, until, sent int64
	if _, err := fmt.Sscanf(value, "%d..%d..%d", &since, &until, &sent); err != nil {
		return p, fmt.Errorf("%s is %q: `pgrun history` sets it", PeriodVariable, value)
	}
	if p.Since = time.Unix(since, 0); until != p.Until.Unix() {
		p.Until = time.Unix(until, 0)
	}
	return p.widen(now.Sub(time.Unix(sent, 0)).Abs() + time.Minute), nil
}

// margin is how much more than the period is read: a cause or a run may begin long before the change of leader.
const margin = time.Hour

func (p Period) widen(by time.Duration) Period {
	if p.Since = p.Since.Add(-by); !p.Until.IsZero() {
		p.Until = p.Until.Add(by)
	}
	return p
}

// NewAction returns a role's part of Action.
func NewAction(show func(context.Context, *runner.Observer, Period) (runner.Status, error)) runner.Action {
	return runner.Action{
		Name:  Action,
		Takes: []runner.Variable{{Name: PeriodVariable, What: "the time that `pgrun history` asks about", Required: true}},
		Show: func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
			period, err := decodePeriod(o.Given[PeriodVariable], time.Now())
			if err != nil {
				return runner.Status{}, err
			}
			return show(ctx, o, period)
		},
	}
}

// ShowHost reports a host's revisions, its boots, pgrun's runs on it and, on a member, its terms as the leader.
func ShowHost(ctx context.Context, o *runner.Observer, p Period) (status runner.Status, err error) {
	addRevisions(ctx, o, p, &status)
	boots, err := readBoots(ctx, o)
	if err != nil {
		return status, err
	}
	record.Add(&status, boots...)
	runs, err := readRuns(ctx, o, p.widen(margin))
	if err != nil {
		return status, err
	}
	if record.Add(&status, runs...); !o.Host.In("postgres") {
		return status, nil
	}
	member, terms, err := ReadTerms(ctx, o, p, boots)
	record.Add(&status, terms...)
	record.Add(&status, member)
	return status, err
}

// RevisionLog is what a host reports of its revisions, beside those of the period.
type RevisionLog struct {
	Earlier int    // revisions before the period
	Damage  string // see revision.Record
}

func addRevisions(ctx context.Context, o *runner.Observer, p Period, status *runner.Status) {
	stored := revision.Read(ctx, o, o.Cluster)
	log := RevisionLog{Damage: stored.Damage}
	for _, r := range stored.Log {
		if p.Includes(r.Time) {
			record.Add(status, r)
		} else if r.Time.Before(p.Since) {
			log.Earlier++
		}
	}
	record.Add(status, log)
}

// Line is the start of a message in a host's log.
type Line struct {
	Time    time.Time       `json:"time"`
	Service hostlog.Service `json:"service"`
	Text    string          `json:"text"`
}

func newLine(e hostlog.Entry) Line {
	const maxText = 400
	text, _, _ := strings.Cut(e.Text, "\n")
	if len(text) > maxText {
		text = strings.ToValidUTF8(text[:maxText], "") + hostlog.CutMark
	}
	return Line{Time: e.Time, Service: e.Service, Text: strings.Clone(text)}
}

// Patroni is what a member's Patroni and etcd know of the past.
type Patroni struct {
	TTL time.Duration // of the leader lock, as in the inventory
	// Silence is how long the watch waits for a leader's host. It is zero if the watch releases no key.
	Silence time.Duration
	// HasTimelines is false if Patroni's history could not be read.
	HasTimelines bool
	Timelines    []Timeline
	Restores     []Restore
}

// Timeline is an entry of Patroni's history. Time and Leader are missing if the leader did not live to record them.
type Timeline struct {
	Number int // of the new timeline
	Time   time.Time
	Leader string
	// HasTarget is set if a recovery target ended the timeline before it, so that it is the result of a restore.
	HasTarget bool
}

// Restore is a completed run of restore.yml.
type Restore struct {
	Began, At time.Time
	To        time.Time // the moment that was restored
}
