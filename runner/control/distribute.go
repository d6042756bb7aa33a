package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// selectPlays returns the plays that the tags select. Each play's hosts are restricted to the allowed hosts.
func (p *Plan) selectPlays(allowed []string) []PlannedPlay {
	may := make(map[string]bool, len(allowed))
	for _, name := range allowed {
		may[name] = true
	}
	var plays []PlannedPlay
	builtIn := map[string][]string{} // hosts by pattern: the many built-in plays share a few patterns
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

// assignRoles records which roles and actions each host gets from the plays.
func (p *Plan) assignRoles(plays []PlannedPlay) {
	p.rolesOf, p.applies, p.signs = map[string][]string{}, map[string][]string{}, map[string]bool{}
	p.completes = map[string]bool{}
	for _, planned := range plays {
		p.checkGroups(planned)
		if planned = p.prunePlay(planned); planned.Play.Empty() {
			continue
		}
		play := planned.Play
		p.Plays = append(p.Plays, planned)
		for _, entry := range play.Roles {
			signs := entry.Action == "" || p.entryHasScope(entry, platform.MaySign)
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
	p.addEvacuators()
	p.addPoolerRoles()
	p.warnUngrouped()
	p.warnMissingOwners()
}

// addLocalhost adds the implicit localhost, which patterns can match although it is not in the inventory.
func (p *Plan) addLocalhost() {
	for _, name := range []string{"localhost", "127.0.0.1"} {
		if p.tasked[name] && !slices.Contains(p.Hosts, name) {
			p.Hosts = append(p.Hosts, name)
		}
	}
}

// prunePlay removes the roles and actions that no host of the play needs. It then removes the hosts that have nothing
// left to do.
func (p *Plan) prunePlay(planned PlannedPlay) PlannedPlay {
	wants := func(host string, entry playbooks.RoleEntry) bool {
		m := p.fleet.byName[host]
		role := p.fleet.extendedRole(m, entry.Role)
		return role == nil || runner.WantsAction(role, entry.Action, p.fleet.roleView(m, entry.Role))
	}
	planned.Play.Roles = slices.DeleteFunc(slices.Clone(planned.Play.Roles), func(entry playbooks.RoleEntry) bool {
		return p.isOptional(entry) &&
			!slices.ContainsFunc(planned.Hosts, func(host string) bool { return wants(host, entry) })
	})
	planned.Hosts = slices.DeleteFunc(planned.Hosts, func(host string) bool {
		return planned.Play.Tasks == nil &&
			!slices.ContainsFunc(planned.Play.Roles, func(entry playbooks.RoleEntry) bool { return wants(host, entry) })
	})
	return planned
}

func (p *Plan) isOptional(entry playbooks.RoleEntry) bool {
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
		if play.Hosts != "" { // an empty pattern was reported earlier
			p.options.Problems.Missing(play.HostsPos, "hosts", "%v", err)
		}
		return nil
	}
	return p.excludeUngrouped(play, slices.DeleteFunc(hostNames(hosts), func(name string) bool {
		// The implicit localhost is not in the group "all", and has no roles.
		implicit := tasks.Local(name) && !slices.Contains(p.options.Inventory.Hosts, p.options.Inventory.Host(name))
		if implicit && len(play.Roles) > 0 {
			p.options.Problems.Add(play.HostsPos, "hosts", "the inventory has no host %s, and roles run only on inventory hosts",
				name)
			return true
		}
		return !may[name] && (!implicit || p.options.Limit != "")
	}))
}

// allowedHosts returns the hosts that --limit and --local allow.
func (p *Plan) allowedHosts() []string {
	o := p.options
	pattern := o.Limit
	pattern = cmp.Or(pattern, "all")
	hosts, err := o.Inventory.Limit(pattern)
	if err != nil {
		o.Problems.Add(config.Pos{}, "--limit", "%v", err)
		return nil
	}
	if !o.Local {
		return slices.DeleteFunc(hostNames(hosts), func(name string) bool { return name == p.avoidedHost })
	}
	self, err := identifyLocalHost(o.Inventory, p.keys.Owner, o.As)
	if err != nil {
		o.Problems.Add(config.Pos{}, "--local", "%v", err)
		return nil
	}
	if !slices.Contains(hostNames(hosts), self) {
		return nil
	}
	return []string{self}
}

func hostNames(hosts []*inventory.Host) []string {
	list := make([]string, len(hosts))
	for i, host := range hosts {
		list[i] = host.Name
	}
	return list
}

// reportNoHosts reports why a run has no hosts.
func (p *Plan) reportNoHosts(allowed []string) {
	o := p.options
	switch {
	case len(o.Inventory.Hosts) == 0:
		o.Problems.Add(config.Pos{File: strings.Join(o.Inventory.Paths, ", ")}, "",
			"the inventory has no hosts: list them under the \"hosts\" key")
	case len(allowed) == 0 && o.Local:
		self, _ := identifyLocalHost(o.Inventory, p.keys.Owner, o.As)
		o.Problems.Add(config.Pos{}, "--limit", "this machine is host %s, but the pattern %q excludes it", self, o.Limit)
	case len(allowed) == 0:
		o.Problems.Add(config.Pos{}, "--limit", "no host matches the pattern %q", o.Limit)
	default:
		p.reportNoPlay(allowed)
	}
}

// reportNoPlay reports why no play matches the hosts of the run.
func (p *Plan) reportNoPlay(allowed []string) {
	o := p.options
	switch {
	case len(o.Playbook.Plays) == 0:
		o.Problems.Add(config.Pos{File: o.Playbook.Path}, "", "has nothing to run: the playbook's actions belong to roles "+
			"that the inventory does not use. Add an inventory section for one of those roles, or name the role in a playbook")
	case len(p.Plays) == 0 && len(o.Tags)+len(o.SkipTags) == 0 && len(o.Playbook.Plays[0].Roles) > 0:
		role := o.Playbook.Plays[0].Roles[0].Role
		o.Problems.Add(config.Pos{File: o.Playbook.Path}, "", "is for the role %s, but no host in the inventory uses that "+
			"role: `pgrun role %[1]s` shows how to configure the role", role)
	case len(p.ungroupedHosts) > 0:
		p.options.Problems.Add(config.Pos{}, p.hostFlag(), "%s", p.ungroupedMessage(p.ungroupedHosts, ""))
	case len(p.Plays) == 0:
		o.Problems.Add(config.Pos{}, "--tags",
			"the tags select no role of the playbook (run --list-tasks without the tags to see all roles)")
	case o.Limit != "":
		o.Problems.Add(config.Pos{}, "--limit", "no play matches the hosts of %q", o.Limit)
	case o.Local:
		o.Problems.Add(config.Pos{}, "--local", "no play matches this machine, which is host %s", allowed[0])
	default:
		play := p.Plays[0].Play
		o.Problems.Add(play.HostsPos, "hosts", "no play has any hosts: no inventory host matches the pattern %q", play.Hosts)
	}
}

// hostFlag returns the flag that selected the hosts, or "".
func (p *Plan) hostFlag() string {
	switch {
	case p.options.Limit != "":
		return "--limit"
	case p.options.Local:
		return "--local"
	}
	return ""
}

// excludeUngrouped limits a built-in play to the hosts in pgrun's groups. An inventory may contain unrelated hosts, and
// `hosts: all` must not apply the cluster's firewall rules to a web server.
func (p *Plan) excludeUngrouped(play playbooks.Play, hosts []string) []string {
	if !play.BuiltIn {
		return hosts
	}
	noted := make(map[string]bool, len(p.ungroupedHosts))
	for _, name := range p.ungroupedHosts {
		noted[name] = true
	}
	return slices.DeleteFunc(hosts, func(name string) bool {
		if p.isInKnownGroup(name) {
			return false
		}
		if !noted[name] {
			p.ungroupedHosts = append(p.ungroupedHosts, name)
		}
		return true
	})
}

func (p *Plan) isInKnownGroup(host string) bool {
	inv := p.options.Inventory
	return inv.InKnownGroup(inv.Host(host))
}

// warnUngrouped warns about hosts that are skipped because they are in none of pgrun's groups. It omits hosts for which
// a misspelled group name was already reported.
func (p *Plan) warnUngrouped() {
	inv := p.options.Inventory
	misnamed := map[string]bool{} // keyed by group list, which many hosts share
	hosts := slices.DeleteFunc(slices.Clone(p.ungroupedHosts), func(name string) bool {
		groups := strings.Join(inv.Host(name).Groups, ",")
		if _, known := misnamed[groups]; !known {
			misnamed[groups] = inv.Misnamed(inv.Host(name))
		}
		return len(p.rolesOf[name]) > 0 || misnamed[groups]
	})
	if len(hosts) > 0 && len(p.Hosts) > 0 {
		p.options.Problems.Warn(config.Pos{}, "", "%s", p.ungroupedMessage(hosts, ", so the run skips them"))
	}
}

// ungroupedMessage returns the message for hosts that are in none of the roles' groups.
func (p *Plan) ungroupedMessage(hosts []string, follows string) string {
	return fmt.Sprintf("none of pgrun's groups (%s) contains %s%s: add those hosts to one of the groups, or name them "+
		"in your own playbook",
		strings.Join(p.options.Inventory.KnownGroups(), ", "), joinFirstFew(hosts), follows)
}

// checkGroups reports a problem if a play applies a role to hosts outside the role's group.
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
				"the role %s runs only on hosts of the group %s, but the play includes %s: use `hosts: %s`, or add those hosts "+
					"to the group",
				entry.Role, role.Group, joinFirstFew(outside), role.Group)
		}
	}
}

// joinFirstFew joins the first five names.
func joinFirstFew(names []string) string {
	const maxNames = 5
	if len(names) <= maxNames {
		return strings.Join(names, ", ")
	}
	return strings.Join(names[:maxNames], ", ") + " and more"
}

// validateSecrets validates a role's settings with their secrets resolved. It works on a copy, which it returns, so
// that the settings shared between hosts never contain secrets.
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
	config.Decode(f.inventory.Files, clear, fresh, role, &config.Problems{}) // decoding problems were reported earlier
	validator.ValidateSecrets(f.roleView(m, role))
	return fresh
}
