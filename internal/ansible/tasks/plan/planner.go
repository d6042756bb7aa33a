// Package plan finds, on the controller, the variables, secrets and files that a host's tasks name. It evaluates
// conditions, loops and names of files where they do not depend on what the host will say.
package plan

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
	"github.com/pgrun/pgrun/inventory"
	"gopkg.in/yaml.v3"
)

// Planner serves one run, and may be used by several goroutines.
type Planner struct {
	Library   *taskload.Library
	Inventory *inventory.Inventory
	Settings  tasks.Settings
	NoSecrets bool // the plan is only shown

	mu      sync.Mutex
	hosts   map[string]*host
	files   map[string]*file
	named   names             // all variables that a task names
	shares  names             // those that another host may read
	meets   map[int]bool      // tasks that read of other hosts, on some host
	secrets names             // the values of all that have been read
	views   map[string]answer // of hostvars, while no host has said anything new
	missing []config.Problem  // files that a task is sure to need
	local   bool              // a task runs on the controller, and may write files there
	changes int               // how often one has
}

type names map[string]bool

func (n names) sorted() []string { return slices.Sorted(maps.Keys(n)) }

// host is what the plays have in common on a host.
type host struct {
	*inventory.Host
	vars     inventory.TaskVars
	set      names // variables that the run may set
	anySet   bool  // set_fact computes names
	included []tasks.Layer
	state    tasks.State // as the host has last told it
}

// Assignment is a play on a host.
type Assignment struct {
	planner *Planner
	play    *taskload.Play
	host    *host
	walked  *walker
	changes int // of the planner, when it was walked
}

func (p *Planner) host(h *inventory.Host) *host {
	if p.hosts == nil {
		p.hosts, p.files, p.meets = map[string]*host{}, map[string]*file{}, map[int]bool{}
		p.named, p.shares, p.secrets = names{}, names{}, names{}
	}
	if p.hosts[h.Name] == nil {
		p.hosts[h.Name] = &host{Host: h, vars: p.Inventory.TaskVars(h), set: names{}}
	}
	return p.hosts[h.Name]
}

// Assign plans a play for a host. Plays come in their order. What is wrong goes to the library's problems.
func (p *Planner) Assign(ctx context.Context, play *taskload.Play, h *inventory.Host, local bool) *Assignment {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := &Assignment{planner: p, play: play, host: p.host(h)}
	p.local = p.local || local
	a.walk(ctx)
	return a
}

// walk goes through the play until it finds no more variables that the run sets: a loop may use one before the
// task that sets it.
func (a *Assignment) walk(ctx context.Context) {
	for known := -1; known != a.extent(); {
		known = a.extent()
		a.walked = a.walker(ctx)
		a.walked.whole()
	}
	a.changes = a.planner.changes
}

func (a *Assignment) extent() int {
	extent := len(a.host.set) + len(a.host.included) + len(a.play.Defaults) + len(a.play.RoleVars)
	if a.host.anySet {
		extent++
	}
	return extent
}

// Finish reports missing files, unless the run may bring them. It returns the variables that tasks name.
func (p *Planner) Finish() []string {
	for _, problem := range p.missing {
		if !p.local {
			p.Library.Problems.Add(problem.Pos, "", "%s", problem.Message)
		}
	}
	return p.named.sorted()
}

// Changed says that a task has run on the controller, whose files may be others now.
func (p *Planner) Changed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changes++
	clear(p.files)
}

// refresh plans anew if files may have changed, and reports whether it has.
func (a *Assignment) refresh(ctx context.Context) bool {
	stale := a.changes != a.planner.changes
	if stale {
		a.walk(ctx)
	}
	return stale
}

// Part is the steps of a play that a host runs in one flight.
type Part struct {
	From, To               int
	Batch, Hosts, AllHosts []string
}

// Bundle returns what the host gets for a part.
func (a *Assignment) Bundle(ctx context.Context, part Part) ([]byte, error) {
	a.planner.mu.Lock()
	defer a.planner.mu.Unlock()
	a.refresh(ctx)
	b := a.bundle(a.walked, part)
	b.Play, b.Meets, b.Shares = a.walked.play, a.planner.meets, a.shares()
	b.Elects = a.planner.named[tasks.VarLeader]
	return tasks.Encode(b)
}

// shares returns what the host tells the controller. Among the words for hostvars are values that other hosts have.
func (a *Assignment) shares() []string {
	all := a.planner.shares
	switch {
	case len(all) == 0:
		return nil
	case a.host.anySet || all[tasks.ShareAll]:
		return []string{tasks.ShareAll}
	}
	return append(slices.DeleteFunc(all.sorted(), func(name string) bool { return !a.host.set[name] }), tasks.VarFacts)
}

func (a *Assignment) bundle(w *walker, part Part) *tasks.Bundle {
	home, _ := os.UserHomeDir() // without one, no file is found below ~
	return &tasks.Bundle{
		Host: a.host.Name, From: part.From, To: part.To, Batch: part.Batch, Hosts: part.Hosts, AllHosts: part.AllHosts,
		Settings: a.planner.Settings, Dir: a.play.Dir, Home: home, Supplies: *w.shipped(),
	}
}

// Told takes what a host says of its variables. Of that it keeps what its tasks can have set.
func (a *Assignment) Told(state tasks.State) {
	a.planner.mu.Lock()
	defer a.planner.mu.Unlock()
	a.host.state, a.planner.views = a.host.believed(state), nil
}

// Met adds to what a host learns at a barrier: hostvars for its task, and files that have changed.
func (a *Assignment) Met(ctx context.Context, m *tasks.Meeting, met *tasks.Met) ([]byte, error) {
	p := a.planner
	p.mu.Lock()
	defer p.mu.Unlock()
	if a.refresh(ctx) {
		met.Supplies = a.walked.shipped()
	}
	if words := a.walked.words[m.Task]; m.Begins && words != nil {
		view := p.hostVars(ctx, a.play, words)
		met.HostVars, met.Hidden = view.vars, view.hidden
	}
	met.Hidden = slices.Concat(met.Hidden, p.secretsIn(met.Result.Node))
	return tasks.Encode(met)
}

// Files are those that a worker may ask for.
type Files func(path string) ([]byte, error)

// ErrNotNamed is the error for a question about something that no task of the host names.
var ErrNotNamed = errors.New("no task of the host names it")

// File returns a file that a task of the host names.
func (a *Assignment) File(path string) ([]byte, error) {
	a.planner.mu.Lock()
	w := a.walked
	a.planner.mu.Unlock()
	return w.fetch(path)
}

func (w *walker) fetch(path string) ([]byte, error) {
	if !w.supplies.Files[path].Fetch {
		return nil, fmt.Errorf("%q: %w", path, ErrNotNamed)
	}
	content, _, err := w.Library.Files.ReadPlain(path)
	return content, err
}

func (h *host) layer(l *taskload.Library, id tasks.Layer) *yaml.Node {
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
