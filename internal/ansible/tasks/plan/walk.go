package plan

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Nested loops and includes multiply the work, so these constants limit how far the walk expands them. Beyond the
// limits, their variables are treated as unknown.
const (
	maxItems  = 1000
	maxVisits = 20_000
)

// walker traverses a play for one host.
type walker struct {
	*Planner
	ctx    context.Context
	source *taskload.Play
	play   tasks.Play
	host   *host

	supplies tasks.Supplies
	needs    map[tasks.Layer][]value.Path
	ids      map[*yaml.Node]tasks.Layer
	hidden   nameSet
	inline   int             // total bytes of the files sent in the bundle
	words    map[int]nameSet // possible variable names in hostvars, by task ID
	inside   map[[2]int]bool
	targets  map[int]nameSet // delegate_to targets by task ID; anyHost if computed on the host

	visiting    []*tasks.Task // include bodies currently being walked
	unevaluated []*tasks.Task // bodies and their parents that were walked without evaluation
	visits      int
}

// location is the position of a task in a play.
type location struct {
	tasks.Frame
	parent      *tasks.Task
	uncertain   bool // the run may not reach this task
	unevaluated bool // do not evaluate anything
	handler     bool
}

func (a *Assignment) newWalker(ctx context.Context) *walker {
	return &walker{
		Planner: a.planner, ctx: ctx, source: a.play, play: a.play.Play, host: a.host,
		supplies: tasks.Supplies{
			Secrets: map[string]string{}, Env: map[string]string{}, Files: map[string]tasks.File{},
			Bodies: map[string]*tasks.Task{}, VarFiles: map[string]tasks.Layer{}, Broken: map[string]string{},
		},
		needs: map[tasks.Layer][]value.Path{}, ids: map[*yaml.Node]tasks.Layer{}, hidden: nameSet{},
		words: map[int]nameSet{}, inside: map[[2]int]bool{}, targets: map[int]nameSet{},
	}
}

func (w *walker) visitPlay() {
	root := w.play.Root
	w.visitTask(root, location{parent: &tasks.Task{}})
	for at := 0; at < len(w.source.Handlers); at++ { // an included role may add handlers
		w.visitTask(w.source.Handlers[at], location{Frame: tasks.Frame{}.Enter(root), parent: root, uncertain: true,
			handler: true})
	}
	w.play.Handlers = slices.Clone(w.source.Handlers)
}

func (w *walker) visitTask(t *tasks.Task, at location) {
	w.inside[[2]int{at.parent.ID, t.ID}] = true
	w.visits++
	f := at.Enter(t)
	if t.Module == "" {
		at.Frame, at.parent, at.uncertain = f, t, at.uncertain || len(t.Rescue) > 0
		for _, inner := range t.Children() {
			w.visitTask(inner, at)
		}
		return
	}
	if at.handler || w.Settings.Selects(f.Tags) {
		w.visitLeaf(t, at)
	}
}

// visitLeaf records the variables and files that a task references, unless a "when" condition is known to be false.
func (w *walker) visitLeaf(t *tasks.Task, at location) *taskScan {
	r := w.newTaskScan(t, at)
	if t.Register != "" {
		w.host.set[t.Register] = true
	}
	r.scanConditions(r.frame.When)
	if r.uses[tasks.VarLeader] && tasks.Yes(r.frame.RunOnce) {
		w.Library.Problems.Add(w.Library.Pos(t), "", "run_once picks the first host, which may not be the leader: remove "+
			"run_once, because pgrun_leader already selects one host per cluster")
	}
	r.scanNode(t.Name)
	live, sure := r.evalConditions(r.frame)
	if t.Loop != nil && (live || t.Register != "") {
		r.scanLoop()
	}
	if live {
		r.uncertain = r.uncertain || !sure || r.frame.IgnoreErrors != nil
		r.scanTask()
		for _, item := range r.loopItems() {
			r.scanItem(item)
		}
	}
	r.scanLookups(r.frame, !live)
	r.recordSharing()
	return r
}

// scanItem records the files for one loop item. vars is nil if the task has no loop.
func (r *taskScan) scanItem(vars *yaml.Node) {
	f := r.at.Enter(r.task).Item(vars)
	live, sure := r.evalConditions(f)
	if live {
		inner := r.at
		inner.Frame, inner.parent, inner.uncertain = r.at.Include(r.task).Item(vars), r.task, r.uncertain || !sure
		r.scanLookups(f, true)
		r.recordDelegates(f)
		r.scanAction(f, inner)
	}
	r.scanLookups(f, true) // conditions and template files may add lookups
}

// scanAction records the variables and files that the task's module uses. inner is the location of any included tasks.
func (r *taskScan) scanAction(f tasks.Frame, inner location) {
	switch t := r.task; t.Module {
	case tasks.SetFact:
		for key := range value.Pairs(t.Args) {
			r.host.set[key.Value] = true
		}
		r.host.anySet = r.host.anySet || t.ComputesNames()
	case tasks.Debug:
		r.scanDebugVar(f)
	case tasks.IncludeVars:
		r.includeVars(f, inner.uncertain)
	case tasks.IncludeTasks:
		r.includeTasks(f, inner)
	case tasks.IncludeRole:
		r.includeRole(f, inner)
	default:
		r.scanSources(f, inner.uncertain)
	}
}

// visitBody walks the tasks of an include.
func (w *walker) visitBody(key string, body *tasks.Task, at location) {
	w.supplies.Bodies[key] = body
	// A recursive include is walked one extra time, without evaluating templates.
	if at.unevaluated = at.unevaluated || slices.Contains(w.visiting, body) || w.visits > maxVisits; at.unevaluated {
		w.inside[[2]int{at.parent.ID, body.ID}] = true
		if slices.Contains(w.unevaluated, at.parent) && slices.Contains(w.unevaluated, body) {
			return
		}
		w.unevaluated = append(w.unevaluated, at.parent, body)
	}
	w.visiting = append(w.visiting, body)
	w.visitTask(body, at)
	w.visiting = w.visiting[:len(w.visiting)-1]
}
