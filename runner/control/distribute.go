package control

import (
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// choose finds the hosts of each play among those that the run may touch.
func (p *Plan) choose(allowed []string) []PlannedPlay {
	may := make(map[string]bool, len(allowed))
	for _, name := range allowed {
		may[name] = true
	}
	var plays []PlannedPlay
	builtIn := map[string][]string{} // hosts by pattern: the many built-in plays have few
	for _, play := range p.options.Playbook.Plays {
		if play = play.Select(p.options.Tags, p.options.SkipTags); play.Empty() {
			continue
		}
		hosts, known := builtIn[play.Hosts]
		if !known || !play.BuiltIn {
			hosts = p.hostsOf(play, may)
		}
		if play.BuiltIn && len(hosts) > 0 {
			builtIn[play.Hosts] = hosts
		}
		plays = append(plays, PlannedPlay{Play: play, Hosts: slices.Clone(hosts)})
	}
	return plays
}

// distribute gives the hosts what the plays have for them.
func (p *Plan) distribute(plays []PlannedPlay) {
	p.rolesOf, p.applies, p.signs = map[string][]string{}, map[string][]string{}, map[string]bool{}
	p.completes = map[string]bool{}
	for _, planned := range plays {
		p.checkGroups(planned)
		if planned = p.wanted(planned); planned.Play.Empty() {
			continue
		}
		play := planned.Play
		p.Plays = append(p.Plays, planned)
		for _, entry := range play.Roles {
			signs := entry.Action == "" || p.demands(entry, runner.MaySign)
			for _, host := range planned.Hosts {
				p.rolesOf[host] = append(p.rolesOf[host], entry.Role)
				if entry.Action == "" {
					p.applies[host] = append(p.applies[host], entry.Role)
				}
				if entry.Action == runner.ActionComplete {
					p.completes[host] = true
				}
				p.signs[host] = p.signs[host] || signs
			}
		}
	}
	for _, host := range p.options.Inventory.Hosts {
		if len(p.rolesOf[host.Name]) > 0 || p.tasked[host.Name] {
			p.Hosts = append(p.Hosts, host.Name)
		}
	}
	p.addLocalhost()
	p.addHolders()
	p.tellOutside()
	p.tellOwners()
}

// addLocalhost adds the host that patterns have although the inventory does not.
func (p *Plan) addLocalhost() {
	for _, name := range []string{"localhost", "127.0.0.1"} {
		if p.tasked[name] && !slices.Contains(p.Hosts, name) {
			p.Hosts = append(p.Hosts, name)
		}
	}
}

// wanted returns a play without the roles and actions that none of its hosts wants, and
// without the hosts that want none of them.
func (p *Plan) wanted(planned PlannedPlay) PlannedPlay {
	wants := func(host string, entry playbooks.RoleEntry) bool {
		m := p.fleet.byName[host]
		role, known := m.roles[entry.Role]
		return !known || runner.WantsAction(role, entry.Action, p.fleet.view(m, entry.Role))
	}
	planned.Play.Roles = slices.DeleteFunc(slices.Clone(planned.Play.Roles), func(entry playbooks.RoleEntry) bool {
		return p.optional(entry) && !slices.ContainsFunc(planned.Hosts, func(host string) bool { return wants(host, entry) })
	})
	planned.Hosts = slices.DeleteFunc(planned.Hosts, func(host string) bool {
		return planned.Play.Tasks == nil &&
			!slices.ContainsFunc(planned.Play.Roles, func(entry playbooks.RoleEntry) bool { return wants(host, entry) })
	})
	return planned
}

func (p *Plan) optional(entry playbooks.RoleEntry) bool {
	role, known := p.options.Registry.Find(entry.Role)
	if !known {
		return false
	}
	_, is := role.New().(runner.Optional)
	action, _ := findAction(p.options.Registry, entry)
	return is || action.Wanted != nil
}

func (p *Plan) hostsOf(play playbooks.Play, may map[string]bool) []string {
	hosts, err := p.options.Inventory.Match(play.Hosts)
	if err != nil {
		if play.Hosts != "" { // else it was told
			p.options.Problems.Missing(play.HostsPos, "hosts", "%v", err)
		}
		return nil
	}
	return p.inside(play, slices.DeleteFunc(names(hosts), func(name string) bool {
		// The implicit localhost is not in all, and has no roles.
		implicit := tasks.Local(name) && !slices.Contains(p.options.Inventory.Hosts, p.options.Inventory.Host(name))
		if implicit && len(play.Roles) > 0 {
			p.options.Problems.Add(play.HostsPos, "hosts", "the inventory has no host %s, which roles need", name)
			return true
		}
		return !may[name] && (!implicit || p.options.Limit != "")
	}))
}

// allowed are the hosts that the run may touch at all.
func (p *Plan) allowed() []string {
	o := p.options
	pattern := o.Limit
	if pattern == "" {
		pattern = "all"
	}
	hosts, err := o.Inventory.Limit(pattern)
	if err != nil {
		o.Problems.Add(config.Pos{}, "--limit", "%v", err)
		return nil
	}
	if !o.Local {
		return names(hosts)
	}
	self, err := identify(o.Inventory, o.As)
	if err != nil {
		o.Problems.Add(config.Pos{}, "--local", "%v", err)
		return nil
	}
	if !slices.Contains(names(hosts), self) {
		return nil
	}
	return []string{self}
}

func names(hosts []*inventory.Host) []string {
	list := make([]string, len(hosts))
	for i, host := range hosts {
		list[i] = host.Name
	}
	return list
}

// nobody reports why a run has no hosts.
func (p *Plan) nobody(allowed []string) {
	o := p.options
	switch {
	case len(o.Inventory.Hosts) == 0:
		o.Problems.Add(config.Pos{File: strings.Join(o.Inventory.Paths, ", ")}, "",
			"the inventory has no hosts: write them below the key hosts")
	case len(allowed) == 0 && o.Local:
		self, _ := identify(o.Inventory, o.As)
		o.Problems.Add(config.Pos{}, "--limit", "this machine is %s, which %q leaves out", self, o.Limit)
	case len(allowed) == 0:
		o.Problems.Add(config.Pos{}, "--limit", "no host matches the pattern %q", o.Limit)
	default:
		p.noPlay(allowed)
	}
}

// noPlay reports why no play is for the hosts that a run has.
func (p *Plan) noPlay(allowed []string) {
	o := p.options
	switch {
	case len(o.Playbook.Plays) == 0:
		o.Problems.Add(config.Pos{File: o.Playbook.Path}, "", "has nothing to run: its actions are those of roles "+
			"with neither a group nor a section; give such a role a section in the inventory, or name it in a playbook")
	case len(p.Plays) == 0 && len(o.Tags)+len(o.SkipTags) == 0 && len(o.Playbook.Plays[0].Roles) > 0:
		role := o.Playbook.Plays[0].Roles[0].Role
		o.Problems.Add(config.Pos{File: o.Playbook.Path}, "", "is for the role %s, and no host of the inventory has any "+
			"use for that: `pgrun role %[1]s` says what it needs", role)
	case len(p.outside) > 0:
		p.options.Problems.Add(config.Pos{}, p.flag(), "%s", p.ungrouped(p.outside, ""))
	case len(p.Plays) == 0:
		o.Problems.Add(config.Pos{}, "--tags",
			"the tags select no role of the playbook (--list-tasks without them shows all)")
	case o.Limit != "":
		o.Problems.Add(config.Pos{}, "--limit", "no play is for the hosts of %q", o.Limit)
	case o.Local:
		o.Problems.Add(config.Pos{}, "--local", "this machine is %s, and no play is for it", allowed[0])
	default:
		play := p.Plays[0].Play
		o.Problems.Add(play.HostsPos, "hosts", "no play has any hosts: the inventory has none in %q", play.Hosts)
	}
}

// flag is the one that chose the hosts, or "".
func (p *Plan) flag() string {
	switch {
	case p.options.Limit != "":
		return "--limit"
	case p.options.Local:
		return "--local"
	}
	return ""
}

// inside returns the hosts of a play without those that are in none of the groups that
// roles know, if the play is a built-in one. An inventory may have hosts of other kinds, and
// `hosts: all` does not mean them there: a web server would get the cluster's firewall.
func (p *Plan) inside(play playbooks.Play, hosts []string) []string {
	if !play.BuiltIn {
		return hosts
	}
	noted := make(map[string]bool, len(p.outside))
	for _, name := range p.outside {
		noted[name] = true
	}
	return slices.DeleteFunc(hosts, func(name string) bool {
		if p.grouped(name) {
			return false
		}
		if !noted[name] {
			p.outside = append(p.outside, name)
		}
		return true
	})
}

func (p *Plan) grouped(host string) bool {
	inv := p.options.Inventory
	return inv.InKnownGroup(inv.Host(host))
}

// tellOutside warns of hosts that the run leaves out, unless a message about the name of
// their group has said so.
func (p *Plan) tellOutside() {
	inv := p.options.Inventory
	misnamed := map[string]bool{} // by a host's groups, which many hosts share
	hosts := slices.DeleteFunc(slices.Clone(p.outside), func(name string) bool {
		groups := strings.Join(inv.Host(name).Groups, ",")
		if _, known := misnamed[groups]; !known {
			misnamed[groups] = inv.Misnamed(inv.Host(name))
		}
		return len(p.rolesOf[name]) > 0 || misnamed[groups]
	})
	if len(hosts) > 0 && len(p.Hosts) > 0 {
		p.options.Problems.Warn(config.Pos{}, "", "%s", p.ungrouped(hosts, ", so the run leaves them out"))
	}
}

// ungrouped says that hosts are in no group of the roles, what follows, and what to do.
func (p *Plan) ungrouped(hosts []string, follows string) string {
	return fmt.Sprintf("no group that pgrun sets up (%s) has %s%s: put them into one, or name them in a playbook of "+
		"your own",
		strings.Join(p.options.Inventory.KnownGroups(), ", "), some(hosts), follows)
}

// checkGroups reports roles of a play that have no place on its hosts: they
// would do nothing there, or what nobody means.
func (p *Plan) checkGroups(planned PlannedPlay) {
	for _, entry := range planned.Play.Roles {
		role, known := p.options.Registry.Find(entry.Role)
		if !known || role.Group == "" {
			continue
		}
		outside := slices.DeleteFunc(slices.Clone(planned.Hosts), func(name string) bool {
			return p.fleet.byName[name].peer.In(role.Group)
		})
		if len(outside) > 0 {
			p.options.Problems.Add(entry.Pos, planned.Play.Name,
				"the role %s runs on hosts of the group %s only, and the play has %s: write hosts: %s, or put them into the group",
				entry.Role, role.Group, some(outside), role.Group)
		}
	}
}

// some names a few of many.
func some(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:most], ", ") + " and more"
}

// validateSecrets asks a role about its section with all secrets known, and returns
// that role. The section that others see stays without them.
func (f *fleet) validateSecrets(m *member, role string, clear *yaml.Node) runner.Role {
	entry, ok := f.registry.Find(role)
	if !ok {
		return nil
	}
	fresh := entry.New()
	validator, ok := fresh.(runner.SecretValidator)
	if !ok {
		return nil
	}
	config.Decode(f.inventory.Files, clear, fresh, role, &config.Problems{}) // they are known by now
	validator.ValidateSecrets(f.view(m, role))
	return fresh
}
