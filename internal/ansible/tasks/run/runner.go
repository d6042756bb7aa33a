// Package run carries out tasks in the worker.
package run

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/engine"
	"gopkg.in/yaml.v3"
)

// Runner runs the tasks of all plays of a run on one host.
type Runner struct {
	Engine *engine.Engine
	Login  string // who has logged in; "" is who runs this process
	Check  bool
	Ask    func(ctx context.Context, kind string, body []byte) ([]byte, error)
	Leads  func(ctx context.Context) (bool, error)
	// Umask sets that of the process and returns the former one. It is nil where the process is the controller's.
	Umask func(mask int) int

	catalog   tasks.Catalog
	templates variables.Templates
	state     tasks.State
	included  []int // the includes of this play that have run, by ID
	notified  []int // handlers of this play, by ID
}

// play is a bundle that is being run.
type play struct {
	*Runner
	*tasks.Bundle
	fatal bool // the run ends for all hosts

	election   election
	asked, led bool // a task has read pgrun_leader, and found it true
}

// place is where in a play a task stands.
type place struct {
	tasks.Frame
	position []int
	chain    []tasks.Link
	handler  bool
}

func (p place) at(position ...int) place {
	p.position = slices.Concat(p.position, position)
	return p
}

func (p place) in(link tasks.Link) place {
	p.chain = append(slices.Clip(p.chain), link)
	return p
}

// ended is the error by which meta leaves a play.
type ended string

func (e ended) Error() string { return "meta: " + string(e) }

// Run carries out a bundle, and returns a tasks.Ending.
func (r *Runner) Run(ctx context.Context, body []byte) ([]byte, *runner.Failure) {
	bundle, err := tasks.Read[tasks.Bundle](body)
	if err != nil {
		return nil, r.Engine.Failure(err)
	}
	p := r.begin(bundle)
	var ending tasks.Ending
	err = engine.Guard(func() error {
		if bundle.Delegated != nil {
			ending.Outcome = p.forAnother(ctx)
			return nil
		}
		return p.steps(ctx)
	})
	var told *runner.Failure
	if meta, is := errors.AsType[ended](err); is {
		ending.Meta = string(meta)
	} else if failed, is := errors.AsType[*failure](err); is {
		told, ending.Fatal, ending.Meta = failed.told, p.fatal, tasks.MetaEndHost
	} else if err != nil {
		told = r.Engine.Fail(ctx, "", "", "tasks", err)
	}
	ending.State, ending.AskedForLeader, ending.Led = p.shared(), p.asked, p.led
	body, _ = json.Marshal(ending) // all of it can be written
	return body, told
}

func (r *Runner) begin(b *tasks.Bundle) *play {
	if r.catalog == nil {
		r.catalog = tasks.NewCatalog()
		r.state.Facts.Node, r.state.Set.Node = value.Map(), value.Map()
	}
	if b.From == 0 {
		r.included, r.notified, r.state.Files = nil, nil, nil
	}
	r.Engine.Mask.Add(b.Hidden...)
	return &play{Runner: r, Bundle: b}
}

func (p *play) root() place {
	return place{Frame: tasks.Frame{}.Enter(p.Play.Root)}.in(tasks.Link{Task: p.Play.Root.ID})
}

func (p *play) steps(ctx context.Context) error {
	p.elect(ctx)
	err := p.list(ctx, p.Play.Root.Block[p.From:p.To], p.root().at(0))
	if isFailure(err) && p.Play.ForceHandlers {
		_ = p.flush(ctx, p.root().at(1)) // the host has failed already, and a handler tells its own failure
	}
	return err
}

func (p *play) list(ctx context.Context, list []*tasks.Task, at place) error {
	for i, t := range list {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := p.task(ctx, t, at.at(i)); err != nil {
			return err
		}
	}
	return nil
}

func (p *play) task(ctx context.Context, t *tasks.Task, at place) error {
	f := at.Enter(t)
	switch {
	case t.Module == "":
		at.Frame = f
		return p.block(ctx, t, at.in(tasks.Link{Task: t.ID}))
	case at.handler || p.Settings.Selects(f.Tags):
		return (&step{play: p, task: t, at: at, frame: f}).together(ctx)
	}
	return nil
}

func (p *play) block(ctx context.Context, t *tasks.Task, at place) error {
	inner := at.at(0)
	inner.Rescue = at.Rescue || len(t.Rescue) > 0
	err := p.list(ctx, t.Block, inner)
	if failed, is := errors.AsType[*failure](err); is && len(t.Rescue) > 0 {
		p.fatal = false
		value.Set(value.Set(p.state.Set.Node, "ansible_failed_task", failed.task), "ansible_failed_result", failed.result)
		err = p.list(ctx, t.Rescue, at.at(1))
	}
	if err != nil && !isFailure(err) {
		return err
	}
	always := p.list(ctx, t.Always, at.at(2))
	if _, leaves := errors.AsType[ended](always); always == nil || leaves && err != nil {
		return err
	}
	return always
}

// shared returns the variables of the run that other hosts may read.
func (p *play) shared() tasks.State {
	if len(p.Shares) == 0 {
		return tasks.State{}
	}
	state := p.state
	state.Set.Node = value.Only(state.Set.Node, func(name string) bool {
		return slices.Contains(p.Shares, name) || slices.Contains(p.Shares, tasks.ShareAll)
	})
	if p.Elects && p.election.err == nil { // else it is undefined for the others
		value.Set(state.Set.Node, tasks.VarLeader, value.Bool(p.election.leads))
	}
	return state
}

// election is what the roles have said when the fact pgrun_leader was gathered.
type election struct {
	leads bool
	err   error // told where the fact is used
}

// elect gathers the fact. It then holds, so that a block which stops Patroni on the leader also starts it again.
func (p *play) elect(ctx context.Context) {
	if p.Elects {
		p.election.leads, p.election.err = p.Leads(ctx)
	}
}

func (p *play) leader() (*yaml.Node, error) {
	if p.election.err != nil {
		return nil, p.election.err
	}
	p.asked, p.led = true, p.led || p.election.leads
	return value.Bool(p.election.leads), nil
}
