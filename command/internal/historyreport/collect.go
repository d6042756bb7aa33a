package historyreport

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// host is what one host has reported.
type host struct {
	name                     string
	isQueried, isUnreachable bool
	ahead                    time.Duration // of the controller's clock; 0 if that is too little to measure
	isMemberRead             bool
	member                   history.Member
	terms                    []history.Term
	patroni                  history.Patroni
	boots                    []history.Boot
	runs                     []history.Run
	jobs                     []history.FailedJob
	revisions                []revision.Revision
	revisionLog              history.RevisionLog
	warnings                 []Warning
}

// cluster is what all hosts of a cluster have reported.
type cluster struct {
	name    string
	members []string // of the inventory
	hosts   []*host
	period  history.Period
	now     time.Time
}

// findHost never returns nil: Patroni's history may name a host that is no longer in the inventory.
func (c *cluster) findHost(name string) *host {
	if i := slices.IndexFunc(c.hosts, func(h *host) bool { return h.name == name }); i >= 0 {
		return c.hosts[i]
	}
	return &host{name: name}
}

// correct converts a time of a host to the controller's clock.
func (c *cluster) correct(host string, t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(-c.findHost(host).ahead)
}

// isComplete reports whether the logs of all members were read.
func (c *cluster) isComplete() bool {
	return !slices.ContainsFunc(c.members, func(name string) bool {
		h := c.findHost(name)
		return !h.isMemberRead || len(h.warnings) > 0
	})
}

// Collector takes the events of a run with the actions of package history.
type Collector struct {
	period history.Period
	now    func() time.Time

	mu    sync.Mutex
	hosts map[string]*host
}

// NewCollector returns a collector. now is the controller's clock.
func NewCollector(period history.Period, now func() time.Time) *Collector {
	return &Collector{period: period, now: now, hosts: map[string]*host{}}
}

// IsOwn reports whether an event is only for the history.
func IsOwn(e runner.Event) bool { return e.Action == history.Action || e.Action == history.ClockAction }

// Event records an event.
func (c *Collector) Event(e runner.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e = report.Clean(e)
	h := c.hosts[e.Host]
	if h == nil {
		h = &host{name: e.Host}
		c.hosts[e.Host] = h
	}
	switch {
	case e.Failure != nil:
		h.isUnreachable = h.isUnreachable || e.Failure.Kind == advice.KindUnreachable
		why := strings.TrimSuffix(fmt.Sprintf("its history is missing: %s; %s", e.Failure.Describe(), e.Failure.Advice()),
			"; ")
		h.warnings = append(h.warnings, Warning{e.Host, why, e.Failure.Kind})
	case IsOwn(e) && e.State == runner.Failed:
		h.warnings = append(h.warnings, Warning{e.Host, "its history is incomplete: " + e.Why, advice.KindFailed})
	case IsOwn(e):
		c.addRecord(h, e)
	}
}

func (c *Collector) addRecord(h *host, e runner.Event) {
	if clock, ok := record.Parse[history.Clock](e); ok {
		h.ahead = measureClock(clock.Now, c.now())
	}
	if member, ok := record.Parse[history.Member](e); ok {
		h.member, h.isMemberRead = member, true
	}
	if patroni, ok := record.Parse[history.Patroni](e); ok {
		h.patroni = patroni
	}
	if log, ok := record.Parse[history.RevisionLog](e); ok {
		h.revisionLog = log
	}
	appendRecord(&h.revisions, e)
	appendRecord(&h.terms, e)
	appendRecord(&h.boots, e)
	appendRecord(&h.runs, e)
	appendRecord(&h.jobs, e)
}

func appendRecord[T any](list *[]T, e runner.Event) {
	if value, ok := record.Parse[T](e); ok {
		*list = append(*list, value)
	}
}

// measureClock returns how far a host's clock is ahead. The host sends its time at once, but may be busy or far away.
func measureClock(read, received time.Time) time.Duration {
	const maxError, maxDelay = time.Second, 2 * time.Second
	if ahead := read.Sub(received); ahead > maxError || ahead < -maxError-maxDelay {
		return ahead.Round(time.Second)
	}
	return 0
}

// Build returns the history of a cluster. peers are its hosts in the inventory.
func (c *Collector) Build(name string, peers []runner.Peer, isQueried func(host string) bool) Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := &cluster{name: name, period: c.period, now: c.now()}
	var unasked []string
	for _, p := range peers {
		if !isQueried(p.Name) {
			unasked = append(unasked, p.Name)
		}
		if p.In("postgres") {
			all.members = append(all.members, p.Name)
		}
		if h := c.hosts[p.Name]; h != nil && isQueried(p.Name) {
			own := *h
			own.isQueried = true
			// Clusters may share a backup host. A run that has only tasks knows no cluster.
			isOthers := func(r history.Run) bool { return r.Cluster != "" && r.Cluster != name }
			own.runs = slices.DeleteFunc(slices.Clone(h.runs), isOthers)
			all.hosts = append(all.hosts, &own)
		}
	}
	r := all.buildReport()
	r.Unasked = unasked
	return r
}
