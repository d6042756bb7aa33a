package plan

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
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

	scan      *taskScan        // of the task that is being visited
	mayBecome bool             // see Assignment.MayBecome
	mayEnd    bool             // an earlier meta task may have ended the play
	asked     map[int][]string // see Assignment
	invalid   []config.Problem // the arguments that their specs do not allow
	gaps      []gap
	afterEnds reach // what the earlier meta tasks leave of the play
	permits   map[permit]bool
	uploadsTo map[int][]destination // by task ID
}

// location is the position of a task in a play.
type location struct {
	tasks.Frame
	parent      *tasks.Task
	uncertain   bool // the run may not reach this task
	conditional bool // a condition, a loop, a failure or a notification decides whether the task runs
	unevaluated bool // do not evaluate anything
	handler     bool
	foreign     bool // it is for another system than the host's
	reach       reach
}

func (a *Assignment) newWalker(ctx context.Context) *walker {
	return &walker{
		Planner: a.planner, ctx: ctx, source: a.play, play: a.play.Play, host: a.host,
		supplies: tasks.Supplies{
			Secrets: map[string]string{}, Env: map[string]string{}, Files: map[string]tasks.File{},
			Bodies: map[string]*tasks.Task{}, VarFiles: map[string]tasks.Layer{}, Broken: map[string]string{},
			VarDirs: map[string][]string{}, Conditions: nameSet{}, Guessed: map[int][]string{}, ReadsFiles: map[int]bool{},
			Encrypted: map[string][]byte{},
		},
		asked: a.asked, permits: map[permit]bool{}, uploadsTo: map[int][]destination{},
		needs: map[tasks.Layer][]value.Path{}, ids: map[*yaml.Node]tasks.Layer{}, hidden: nameSet{},
		words: map[int]nameSet{}, inside: map[[2]int]bool{}, targets: map[int]nameSet{},
	}
}

func (w *walker) visitPlay() {
	root := w.play.Root
	w.visitTask(root, location{parent: &tasks.Task{}})
	for at := 0; at < len(w.source.Handlers); at++ { // an included role may add handlers
		w.visitHandlers(w.source.Handlers[at], tasks.Frame{}.Enter(root))
	}
	w.play.Handlers = slices.Clone(w.source.Handlers)
}

func (w *walker) visitHandlers(block *tasks.Task, f tasks.Frame) {
	if block != nil {
		w.visitTask(block, location{
			Frame: f, parent: w.play.Root, uncertain: true, conditional: true, handler: true, reach: reach{maybe, maybe},
		})
	}
}

func (w *walker) visitTask(t *tasks.Task, at location) {
	w.inside[[2]int{at.parent.ID, t.ID}] = true
	w.visits++
	f := at.Enter(t)
	if t.Module == "" {
		at.Frame, at.parent, at.uncertain = f, t, at.uncertain || len(t.Rescue) > 0
		for _, inner := range t.Children() {
			here := at
			here.conditional = at.conditional || slices.Contains(t.Rescue, inner)
			if len(t.Rescue) > 0 {
				here.reach = at.reach.atBest(maybe)
			}
			w.visitTask(inner, here)
		}
		if t.Role != nil && t.Role.Included && !at.handler {
			w.visitHandlers(w.source.FindHandlers(t.Role), f.ForHandlers(&w.play))
		}
		return
	}
	if at.handler || w.Settings.Selects(f.Tags) {
		w.visitLeaf(t.WithDefaults(f), at)
	}
}

// visitLeaf records the variables and files that a task references, unless a "when" condition is known to be false.
func (w *walker) visitLeaf(t *tasks.Task, at location) *taskScan {
	r := w.newTaskScan(t, at)
	if t.Register != "" {
		w.host.set[t.Register], w.host.registered[t.Register] = true, t.Module
	}
	r.scanWhen()
	if r.uses[tasks.VarLeader] && tasks.Yes(r.frame.RunOnce) {
		w.Library.Problems.Add(w.Library.Pos(t), "", "run_once picks the first host, which may not be the leader: remove "+
			"run_once, because pgrun_leader already selects one host per cluster")
	}
	r.scanNode(t.Name)
	r.recordSystem()
	live, sure := r.evalConditions(r.frame)
	if t.Loop != nil && (live || t.Register != "") {
		r.scanLoop()
	}
	if live {
		r.uncertain = r.uncertain || !sure || r.frame.IgnoreErrors != nil
		r.conditional = r.conditional || t.Loop != nil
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
	r.scan = r // an earlier item may have included other tasks
	r.scanIndirectConditions(f)
	live, sure := r.evalConditions(f)
	if live {
		// Conditions and loops whose values are known before the run leave no doubt either.
		certain := sure && !r.at.uncertain && !r.mayEnd && (vars == nil || vars.Content[1].Tag != tagUnknown)
		r.recordGaps(f, certain || !r.conditional)
		if r.task.Module == tasks.Validate {
			r.checkArguments(f, certain && r.frame.IgnoreErrors == nil && r.task.FailedWhen == nil)
		}
		inner := r.at
		inner.conditional = r.conditional
		if r.task.Includes() {
			inner.reach = r.findReach(f)
		}
		inner.Frame, inner.parent, inner.uncertain = r.at.Include(r.task).Item(vars), r.task, r.uncertain || !sure
		r.scanLookups(f, true)
		r.recordDelegates(f)
		r.recordBecome(f)
		r.scanAction(f, inner)
		r.scan = r
	}
	r.scanLookups(f, true) // conditions and template files may add lookups
}

// scanAction records the variables and files that the task's module uses. inner is the location of any included tasks.
func (r *taskScan) scanAction(f tasks.Frame, inner location) {
	switch t := r.task; t.Module {
	case tasks.SetFact:
		for key, n := range value.Pairs(t.Args) {
			r.host.set[key.Value] = true
			r.recordAssignment(f, key.Value, n)
		}
		r.host.anySet = r.host.anySet || t.ComputesNames()
	case tasks.Meta:
		if strings.HasPrefix(cmp.Or(value.Get(t.Args, "action"), t.Args).Value, "end_") {
			r.recordEnd(f)
		}
	case tasks.Fetch:
		r.recordDestination(f)
		r.local = true
	case tasks.Pause, tasks.Reboot:
		r.permits[permit{task: t.ID, what: t.Module}] = true
	case tasks.Debug:
		r.scanDebugVar(f)
	case tasks.IncludeVars:
		r.includeVars(f, inner.uncertain)
	case tasks.IncludeTasks:
		r.includeTasks(f, inner)
	case tasks.IncludeRole:
		r.includeRole(f, inner)
	default:
		if fact := tasks.FactOf(t.Module); fact != "" {
			r.host.set[fact] = true
		}
		r.host.hasFacts = r.host.hasFacts || t.Module == tasks.Setup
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
