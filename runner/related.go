package runner

import (
	"cmp"
	"net/netip"
	"slices"
)

// Partner returns this cluster's standby or source cluster. Its Name is "" if there is none.
func (v *View) Partner() Watched {
	if v.Watch.Partner == nil {
		return Watched{}
	}
	return *v.Watch.Partner
}

// Group returns the cluster's hosts in a group.
func (c Watched) Group(name string) []Peer {
	return slices.DeleteFunc(slices.Clone(c.Hosts), func(p Peer) bool { return !p.In(name) })
}

// Networks returns the addresses of the cluster's hosts in a group, as single-address prefixes.
func (c Watched) Networks(group string) (list []netip.Prefix) {
	for _, p := range c.Group(group) {
		address := p.Address.Unmap().WithZone("")
		list = append(list, netip.PrefixFrom(address, address.BitLen()))
	}
	return list
}

// Machine returns the name of the inventory host that owns this machine: the value of cluster.guest_of if it is set,
// and otherwise the current host's name.
func (v *View) Machine() string { return cmp.Or(v.Host.GuestOf, v.Host.Name) }

// HasGuests reports whether hosts of other clusters use p's machine.
func (p Peer) HasGuests() bool {
	return slices.ContainsFunc(p.Claims, func(c Claims) bool { return c.Guest != "" })
}

// Watch is everything a host knows about other clusters. Their hosts are not peers and are in none of this cluster's
// groups, so access granted to this cluster does not extend to them.
type Watch struct {
	// By lists the addresses of the hosts in another cluster that monitor this cluster.
	By []netip.Addr `json:"by,omitempty"`
	// Clusters lists the other clusters that this host monitors, sorted by name.
	Clusters []Watched `json:"clusters,omitempty"`
	// Unread names an inventory file that the run skipped because it was unreadable. Clusters may then be incomplete.
	Unread string `json:"unread,omitempty"`
	// Partner is the standby of this cluster, or its source.
	Partner *Watched `json:"partner,omitempty"`
	// Source is the cluster that this run reads. Workers do not get it.
	Source *Watched `json:"-"`
}

// Watched describes another cluster, in as much detail as its relation to this one allows.
type Watched struct {
	Name  string `json:"name"`
	Hosts []Peer `json:"hosts,omitempty"` // see Peer.Outline
	// Authority holds the CA certificates (PEM) that verify the cluster's services. During a CA rotation it holds both the
	// old and the new certificate, and Next holds the new one.
	Authority string `json:"authority,omitempty"`
	Next      string `json:"next,omitempty"`
	// InRun is set if hosts of the cluster take part in this run.
	InRun bool `json:"in_run,omitempty"`
}

// Collectors returns the addresses of the hosts that collect the cluster's metrics, whichever
// cluster they belong to.
func (v *View) Collectors() []netip.Addr {
	list := slices.Clone(v.Watch.By)
	for _, p := range v.peers[Monitors] {
		list = append(list, p.Address)
	}
	return list
}

// HasMonitor reports whether the cluster has its own monitor host. The cluster's status includes alerts only in that
// case.
func (v *View) HasMonitor() bool { return len(v.peers[Monitors]) > 0 }

// Outline returns a reduced copy of p for the monitor hosts of another cluster. The copy keeps the metrics endpoints
// and the data that alerts depend on.
func (p Peer) Outline() Peer {
	outline := Peer{Name: p.Name, Address: p.Address, Groups: p.Groups}
	for _, c := range p.Claims {
		published := Claims{Role: c.Role, Metrics: c.Metrics, Shared: c.Shared, Backups: c.Backups}
		if c.Archive != nil {
			published.Archive = &Archive{}
		}
		if published.Archive != nil || len(c.Metrics)+len(c.Shared)+len(c.Backups) > 0 {
			outline.Claims = append(outline.Claims, published)
		}
	}
	return outline
}

// Backups is the group of the hosts that keep the cluster's backups.
const Backups = "backup"

// A guest is an inventory host without its own machine. It runs on the machine of its owner, a host of another cluster.
// The owner manages everything machine-wide: packages, firewall, clock. The guest has its own users, directories, units
// and lock.

// Guest reports whether the peer uses another host's machine.
func (p Peer) Guest() bool { return p.GuestOf != "" }

// Suffix returns the suffix for user, directory and unit names, such as "-orders". It is "" unless the host is a guest
// on another cluster's machine.
func (v *View) Suffix() string {
	if !v.Host.Guest() {
		return ""
	}
	return "-" + v.Cluster
}

// GuestPackages returns the packages that a role must install for the other hosts that share p's machine.
func (p Peer) GuestPackages(role string) []string {
	var names []string
	for _, c := range p.Claims {
		if c.Guest != "" && c.Role == role {
			names = append(names, c.Packages...)
		}
	}
	return names
}
