package inventory

import (
	"context"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/variables"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/internal/aws/roster"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Host is a host with its merged variables.
type Host struct {
	Name   string
	Groups []string // all of the host's groups except "all", in inventory order
	Vars   *yaml.Node
	// Instance is nil for a host that does not come from a cloud.
	Instance *Instance

	machine Machine
	inv     *Inventory

	pos    config.Pos
	own    []layer  // variables set on the host in the inventory files
	direct []*group // the groups that list it
	layers []layer  // the inputs of Vars, lowest precedence first
}

// Pos returns where the inventory first names the host.
func (h *Host) Pos() config.Pos { return h.pos }

// Section returns a top-level variable of the host, such as a role's settings, or nil. Templates are rendered without
// fetching secrets. A template that fails is left as written, and config.Decode reports the reason.
func (h *Host) Section(name string) *yaml.Node {
	_, value := yamlnode.Get(h.Vars, name)
	if value == nil || h.inv == nil || h.inv.templates.written[name] == nil || !holdsTemplate(value) {
		return value
	}
	return h.inv.renderVar(h, name, value)
}

// lookupVar returns a variable, or nil if it has no value.
func (h *Host) lookupVar(name string) *yaml.Node {
	if value := h.Section(name); value != nil && !yamlnode.IsNull(value) && !variables.IsOmit(value) {
		return value
	}
	return nil
}

// Inventory is the merged inventory.
type Inventory struct {
	Hosts []*Host
	Files *config.Files
	Paths []string // the sources
	// Groups maps each group that roles use to the names that other tools use for it. It must be set before the first
	// pattern is matched.
	Groups map[string][]string
	// Sections lists the role names. Templates and tasks see the variables with these names merged key by key. Set it
	// before the first template is rendered; otherwise CheckKeys sets it.
	Sections []string
	// SectionKeys has the keys of each section. With them, CheckKeys recognizes a variable that was meant for a role.
	SectionKeys map[string][]string

	groups []*group // in the inventory's order; "all" and "ungrouped" first
	byName map[string]*group
	hosts  map[string]*Host
	extra  []layer

	parameters []string // the -e variables that the playbook's actions take

	implicit          []*Host  // localhost
	lists             []string // the sources that are lists of hosts
	playbook, working string   // directories
	templates         *templates
	dns               dnsCache

	dynamic, stale bool
	local          bool
	localDefault   bool // see Options.ConnectsLocally
	login          Login
	lookup         *roster.Lookup // nil: every region must be listed
	outages        *aws.Outages
	unlisted       bool // a cloud source exists but was not queried
	regions        []string
	spare          []layer // if the cloud was not queried: variables of groups and hosts that may exist there

	broken    bool     // parts could not be read
	varsRoots []string // directories that may contain group_vars and host_vars
	strays    []stray
	files     []varsFile
	involved  map[*Host]bool // nil: all hosts

	tasked    map[*Host]bool   // nil: the run has no tasks
	taskNames []string         // variables that the tasks refer to
	setAside  []config.Problem // problems in files that no task needs; reported later if a role needs the file
}

// Host returns the named host, or nil. localhost and 127.0.0.1 always exist. If the inventory does not define them,
// they are implicit hosts: they use a local connection, belong to no group, and do not appear in i.Hosts.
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
	files    [][]layer // from group_vars, per directory
	children []*group
	parents  []*group
	hosts    []*Host // direct members only
	priority int     // ansible_group_priority, 1 by default
	depth    int
	height   int // levels of groups below it
	place    int // index in inventory order
}

// layer is a mapping of variables, with a label for its origin such as "group etcd".
type layer struct {
	of   string
	node *yaml.Node
}

// Load is like LoadBeside without a playbook directory.
func Load(paths, extra []string, p *config.Problems) *Inventory {
	return LoadBeside("", paths, extra, p)
}

// LoadBeside reads an inventory. Each path is a file, a directory of files, or a host list such as "db1,db2,". The
// paths are read in order. Then group_vars and host_vars are read, first beside each path and then in the playbook
// directory ("" for none). The extra variables (-e) override all others; each is "name=value ...", a YAML or JSON
// mapping, or @file. LoadBeside never returns nil; it adds any problems to p.
func LoadBeside(playbook string, paths, extra []string, p *config.Problems) *Inventory {
	return LoadWith(context.Background(), Options{Playbook: playbook, Paths: paths, Extra: extra}, p)
}

// Options configure LoadWith.
type Options struct {
	// Resolver looks up the addresses of involved hosts that only have a name. If it is nil, no names are looked up.
	Resolver Resolver
	// CheckScript can reject an inventory script before it runs. If it is nil, scripts that other users could change are
	// rejected.
	CheckScript func(path string) error

	Playbook string   // the playbook directory; "" for none
	Paths    []string // files or directories
	Sources  []Source // custom sources, read after Paths
	Extra    []string // the variables of -e
	Listing  Listing
	Local    bool // this machine is one of the hosts, and reads secrets in its own region

	// Placeholders are the instances of aws_ec2 files in Unlisted mode.
	Placeholders []Placeholder

	ConnectsLocally bool // the default of ansible_connection is local

	Vault config.Vault // decrypts files and !vault values; nil: there is no password

	// Lookup is for pgrun's own commands. With it, a region that cannot be listed is no error.
	Lookup Lookup
}

// Lookup records the regions that could not be listed. Only pgrun's own commands make one.
type Lookup interface {
	// HasGaps reports whether the list of any region is missing.
	HasGaps() bool
}

// LoadWith is like LoadBeside, with more options and a context for the sources that query a cloud.
func LoadWith(ctx context.Context, o Options, p *config.Problems) *Inventory {
	l := newLoader(o.Paths, p)
	if o.CheckScript != nil {
		l.checkScript = o.CheckScript
	}
	l.inv.local, l.inv.localDefault = o.Local, o.ConnectsLocally
	l.placeholders = o.Placeholders
	l.inv.Files.UseVault(o.Vault)
	if l.inv.lookup = roster.LookupOf(o.Lookup); l.inv.lookup != nil {
		l.inv.outages = &l.inv.lookup.Outages
	}
	if len(o.Paths)+len(o.Sources) == 0 {
		p.Add(config.Pos{}, "", "no inventory is given: name it with -i inventory.yml")
	}
	for _, path := range o.Paths {
		l.addPath(path, 0)
	}
	l.sources = append(l.sources, o.Sources...)
	l.readSources(ctx, o.Listing)
	l.finishGroups()
	inv := l.inv
	inv.playbook, inv.dns.resolver = o.Playbook, o.Resolver
	inv.varsRoots = l.varsRoots(o.Paths, o.Playbook)
	l.groupVars(inv.varsRoots)
	inv.warnOfMergedClusters(p)
	hostFiles := l.hostVars(inv.varsRoots)
	l.readExtraVars(o.Extra)
	l.finishAll(hostFiles)
	inv.forgetReused()
	return inv
}

// Parse parses an inventory from text, without reading any file. Problems are reported as if the text were in the named
// file.
func Parse(name string, text []byte, p *config.Problems) *Inventory {
	l := newLoader([]string{name}, p)
	if root := l.inv.Files.Parse(name, text, p); root != nil {
		l.readRoot(root)
	} else {
		l.markBroken()
	}
	l.finishGroups()
	l.finishAll(nil)
	return l.inv
}
