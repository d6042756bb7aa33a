package founding

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

const (
	askEvery = 500 * time.Millisecond
	// lingerFor bounds how long a host that has decided answers on for those that
	// have not. They can also decide by its etcd, once that runs.
	lingerFor = 10 * time.Second
)

// Discover asks the other members until it is clear how this one starts, and
// answers theirs meanwhile: each member without data says so on its peer port.
func Discover(ctx context.Context, t *runner.Target, q Question) (Decision, error) {
	d := discovery{Question: q, cluster: t.Cluster, patience: t.Patience}
	if t.Check {
		d.ask(ctx, t.Get, false)
		if d.decision.Verdict == wait {
			t.Skip(ctx, d.name(), "not yet: "+d.decision.Why)
			return Decision{Verdict: Found, InitialCluster: InitialCluster(q.Members)}, nil
		}
	} else if err := t.Ensure(ctx, d.module()); err != nil {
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
	patience time.Duration
	decision Decision

	lock sync.Mutex
	seen []string // harmless members, for the announcement
}

func (*discovery) name() string { return "find the other etcd members" }

func (d *discovery) module() modules.Module {
	return modules.Always(d.name(), modules.Change{
		Summary: "no data here", Waits: true,
		Deadline: d.patience + lingerFor + 4*api.ShortDeadline,
		Apply:    d.run,
	})
}

func (d *discovery) run(ctx context.Context, h modules.Host) error {
	stop, err := h.Announce(ctx, d.Me.Peer.Host.String(), noDataPath, pki.TLS(d.Me.Peer), d.announce)
	if err != nil {
		return fmt.Errorf("answer the other members on %s: %w", d.Me.Peer, err)
	}
	defer stop()
	end := time.Now().Add(d.patience)
	for {
		d.ask(ctx, h.Get, time.Now().After(end))
		if d.decision.Verdict != wait {
			break
		}
		if err := modules.Pause(ctx, askEvery); err != nil {
			return err
		}
	}
	if d.decision.Verdict == Found || d.decision.Verdict == refuse && d.Record != "" {
		return d.linger(ctx, h)
	}
	return nil
}

func (d *discovery) ask(ctx context.Context, get api.Sender, last bool) {
	q := d.Question
	q.evidence, q.last = Gather(ctx, get, d.cluster, d.others()), last
	var seen []string
	for name, e := range q.evidence {
		if e.harmless() {
			seen = append(seen, name)
		}
	}
	slices.Sort(seen)
	d.lock.Lock()
	d.seen = seen
	d.lock.Unlock()
	d.decision = decide(q)
}

func (d *discovery) announce() []byte {
	d.lock.Lock()
	defer d.lock.Unlock()
	text, err := json.Marshal(announcement{
		Cluster: d.cluster, Host: d.Me.Name, Founders: InitialCluster(d.founders()), Record: d.Record, Seen: d.seen,
	})
	if err != nil {
		panic(err) // strings always marshal
	}
	return text
}

// linger answers on until every other founder has seen all that it needs, or runs
// etcd. A host that stopped at once could leave another asking in vain.
func (d *discovery) linger(ctx context.Context, h modules.Host) error {
	others := without(d.founders(), d.Me.Name)
	for end := time.Now().Add(lingerFor); time.Now().Before(end); {
		evidence := Gather(ctx, h.Get, d.cluster, others)
		if !slices.ContainsFunc(others, func(m Member) bool { return d.waits(m, evidence[m.Name]) }) {
			return nil
		}
		if err := modules.Pause(ctx, askEvery); err != nil {
			return err
		}
	}
	return nil
}

// waits reports whether another founder has not seen all the others yet.
func (d *discovery) waits(m Member, e Evidence) bool {
	needed := append(without(d.founders(), m.Name, d.Me.Name), d.Me)
	return e.Condition == noData && slices.ContainsFunc(needed, func(other Member) bool {
		return !slices.Contains(e.announcement.Seen, other.Name)
	})
}
