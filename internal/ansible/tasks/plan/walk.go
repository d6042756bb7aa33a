package plan

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// How far the walk follows loops and includes, which multiply. Beyond that it takes their variables for unknown.
const (
	mostItems  = 1000
	mostVisits = 20_000
)

// walker goes through a play for a host.
type walker struct {
	*Planner
	ctx    context.Context
	source *taskload.Play
	play   tasks.Play
	host   *host

	supplies tasks.Supplies
	needs    map[tasks.Layer][]value.Path
	ids      map[*yaml.Node]tasks.Layer
	hidden   names
	inline   int           // bytes of files that go with the bundle
	words    map[int]names // that may name variables of hostvars, by task
	inside   map[[2]int]bool
	targets  map[int]names // of delegate_to, by task; anyHost where the host computes it

	open   []*tasks.Task // bodies that are being walked
	blind  []*tasks.Task // those that have been walked without evaluating anything
	visits int
}

// place is where a task stands.
type place struct {
	tasks.Frame
	parent  *tasks.Task
	unsure  bool // the run may not get here
	blind   bool // nothing is evaluated
	handler bool
}

func (a *Assignment) walker(ctx context.Context) *walker {
	return &walker{
		Planner: a.planner, ctx: ctx, source: a.play, play: a.play.Play, host: a.host,
		supplies: tasks.Supplies{
			Secrets: map[string]string{}, Env: map[string]string{}, Files: map[string]tasks.File{},
			Bodies: map[string]*tasks.Task{}, VarFiles: map[string]tasks.Layer{}, Broken: map[string]string{},
		},
		needs: map[tasks.Layer][]value.Path{}, ids: map[*yaml.Node]tasks.Layer{}, hidden: names{},
		words: map[int]names{}, inside: map[[2]int]bool{}, targets: map[int]names{},
	}
}

func (w *walker) whole() {
	root := w.play.Root
	w.task(root, place{parent: &tasks.Task{}})
	for at := 0; at < len(w.source.Handlers); at++ { // an included role may bring more
		w.task(w.source.Handlers[at], place{Frame: tasks.Frame{}.Enter(root), parent: root, unsure: true, handler: true})
	}
	w.play.Handlers = slices.Clone(w.source.Handlers)
}

func (w *walker) task(t *tasks.Task, at place) {
	w.inside[[2]int{at.parent.ID, t.ID}] = true
	w.visits++
	f := at.Enter(t)
	if t.Module == "" {
		at.Frame, at.parent, at.unsure = f, t, at.unsure || len(t.Rescue) > 0
		for _, inner := range t.Children() {
			w.task(inner, at)
		}
		return
	}
	if at.handler || w.Settings.Selects(f.Tags) {
		w.leaf(t, at)
	}
}

// leaf notes all that a task names, unless a condition is known to be false.
func (w *walker) leaf(t *tasks.Task, at place) *reading {
	r := w.reading(t, at)
	if t.Register != "" {
		w.host.set[t.Register] = true
	}
	r.conditions(r.frame.When)
	if r.uses[tasks.VarLeader] && tasks.Yes(r.frame.RunOnce) {
		w.Library.Problems.Add(w.Library.Pos(t), "", "run_once takes the first host, whether it leads or not: "+
			"leave it out, since pgrun_leader is true on one host of a cluster")
	}
	r.node(t.Name)
	live, sure := r.decide(r.frame)
	if t.Loop != nil && (live || t.Register != "") {
		r.loop()
	}
	if live {
		r.unsure = r.unsure || !sure || r.frame.IgnoreErrors != nil
		r.everything()
		for _, item := range r.items() {
			r.item(item)
		}
	}
	r.lookups(r.frame, !live)
	r.finish()
	return r
}

// item notes the files of one item of the task's loop. Its variables are nil without a loop.
func (r *reading) item(vars *yaml.Node) {
	f := r.at.Enter(r.task).Item(vars)
	live, sure := r.decide(f)
	if live {
		inner := r.at
		inner.Frame, inner.parent, inner.unsure = r.at.Include(r.task).Item(vars), r.task, r.unsure || !sure
		r.lookups(f, true)
		r.delegation(f)
		r.action(f, inner)
	}
	r.lookups(f, true) // a condition has them too, and a template brings more
}

// action follows what the task's module does with files. inner is the place of what it includes.
func (r *reading) action(f tasks.Frame, inner place) {
	switch t := r.task; t.Module {
	case tasks.SetFact:
		for key := range value.Pairs(t.Args) {
			r.host.set[key.Value] = true
		}
		r.host.anySet = r.host.anySet || t.ComputesNames()
	case tasks.Debug:
		r.debugged(f)
	case tasks.IncludeVars:
		r.includeVars(f, inner.unsure)
	case tasks.IncludeTasks:
		r.includeTasks(f, inner)
	case tasks.IncludeRole:
		r.includeRole(f, inner)
	default:
		r.sources(f, inner.unsure)
	}
}

// body walks what an include stands for. One that includes itself is walked once more, without evaluating anything.
func (w *walker) body(key string, body *tasks.Task, at place) {
	w.supplies.Bodies[key] = body
	if at.blind = at.blind || slices.Contains(w.open, body) || w.visits > mostVisits; at.blind {
		w.inside[[2]int{at.parent.ID, body.ID}] = true
		if slices.Contains(w.blind, at.parent) && slices.Contains(w.blind, body) {
			return
		}
		w.blind = append(w.blind, at.parent, body)
	}
	w.open = append(w.open, body)
	w.task(body, at)
	w.open = w.open[:len(w.open)-1]
}
