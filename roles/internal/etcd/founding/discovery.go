package founding

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	pollEvery = 500 * time.Millisecond
	// lingerFor limits how long a host keeps announcing after its own decision, for hosts that are still undecided. Once
	// its etcd runs, those hosts can query etcd instead.
	lingerFor = 10 * time.Second
)

// Discover polls the other members until it can decide how this member starts. Meanwhile it announces on the peer port
// that this host has no data. Every member without data does the same.
func Discover(ctx context.Context, t *runner.Target, q Question) (Decision, error) {
	d := discovery{Question: q, cluster: t.Cluster, timeout: t.Patience}
	if t.Check {
		d.pollMembers(ctx, t.Get, false)
		if d.decision.Verdict == wait {
			t.Skip(ctx, d.stepName(), "not yet: "+d.decision.Why)
			return Decision{Verdict: Found, InitialCluster: InitialCluster(q.Members)}, nil
		}
	} else if err := t.Ensure(ctx, d.discoveryStep()); err != nil {
		return Decision{}, err
	}
	if d.decision.Verdict == refuse {
		return Decision{}, fmt.Errorf("etcd: %w", d.decision.refusal)
	}
	return d.decision, nil
}

type discovery struct {
	Question
	cluster  string
	timeout  time.Duration
	decision Decision

	lock sync.Mutex
	seen []string // members known to hold no data of another cluster; included in the announcement
}

func (*discovery) stepName() string { return "find the other etcd members" }

// Bounded: the other hosts only have to respond.
func (d *discovery) discoveryStep() modules.Module {
	return modules.Always(d.stepName(), modules.Change{
		Label:   modules.VerbWait.Of("for the other etcd members"),
		Summary: "no data here", Waits: true,
		Deadline: d.timeout + lingerFor + 4*api.ShortDeadline,
		Apply:    d.run,
	})
}

// Bounded: the other hosts only have to respond.
func (d *discovery) run(ctx context.Context, h modules.Host) error {
	stop, err := h.Announce(ctx, d.Me.Peer.Host.String(), noDataPath, pki.TLS(d.Me.Peer), d.announcementJSON)
	if err != nil {
		return fmt.Errorf("cannot listen for the other members on %s: %w", d.Me.Peer, err)
	}
	defer stop()
	end := time.Now().Add(d.timeout)
	for {
		d.pollMembers(ctx, h.Get, time.Now().After(end))
		if d.decision.Verdict != wait {
			break
		}
		if err := modules.Pause(ctx, pollEvery); err != nil {
			return err
		}
	}
	if d.decision.Verdict == Found || d.decision.isCommon {
		return d.keepAnnouncing(ctx, h)
	}
	return nil
}

func (d *discovery) pollMembers(ctx context.Context, get api.Sender, timedOut bool) {
	q := d.Question
	q.evidence, q.timedOut = Gather(ctx, get, d.cluster, d.otherMembers()), timedOut
	var seen []string
	for name, e := range q.evidence {
		if e.isHarmless() {
			seen = append(seen, name)
		}
	}
	slices.Sort(seen)
	d.lock.Lock()
	d.seen = seen
	d.lock.Unlock()
	d.decision = decideStart(q)
}

func (d *discovery) announcementJSON() []byte {
	d.lock.Lock()
	defer d.lock.Unlock()
	text, err := json.Marshal(announcement{
		Cluster: d.cluster, Host: d.Me.Name, Founders: InitialCluster(d.initialMembers()), Record: d.Record, Seen: d.seen,
		KnowsDatabase: len(d.Databases) > 0,
	})
	if err != nil {
		panic(err) // strings always marshal
	}
	return text
}

// keepAnnouncing keeps announcing that this host has no data, until every other initial member has finished its
// discovery or runs etcd. If this host stopped sooner, a slower member could keep polling it in vain.
//
// Bounded: it runs for a fixed time at most.
func (d *discovery) keepAnnouncing(ctx context.Context, h modules.Host) error {
	others := withoutNames(d.initialMembers(), d.Me.Name)
	return poll.Retry(ctx, modules.Pause, pollEvery, lingerFor, func() (bool, error) {
		evidence := Gather(ctx, h.Get, d.cluster, others)
		return slices.ContainsFunc(others, func(m Member) bool { return d.isWaiting(m, evidence[m.Name]) }), nil
	})
}

// isWaiting reports whether the initial member m has not seen all the others yet.
func (d *discovery) isWaiting(m Member, e Evidence) bool {
	needed := append(withoutNames(d.initialMembers(), m.Name, d.Me.Name), d.Me)
	return e.Condition == noData && slices.ContainsFunc(needed, func(other Member) bool {
		return !slices.Contains(e.announcement.Seen, other.Name)
	})
}
