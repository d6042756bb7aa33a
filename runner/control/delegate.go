package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// delegate is a worker that runs tasks delegated to its host. It is a separate worker because the host's main worker
// may be waiting at a barrier, or the host may not be in the run.
type delegate struct {
	mu   sync.Mutex // one task at a time
	link *link
	err  error
}

func (r *run) handleDelegation(l *link, t *taskContext, body []byte) (response, error) {
	var d tasks.Delegation
	if err := json.Unmarshal(body, &d); err != nil {
		return nil, protocolError("a malformed delegation")
	}
	if r.options.Local && !tasks.Local(d.To) {
		return respondNoOtherHost, nil
	}
	return func() ([]byte, error) {
		bundle, supplier, err := t.assignment.Delegate(t.ctx, &d, t.part)
		if err != nil {
			return nil, err
		}
		return r.runDelegated(l, d.To, &taskContext{ctx: t.ctx, supplier: supplier}, bundle)
	}, nil
}

// runDelegated runs a task on a host on behalf of another host and returns the outcome.
func (r *run) runDelegated(from *link, host string, t *taskContext, bundle []byte) ([]byte, error) {
	r.mu.Lock()
	if r.delegates[host] == nil {
		r.delegates[host] = &delegate{}
	}
	d := r.delegates[host]
	r.mu.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.link == nil && d.err == nil {
		d.link, d.err = r.openDelegate(r.connecting, from.host, host)
	}
	switch {
	case d.err != nil:
		return nil, d.err
	case r.isStopped():
		return nil, errors.New("the run was stopped")
	}
	d.link.play.Store(from.play.Load())
	d.link.taskContext.Store(t)
	defer d.link.taskContext.Store(nil)
	reply, err := d.link.call(t.ctx, wire.Request{Tasks: true, Body: bundle})
	if _, here := d.link.stream.(*pipes); here {
		var ending tasks.Ending
		_ = json.Unmarshal(reply.Body, &ending) // outcomeIn reports the error
		t.supplier.TrustResult(valueOrZero(ending.Outcome).Result.Node)
		r.plan.planner.Changed()
	}
	if err != nil {
		return nil, err
	}
	return outcomeIn(reply)
}

func outcomeIn(reply wire.Reply) ([]byte, error) {
	if failure := valueOrZero(reply.Done).Failure; failure != nil {
		return nil, &workerFailure{failure}
	}
	var ending tasks.Ending
	if err := json.Unmarshal(reply.Body, &ending); err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrFrame, err)
	}
	return json.Marshal(ending.Outcome)
}

// openDelegate starts a worker on the target of a delegate_to. If that host is not already in the run, the worker takes
// the host lock.
func (r *run) openDelegate(ctx context.Context, from, name string) (*link, error) {
	connection := inventory.Connection{Local: true}
	switch host := r.options.Inventory.Host(name); {
	case host != nil:
		var err error
		if connection, err = r.options.Inventory.ResolveConnection(ctx, host); err != nil {
			return nil, err
		}
	case !tasks.Local(name):
		return nil, errors.New("the inventory has no host with that name")
	}
	own := r.plan.setups[from]
	_, inRun := r.plan.setups[name]
	setup := wire.Setup{
		Host: name, Owner: own.Owner, Check: own.Check, Patience: own.Patience, TasksOnly: true,
		Unlocked: inRun || connection.Local || r.options.Local,
	}
	return r.startWorker(ctx, connection, responders{}, nil, setup, rootNever)
}

// closeDelegates shuts down all delegate workers.
func (r *run) closeDelegates() {
	r.mu.Lock()
	delegates := r.delegates
	r.delegates = map[string]*delegate{}
	r.mu.Unlock()
	for _, d := range delegates {
		d.mu.Lock()
		if d.link != nil {
			d.link.shutdown()
		}
		d.mu.Unlock()
	}
}

// closeDelegate ends the delegate worker of a host that is about to reboot. The next delegated task starts another.
func (r *run) closeDelegate(host string) {
	r.mu.Lock()
	d := r.delegates[host]
	r.mu.Unlock()
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.link != nil {
		d.link.shutdown()
	}
	d.link, d.err = nil, nil
}

// assistants are workers that act for a step of another host, whatever the tags and --limit select. Their own host may
// be busy, or not in the run. They get no secrets, take no lock, and leave no record of the run.
type assistants struct {
	mu       sync.Mutex
	holding  map[string]*link // by host, from the pause of its pooler until the end of that pause
	lost     map[string]error // by host; another attempt would only time out again
	versions sync.Map         // the response to queries.Versions, by cluster
}

// openAssistant starts a worker for the actions of one role. Its events are dropped. Only queries.SourceSlots has
// given values; its worker also gets its own host's secrets, and may consult its own cluster.
func (r *run) openAssistant(ctx context.Context, host, role string, given map[string]string) (*link, error) {
	p, err := r.planAssistant(ctx, host, role, given)
	if err != nil {
		return nil, err
	}
	peers, setup := p.peerFrames(host), p.setups[host]
	setup.Shows, setup.Check, setup.TasksOnly, setup.Unlocked, setup.LeftOut = false, false, true, true, nil
	may := responders{}
	if given != nil {
		may[wire.AskConsult] = r.consultResponder(host)
	}
	l, err := r.startWorker(ctx, p.connections[host], may, peers, setup, rootAlways)
	if err != nil {
		if errors.Is(err, advice.KindUnreachable) || ctx.Err() != nil {
			r.assistants.mu.Lock()
			defer r.assistants.mu.Unlock()
			r.assistants.lost[host] = err
		}
		return nil, err
	}
	discard := reporter(func(string, string, runner.Event) {})
	l.lentTo.Store(&discard)
	return l, nil
}

func (r *run) planAssistant(ctx context.Context, host, role string, given map[string]string) (*Plan, error) {
	r.mu.Lock()
	lost := r.unreachable[host] != nil || r.canSkipHost(host)
	r.mu.Unlock()
	if lost {
		return nil, errors.New("is unreachable")
	}
	r.assistants.mu.Lock()
	defer r.assistants.mu.Unlock()
	if err := r.assistants.lost[host]; err != nil {
		return nil, err
	}
	p := r.plan.newReadOnlyPlan()
	p.rolesOf[host], p.given, p.options.Shows = []string{role}, given, given == nil
	p.buildSetup(ctx, p.fleet.byName[host])
	if connection, known := r.plan.connections[host]; known { // it may have the remote_user of a play
		p.connections[host] = connection
	}
	return p, p.options.Problems.Err()
}

// closeAssistants shuts down the assistants of poolers that no step has resumed.
func (r *run) closeAssistants() {
	r.assistants.mu.Lock()
	left := slices.Collect(maps.Values(r.assistants.holding))
	clear(r.assistants.holding)
	r.assistants.mu.Unlock()
	r.forEach(left, (*link).shutdown)
}
