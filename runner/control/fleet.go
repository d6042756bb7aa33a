package control

import (
	"cmp"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// fleet is every host of the inventory with its decoded sections.
type fleet struct {
	inventory *inventory.Inventory
	registry  runner.Registry
	problems  *config.Problems
	members   []*member
	byName    map[string]*member
	clusters  map[string]runner.Peers
	memos     map[string]*runner.Memo // by cluster, of its peers as they are now
	lost      map[string]bool         // clusters with a host that has no address
	sections  map[place]runner.Role
	lastRoles map[string]runner.Role // of the host that was decoded last
	watchers  map[string]string      // by cluster, the other one whose monitor hosts watch it
	partners  map[string]string      // by cluster, its standby or its source
}

// place is where a section is written, nil for none. Hosts with the same section
// share what was decoded of it.
type place struct {
	role    string
	section *yaml.Node
}

// member is a host as the roles of its cluster see it.
type member struct {
	host     *inventory.Host
	cluster  string
	peer     runner.Peer
	roles    map[string]runner.Role
	problems *config.Problems // of this host; nobody sees those of a host that is not involved
	apart    bool             // the others do not know it
	watch    runner.Watch
}

// resolve decodes the sections of all hosts and collects what their roles
// publish and claim. It reports only what is wrong with the hosts that are involved.
// It returns nil if it gives up over the number of problems.
func resolve(inv *inventory.Inventory, registry runner.Registry, involved []*inventory.Host, problems *config.Problems) *fleet {
	f := &fleet{
		inventory: inv, registry: registry, problems: problems,
		byName: map[string]*member{}, lost: map[string]bool{}, sections: map[place]runner.Role{},
	}
	inv.Involve(involved, problems)
	inv.CheckKeys(registry.Names(), problems)
	inv.CheckMisplaced(registry.Names(), problems)
	f.decodeUnused()
	if !f.decodeAll() {
		return nil
	}
	f.group()
	f.tellWatchers()
	f.partners = partners(inv)
	f.tellPartners()
	f.tell()
	f.admitGuests()
	f.group() // again, now that peers have what their roles publish
	f.tellPartners()
	f.checkPartners()
	f.checkAuthorities()
	f.checkWatchers()
	f.tellUnwatched()
	return f
}

// tell collects what the roles of all hosts publish and claim. Hosts may be many and are
// mostly alike, so each shares with the one before what is equal.
func (f *fleet) tell() {
	var before runner.Peer
	for _, m := range f.members {
		m.peer = f.registry.Tell(m.peer, m.roles, func(role string) *runner.View { return f.view(m, role) })
		share(&m.peer, before)
		before = m.peer
	}
}

// share lets a peer use the memory of another one for what both publish and claim.
func share(p *runner.Peer, other runner.Peer) {
	if reflect.DeepEqual(p.Told, other.Told) && reflect.DeepEqual(p.Claims, other.Claims) {
		p.Told, p.Claims = other.Told, slices.Clip(other.Claims)
		return
	}
	for i := range min(len(p.Claims), len(other.Claims)) {
		if objects := other.Claims[i].Objects; len(objects) > 0 && slices.Equal(p.Claims[i].Objects, objects) {
			p.Claims[i].Objects = slices.Clip(objects) // pages of SQL
		}
	}
}

// checkAuthorities reports clusters that share the authority by whose certificates their
// members know each other: those of one could get into the other.
func (f *fleet) checkAuthorities() {
	clusters := map[string]*member{}
	for _, m := range f.members {
		authority := f.authority(m)
		if authority == "" || !slices.ContainsFunc(m.peer.Certificates(), func(c runner.Certificate) bool { return c.Client }) {
			continue
		}
		other, known := clusters[authority]
		if known && other.cluster != m.cluster && (f.inventory.Involved(m.host) || f.inventory.Involved(other.host)) {
			f.problems.Add(m.host.Pos(), "", "the clusters %s and %s have the same authority (pki.ca_certificate), so hosts of one could get into the etcd of the other: give each its own; "+
				"`pgrun init` in an empty folder makes one", other.cluster, m.cluster)
			return
		}
		clusters[authority] = m
	}
}

// decodeUnused checks the sections of groups without hosts.
func (f *fleet) decodeUnused() {
	for _, vars := range f.inventory.Unused() {
		for _, entry := range f.registry {
			if _, section := config.Get(vars, entry.Name); section != nil {
				f.section(entry, section, f.problems)
			}
		}
	}
}

// group collects the clusters' peers.
func (f *fleet) group() {
	all := map[string][]*member{}
	for _, m := range f.members {
		if !m.apart {
			all[m.cluster] = append(all[m.cluster], m)
		}
	}
	f.clusters, f.memos = map[string]runner.Peers{}, map[string]*runner.Memo{}
	for name, members := range all {
		peers := make([]runner.Peer, len(members)) // peers are large: a growing list would take several times the memory
		for i, m := range members {
			peers[i] = m.peer
		}
		f.clusters[name], f.memos[name] = runner.NewPeers(peers), &runner.Memo{}
	}
}

func (f *fleet) decode(host *inventory.Host) *member {
	m := &member{host: host, cluster: clusterName(host), roles: map[string]runner.Role{}, problems: f.problems}
	if !f.inventory.Involved(host) {
		m.problems = &config.Problems{}
	}
	m.peer = runner.Peer{Name: host.Name, Address: f.inventory.ClusterAddress(host, m.problems), Groups: host.Groups, GuestOf: clusterValue(host, guestKey)}
	if instance := host.Instance; instance != nil {
		m.peer.Site, m.peer.Instance, m.peer.Former = instance.Region, instance.ID, instance.Former
	}
	m.peer.Site = cmp.Or(clusterValue(host, "site"), m.peer.Site)
	if login := host.LoginAddress(); login != m.peer.Address && !login.IsLoopback() { // that would be a tunnel
		m.peer.Second = login
	}
	f.inventory.Connection(host, m.problems)
	for _, entry := range f.registry {
		m.roles[entry.Name] = f.section(entry, host.Section(entry.Name), m.problems)
	}
	if maps.Equal(m.roles, f.lastRoles) { // roles are pointers
		m.roles = f.lastRoles
	}
	f.lastRoles = m.roles
	return m
}

func (f *fleet) section(entry runner.Entry, n *yaml.Node, problems *config.Problems) runner.Role {
	role, known := f.sections[place{entry.Name, n}]
	if !known {
		role = entry.New()
		config.Decode(f.inventory.Files, n, role, entry.Name, problems)
		f.sections[place{entry.Name, n}] = role
	}
	return role
}

// clusterRole is the role whose section has the cluster's name.
const clusterRole = "cluster"

// clusterName reads the cluster's name before the sections are decoded, because
// it decides which hosts are peers.
func clusterName(host *inventory.Host) string { return cmp.Or(clusterValue(host, "name"), "main") }

// clusterValue returns a key of the section cluster, "" if it is not there.
func clusterValue(host *inventory.Host, key string) string {
	section := host.Section(clusterRole)
	if section == nil {
		return ""
	}
	for i := 0; i+1 < len(section.Content); i += 2 {
		if section.Content[i].Value == key && !config.IsNull(section.Content[i+1]) {
			return section.Content[i+1].Value
		}
	}
	return ""
}

// view returns what a role of a host may know.
func (f *fleet) view(m *member, role string) *runner.View {
	report := func(key, message string, warning bool) {
		path, pos, section := role, m.host.Pos(), m.host.Section(role)
		if section != nil {
			pos = f.inventory.Files.Pos(config.Find(section, key))
		}
		if key == "" && pos.File == "-e" { // which says nothing of what is wrong with the host
			pos = m.host.Pos()
		}
		if key != "" {
			path += "." + key
		}
		switch {
		case warning:
			m.problems.Warn(pos, path, "%s", message)
		case key == "" || config.Has(section, key):
			m.problems.Add(pos, path, "%s", message)
		default:
			m.problems.Missing(pos, path, "%s", message)
		}
	}
	v := f.registry.View(role, m.cluster, m.peer, f.clusters[m.cluster], m.roles, report)
	v.Watch, v.Memo = m.watch, f.memos[m.cluster]
	return v
}

// involved returns the hosts whose problems stop a run: its own, and the others of their
// clusters. An inventory may have further clusters, and hosts that pgrun cannot even reach.
func involved(inv *inventory.Inventory, plays []PlannedPlay) []*inventory.Host {
	chosen, clusters := map[string]bool{}, map[string]bool{}
	shares := sharingOf(inv) // a mistake in the cluster of a guest would close its ports at the owner
	for _, planned := range plays {
		for _, name := range planned.Hosts {
			if !chosen[name] {
				chosen[name], clusters[shares.set(clusterName(inv.Host(name)))] = true, true
			}
		}
	}
	for cluster, other := range partners(inv) { // a mistake there would shut the other side out
		if clusters[shares.set(cluster)] {
			clusters[shares.set(other)] = true
		}
	}
	var hosts []*inventory.Host
	for _, host := range inv.Hosts {
		if chosen[host.Name] || clusters[shares.set(clusterName(host))] && inv.InKnownGroup(host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// resolveAll resolves an inventory for no run in particular: all clusters count. Past a limit
// the fleet is empty.
func resolveAll(inv *inventory.Inventory, registry runner.Registry, problems *config.Problems) *fleet {
	inv.Groups, inv.Sections = registry.Groups(), registry.Names()
	var hosts []*inventory.Host
	for _, host := range inv.Hosts {
		if inv.InKnownGroup(host) {
			hosts = append(hosts, host)
		}
	}
	return cmp.Or(resolve(inv, registry, hosts, problems), &fleet{})
}

// seat is an address in a cluster, which only one host can have.
type seat struct {
	cluster string
	address netip.Addr
}

// decodeAll decodes the sections of all hosts, and first of those that are involved: what
// is wrong with a section is reported where it is decoded first. It returns false if it gives up.
func (f *fleet) decodeAll() bool {
	taken := map[seat]bool{}
	if !f.decodeInvolved(taken) {
		return false
	}
	for _, host := range f.inventory.Hosts {
		if !f.inventory.Involved(host) {
			m := f.decode(host)
			at := seat{m.cluster, m.peer.Address}
			m.apart = !at.address.IsValid() || taken[at]
			f.byName[host.Name], taken[at] = m, true
		}
		f.members = append(f.members, f.byName[host.Name])
	}
	return true
}

// decodeInvolved decodes the hosts whose problems count, and checks their addresses.
func (f *fleet) decodeInvolved(taken map[seat]bool) bool {
	clusters, clashes := map[string][]*inventory.Host{}, 0
	for _, host := range f.inventory.Hosts {
		if !f.inventory.Involved(host) {
			continue
		}
		if f.givesUp() || clashes == maxProblems { // each clash becomes a problem below
			break
		}
		m := f.decode(host)
		at := seat{m.cluster, m.peer.Address}
		if !at.address.IsValid() {
			f.lost[m.cluster] = true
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
	return !f.givesUp()
}

// maxProblems is where the search for problems ends. Only the first ones are printed anyway.
const maxProblems = 2000

// givesUp reports whether there are so many problems that no more are looked for, and says so.
func (f *fleet) givesUp() bool {
	if f.problems.Count() < maxProblems {
		return false
	}
	f.giveUp()
	return true
}

func (f *fleet) giveUp() {
	f.problems.Add(config.Pos{}, "", "the inventory has %d problems or more, so not all of it was checked", maxProblems)
}
