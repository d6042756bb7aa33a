package failover

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/failover/rules"
	"github.com/pgrun/pgrun/modules"
)

// sighting is one response of a member's REST API.
type sighting struct {
	node
	asked, answered time.Time
}

// evidence collects what the members report during one tenure. Each member is polled by itself, so that a silent one
// delays nothing.
type evidence struct {
	lock sync.Mutex
	seen map[string]sighting
	// leftAt is since when a member is known to stream from the candidate, by its name in lower case.
	leftAt map[string]time.Time
	// retiredAt is since when the last leader is known to be no primary. No member can then confirm a commit.
	retiredAt time.Time

	polled  map[string]bool
	changed chan struct{}
}

func newEvidence() *evidence {
	return &evidence{
		seen: map[string]sighting{}, leftAt: map[string]time.Time{}, polled: map[string]bool{},
		changed: make(chan struct{}, 1),
	}
}

// poll queries a member until ctx ends: at first without a pause, since clients wait.
func (e *evidence) poll(ctx context.Context, name string, read func(context.Context) (node, error)) {
	if e.polled[name] {
		return
	}
	e.polled[name] = true
	go func() {
		for pause := time.Millisecond; ; pause = min(pause+10*time.Millisecond, 250*time.Millisecond) {
			asked := time.Now()
			n, err := read(ctx)
			e.lock.Lock()
			if delete(e.seen, name); err == nil {
				e.seen[name] = sighting{n, asked, time.Now()}
				select {
				case e.changed <- struct{}{}:
				default:
				}
			}
			e.lock.Unlock()
			if modules.Pause(ctx, pause) != nil {
				return
			}
		}
	}()
}

// weigh returns the candidate and the other replicas. A member has left only if its position was read afterwards:
// until it left, it may have confirmed further commits.
func (e *evidence) weigh(c *cluster, candidate string) (own sighting, others []rules.Replica) {
	e.lock.Lock()
	defer e.lock.Unlock()
	own = e.seen[candidate]
	e.noteLeavers(c, own)
	for name, s := range e.seen {
		if name == candidate || !s.isReplica() {
			continue
		}
		r := c.describeReplica(name, s.node)
		for _, left := range []time.Time{e.leftAt[strings.ToLower(name)], e.retiredAt} {
			r.HasLeft = r.HasLeft || !left.IsZero() && s.asked.After(left)
		}
		others = append(others, r)
	}
	return own, others
}

func (e *evidence) noteLeavers(c *cluster, own sighting) {
	note := func(name string, at time.Time) {
		if name = strings.ToLower(name); e.leftAt[name].IsZero() {
			e.leftAt[name] = at
		}
	}
	for _, name := range own.listFollowers() {
		note(name, own.answered)
	}
	for name := range c.members {
		if c.reportOf(name).HasLeft {
			note(name, time.Now())
		}
	}
	// A last leader that has not yet written /sync may be a replica only because its promotion is still to come.
	retired := []string{"demoted"}
	if c.IsSyncNewer {
		retired = append(retired, "replica")
	}
	if last := e.seen[c.LastLeader()]; e.retiredAt.IsZero() && slices.Contains(retired, last.Role) {
		e.retiredAt = last.answered
	}
}
