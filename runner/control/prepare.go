package control

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks/plan"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/openssh"
	"github.com/pgrun/pgrun/internal/run/placement"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// Plan is a fully resolved run, built before any host is contacted.
type Plan struct {
	Plays []PlannedPlay
	Hosts []string // all hosts of the run, in inventory order

	options        Options
	keys           placement.Keys
	fleet          *fleet
	within         *Plan    // for the plan of a diagnosis: the plan of its run
	allowed        []string // the hosts that --limit and --local allow
	setups         map[string]wire.Setup
	connections    map[string]inventory.Connection
	signers        map[string]*signer
	scopes         map[runner.Step]runner.Scope
	given          map[string]string // -e variables for actions
	owner          string            // the same for all hosts, whose entries in journald it joins
	pendingConsent string            // the consent variable that the operator must still give; "": none
	removedHost    string            // the host that this run removes from the cluster; "": none
	avoidedHost    string            // a host that the run does not contact
	survivor       string            // the cluster or site that this run fails over to; "": none
	source         string            // the cluster that this run only reads; "": none
	ungroupedHosts []string          // hosts that built-in plays skip because no role uses their groups

	bundles   bundles
	overrides revisionOverrides

	planner     *plan.Planner // nil without tasks
	assignments map[assignmentKey]*plan.Assignment
	tasked      map[string]bool // hosts that have tasks

	completes map[string]bool // hosts that have runner.ActionComplete

	rolesOf map[string][]string // by host: the roles that the plays use
	applies map[string][]string // by host: the roles that are applied, not just used for an action
	signs   map[string]bool     // hosts that may need certificates

	monitoring map[string]bool // hosts on which the run may change exporters or collectors
	invited    []string        // monitor hosts that take part only because they monitor other clusters
}

// PlannedPlay is a play after tags and --limit have been applied.
type PlannedPlay struct {
	Play  playbooks.Play
	Hosts []string

	isIdle bool // a rolling play that was just found to have nothing due
}

// Cluster returns the name of a host's cluster.
func (p *Plan) Cluster(host string) string {
	if m := p.fleet.byName[host]; m != nil {
		return m.cluster
	}
	return "" // an event of the run itself has no host
}

// Peers returns all hosts of a cluster, including those that --limit excludes.
func (p *Plan) Peers(cluster string) []runner.Peer {
	return slices.Clone(p.fleet.clusters[cluster][""])
}

// IsAllowed reports whether --limit and --local allow a host, even if no play has work for it.
func (p *Plan) IsAllowed(host string) bool { return slices.Contains(p.allowed, host) }

// Prepare builds the plan and validates the inventory and the playbook. The error lists the problems collected in
// o.Problems.
func Prepare(ctx context.Context, o Options) (*Plan, error) {
	o.Playbook = expandPlaybook(o)
	p := &Plan{options: o, setups: map[string]wire.Setup{}, connections: map[string]inventory.Connection{},
		signers: map[string]*signer{}, scopes: collectScopes(o), keys: placement.FindKeys(o.Registry)}
	p.collectVariables()
	o.Inventory.Groups, o.Inventory.Sections = o.Registry.Groups(), o.Registry.Names()
	if play, makesBundle := findBundlePlay(o.Playbook); makesBundle {
		return p, p.prepareBundle(ctx, play)
	}
	allowed := p.withoutSource(p.allowedHosts())
	p.allowed = allowed
	plays := p.selectPlays(allowed)
	p.inviteWatchers(plays, allowed)
	p.findMonitoring(plays)
	p.planTasks(ctx, plays)
	checkTags(o)
	p.fleet = p.buildFleet(plays)
	if p.fleet == nil {
		return nil, o.Problems.Err()
	}
	if o.Unlisted {
		return p, o.Problems.Err()
	}
	p.setWatchedClusters(plays)
	p.describeSource()
	p.assignRoles(plays)
	p.validate()
	if err := o.Problems.Err(); err != nil {
		return nil, err
	}
	if len(p.Hosts) == 0 {
		p.reportNoHosts(allowed)
		return nil, o.Problems.Err()
	}
	if o.ListOnly {
		return p, nil
	}
	for _, name := range p.Hosts {
		p.buildSetup(ctx, p.fleet.byName[name])
	}
	p.attachBundles()
	p.checkSharedSecrets(ctx)
	p.checkReplicatedSecrets(ctx)
	p.resolveSourceLogins(ctx)
	return p, o.Problems.Err()
}

// validate collects the problems that are known without a secret or a host.
func (p *Plan) validate() {
	p.validateSections()
	if len(p.applies) > 0 && p.options.Problems.Err() == nil { // only such a run can build a cluster with new defaults
		p.fleet.checkSharedCA(func(peer runner.Peer) runner.Peer { return peer })
	}
	p.validateMonitored()
	p.warnAboutWatchers()
	if p.validateVariables() {
		p.validateOneCluster()
	}
	p.validateActions()
	p.validatePartners()
	p.validateLostRegions()
	p.checkConnections()
	p.validateReboots()
}

// buildFleet resolves the inventory's hosts and their role settings. If the plays have only tasks, it skips the role
// settings, so that any Ansible inventory works.
func (p *Plan) buildFleet(plays []PlannedPlay) *fleet {
	o := p.options
	withRoles := slices.DeleteFunc(slices.Clone(plays), func(planned PlannedPlay) bool {
		return len(planned.Play.Roles) == 0
	})
	f := &fleet{inventory: o.Inventory, keys: p.keys, problems: o.Problems, byName: map[string]*member{}}
	if len(withRoles) > 0 || len(plays) == 0 {
		f = resolveFleet(o.Inventory, o.Registry, append(p.involvedHosts(withRoles), p.monitoredHosts()...),
			o.Problems)
	} else {
		o.Inventory.Involve(nil, o.Problems)
	}
	for name := range p.tasked {
		if f != nil && f.byName[name] == nil {
			f.byName[name] = &member{host: o.Inventory.Host(name), problems: o.Problems, isolated: true}
		}
	}
	return f
}

// validateSections validates every inventory section that is sent to a host, even if the section's role does not run
// there.
func (p *Plan) validateSections() {
	for _, name := range p.Hosts {
		if p.fleet.shouldGiveUp() {
			return
		}
		m := p.fleet.byName[name]
		// A missing address or a partly read inventory would cause mostly follow-up errors.
		if p.fleet.missingAddress[m.cluster] || p.options.Inventory.Broken() {
			continue
		}
		for _, role := range p.sectionsFor(m) {
			if section, ok := m.roles[role]; ok {
				v := p.fleet.roleView(m, role)
				section.Validate(v)
				platform.CheckPorts(v, role)
			}
		}
	}
}

// checkConnections asks the transport to validate the connection settings of every host in the run. A problem in a
// variable is reported where the variable is set, once for all hosts that share it.
func (p *Plan) checkConnections() {
	o := p.options
	v, ok := o.Transport.(Validator)
	if !ok || o.Local {
		return
	}
	var reported config.Problems // discarded: already reported with the inventory's problems
	for _, name := range p.Hosts {
		host := p.fleet.byName[name].host
		err := v.Validate(o.Inventory.Connection(host, &reported), name)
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

// buildSetup builds the setup message for a host's worker. It reads only the secrets in the settings that the host
// receives.
func (p *Plan) buildSetup(ctx context.Context, m *member) {
	o := p.options
	who, playbook := currentOperator(), filepath.Base(o.Playbook.Path)
	p.owner = cmp.Or(p.owner, lockOwner(who, playbook))
	setup := wire.Setup{
		Host: m.host.Name, Cluster: m.cluster, Owner: p.owner, User: who, Playbook: playbook, Watch: m.watch,
		Sections: map[string]string{}, Applies: p.applies[m.host.Name], Check: o.Check, Shows: o.Shows, Wait: o.Local,
		Patience: o.Patience, Given: p.given, LeftOut: p.excludedPeers(m),
		Tagged: len(o.Tags)+len(o.SkipTags) > 0, WithoutOwner: m.peer.Guest() && len(p.applies[m.peer.GuestOf]) == 0,
		TasksOnly: len(p.rolesOf[m.host.Name]) == 0,
		Completes: p.completes[m.host.Name], NoRestart: o.NoRestart, Unattended: o.Unattended,
		Timer: p.chooseTimerRule(m.host),
	}
	setup.Standstill, _ = time.ParseDuration(os.Getenv(gauge.TestVariable)) // only tests set it
	for _, role := range p.sectionsFor(m) {
		section := m.host.Section(role)
		secretSettings := revision.ListSecretSettings(o.Inventory.Files, role, section)
		setup.SecretSettings = append(setup.SecretSettings, secretSettings...)
		if sent := p.sentSection(m.host.Name, role); section == nil || sent != "" {
			setup.Sections[role] = sent
			continue
		}
		if !p.signs[m.host.Name] { // a switchover, for example, does not need the CA key
			section = stripControllerKeys(m.roles[role], section)
		}
		clear, err := p.resolveSecrets(ctx, m, role, section)
		if err == nil {
			setup.Sections[role], err = config.Encode(stripControllerKeys(m.roles[role], clear))
		}
		o.Problems.Absorb(err)
		if err == nil {
			p.addSigner(m, role, p.fleet.validateSecrets(m, role, clear))
		}
	}
	if !fitsInFrame(&setup) {
		o.Problems.Add(m.host.Pos(), "", "the role settings of host %s exceed 1 MiB in total, which is the limit "+
			"for one host",
			m.host.Name)
	}
	connection, err := o.Inventory.ResolveConnection(ctx, m.host)
	o.Problems.Absorb(err)
	setup.Unlocked = setup.TasksOnly && connection.Local // several local hosts share one machine
	p.setups[m.host.Name] = setup
	if connection.User == "" {
		connection.User = p.remoteUser(m.host.Name)
	}
	p.connections[m.host.Name] = connection
}

// sentSection returns the section that a host already has when its run comes to the diagnosis, or "".
func (p *Plan) sentSection(host, role string) string {
	if p.within == nil {
		return ""
	}
	if _, isListed := p.within.listUsedSecrets(); isListed {
		return "" // the section may have a withheld secret, which fails whoever reads it
	}
	return p.within.setups[host].Sections[role]
}

// remoteUser returns the remote_user of a host's plays, or "".
func (p *Plan) remoteUser(host string) (user string) {
	for _, planned := range p.Plays {
		named := planned.Play.RemoteUser
		if named == "" || !slices.Contains(planned.Hosts, host) {
			continue
		}
		if user != "" && user != named {
			p.options.Problems.Add(planned.Play.Pos, "remote_user", "pgrun logs in to %s only once, so all plays need "+
				"the same user; an earlier play uses %s: use become_user, or split the playbook in two", host, user)
		}
		user = named
	}
	return user
}

// sectionsFor returns the names of the inventory sections that are sent to a host:
//
//   - the sections of the host's roles, and any others that those roles read
//   - the cluster section
//   - the sections of the roles that store the maintenance lock and the procedure state
func (p *Plan) sectionsFor(m *member) []string {
	if len(p.rolesOf[m.host.Name]) == 0 {
		return nil
	}
	var list []string
	add := func(role string) {
		list = lists.AppendNew(list, role)
	}
	for _, role := range p.rolesOf[m.host.Name] {
		add(role)
	}
	needsAll := p.hasScope(platform.Lifecycle) || m.host.Name == p.removedHost
	for _, entry := range p.options.Registry {
		if needsAll && entry.On(m.peer) {
			add(entry.Name)
		}
		_, journal := m.roles[entry.Name].(platform.JournalKeeper)
		if _, turn := m.roles[entry.Name].(platform.TurnKeeper); turn || journal || entry.Name == p.keys.Cluster.Role {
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

// Preview returns a check-mode copy of the plan. The copy omits tasks, because a task with `check_mode: false` would
// run both in the preview and in the real run.
func (p *Plan) Preview() *Plan {
	preview := *p
	preview.options.Check = true
	preview.Plays = slices.Clone(p.Plays)
	for i := range preview.Plays {
		preview.Plays[i].Play.Tasks = nil
	}
	preview.setups = map[string]wire.Setup{}
	for host, setup := range p.setups {
		setup.Check = true
		preview.setups[host] = setup
	}
	return &preview
}
