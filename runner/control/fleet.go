package control

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/placement"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// fleet is every host of the inventory with its decoded sections.
type fleet struct {
	inventory      *inventory.Inventory
	registry       runner.Registry
	keys           placement.Keys
	problems       *config.Problems
	members        []*member
	byName         map[string]*member
	clusters       map[string]runner.Peers
	memos          map[string]*runner.Memo // by cluster; reset whenever the peers are regrouped
	missingAddress map[string]bool         // clusters with a host that has no address
	sections       map[sectionKey]runner.Role
	lastRoles      map[string]runner.Role // of the host that was decoded last
	watchers       map[string]string      // by cluster: the other cluster that monitors it
	partners       map[string]string      // by cluster: its standby or source cluster
}

// sectionKey identifies a role's YAML section (nil if absent). Hosts with the same section share the decoded role.
type sectionKey struct {
	role    string
	section *yaml.Node
}

// member is a host as the roles of its cluster see it.
type member struct {
	host     *inventory.Host
	cluster  string
	peer     runner.Peer
	roles    map[string]runner.Role
	problems *config.Problems // this host's problems; discarded if the host is not involved
	isolated bool             // not listed among the peers of its cluster
	watch    runner.Watch
}

// resolveFleet builds the model of all hosts: their decoded role settings, published data and resources. It reports
// inventory problems only for the hosts listed in involved, and returns nil if there are too many problems.
func resolveFleet(inv *inventory.Inventory, registry runner.Registry, involved []*inventory.Host,
	problems *config.Problems) *fleet {
	f := &fleet{
		inventory: inv, registry: registry, keys: placement.FindKeys(registry), problems: problems,
		byName: map[string]*member{}, missingAddress: map[string]bool{}, sections: map[sectionKey]runner.Role{},
	}
	inv.Involve(involved, problems)
	inv.SectionKeys = map[string][]string{}
	for _, entry := range registry {
		inv.SectionKeys[entry.Name] = listKeys(reflect.TypeOf(entry.New()))
	}
	inv.CheckKeys(registry.Names(), problems)
	inv.CheckMisplaced(registry.Names(), problems)
	f.decodeUnused()
	if !f.decodeAll() {
		return nil
	}
	f.groupPeers()
	f.setWatchers()
	f.partners = f.keys.FindPartners(inv)
	f.setPartners()
	f.collectClaims()
	f.mergeGuestClaims()
	f.groupPeers() // again, now that peers have what their roles publish
	f.setPartners()
	f.checkPartners()
	f.checkSharedCA(runner.Peer.AsBefore)
	f.checkWatchers()
	f.warnUnmonitored()
	return f
}

// listKeys returns the keys that the inventory can set in a role's struct.
func listKeys(role reflect.Type) (keys []string) {
	if role.Kind() == reflect.Pointer {
		role = role.Elem()
	}
	if role.Kind() != reflect.Struct {
		return nil
	}
	for field := range role.Fields() {
		switch name, options, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
		case !field.IsExported() || name == "-":
		case strings.Contains(options, "inline"):
			keys = append(keys, listKeys(field.Type)...)
		default:
			keys = append(keys, cmp.Or(name, strings.ToLower(field.Name)))
		}
	}
	return keys
}

// collectClaims records the data that each host publishes and the resources, such as ports, that it uses.
func (f *fleet) collectClaims() {
	var before runner.Peer
	for _, m := range f.members {
		m.peer = f.registry.Tell(m.peer, m.roles, func(role string) *runner.View { return f.roleView(m, role) })
		shareMemory(&m.peer, before)
		before = m.peer
	}
	f.memos = map[string]*runner.Memo{} // what they hold may depend on the defaults
	for name := range f.clusters {
		f.memos[name] = &runner.Memo{}
	}
	for _, m := range f.members {
		former := *m
		if former.roles = platform.WithFormerDefaults(m.roles); former.roles != nil {
			peer := f.registry.Tell(m.peer, former.roles, func(role string) *runner.View { return f.roleView(&former, role) })
			m.peer.Before = &runner.Former{Told: peer.Told, Claims: peer.Claims}
		}
	}
}

// shareMemory saves memory by deduplicating two peers: p reuses any published data and Claims of other that equal its
// own.
func shareMemory(p *runner.Peer, other runner.Peer) {
	if reflect.DeepEqual(p.Told, other.Told) && reflect.DeepEqual(p.Claims, other.Claims) {
		p.Told, p.Claims = other.Told, slices.Clip(other.Claims)
		return
	}
	for i := range min(len(p.Claims), len(other.Claims)) {
		if objects := other.Claims[i].Objects; len(objects) > 0 && slices.Equal(p.Claims[i].Objects, objects) {
			p.Claims[i].Objects = slices.Clip(objects) // these hold long SQL strings
		}
	}
}

// checkSharedCA reports clusters that authenticate their members with the same CA: members of one cluster could access
// the other. as selects the defaults.
func (f *fleet) checkSharedCA(as func(runner.Peer) runner.Peer) {
	clusters := map[string]*member{}
	for _, m := range f.members {
		ca := f.caCertificate(m)
		if ca == "" || !slices.ContainsFunc(as(m.peer).Certificates(), func(c runner.Certificate) bool { return c.Client }) {
			continue
		}
		other, known := clusters[ca]
		if known && other.cluster != m.cluster && (f.inventory.Involved(m.host) || f.inventory.Involved(other.host)) {
			f.problems.Add(m.host.Pos(), "", "the clusters %s and %s have the same CA (%s), so hosts of one "+
				"could access the etcd of the other: give each cluster its own CA. To create a CA, run `pgrun init --ca` in an "+
				"empty directory. Clusters that share a CA must set %s to false",
				other.cluster, m.cluster, f.keys.CA, f.keys.Mutual)
			return
		}
		clusters[ca] = m
	}
}

// decodeUnused checks the role settings of inventory groups that have no hosts.
func (f *fleet) decodeUnused() {
	for _, vars := range f.inventory.Unused() {
		for _, entry := range f.registry {
			if _, section := yamlnode.Get(vars, entry.Name); section != nil {
				f.decodeSection(entry, section, f.problems)
			}
		}
	}
}

// groupPeers builds the peer list of each cluster.
func (f *fleet) groupPeers() {
	all := map[string][]*member{}
	for _, m := range f.members {
		if !m.isolated {
			all[m.cluster] = append(all[m.cluster], m)
		}
	}
	f.clusters, f.memos = map[string]runner.Peers{}, map[string]*runner.Memo{}
	for name, members := range all {
		// preallocated: peers are large, and appending would use several times the memory
		peers := lists.Map(members, func(m *member) runner.Peer { return m.peer })
		f.clusters[name], f.memos[name] = runner.NewPeers(peers), &runner.Memo{}
	}
}

func (f *fleet) decodeHost(host *inventory.Host) *member {
	m := &member{host: host, cluster: f.keys.ClusterName(host), roles: map[string]runner.Role{}, problems: f.problems}
	if !f.inventory.Involved(host) {
		m.problems = &config.Problems{}
	}
	m.peer = runner.Peer{Name: host.Name, Address: f.inventory.ClusterAddress(host, m.problems), Groups: host.Groups,
		GuestOf: f.keys.Owner.Of(host)}
	if instance := host.Instance; instance != nil {
		m.peer.Site, m.peer.Instance, m.peer.Former = instance.Region, instance.ID, instance.Former
	}
	m.peer.Site = cmp.Or(f.keys.Site.Of(host), m.peer.Site)
	if login := host.LoginAddress(); login != m.peer.Address && !login.IsLoopback() { // a loopback address is a tunnel
		m.peer.Second = login
	}
	f.inventory.Connection(host, m.problems)
	for _, entry := range f.registry {
		m.roles[entry.Name] = f.decodeSection(entry, host.Section(entry.Name), m.problems)
	}
	platform.Adapt(m.roles)
	if maps.Equal(m.roles, f.lastRoles) { // roles are pointers
		m.roles = f.lastRoles
	}
	f.lastRoles = m.roles
	return m
}

func (f *fleet) decodeSection(entry runner.Entry, n *yaml.Node, problems *config.Problems) runner.Role {
	role, known := f.sections[sectionKey{entry.Name, n}]
	if !known {
		role = entry.New()
		config.Decode(f.inventory.Files, n, role, entry.Name, problems)
		f.sections[sectionKey{entry.Name, n}] = role
	}
	return role
}

// extendedRole returns what acts for a host's section, or nil if the host lacks the role.
func (f *fleet) extendedRole(m *member, role string) runner.Role {
	entry, _ := f.registry.Find(role)
	return entry.Extended(m.roles[role])
}

// roleView returns the View for one role of a host.
func (f *fleet) roleView(m *member, role string) *runner.View {
	report := func(key, message string, warning bool) {
		path, pos, section := role, m.host.Pos(), m.host.Section(role)
		if section != nil {
			pos = f.inventory.Files.Pos(yamlnode.Find(section, key))
		}
		if key == "" && pos.File == "-e" { // the position "-e" would not identify the host
			pos = m.host.Pos()
		}
		if key != "" {
			path += "." + key
		}
		switch {
		case warning:
			m.problems.Warn(pos, path, "%s", message)
		case key == "" || yamlnode.Has(section, key):
			m.problems.Add(pos, path, "%s", message)
		default:
			m.problems.Missing(pos, path, "%s", message)
		}
	}
	v := f.registry.View(role, m.cluster, m.peer, f.clusters[m.cluster], m.roles, report)
	v.Watch, v.Memo = m.watch, f.memos[m.cluster]
	return v
}

// involvedHosts returns the hosts whose inventory problems abort the run: the hosts of the plays, and the other hosts
// of the affected clusters.
func (p *Plan) involvedHosts(plays []PlannedPlay) []*inventory.Host {
	inv, keys := p.options.Inventory, p.keys
	chosen, clusters := map[string]bool{}, map[string]bool{}
	// include clusters that share a machine: an error in a guest's cluster would close the guest's ports on the owner
	shares := clusterSetsOf(inv, keys)
	for _, planned := range plays {
		for _, name := range planned.Hosts {
			if !chosen[name] {
				chosen[name], clusters[shares.root(keys.ClusterName(inv.Host(name)))] = true, true
			}
		}
	}
	// include the partner cluster: an error in its inventory would remove its access to this cluster
	for cluster, other := range keys.FindPartners(inv) {
		if clusters[shares.root(cluster)] {
			clusters[shares.root(other)] = true
		}
	}
	return lists.Filter(inv.Hosts, func(host *inventory.Host) bool {
		return chosen[host.Name] || clusters[shares.root(keys.ClusterName(host))] && inv.InKnownGroup(host)
	})
}

// resolveAll resolves all clusters of an inventory, independently of any run. It returns an empty fleet if there are
// too many problems.
func resolveAll(inv *inventory.Inventory, registry runner.Registry, problems *config.Problems) *fleet {
	inv.Groups, inv.Sections = registry.Groups(), registry.Names()
	hosts := lists.Filter(inv.Hosts, inv.InKnownGroup)
	return cmp.Or(resolveFleet(inv, registry, hosts, problems), &fleet{})
}

// addressKey is an address within a cluster. It must be unique to one host.
type addressKey struct {
	cluster string
	address netip.Addr
}

// decodeAll decodes the role settings of all hosts. It returns false if there are too many problems.
func (f *fleet) decodeAll() bool {
	taken := map[addressKey]bool{}
	// A problem in shared settings is reported only for the first host that decodes them, so start with the hosts that are
	// involved in the run.
	if !f.decodeInvolved(taken) {
		return false
	}
	for _, host := range f.inventory.Hosts {
		if !f.inventory.Involved(host) {
			m := f.decodeHost(host)
			at := addressKey{m.cluster, m.peer.Address}
			m.isolated = !at.address.IsValid() || taken[at]
			f.byName[host.Name], taken[at] = m, true
		}
		f.members = append(f.members, f.byName[host.Name])
	}
	return true
}

// decodeInvolved decodes the settings of the hosts involved in the run, and checks their addresses.
func (f *fleet) decodeInvolved(taken map[addressKey]bool) bool {
	clusters, clashes := map[string][]*inventory.Host{}, 0
	for _, host := range f.inventory.Hosts {
		if !f.inventory.Involved(host) {
			continue
		}
		if f.shouldGiveUp() || clashes == maxProblems { // CheckAddresses below reports each clash as a problem
			break
		}
		m := f.decodeHost(host)
		at := addressKey{m.cluster, m.peer.Address}
		if !at.address.IsValid() {
			f.missingAddress[m.cluster] = true
		} else if taken[at] {
			clashes++
		}
		f.byName[host.Name], taken[at] = m, true
		clusters[m.cluster] = append(clusters[m.cluster], host)
	}
	for _, hosts := range clusters {
		f.inventory.CheckAddresses(hosts, f.problems)
	}
	if clashes == maxProblems {
		f.giveUp()
		return false
	}
	return !f.shouldGiveUp()
}

// maxProblems is the number of problems at which validation stops. Only the first few are printed anyway.
const maxProblems = 2000

// shouldGiveUp reports whether maxProblems is reached, and if so records that validation was cut short.
func (f *fleet) shouldGiveUp() bool {
	if f.problems.Count() < maxProblems {
		return false
	}
	f.giveUp()
	return true
}

func (f *fleet) giveUp() {
	f.problems.Add(config.Pos{}, "", "the inventory has %d problems or more, so not all of it was checked", maxProblems)
}
