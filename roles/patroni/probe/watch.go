package probe

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
)

// Watch measures the outage while a member is taken out.
type Watch struct {
	*Probe
	Longest   time.Duration // outage through one endpoint
	Unwatched []string      // endpoints that took no writes before
}

// During returns a module during whose change the probe writes through every
// endpoint. The change is done when they all take writes again.
func (w *Watch) During(m modules.Module) modules.Module { return watched{m, w} }

type watched struct {
	modules.Module
	watch *Watch
}

// Check is the module's.
func (w watched) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	change, err := w.Module.Check(ctx, r)
	if err != nil || change == nil {
		return nil, err
	}
	apply := change.Apply
	change.Deadline += resumeDeadline
	change.Apply = func(ctx context.Context, h modules.Host) error {
		return w.watch.measure(ctx, h, func() error { return apply(ctx, h) })
	}
	return change, nil
}

func (w *Watch) measure(ctx context.Context, h modules.Host, do func() error) error {
	logOut, err := w.logIn(ctx, h)
	if err != nil {
		return err
	}
	defer logOut()
	endpoints := outermost(w.Endpoints)
	before, closed := w.writable(ctx, h, endpoints)
	w.Unwatched = slices.Sorted(maps.Keys(closed))
	if len(closed) > 0 { // the others took their writes long before those failed
		endpoints = slices.DeleteFunc(endpoints, func(e Endpoint) bool { return closed[e.Name] != nil })
		before, _ = w.writable(ctx, h, endpoints)
	}

	writing, stop := context.WithCancel(ctx)
	var group sync.WaitGroup
	var streams []*stream
	for _, e := range endpoints {
		s := newStream(e, len(endpoints))
		s.before = before[e.Name]
		streams = append(streams, s)
		group.Go(func() { s.run(writing, func() (float64, error) { return w.write(writing, h, e) }) })
		group.Go(func() { s.steady = w.writeOn(writing, h, e) })
	}
	if err = do(); err == nil {
		err = waitForWrites(ctx, streams)
	}
	stop()
	group.Wait()
	for _, s := range streams {
		w.Longest = max(w.Longest, s.outage())
	}
	return err
}

// outermost leaves out a balancer's port behind a pooler, through which the writes to the
// pooler go too. Every write starts a psql, and they start several times a second.
func outermost(all []Endpoint) []Endpoint {
	return slices.DeleteFunc(slices.Clone(all), func(e Endpoint) bool {
		return !e.Pooled && slices.ContainsFunc(all, func(other Endpoint) bool { return other.Pooled && other.Hosts == e.Hosts })
	})
}

const (
	// hold is how long HAProxy holds a client when its server has just gone. That
	// second may begin shortly before the new leader takes over or shortly after, so
	// the outages of two clients differ by up to a second.
	hold = time.Second
	// slack is the error of the measurement: it assumes that a client whose write
	// failed tries again when another write of the probe begins, give or take this.
	slack = 150 * time.Millisecond
)

// attempt is one write.
type attempt struct {
	began, ended time.Time // ended is zero while it is in flight
	at           float64   // when the server took it, in seconds of its clock; 0 if that is not known
	err          error
	since        time.Time // the last acknowledgement of the client that makes it
	held         bool      // by HAProxy, and acknowledged then
}

func (a *attempt) acknowledged() bool { return a.err == nil && !a.ended.IsZero() }

// refused reports whether an attempt failed because of the server. If another one
// was acknowledged meanwhile, psql was just too slow.
func (a *attempt) refused(all []*attempt) bool {
	return a.err != nil && !slices.ContainsFunc(all, func(other *attempt) bool {
		return other.acknowledged() && other.ended.After(a.began) && other.ended.Before(a.ended)
	})
}

// longestOutage returns the longest outage for a client that writes at the worst
// moment, and tries again as soon as that write has failed. Other clients may have
// had up to a second less. The attempts are in the order in which they began.
//
// On a busy machine psql takes long to start, and a client that is connected writes
// at once. So an outage counts from the last acknowledgement of an earlier attempt,
// even if that came after this one began: while acknowledgements follow each other,
// there is no outage, however long each attempt takes.
func longestOutage(began time.Time, attempts []*attempt) (longest time.Duration) {
	last := began
	for i, a := range attempts {
		a.since = last
		unlucky := last
		for _, other := range attempts[:i] {
			if other.ended.Sub(a.began).Abs() > slack {
				continue
			}
			if other.refused(attempts) { // its client tries again
				a.since = earlier(a.since, other.since)
			} else if other.held { // a client that wrote a moment earlier may have failed
				unlucky = earlier(unlucky, other.since)
			}
		}
		if !a.acknowledged() {
			continue
		}
		longest = max(longest, a.ended.Sub(earlier(a.since, unlucky)))
		a.held = a.ended.Sub(a.began) >= hold && a.ended.Sub(last) >= hold
		if a.ended.After(last) {
			last = a.ended
		}
	}
	return longest
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
