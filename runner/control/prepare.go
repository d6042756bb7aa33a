package control

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks/plan"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/ssh/openssh"
	"github.com/pgrun/pgrun/runner/wire"
)

// Plan is a run that has been thought through, before any host is contacted.
type Plan struct {
	Plays []PlannedPlay
	Hosts []string // all of the run, in the inventory's order

	options  Options
	fleet    *fleet
	setups   map[string]wire.Setup
	links    map[string]inventory.Connection
	signers  map[string]*signer
	given    map[string]string // variables of -e, for actions
	unagreed string            // the variable by which the operator has yet to consent; "": none
	departs  string            // the host that leaves the cluster by this run; "": none
	survivor string            // the cluster or site that takes over by this run; "": none
	outside  []string          // hosts that built-in plays leave out, since no role knows their groups

	planner     *plan.Planner // nil without tasks
	assignments map[assigned]*plan.Assignment
	tasked      map[string]bool // hosts that have tasks

	completes map[string]bool // hosts that have runner.ActionComplete

	rolesOf map[string][]string // that the plays have for a host of the run
	applies map[string][]string // those of them that are applied, not only asked for an action
	signs   map[string]bool     // hosts that may need certificates

	monitoring map[string]bool // hosts on which the run may change what gives or collects metrics
	invited    []string        // monitor hosts that take part only for the other clusters that they watch
}

// PlannedPlay is a play with what tags and limit left of it.
type PlannedPlay struct {
	Play  playbooks.Play
	Hosts []string
}

// Cluster returns the name of a host's cluster.
func (p *Plan) Cluster(host string) string { return p.fleet.byName[host].cluster }

// Prepare finds every problem of the inventory and playbook. Its error is that
// of Options.Problems.
func Prepare(ctx context.Context, o Options) (*Plan, error) {
	o.Playbook = expand(o)
	p := &Plan{options: o, setups: map[string]wire.Setup{}, links: map[string]inventory.Connection{}, signers: map[string]*signer{}}
	p.takeGiven()
	o.Inventory.Groups, o.Inventory.Sections = o.Registry.Groups(), o.Registry.Names()
	allowed := p.allowed()
	plays := p.choose(allowed)
	p.inviteWatchers(plays, allowed)
	p.findMonitoring(plays)
	p.planTasks(ctx, plays)
	checkTags(o)
	p.fleet = p.resolve(plays)
	if p.fleet == nil {
		return nil, o.Problems.Err()
	}
	if o.Unlisted {
		return p, o.Problems.Err()
	}
	p.tellWatched(plays)
	p.distribute(plays)
	p.validate()
	p.validateDescribed()
	p.tellOfWatchers()
	if p.validateGiven() {
		p.validateSingle()
	}
	p.validateActions()
	p.validatePartners()
	p.checkConnections()
	if err := o.Problems.Err(); err != nil {
		return nil, err
	}
	if len(p.Hosts) == 0 {
		p.nobody(allowed)
		return nil, o.Problems.Err()
	}
	if o.ListOnly {
		return p, nil
	}
	for _, name := range p.Hosts {
		p.setup(ctx, p.fleet.byName[name])
	}
	p.comparePasswords(ctx)
	p.compareReplicated(ctx)
	return p, o.Problems.Err()
}

// resolve returns the fleet. For tasks alone no section is read, since the inventory need not be one for roles.
func (p *Plan) resolve(plays []PlannedPlay) *fleet {
	o := p.options
	withRoles := slices.DeleteFunc(slices.Clone(plays), func(planned PlannedPlay) bool {
		return len(planned.Play.Roles) == 0
	})
	f := &fleet{inventory: o.Inventory, problems: o.Problems, byName: map[string]*member{}}
	if len(withRoles) > 0 || len(plays) == 0 {
		f = resolve(o.Inventory, o.Registry, append(involved(o.Inventory, withRoles), p.described()...), o.Problems)
	} else {
		o.Inventory.Involve(nil, o.Problems)
	}
	for name := range p.tasked {
		if f != nil && f.byName[name] == nil {
			f.byName[name] = &member{host: o.Inventory.Host(name), problems: o.Problems, apart: true}
		}
	}
	return f
}

// validate asks the role of every section that a host gets: also of those that
// others only read, and of the one that names the cluster, for that stands in
// paths. In a cluster with a host that has no address most of what roles say
// would follow from that, and so in an inventory of which parts were not read.
func (p *Plan) validate() {
	for _, name := range p.Hosts {
		if p.fleet.givesUp() {
			return
		}
		m := p.fleet.byName[name]
		if p.fleet.lost[m.cluster] || p.options.Inventory.Broken() {
			continue
		}
		for _, role := range p.sectionsFor(m) {
			if section, ok := m.roles[role]; ok {
				v := p.fleet.view(m, role)
				section.Validate(v)
				runner.CheckPorts(v, role)
			}
		}
	}
}

// checkConnections asks the transport about every host of the run. A problem
// of a variable is at the variable, and told once for all hosts that share it.
func (p *Plan) checkConnections() {
	o := p.options
	v, ok := o.Transport.(Validator)
	if !ok || o.Local {
		return
	}
	var told config.Problems // with the inventory's
	for _, name := range p.Hosts {
		host := p.fleet.byName[name].host
		err := v.Validate(o.Inventory.Connection(host, &told), name)
		var variable *openssh.VariableError
		switch {
		case errors.As(err, &variable):
			pos, written := o.Inventory.WhereSet(host, variable.Variable)
			o.Problems.Add(pos, written, "%v", variable.Err)
		case err != nil:
			o.Problems.Add(host.Pos(), "", "%v", err)
		}
	}
}

// setup makes what is sent to a host; secrets are read here, once, and only
// those of sections that leave.
func (p *Plan) setup(ctx context.Context, m *member) {
	o := p.options
	who, playbook := operator(), filepath.Base(o.Playbook.Path)
	setup := wire.Setup{
		Host: m.host.Name, Cluster: m.cluster, Owner: owner(who, playbook), User: who, Playbook: playbook, Watch: m.watch,
		Sections: map[string]string{}, Applies: p.applies[m.host.Name], Check: o.Check, Shows: o.Shows, Wait: o.Local, Patience: o.Patience, Given: p.given, LeftOut: p.leftOut(m),
		Tagged: len(o.Tags)+len(o.SkipTags) > 0, WithoutOwner: m.peer.Guest() && len(p.applies[m.peer.GuestOf]) == 0,
		TasksOnly: len(p.rolesOf[m.host.Name]) == 0,
		Completes: p.completes[m.host.Name], NoRestart: o.NoRestart, Unattended: o.Unattended,
	}
	resolves := o.Inventory.Files.Resolve
	if o.Shows { // whoever looks may not have the secrets
		resolves = o.Inventory.Files.ResolveTexts
	}
	for _, role := range p.sectionsFor(m) {
		section := m.host.Section(role)
		if section == nil {
			setup.Sections[role] = ""
			continue
		}
		if !p.signs[m.host.Name] { // a switchover needs no authority
			section = leaving(m.roles[role], section)
		}
		clear, err := resolves(ctx, section, role)
		if err == nil {
			setup.Sections[role], err = config.Encode(leaving(m.roles[role], clear))
		}
		o.Problems.Absorb(err)
		if err == nil {
			p.takeSigner(m, role, p.fleet.validateSecrets(m, role, clear))
		}
	}
	if !fits(&setup) {
		o.Problems.Add(m.host.Pos(), "", "the sections of %s are larger than 1 MiB together, which is the limit for one host", m.host.Name)
	}
	connection, err := o.Inventory.ResolveConnection(ctx, m.host)
	o.Problems.Absorb(err)
	setup.Unlocked = setup.TasksOnly && connection.Local // several such hosts are one machine
	p.setups[m.host.Name] = setup
	if connection.User == "" {
		connection.User = p.remoteUser(m.host.Name)
	}
	p.links[m.host.Name] = connection
}

// remoteUser returns the remote_user of a host's plays, or "".
func (p *Plan) remoteUser(host string) (user string) {
	for _, planned := range p.Plays {
		named := planned.Play.RemoteUser
		if named == "" || !slices.Contains(planned.Hosts, host) {
			continue
		}
		if user != "" && user != named {
			p.options.Problems.Add(planned.Play.Pos, "remote_user", "pgrun logs in to %s once, and an earlier play "+
				"has the user %s: write become_user, or make two playbooks", host, user)
		}
		user = named
	}
	return user
}

// sectionsFor names the sections that a host gets: of its roles, of what they
// read, of the one that names the cluster, and of those that keep its turn and its journal.
func (p *Plan) sectionsFor(m *member) []string {
	if len(p.rolesOf[m.host.Name]) == 0 {
		return nil
	}
	var list []string
	add := func(role string) {
		if !slices.Contains(list, role) {
			list = append(list, role)
		}
	}
	for _, role := range p.rolesOf[m.host.Name] {
		add(role)
	}
	for _, entry := range p.options.Registry {
		_, journal := m.roles[entry.Name].(runner.JournalKeeper)
		if _, turn := m.roles[entry.Name].(runner.TurnKeeper); turn || journal || entry.Name == clusterRole {
			add(entry.Name)
		}
	}
	for _, role := range slices.Clone(list) {
		entry, _ := p.options.Registry.Find(role)
		for _, other := range entry.Reads {
			add(other)
		}
	}
	return list
}
