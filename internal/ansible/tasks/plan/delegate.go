package plan

import (
	"context"
	"fmt"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/inventory"
)

// anyHost stands for a delegate_to target whose name is computed at run time. It may be any host of the inventory.
const anyHost = "*"

// recordDelegates records the hosts to which the task may be delegated.
func (r *taskScan) recordDelegates(f tasks.Frame) {
	if f.DelegateTo == nil || r.task.Steers() {
		return
	}
	if r.targets[r.task.ID] == nil {
		r.targets[r.task.ID] = nameSet{}
	}
	targets, s := r.targets[r.task.ID], r.newStaticScope(f)
	to := s.ifKnown(s.Render(f.DelegateTo))
	if to == nil {
		targets[anyHost], targets["localhost"] = true, targets["localhost"] || r.texts["localhost"]
		r.local = r.local || targets["localhost"]
		return
	}
	targets[to.Value], r.local = true, r.local || tasks.Local(to.Value)
	r.checkDelegate(f, to)
}

func (r *taskScan) checkDelegate(f tasks.Frame, to *yaml.Node) {
	if !value.IsNull(to) && !variables.IsOmit(to) && to.Value != "" && !tasks.Local(to.Value) &&
		r.Inventory.Host(to.Value) == nil && !r.uncertain {
		known := lists.Map(r.Inventory.Hosts, func(h *inventory.Host) string { return h.Name })
		r.Library.Problems.Add(r.Library.Files.Pos(f.DelegateTo), "", "delegate_to: the inventory has no host %q%s",
			to.Value, spelling.Suggest(to.Value, known))
	}
}

// Delegate returns the encoded task and variables for the target host of delegate_to, and what serves the target's
// requests. The delegating host only identifies the task, and the target renders it. A compromised host therefore
// cannot make another host run arbitrary commands.
func (a *Assignment) Delegate(ctx context.Context, d *tasks.Delegation, part Part) ([]byte, *Supplier, error) {
	p := a.planner
	p.mu.Lock()
	defer p.mu.Unlock()
	w := a.newWalker(ctx)
	t, at, item, err := a.resolveChain(w, d)
	if err != nil {
		return nil, nil, err
	}
	single := *t.WithDefaults(at.Enter(t))
	single.Loop, single.Register = nil, ""
	at.Frame = at.Item(item)
	r := w.visitLeaf(&single, at)
	state := a.host.sanitizeState(d.State)
	state.Set.Node = value.Only(state.Set.Node, func(name string) bool { return r.uses[name] })
	b := a.newBundle(w, part)
	b.Play = tasks.Play{Defaults: w.play.Defaults, Vars: w.play.Vars, RoleVars: w.play.RoleVars}
	b.Play.Name, b.Play.RoleNames, b.Play.Dependencies = w.play.Name, w.play.RoleNames, w.play.Dependencies
	b.Delegated = &tasks.Delegated{Task: &single, Frame: r.frame, State: state}
	if words := w.words[t.ID]; words != nil {
		b.Delegated.HostVars = p.hostVars(ctx, a.play, words, nil).vars
	}
	b.Hidden = append(b.Hidden, p.secretsIn(value.List(b.Delegated.HostVars, state.Set.Node, value.List(at.Items...)))...)
	body, err := tasks.Encode(b)
	replan := func(context.Context) { w.visitLeaf(&single, at) }
	return body, &Supplier{Assignment: a, walker: &w, replan: replan, module: t.Module}, err
}

// resolveChain finds a delegated task by following d.Chain through the enclosing blocks and includes. It returns the
// task, its location and its loop item.
func (a *Assignment) resolveChain(w *walker, d *tasks.Delegation) (t *tasks.Task, at location, item *yaml.Node,
	err error) {
	t = &tasks.Task{}
	for _, link := range d.Chain {
		if !a.walked.inside[[2]int{t.ID, link.Task}] {
			return nil, at, nil, fmt.Errorf("task %d: %w", link.Task, ErrNotNamed)
		}
		if t.Includes() {
			at.Frame = at.Include(t).Item(item)
		} else {
			at.Frame = at.Enter(t)
		}
		t, at.parent = a.planner.Library.Task(link.Task), t
		if item, err = w.newTaskScan(t, at).itemOf(link); err != nil {
			return nil, at, nil, err
		}
	}
	targets := a.walked.targets[t.ID]
	if !targets[d.To] && (!targets[anyHost] || tasks.Local(d.To)) {
		return nil, at, nil, fmt.Errorf("delegate_to host %q: %w", d.To, ErrNotNamed)
	}
	return t, at, item, nil
}

// itemOf returns the loop variables for one item of a delegated task.
func (r *taskScan) itemOf(link tasks.Link) (*yaml.Node, error) {
	if r.task.Loop == nil {
		return nil, nil
	}
	items := r.knownItems()
	switch {
	case items == nil:
		// The controller cannot compute the items itself, so it has to trust the item that the host sent.
		own := unknownItem(r.task.Loop)
		return value.Only(link.Item.Node, func(name string) bool { return value.Get(own, name) != nil }), nil
	case link.Index < 0 || link.Index >= len(items.Content):
		return nil, fmt.Errorf("item %d: %w", link.Index, ErrNotNamed)
	}
	return items.Content[link.Index], nil
}
