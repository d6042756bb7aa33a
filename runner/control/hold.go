package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// errHoldTimeout is the error for a pooler that does not respond.
var errHoldTimeout = fmt.Errorf("timed out after %s", platform.HoldLimit)

// maxHoldRequests is how often per run a host may request that clients be paused or resumed.
const maxHoldRequests = 20

// holdHandler handles a host's requests to pause and resume clients on the cluster's poolers.
type holdHandler struct {
	runOnPoolers func(action string) error // nil: the run has no other host
	allowed      bool                      // a role of the host claims AsksToHold
	asked        int

	kill   func() error // runs ActionStrike on one other host; nil unless the run is a drill
	killed bool
}

// handle answers a worker's request to pause or resume clients. It replies once all poolers have responded.
func (h *holdHandler) handle(body []byte) (response, error) {
	action := string(body)
	if action == platform.ActionStrike {
		return h.handleKill()
	}
	if action != platform.ActionHold && action != platform.ActionRelease {
		return nil, protocolError("a request to %.20q clients", action)
	}
	if !h.allowed {
		return nil, protocolError("a request to pause clients from a host whose roles never do that")
	}
	if h.asked++; h.asked > maxHoldRequests {
		return nil, protocolError("more than %d requests to pause clients", maxHoldRequests)
	}
	if h.runOnPoolers == nil {
		return respondNoOtherHost, nil
	}
	return func() ([]byte, error) { return nil, h.runOnPoolers(action) }, nil
}

// mayHold reports whether a role of the host may ask poolers to pause clients.
func (p *Plan) mayHold(host string) bool {
	return slices.ContainsFunc(p.fleet.clusters[p.Cluster(host)][""], func(peer runner.Peer) bool {
		return peer.Name == host && slices.ContainsFunc(peer.Claims, func(c runner.Claims) bool { return c.AsksToHold })
	})
}

// addPoolerRoles adds the connection pooler's role to each cluster whose clients the run may need to pause, even if no
// play lists that role.
func (p *Plan) addPoolerRoles() {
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

// runOnPoolers runs an action on all poolers of a host's cluster in parallel. That includes the poolers that the tags
// or --limit exclude: their clients lose the leader too.
func (r *run) runOnPoolers(from, action string) error {
	var poolers []*heldPooler
	for _, p := range r.plan.fleet.clusters[r.plan.Cluster(from)][""] {
		for _, c := range p.Claims {
			if c.Holds {
				turn := wire.Action{Role: c.Role, Name: action, Ends: action == platform.ActionRelease}
				poolers = append(poolers, &heldPooler{host: p.Name, turn: turn})
			}
		}
	}
	// Log in everywhere first, so that no client waits while a login times out.
	for _, step := range []func(string, *heldPooler) error{r.connectPooler, r.runOnPooler} {
		var group sync.WaitGroup
		for _, p := range poolers {
			if p.err == nil {
				group.Go(func() { p.err = step(from, p) })
			}
		}
		group.Wait()
	}
	var failed []string
	for _, p := range poolers {
		if p.err != nil {
			failed = append(failed, p.host+": "+p.err.Error())
		}
	}
	if len(failed) == 0 {
		return nil
	}
	slices.Sort(failed)
	return errors.New(strings.Join(failed, "; "))
}

// heldPooler is a pooler's part in a request to pause or resume clients.
type heldPooler struct {
	host      string
	turn      wire.Action
	assistant *link // nil if the host's own worker acts
	err       error
}

// connectPooler starts an assistant, unless the pooler's host has an idle worker in this run.
func (r *run) connectPooler(from string, p *heldPooler) (err error) {
	r.assistants.mu.Lock()
	p.assistant = r.assistants.holding[p.host]
	delete(r.assistants.holding, p.host)
	r.assistants.mu.Unlock()
	if p.assistant != nil || p.host != from && len(r.activeLinks([]string{p.host})) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), platform.HoldLimit, errHoldTimeout)
	defer cancel()
	p.assistant, err = r.openAssistant(ctx, p.host, p.turn.Role, nil)
	return err
}

func (r *run) runOnPooler(from string, p *heldPooler) error {
	if p.assistant == nil {
		return r.runActionFor(from, p.host, p.turn)
	}
	err := extractFailure(r.callWithinHoldLimit(p.assistant, wire.Request{Turn: &p.turn}))
	if p.turn.Ends {
		p.assistant.shutdown()
		return err
	}
	r.assistants.mu.Lock()
	defer r.assistants.mu.Unlock()
	r.assistants.holding[p.host] = p.assistant
	return err
}

// runActionFor runs an action on a host on behalf of another host.
func (r *run) runActionFor(from, host string, turn wire.Action) error {
	return extractFailure(r.callIdleHost(from, host, wire.Request{Turn: &turn}))
}

// extractFailure returns the error of a request that is answered by Done.
func extractFailure(reply wire.Reply, err error) error {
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

// callIdleHost sends a request to an idle host on behalf of the host named by from. A failed request does not remove
// the idle host from the run.
func (r *run) callIdleHost(from, host string, request wire.Request) (wire.Reply, error) {
	links := r.activeLinks([]string{host})
	if len(links) == 0 {
		return wire.Reply{}, errors.New("is not in this run")
	}
	l := links[0]
	if !l.calling.TryLock() {
		return wire.Reply{}, errors.New("is busy")
	}
	defer l.calling.Unlock()
	if asking := r.activeLinks([]string{from}); len(asking) > 0 {
		l.play.Store(asking[0].play.Load())
	}
	return r.callWithinHoldLimit(l, request)
}

// callWithinHoldLimit sends a request on a link that nothing else is using.
func (r *run) callWithinHoldLimit(l *link, request wire.Request) (wire.Reply, error) {
	// Do not use the run's context: after the run is stopped, the requesting host must still finish its step.
	ctx, cancel := context.WithTimeoutCause(context.Background(), platform.HoldLimit, errHoldTimeout)
	defer cancel()
	reply, err := l.callLocked(ctx, r.withClusterState(l.host, request))
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
		l.abort(err) // a late reply would be mistaken for the reply to the next request
	}
	return reply, err
}

// handleKill handles a failover drill's request to kill a service on another host. Only one such request is allowed.
func (h *holdHandler) handleKill() (response, error) {
	if h.runOnPoolers == nil {
		return respondNoOtherHost, nil
	}
	if h.kill == nil || h.killed || !h.allowed {
		return nil, protocolError("a request to kill a service (made outside a drill, made twice, or made by a host whose " +
			"roles never request it)")
	}
	h.killed = true
	return func() ([]byte, error) { return nil, h.kill() }, nil
}

// mayKill reports whether an action of the playbook may kill a service on another host.
func (p *Plan) mayKill() bool {
	for entry := range p.roleEntries() {
		if p.entryHasScope(entry, platform.MayStrike) {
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

// killService kills a service for a failover drill. Of the hosts that qualify, it picks the one with the lowest rank.
func (r *run) killService(from string) error {
	due, err := r.findVictims(from)
	if err != nil {
		return err
	}
	if len(due) == 0 {
		return errors.New("the service to kill is not running on any other host of this run")
	}
	v := slices.MinFunc(due, func(a, b victim) int { return cmp.Compare(a.rank, b.rank) })
	before := r.changedCount(v.host)
	if err := r.runActionFor(from, v.host, wire.Action{Role: v.role, Name: platform.ActionStrike}); err != nil {
		return fmt.Errorf("%s: %w", v.host, err)
	}
	if r.changedCount(v.host) == before {
		return fmt.Errorf("%s no longer qualifies as the target of the drill, so nothing was killed: run the drill again",
			v.host)
	}
	return nil
}

// findVictims surveys the other hosts of the cluster for services to kill.
func (r *run) findVictims(from string) ([]victim, error) {
	var due []victim
	for _, p := range r.plan.fleet.clusters[r.plan.Cluster(from)][""] {
		for _, role := range r.plan.killableRoles(p.Name) {
			if p.Name == from {
				continue
			}
			reply, err := r.callIdleHost(from, p.Name,
				wire.Request{Survey: &wire.Action{Role: role, Name: platform.ActionStrike}})
			answer := valueOrZero(reply.Surveyed)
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

// killableRoles returns the host's roles in this run that a drill can kill.
func (p *Plan) killableRoles(host string) []string {
	var list []string
	for _, role := range p.rolesOf[host] {
		entry, _ := p.options.Registry.Find(role)
		if _, can := runner.ActionOf(entry.Extended(entry.New()), platform.ActionStrike); can &&
			!slices.Contains(list, role) {
			list = append(list, role)
		}
	}
	return list
}

func (r *run) changedCount(host string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counts[host].Changed
}
