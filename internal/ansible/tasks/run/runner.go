// Package run executes tasks in the worker.
package run

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/run/engine"
	"github.com/pgrun/pgrun/runner"
)

// Runner runs the tasks of all plays of a run on one host.
type Runner struct {
	Engine *engine.Engine
	Login  string // the login user; "" means the user of this process
	// LoginEnv is the login user's environment, if it is not that of this process.
	LoginEnv []string
	Check    bool
	Ask      func(ctx context.Context, kind string, body []byte) ([]byte, error)
	Leads    func(ctx context.Context) (bool, error)
	// Umask sets the process umask and returns the previous one. It is nil when running inside the controller process.
	Umask func(mask int) int

	catalog   tasks.Catalog
	templates variables.Templates
	state     tasks.State
	assigned  keyIndex // of state.Set
	progress
}

// progress is what a host has done in the current play. It is exported for a checkpoint.
type progress struct {
	RolesBegun, RolesDone []int    // by Role.Identity
	Notifications         []string // they are resolved to handlers at the next flush
	Due                   []handlerKey
	Inclusions            []inclusion
}

// play is a bundle that is being run.
type play struct {
	*Runner
	*tasks.Bundle
	fatal      bool        // the run ends for all hosts
	filesStale bool        // a task on the controller may have changed files there
	resuming   *checkpoint // set until the play is back at the task that rebooted the host

	leaderFact            leaderFact
	leaderRead, wasLeader bool // whether a task read pgrun_leader, and whether it was true
}

// location is the position of a task in a play.
type location struct {
	tasks.Frame
	position []int
	chain    []tasks.Link
	handler  bool
	failing  bool // the host has failed, and runs only "always" or forced handlers
}

func (p location) withPosition(position ...int) location {
	p.position = slices.Concat(p.position, position)
	return p
}

func (p location) withLink(link tasks.Link) location {
	p.chain = append(slices.Clip(p.chain), link)
	return p
}

// metaExit is the error with which meta: end_host or end_play leaves a play.
type metaExit string

func (e metaExit) Error() string { return "meta: " + string(e) }

// Run decodes a tasks.Bundle from the controller and runs its tasks. It returns a tasks.Ending as JSON.
func (r *Runner) Run(ctx context.Context, body []byte) ([]byte, *runner.Failure) {
	bundle, err := tasks.Read[tasks.Bundle](body)
	if err != nil {
		return nil, r.Engine.Failure(err)
	}
	if bundle.AsksBootID {
		id, err := procfs.ReadBootID(ctx, r.Engine.Host)
		return []byte(id), r.Engine.Failure(err)
	}
	p := r.newPlay(bundle)
	var ending tasks.Ending
	err = engine.Guard(func() error {
		if bundle.Delegated != nil {
			ending.Outcome = p.runDelegated(ctx)
			return nil
		}
		return p.runSteps(ctx)
	})
	var reported *runner.Failure
	if meta, is := errors.AsType[metaExit](err); is {
		ending.Meta = string(meta)
	} else if reboot, is := errors.AsType[*checkpoint](err); is {
		ending.Rebooting = p.suspend(reboot)
	} else if failed, is := errors.AsType[*failure](err); is {
		reported, ending.Fatal, ending.Meta = failed.reported, p.fatal, tasks.MetaEndHost
	} else if err != nil {
		reported = r.Engine.Fail(ctx, "", "", "tasks", err)
	}
	ending.State, ending.AskedForLeader, ending.Led = p.sharedState(), p.leaderRead, p.wasLeader
	body, _ = json.Marshal(ending) // cannot fail
	return body, reported
}

func (r *Runner) newPlay(b *tasks.Bundle) *play {
	if r.catalog == nil {
		r.catalog = tasks.NewCatalog()
		r.state.Facts.Node, r.state.Set.Node = value.Map(), value.Map()
	}
	if b.From == 0 {
		r.progress, r.state.Files = progress{}, nil
	}
	r.Engine.Mask.Add(b.Hidden...)
	return &play{Runner: r, Bundle: b}
}

func (p *play) rootLocation() location {
	return location{Frame: tasks.Frame{}.Enter(p.Play.Root)}.withLink(tasks.Link{Task: p.Play.Root.ID})
}

func (p *play) runSteps(ctx context.Context) error {
	if err := p.restoreCheckpoint(); err != nil {
		return err
	}
	p.gatherLeaderFact(ctx)
	err := p.runTasks(ctx, p.Play.Root.Block[p.From:p.To], p.rootLocation().withPosition(0))
	if isFailure(err) && p.Play.ForceHandlers {
		at := p.rootLocation().withPosition(1)
		at.failing = true
		// the host has already failed; handlers report their own failures
		_ = p.flushHandlers(ctx, at)
	}
	return err
}

func (p *play) runTasks(ctx context.Context, list []*tasks.Task, at location) error {
	for i, t := range list {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := p.runTask(ctx, t, at.withPosition(i)); err != nil {
			return err
		}
	}
	return nil
}

func (p *play) runTask(ctx context.Context, t *tasks.Task, at location) error {
	f := at.Enter(t)
	switch role := f.Role(); {
	case p.resuming != nil && !p.resuming.isWithin(at):
	case t.Module == "":
		at.Frame = f
		err := p.runBlock(ctx, t, at.withLink(tasks.Link{Task: t.ID}))
		if err != nil {
			return err
		}
		if t.Role != nil && slices.Contains(p.RolesBegun, role.Identity) {
			p.RolesDone = lists.AppendNew(p.RolesDone, role.Identity)
		}
	case !at.handler && !role.Repeats && slices.Contains(p.RolesDone, role.Identity):
	case at.handler || p.Settings.Selects(f.Tags):
		return (&step{play: p, task: t.WithDefaults(f), at: at, frame: f}).runWithBarriers(ctx)
	}
	return nil
}

func (p *play) runBlock(ctx context.Context, t *tasks.Task, at location) error {
	inner := at.withPosition(0)
	inner.Rescue = at.Rescue || len(t.Rescue) > 0
	err := p.runTasks(ctx, t.Block, inner)
	if failed, is := errors.AsType[*failure](err); is && len(t.Rescue) > 0 {
		p.fatal = false
		value.Set(value.Set(p.state.Set.Node, "ansible_failed_task", failed.task), "ansible_failed_result", failed.result)
		err = p.runTasks(ctx, t.Rescue, at.withPosition(1))
	} else if p.resuming != nil && p.resuming.isWithin(at.withPosition(1)) {
		err = p.runTasks(ctx, t.Rescue, at.withPosition(1))
	}
	if err != nil && !isFailure(err) {
		return err
	}
	at.failing = at.failing || err != nil
	always := p.runTasks(ctx, t.Always, at.withPosition(2))
	if _, exits := errors.AsType[metaExit](always); always == nil || exits && err != nil {
		return err
	}
	return always
}

// sharedState returns the runtime variables that other hosts may read.
func (p *play) sharedState() tasks.State {
	if len(p.Shares) == 0 {
		return tasks.State{}
	}
	state := p.state
	state.Set.Node = value.Only(state.Set.Node, func(name string) bool {
		return slices.Contains(p.Shares, name) || slices.Contains(p.Shares, tasks.ShareAll)
	})
	if p.Elects && p.leaderFact.err == nil { // otherwise it is undefined for other hosts
		value.Set(state.Set.Node, tasks.VarLeader, value.Bool(p.leaderFact.isLeader))
	}
	return state
}

// leaderFact is the result of gathering the pgrun_leader fact from the roles.
type leaderFact struct {
	isLeader bool
	err      error // reported when the fact is used
}

// gatherLeaderFact sets the pgrun_leader fact, which is true on the Patroni leader. The fact is not refreshed, so it
// still selects the same host after a task has stopped Patroni there.
func (p *play) gatherLeaderFact(ctx context.Context) {
	if p.Elects {
		p.leaderFact.isLeader, p.leaderFact.err = p.Leads(ctx)
	}
}

func (p *play) readLeaderFact() (*yaml.Node, error) {
	if p.leaderFact.err != nil {
		return nil, p.leaderFact.err
	}
	p.leaderRead, p.wasLeader = true, p.wasLeader || p.leaderFact.isLeader
	return value.Bool(p.leaderFact.isLeader), nil
}
