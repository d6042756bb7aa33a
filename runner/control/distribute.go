package control

import (
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/tasks"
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
