package inventory

import (
	"context"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/variables"
)

// Conventional returns the groups that the roles of the first release knew.
//
// Deprecated: Use Inventory.KnownGroups, which follows the program's registry.
func Conventional() []string { return []string{"etcd", "postgres", "balancers", "backup", "monitor"} }

// Host is a host with its merged variables.
type Host struct {
	Name   string
	Groups []string // all groups of the host but "all", in the inventory's order
	Vars   *yaml.Node
	// Instance is nil for a host that only files name.
	Instance *Instance

	machine Machine
	inv     *Inventory

	pos    config.Pos
	own    []layer  // from the inventory files, below its name
	direct []*group // the groups that list it
	layers []layer  // what Vars is merged from, the lowest first
}

// Pos returns where the inventory first names the host.
func (h *Host) Pos() config.Pos { return h.pos }

// Section returns the node of a role's section or of another variable, or nil. Its templates are rendered, without
// asking for a secret. One that fails stays as it is written, and config.Decode says why.
func (h *Host) Section(name string) *yaml.Node {
	_, value := config.Get(h.Vars, name)
	if value == nil || h.inv == nil || h.inv.templates.written[name] == nil || !holdsTemplate(value) {
		return value
	}
	return h.inv.rendered(h, name, value)
}

// set returns a variable, or nil if it has no value.
func (h *Host) set(name string) *yaml.Node {
	if value := h.Section(name); value != nil && !config.IsNull(value) && !variables.IsOmit(value) {
		return value
	}
	return nil
}

// Inventory is the merged inventory.
type Inventory struct {
	Hosts []*Host
	Files *config.Files
	Paths []string // the sources
	// Groups are the groups that roles use, each with the names that other
	// programs have for it. They must be set before the first pattern is
	// matched.
	Groups map[string][]string
	// Sections are the names of the roles. Templates and tasks see these variables merged key by key. They should be
	// set before the first is rendered; CheckKeys sets them otherwise.
	Sections []string

	groups []*group // in the inventory's order; all and ungrouped first
	byName map[string]*group
	hosts  map[string]*Host
	extra  []layer

	implicit          []*Host  // localhost
	lists             []string // the sources that are lists of hosts
	playbook, working string   // folders
	templates         *templates
	dns               dns

	dynamic, stale bool
	local          bool
	login          Login
	unlisted       bool // a cloud has hosts, and was not asked for them
	regions        []string
	spare          []layer // with unlisted: the variables of groups and hosts that may come

	broken   bool     // parts could not be read
	folders  []string // where group_vars and host_vars may be
	strays   []stray
	files    []varsFile
	involved map[*Host]bool // nil: all hosts

	tasked    map[*Host]bool   // nil: the run has no tasks
	taskNames []string         // the variables that they name
	setAside  []config.Problem // of files that tasks do not need, and roles may
}

// Host returns the host of a name, or nil. localhost and 127.0.0.1 are always there: unless the inventory has them,
// they have a local connection, and are neither in a group nor in Hosts.
func (i *Inventory) Host(name string) *Host {
	if at := slices.IndexFunc(i.implicit, func(h *Host) bool { return h.Name == name }); at >= 0 {
		return i.implicit[at]
	}
	return i.hosts[name]
}

// group is a group as the files define it.
type group struct {
	name     string
	pos      config.Pos
	own      []layer
	files    [][]layer // from group_vars, by folder
	children []*group
	parents  []*group
	hosts    []*Host // those that it lists itself
	priority int     // ansible_group_priority, 1 by default
	depth    int
	height   int // levels of groups below it
	place    int // in the inventory's order
}

// layer is a mapping of variables, with a name for its owner: "group etcd".
type layer struct {
	of   string
	node *yaml.Node
}

// Load is LoadBeside without the folder of a playbook.
func Load(paths, extra []string, p *config.Problems) *Inventory {
	return LoadBeside("", paths, extra, p)
}

// LoadBeside reads an inventory. Each source is a file, a folder of files, or "db1,db2,".
// They are read in order, followed by group_vars and host_vars beside them and
// in the folder of the playbook ("" for none). The extra variables (-e)
// override all others: "name=value ...", YAML or JSON in braces, or @file.
// LoadBeside never returns nil; p says what is wrong.
func LoadBeside(playbook string, paths, extra []string, p *config.Problems) *Inventory {
	return LoadWith(context.Background(), Options{Playbook: playbook, Paths: paths, Extra: extra}, p)
}

// Options say what LoadWith reads.
type Options struct {
	// Resolver finds the addresses of involved hosts that have only a name. With nil, no name is looked up.
	Resolver Resolver
	// CheckScript refuses an executable inventory before it is run. nil refuses those that other users could change.
	CheckScript func(path string) error

	Playbook string   // the folder of the playbook; "" for none
	Paths    []string // files, or folders of files
	Sources  []Source // of a program's own, read after Paths
	Extra    []string // the variables of -e
	Listing  Listing
	Local    bool // this machine is one of the hosts, and reads secrets in its own region

	Vault config.Vault // decrypts files and !vault values; nil: there is no password
}

// LoadWith is LoadBeside with a context for the sources that ask a cloud, and a choice of how they do.
func LoadWith(ctx context.Context, o Options, p *config.Problems) *Inventory {
	l := newLoader(o.Paths, p)
	if o.CheckScript != nil {
		l.checkScript = o.CheckScript
	}
	l.inv.local = o.Local
	l.inv.Files.UseVault(o.Vault)
	if len(o.Paths)+len(o.Sources) == 0 {
		p.Add(config.Pos{}, "", "no inventory is given: name it with -i inventory.yml")
	}
	for _, path := range o.Paths {
		l.source(path, 0)
	}
	l.sources = append(l.sources, o.Sources...)
	l.read(ctx, o.Listing)
	l.reconcile()
	inv := l.inv
	inv.playbook, inv.dns.resolver = o.Playbook, o.Resolver
	inv.folders = l.folders(o.Paths, o.Playbook)
	l.groupVars(inv.folders)
	hostFiles := l.hostVars(inv.folders)
	l.extras(o.Extra)
	l.finishAll(hostFiles)
	inv.forgetReused()
	return inv
}

// Parse reads the text of an inventory, for which no file is read or needed. Problems are
// reported as if the text were in the file of that name.
func Parse(name string, text []byte, p *config.Problems) *Inventory {
	l := newLoader([]string{name}, p)
	if root := l.inv.Files.Parse(name, text, p); root != nil {
		l.root(root)
	} else {
		l.broken()
	}
	l.reconcile()
	l.finishAll(nil)
	return l.inv
}
