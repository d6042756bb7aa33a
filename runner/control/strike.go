package control

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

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
