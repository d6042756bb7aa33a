package runner

import (
	"net/netip"
	"slices"
)

// Relation is how another cluster is related to this one. Its hosts are not peers: they are in none of this
// cluster's groups, so nothing that is open to the cluster is open to them.
type Relation int

// The relations, each with what a host knows of the other cluster.
const (
	// Watches this cluster with its monitor hosts, of which the addresses are known.
	Watches Relation = iota
	// IsWatched by this host, which knows it as Watched says.
	IsWatched
	// OwnsMachine of this host, which is a guest. The name of the owning host is known.
	OwnsMachine
	// IsGuest on the machine of this host. The name of the guest and its claims are known.
	IsGuest
	// IsPartner of this cluster: one of the two is a standby of the other, and which one is recorded state. Its hosts
	// are known as peers are, and its authority.
	IsPartner
)

// Related is another cluster, as far as its relation lets a host know it.
type Related = Watched

// Related returns the clusters that have a relation to this one. It is a role's one way to other clusters.
func (v *View) Related(relation Relation) []Related {
	var hosts []Peer
	switch relation {
	case IsWatched:
		return v.Watch.Clusters
	case IsGuest:
		return v.Host.guests()
	case IsPartner:
		if v.Watch.Partner != nil {
			return []Related{*v.Watch.Partner}
		}
	case Watches:
		for _, address := range v.Watch.By {
			hosts = append(hosts, Peer{Address: address})
		}
	case OwnsMachine:
		if v.Host.Guest() {
			hosts = []Peer{{Name: v.Host.GuestOf}}
		}
	}
	if hosts == nil {
		return nil
	}
	return []Related{{Hosts: hosts}}
}

// RelatedHosts returns the hosts of all clusters that have a relation to this one.
func (v *View) RelatedHosts(relation Relation) (hosts []Peer) {
	for _, cluster := range v.Related(relation) {
		hosts = append(hosts, cluster.Hosts...)
	}
	return hosts
}

// Partner returns the other side of a cluster that has a standby or is one; its Name is "" if there is none.
func (v *View) Partner() Related { return append(v.Related(IsPartner), Related{})[0] }

// Group returns the cluster's hosts in a group.
func (c Watched) Group(name string) []Peer {
	return slices.DeleteFunc(slices.Clone(c.Hosts), func(p Peer) bool { return !p.In(name) })
}

// Networks returns the addresses of the cluster's hosts in a group, each as a network of its own.
func (c Watched) Networks(group string) (list []netip.Prefix) {
	for _, p := range c.Group(group) {
		address := p.Address.Unmap().WithZone("")
		list = append(list, netip.PrefixFrom(address, address.BitLen()))
	}
	return list
}

// Replicator is a role with secrets that reach a standby cluster by replication: both sides must have the same.
type Replicator interface {
	// Replicated returns their keys in the section.
	Replicated() []string
}

// Machine names the host that owns this one's machine: itself, unless it is a guest.
func (v *View) Machine() string { return append(v.RelatedHosts(OwnsMachine), v.Host)[0].Name }

// guests returns a cluster for each guest that the peer holds claims for.
func (p Peer) guests() (clusters []Related) {
	places := map[string]int{}
	for _, c := range p.Claims {
		if c.Guest == "" {
			continue
		}
		if _, known := places[c.Guest]; !known {
			places[c.Guest] = len(clusters)
			clusters = append(clusters, Related{Hosts: []Peer{{Name: c.Guest, GuestOf: p.Name}}})
		}
		guest := &clusters[places[c.Guest]].Hosts[0]
		guest.Claims = append(guest.Claims, c)
	}
	return clusters
}

// Watch is all that a host knows of other clusters. Their hosts are not its peers: they are in
// none of its groups, so nothing that is open to the cluster is open to them.
type Watch struct {
	// By are the monitor hosts of another cluster that watch this one.
	By []netip.Addr `json:"by,omitempty"`
	// Clusters are the others that this host watches, sorted by name.
	Clusters []Watched `json:"clusters,omitempty"`
	// Unread is a file of the inventory that could not be read, and that the run does without.
	// Clusters may lack one for that reason.
	Unread string `json:"unread,omitempty"`
	// Partner is the standby of this cluster, or its source.
	Partner *Related `json:"partner,omitempty"`
}

// Watched is a cluster as a monitor host knows it.
type Watched struct {
	Name  string `json:"name"`
	Hosts []Peer `json:"hosts,omitempty"` // see Peer.Outline
	// Authority has the certificates by which its services are verified, in PEM. While one
	// authority replaces another it has both, and Next has the one that stays.
	Authority string `json:"authority,omitempty"`
	Next      string `json:"next,omitempty"`
	// InRun is set if hosts of the cluster take part in this run.
	InRun bool `json:"in_run,omitempty"`
}

// Rotator is an Authority that can be replaced.
type Rotator interface {
	Authority
	// NextAuthority returns the certificate, in PEM, of the one that replaces it; "" for none.
	NextAuthority() string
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

// HasMonitor reports whether the cluster has a monitor host of its own. Only then does a look at
// its hosts show its alerts.
func (v *View) HasMonitor() bool { return len(v.peers[Monitors]) > 0 }

// Outline returns what a monitor host of another cluster learns of a peer: where its metrics
// are, and what the alerts depend on.
func (p Peer) Outline() Peer {
	outline := Peer{Name: p.Name, Address: p.Address, Groups: p.Groups}
	for _, c := range p.Claims {
		told := Claims{Role: c.Role, Metrics: c.Metrics, Shared: c.Shared, Backups: c.Backups}
		if c.Archive != nil {
			told.Archive = &Archive{}
		}
		if told.Archive != nil || len(c.Metrics)+len(c.Shared)+len(c.Backups) > 0 {
			outline.Claims = append(outline.Claims, told)
		}
	}
	return outline
}

// Backups is the group of the hosts that keep the cluster's backups.
const Backups = "backup"

// A guest is a host of the inventory that has no machine of its own. It uses the machine of its
// owner, a host of another cluster. The owner has all that a machine has only once: packages,
// firewall, clock. The guest has its own users, folders, units and lock.

// Guest reports whether the peer uses another host's machine.
func (p Peer) Guest() bool { return p.GuestOf != "" }

// Suffix ends the names of a guest's users, folders and units: "-orders". It is "" on other hosts.
func (v *View) Suffix() string {
	if !v.Host.Guest() {
		return ""
	}
	return "-" + v.Cluster
}

// GuestPackages returns the packages that a role installs for the guests of a peer.
func (p Peer) GuestPackages(role string) []string {
	var names []string
	for _, c := range p.Claims {
		if c.Guest != "" && c.Role == role {
			names = append(names, c.Packages...)
		}
	}
	return names
}
