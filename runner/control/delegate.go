package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner/wire"
)

// delegate is a worker that runs the tasks which other hosts delegate to its host. It is one of its own: the
// host's first worker may be waiting at a barrier, or the host be no part of the run.
type delegate struct {
	mu   sync.Mutex // one task at a time
	link *link
	err  error
}

func (r *run) takeDelegation(l *link, t *tasking, body []byte) (response, error) {
	var d tasks.Delegation
	if err := json.Unmarshal(body, &d); err != nil {
		return nil, foreign("a delegation that cannot be read")
	}
	if r.options.Local && !tasks.Local(d.To) {
		return inside, nil
	}
	return func() ([]byte, error) {
		bundle, files, err := t.assignment.Delegate(t.ctx, &d, t.part)
		if err != nil {
			return nil, err
		}
		return r.delegated(l, d.To, &tasking{ctx: t.ctx, files: files}, bundle)
	}, nil
}

// delegated has a host run a task for another one, and returns its outcome.
func (r *run) delegated(from *link, host string, t *tasking, bundle []byte) ([]byte, error) {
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
	d.link.tasking.Store(t)
	defer d.link.tasking.Store(nil)
	reply, err := d.link.call(t.ctx, wire.Request{Tasks: true, Body: bundle})
	if _, here := d.link.stream.(*pipes); here {
		r.plan.planner.Changed()
	}
	if err != nil {
		return nil, err
	}
	return outcomeIn(reply)
}

func outcomeIn(reply wire.Reply) ([]byte, error) {
	if failure := value(reply.Done).Failure; failure != nil {
		return nil, &workerFailure{failure}
	}
	var ending tasks.Ending
	if err := json.Unmarshal(reply.Body, &ending); err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrFrame, err)
	}
	return json.Marshal(ending.Outcome)
}

// openDelegate starts the worker. It takes the lock of a host that is no part of the run.
func (r *run) openDelegate(ctx context.Context, from, name string) (*link, error) {
	connection := inventory.Connection{Local: true}
	switch host := r.options.Inventory.Host(name); {
	case host != nil:
		var err error
		if connection, err = r.options.Inventory.ResolveConnection(ctx, host); err != nil {
			return nil, err
		}
	case !tasks.Local(name):
		return nil, errors.New("the inventory has no host of that name")
	}
	own := r.plan.setups[from]
	_, inRun := r.plan.setups[name]
	setup := wire.Setup{
		Host: name, Owner: own.Owner, Check: own.Check, Patience: own.Patience, TasksOnly: true,
		Unlocked: inRun || connection.Local || r.options.Local,
	}
	return r.start(ctx, connection, responders{}, nil, setup)
}

// endDelegates ends their workers.
func (r *run) endDelegates() {
	r.mu.Lock()
	delegates := r.delegates
	r.delegates = map[string]*delegate{}
	r.mu.Unlock()
	for _, d := range delegates {
		d.mu.Lock()
		if d.link != nil {
			d.link.end()
		}
		d.mu.Unlock()
	}
}
