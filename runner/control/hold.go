package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// errSilent is the error for a pooler that does not answer.
var errSilent = fmt.Errorf("it did not answer within %s", runner.HoldLimit)

// mostHolding is how often a host may ask others to hold or release clients in one run.
const mostHolding = 20

// holder answers a host that asks the poolers of its cluster to hold clients.
type holder struct {
	ask   func(action string) error // nil: the run has no other host
	may   bool                      // a role of the host asks for it
	asked int

	strike func() error // asks one other host for ActionStrike; nil where the run is no drill
	struck bool
}

// take is the responder for the poolers. It answers when all of them have.
func (h *holder) take(body []byte) (response, error) {
	action := string(body)
	if action == runner.ActionStrike {
		return h.takeStrike()
	}
	if action != runner.ActionHold && action != runner.ActionRelease {
		return nil, foreign("a request to %.20q clients", action)
	}
	if !h.may {
		return nil, foreign("a request to hold clients from a host whose roles never ask for it")
	}
	if h.asked++; h.asked > mostHolding {
		return nil, foreign("more than %d requests to hold clients", mostHolding)
	}
	if h.ask == nil {
		return inside, nil
	}
	return func() ([]byte, error) { return nil, h.ask(action) }, nil
}

// mayHold reports whether a role of the host asks poolers to hold clients.
func (p *Plan) mayHold(host string) bool {
	return slices.ContainsFunc(p.fleet.clusters[p.Cluster(host)][""], func(peer runner.Peer) bool {
		return peer.Name == host && slices.ContainsFunc(peer.Claims, func(c runner.Claims) bool { return c.AsksToHold })
	})
}

// addHolders gives the run's hosts their roles that hold clients, in clusters where a role of the run may
// ask for that. No play need name them.
func (p *Plan) addHolders() {
	asks := map[string]bool{} // by cluster
	for _, host := range p.Hosts {
		for _, c := range p.fleet.byName[host].peer.Claims {
			if c.AsksToHold && slices.Contains(p.rolesOf[host], c.Role) {
				asks[p.Cluster(host)] = true
			}
		}
	}
	for _, host := range p.Hosts {
		for _, c := range p.fleet.byName[host].peer.Claims {
			if c.Holds && asks[p.Cluster(host)] {
				p.rolesOf[host] = append(p.rolesOf[host], c.Role)
			}
		}
	}
}

// holds lets every pooler of a host's cluster act at the same time.
func (r *run) holds(from, action string) error {
	var mu sync.Mutex
	var group sync.WaitGroup
	var failed []string
	for _, p := range r.plan.fleet.clusters[r.plan.Cluster(from)][""] {
		for _, c := range p.Claims {
			if !c.Holds {
				continue
			}
			group.Go(func() {
				turn := wire.Action{Role: c.Role, Name: action, Ends: action == runner.ActionRelease}
				if err := r.act(from, p.Name, turn); err != nil {
					mu.Lock()
					defer mu.Unlock()
					failed = append(failed, p.Name+": "+err.Error())
				}
			})
		}
	}
	group.Wait()
	if len(failed) == 0 {
		return nil
	}
	slices.Sort(failed)
	return errors.New(strings.Join(failed, "; "))
}

// act has a host act for another one.
func (r *run) act(from, host string, turn wire.Action) error {
	reply, err := r.aside(from, host, wire.Request{Turn: &turn})
	switch {
	case err != nil:
		return err
	case reply.Done == nil:
		return wire.ErrFrame
	case reply.Done.Failure != nil:
		return &workerFailure{reply.Done.Failure}
	}
	return nil
}

// aside sends a host a request for another one, if it has no work of its own. It does so even
// after the run was stopped, since the other host still finishes its step. If it fails, the
// host stays in the run.
func (r *run) aside(from, host string, request wire.Request) (wire.Reply, error) {
	links := r.present([]string{host})
	if len(links) == 0 {
		return wire.Reply{}, errors.New("is not in this run")
	}
	l := links[0]
	if !l.calling.TryLock() {
		return wire.Reply{}, errors.New("is busy")
	}
	defer l.calling.Unlock()
	if asking := r.present([]string{from}); len(asking) > 0 {
		l.play.Store(asking[0].play.Load())
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), runner.HoldLimit, errSilent)
	defer cancel()
	reply, err := l.ask(ctx, r.withParked(host, request))
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
		l.cut(err) // a late reply would answer the next request
	}
	return reply, err
}

// takeStrike asks the host whose service a drill kills. A drill kills once.
func (h *holder) takeStrike() (response, error) {
	if h.ask == nil {
		return inside, nil
	}
	if h.strike == nil || h.struck || !h.may {
		return nil, foreign("a request to kill a service, in a run that is no drill or has done so, " +
			"or from a host that never asks for it")
	}
	h.struck = true
	return func() ([]byte, error) { return nil, h.strike() }, nil
}

// strikes reports whether an action of the playbook may kill a service of another host.
func (p *Plan) strikes() bool {
	for entry := range p.entries() {
		if p.demands(entry, runner.MayStrike) {
			return !p.options.Check
		}
	}
	return false
}

// victim is a service that a drill can kill.
type victim struct {
	host, role string
	rank       int
}

// strike has one host act for another: the first by rank of those on which the action is due.
func (r *run) strike(from string) error {
	due, err := r.victims(from)
	if err != nil {
		return err
	}
	if len(due) == 0 {
		return errors.New("no other host of this run has what is to be killed")
	}
	v := slices.MinFunc(due, func(a, b victim) int { return cmp.Compare(a.rank, b.rank) })
	before := r.changes(v.host)
	if err := r.act(from, v.host, wire.Action{Role: v.role, Name: runner.ActionStrike}); err != nil {
		return fmt.Errorf("%s: %w", v.host, err)
	}
	if r.changes(v.host) == before {
		return fmt.Errorf("%s is no longer what is to be killed: run the drill again", v.host)
	}
	return nil
}

// victims asks all other hosts of the cluster.
func (r *run) victims(from string) ([]victim, error) {
	var due []victim
	for _, p := range r.plan.fleet.clusters[r.plan.Cluster(from)][""] {
		for _, role := range r.plan.struckOn(p.Name) {
			if p.Name == from {
				continue
			}
			reply, err := r.aside(from, p.Name, wire.Request{Survey: &wire.Action{Role: role, Name: runner.ActionStrike}})
			answer := value(reply.Surveyed)
			switch {
			case err != nil:
				return nil, fmt.Errorf("%s: %w", p.Name, err)
			case answer.Failure != nil:
				return nil, fmt.Errorf("%s: %w", p.Name, &workerFailure{answer.Failure})
			case answer.Refused != nil:
				return nil, fmt.Errorf("%s: %w", p.Name, &workerFailure{answer.Refused})
			case answer.Why != "":
				due = append(due, victim{p.Name, role, answer.Rank})
			}
		}
	}
	return due, nil
}

// struckOn returns the roles of a host in this run that a drill can kill.
func (p *Plan) struckOn(host string) []string {
	var list []string
	for _, role := range p.rolesOf[host] {
		entry, _ := p.options.Registry.Find(role)
		if _, can := runner.ActionOf(entry.New(), runner.ActionStrike); can && !slices.Contains(list, role) {
			list = append(list, role)
		}
	}
	return list
}

func (r *run) changes(host string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counts[host].Changed
}
