// Package plan runs on the controller and finds the variables, secrets and files that a host's tasks reference. It
// evaluates conditions, loops and file names unless they depend on results from the host.
package plan

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/inventory"
)

// Planner plans the plays of one run. It is safe for concurrent use.
type Planner struct {
	Library   *taskload.Library
	Inventory *inventory.Inventory
	Settings  tasks.Settings
	NoSecrets bool // do not read secrets, because the plan is only displayed

	mu               sync.Mutex
	hosts            map[string]*host
	files            map[string]*file
	referenced       nameSet                 // all variables that any task references
	shares           nameSet                 // the variables that another host may read
	barriers         map[int]bool            // the tasks that read other hosts' state when run on at least one host
	secrets          nameSet                 // the values of all secrets read so far
	views            map[string]hostVarsView // cached hostvars; cleared when a host reports new state
	missing          []config.Problem        // missing files that a task is certain to need
	local            bool                    // a task runs on the controller, and may write files there
	changes          int                     // how many tasks have run on the controller
	began            time.Time
	found, temporary nameSet        // the paths that find and tempfile have returned on the controller
	fetched          nameSet        // the files that hosts have sent
	gaps             map[string]gap // by position and message
	foreign          map[int]bool   // the tasks that are for other systems than those of all their hosts
}

type nameSet map[string]bool

func (n nameSet) sorted() []string { return slices.Sorted(maps.Keys(n)) }

// host holds the state of a host that all plays share.
type host struct {
	*inventory.Host
	vars         inventory.TaskVars
	set          nameSet // variables that the run may set
	anySet       bool    // a set_fact has computed variable names
	included     []tasks.Layer
	isController bool
	hasFacts     bool                // a task gathers them
	registered   map[string]string   // by variable, the module whose result it holds
	readFacts    nameSet             // the results whose ansible_facts a task may read
	assigned     map[string][]string // by variable, the strings that set_fact is known to give it
	state        tasks.State         // as last reported by the host
}

// Assignment is the plan of one play for one host.
type Assignment struct {
	planner *Planner
	play    *taskload.Play
	host    *host
	walked  *walker
	changes int              // Planner.changes at the time of the last walk
	asked   map[int][]string // by task ID, the files that the host has asked for
}

func (p *Planner) hostFor(h *inventory.Host) *host {
	if p.hosts == nil {
		p.hosts, p.files, p.barriers = map[string]*host{}, map[string]*file{}, map[int]bool{}
		p.referenced, p.shares, p.secrets = nameSet{}, nameSet{}, nameSet{}
		p.began, p.fetched = time.Now(), nameSet{}
		p.found, p.temporary, p.foreign = nameSet{}, nameSet{}, map[int]bool{}
	}
	if p.hosts[h.Name] == nil {
		p.hosts[h.Name] = &host{
			Host: h, vars: p.Inventory.TaskVars(h), set: nameSet{}, readFacts: nameSet{}, assigned: map[string][]string{},
			registered: map[string]string{},
		}
	}
	return p.hosts[h.Name]
}

// Assign determines what a host needs to run a play. Call it for the plays in order. Errors are added to
// p.Library.Problems.
func (p *Planner) Assign(ctx context.Context, play *taskload.Play, h *inventory.Host, local bool) *Assignment {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := &Assignment{planner: p, play: play, host: p.hostFor(h), asked: map[int][]string{}}
	p.local, a.host.isController = p.local || local, local
	a.walkUntilStable(ctx)
	for _, problem := range a.walked.invalid { // earlier walks did not know all variables
		p.reportUnsupported(problem.Pos, problem.Message, !problem.Warning)
	}
	for _, g := range a.walked.gaps {
		p.mergeGap(g)
	}
	return a
}

// walkUntilStable walks the play repeatedly until it finds no new runtime variables. One pass is not enough, because a
// loop may use a variable before the task that sets it.
func (a *Assignment) walkUntilStable(ctx context.Context) {
	for known := -1; known != a.progressCount(); {
		known = a.progressCount()
		a.walked = a.newWalker(ctx)
		a.walked.visitPlay()
	}
	a.changes = a.planner.changes
}

func (a *Assignment) progressCount() int {
	extent := len(a.host.set) + len(a.host.included) + len(a.play.Defaults) + len(a.play.RoleVars) + len(a.host.readFacts)
	if a.host.anySet {
		extent++
	}
	return extent
}

// Finish ends the analysis of the playbook, and returns the names of the variables that tasks reference.
func (p *Planner) Finish() []string {
	for _, problem := range p.missing {
		// Missing files are tolerated if a task runs on the controller, because that task could create them.
		if !p.local {
			p.Library.Problems.Add(problem.Pos, "", "%s", problem.Message)
		}
	}
	p.reportGaps()
	return p.referenced.sorted()
}

// reportUnsupported stops the run before it begins only if the task is certain to run.
func (p *Planner) reportUnsupported(pos config.Pos, why string, certain bool) {
	if certain {
		p.Library.Problems.Add(pos, "", "%s", why)
	} else {
		p.Library.Problems.Warn(pos, "", "a host that reaches this will fail: %s", why)
	}
}

// Changed records that a task has run on the controller, so files there may have changed.
func (p *Planner) Changed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changes++
	clear(p.files)
}

// replanIfStale plans the play again if files on the controller may have changed. It reports whether it replanned.
func (a *Assignment) replanIfStale(ctx context.Context) bool {
	stale := a.changes != a.planner.changes
	if stale {
		a.play.Refresh()
		a.walkUntilStable(ctx)
	}
	return stale
}

// Part is the range of a play's steps that a host runs from one bundle.
type Part struct {
	From, To               int
	Batch, Hosts, AllHosts []string
	// See tasks.Bundle.
	Local, UserSet bool
	Resume         []byte
}

// Bundle returns the encoded tasks, variables and files that the host needs to run the given part of the play.
func (a *Assignment) Bundle(ctx context.Context, part Part) ([]byte, error) {
	a.planner.mu.Lock()
	defer a.planner.mu.Unlock()
	a.replanIfStale(ctx)
	b := a.newBundle(a.walked, part)
	b.Play, b.Meets, b.Shares = a.walked.play, a.planner.barriers, a.sharedVariables()
	b.Elects, b.Local, b.Resume = a.planner.referenced[tasks.VarLeader], part.Local, part.Resume
	return tasks.Encode(b)
}

// sharedVariables returns the names of the variables that the host must report to the controller.
func (a *Assignment) sharedVariables() []string {
	all := a.planner.shares
	switch {
	case len(all) == 0:
		return nil
	case a.host.anySet || all[tasks.ShareAll]:
		return []string{tasks.ShareAll}
	}
	// The candidates include string literals that may not be variable names, so keep only the names that this host sets.
	return append(slices.DeleteFunc(all.sorted(), func(name string) bool { return !a.host.set[name] }), tasks.VarFacts)
}

func (a *Assignment) newBundle(w *walker, part Part) *tasks.Bundle {
	home, _ := os.UserHomeDir() // on error, paths under ~ are not found
	return &tasks.Bundle{
		Host: a.host.Name, From: part.From, To: part.To, Batch: part.Batch, Hosts: part.Hosts, AllHosts: part.AllHosts,
		Settings: a.planner.Settings, Dir: a.play.Dir, Home: home, Supplies: *w.buildSupplies(), UserSet: part.UserSet,
	}
}

// Told stores the variables that a host reports. It keeps only the variables that the host's tasks could have set.
func (a *Assignment) Told(state tasks.State) {
	a.planner.mu.Lock()
	defer a.planner.mu.Unlock()
	a.host.state, a.planner.views = a.host.sanitizeState(state), nil
	for name, result := range value.Pairs(state.Set.Node) {
		if a.host.isController {
			a.planner.trustPaths(a.host.registered[name.Value], result)
		}
	}
}

// Met encodes the controller's reply to a host that has waited for the other hosts at a task. The reply includes the
// hostvars that the task needs.
func (a *Assignment) Met(ctx context.Context, m *tasks.Meeting, met *tasks.Met) ([]byte, error) {
	p := a.planner
	p.mu.Lock()
	defer p.mu.Unlock()
	// Resend the host's variables and files if files on the controller may have changed.
	if a.replanIfStale(ctx) {
		a.walked.resupply(met)
	}
	if words := a.walked.words[m.Task]; m.Begins && words != nil {
		view := p.hostVars(ctx, a.play, words, nil)
		met.HostVars, met.Hidden = view.vars, view.hidden
	}
	met.Hidden = slices.Concat(met.Hidden, p.secretsIn(met.Result.Node))
	return tasks.Encode(met)
}

// ErrNotNamed is returned when a host requests something that none of its tasks references.
var ErrNotNamed = errors.New("not referenced by any task of the requesting host")

func (w *walker) fetchFile(path string) ([]byte, error) {
	if !w.supplies.Files[path].Fetch {
		return nil, fmt.Errorf("%q: %w", path, ErrNotNamed)
	}
	content, _, err := w.Library.Files.ReadPlain(path)
	return content, err
}

func (h *host) layerVars(l *taskload.Library, id tasks.Layer) *yaml.Node {
	switch id {
	case tasks.LayerInventory:
		return h.vars.Own
	case tasks.LayerExtra:
		return h.vars.Extra
	case tasks.LayerMagic:
		return h.vars.Magic
	}
	return l.Layer(id)
}
