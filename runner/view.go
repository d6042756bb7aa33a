package runner

import (
	"encoding/json"
	"fmt"
	"iter"
	"net/netip"
	"slices"
)

// Peer is a host as the other hosts of its cluster see it.
type Peer struct {
	Name    string     `json:"name"`
	Address netip.Addr `json:"address"` // where cluster members reach it
	Groups  []string   `json:"groups,omitempty"`
	// Second is the IP address that pgrun logs in to, if it differs from Address.
	Second netip.Addr `json:"second,omitzero"`
	// GuestOf is set if this host runs on the machine of a host in another cluster, and names that host.
	GuestOf string `json:"guest_of,omitempty"`
	// Site is the host's data centre or region; "" if the inventory does not set one.
	Site string `json:"site,omitempty"`
	// Instance is the host's EC2 instance ID; "" if the inventory does not come from EC2.
	Instance string `json:"instance,omitempty"`
	// Former lists the addresses of terminated EC2 instances that had the same name.
	Former []netip.Addr `json:"former,omitempty"`
	// Parked is set while a procedure keeps the host out of service (Journal.Parked). It is set only on workers.
	Parked bool `json:"-"`
	// Told holds the data published by the host's roles, by role. Use Published to read it.
	Told map[string]json.RawMessage `json:"told,omitempty"`
	// Claims has the claims of its roles, in the registry's order.
	Claims []Claims `json:"claims,omitempty"`
	// Before is set if the inventory leaves a default open that a running cluster may lack: see Inheritor.
	Before *Former `json:"before,omitempty"`
}

// In reports whether the peer is in a group.
func (p Peer) In(group string) bool { return slices.Contains(p.Groups, group) }

// SecondIn returns the peer's SSH address, p.Second, and reports whether clients in the given networks should use it.
// They should if the networks contain the SSH address but not the peer's main address.
func (p Peer) SecondIn(networks []netip.Prefix) (netip.Addr, bool) {
	in := func(address netip.Addr) bool {
		return slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(address) })
	}
	return p.Second, in(p.Second) && !in(p.Address)
}

// Published returns the data that a role on p shares with other hosts. The bool is false if there is none.
func Published[T any](p Peer, role string) (T, bool) {
	var value T
	raw, ok := p.Told[role]
	if !ok {
		return value, false
	}
	if err := json.Unmarshal(raw, &value); err != nil {
		panic(fmt.Sprintf("role %s publishes a different type than the caller reads: %v", role, err))
	}
	return value, true
}

// Peers holds the hosts of a cluster by group, in inventory order. The key "" holds all of them.
type Peers map[string][]Peer

// NewPeers indexes the hosts by group.
func NewPeers(all []Peer) Peers {
	sizes := map[string]int{}
	for _, p := range all {
		for _, group := range p.Groups {
			sizes[group]++
		}
	}
	peers := Peers{"": all}
	for _, p := range all {
		for _, group := range p.Groups {
			if peers[group] == nil {
				peers[group] = make([]Peer, 0, sizes[group])
			}
			peers[group] = append(peers[group], p)
		}
	}
	return peers
}

// View is what a role knows without reading a machine.
type View struct {
	Host Peer
	// Cluster is the cluster's name.
	Cluster string
	// Watch is what the host knows of other clusters.
	Watch Watch
	// Memo is shared by the views of the cluster's hosts. If it is nil, PerCluster does not cache.
	Memo *Memo

	barred   bool // the role does not run on guests, and the host is one
	peers    Peers
	sections map[string]Role
	report   func(key, message string, warning bool)
}

// NewView returns a View. peers are all hosts of the cluster, including this
// one. sections are the decoded sections that the role may read, including its
// own. report is called for every problem and may be nil.
func NewView(cluster string, host Peer, peers []Peer, sections map[string]Role, report func(key, message string, warning bool)) *View {
	return &View{Host: host, Cluster: cluster, peers: NewPeers(peers), sections: sections, report: report}
}

// Group returns a copy of the cluster's hosts in a group, in inventory order. Code that runs for every host, such as
// Validate and Claims, should avoid the copy by using Size, Each, First or PerCluster.
func (v *View) Group(name string) []Peer { return slices.Clone(v.peers[name]) }

// Size returns how many of the cluster's hosts are in a group.
func (v *View) Size(group string) int { return len(v.peers[group]) }

// Each yields the cluster's hosts in a group, in inventory order. The group "" contains all hosts.
func (v *View) Each(group string) iter.Seq[Peer] { return slices.Values(v.peers[group]) }

// First returns the first host of a group, and the zero Peer if it has none.
func (v *View) First(group string) Peer {
	if v.Size(group) == 0 {
		return Peer{}
	}
	return v.peers[group][0]
}

// Has reports whether a host of that name is in a group.
func (v *View) Has(group, name string) bool { return v.Place(group, name) >= 0 }

// Place returns the zero-based index of a host in a group, or -1.
func (v *View) Place(group, name string) int {
	type places string
	return PerCluster(v, places(group), func() map[string]int {
		numbers := make(map[string]int, v.Size(group))
		for i, p := range v.peers[group] {
			numbers[p.Name] = i + 1
		}
		return numbers
	})[name] - 1
}

// Peers returns all hosts of the cluster, including this one, in the
// inventory's order.
func (v *View) Peers() []Peer { return v.Group("") }

// Problem reports an error in a key of the role's section. The message should explain what to write instead. key is
// relative to the section: "ttl", "databases[0].name".
func (v *View) Problem(key, format string, args ...any) {
	if v.report != nil {
		v.report(key, fmt.Sprintf(format, args...), false)
	}
}

// Warning reports a value that is allowed but unwise.
func (v *View) Warning(key, format string, args ...any) {
	if v.report != nil {
		v.report(key, fmt.Sprintf(format, args...), true)
	}
}

// Section returns this host's settings for another role, whose pointer type is R. The caller's Entry.Reads must list
// the other role.
func Section[R Role](v *View) R {
	for _, role := range v.sections {
		if section, ok := role.(R); ok {
			return section
		}
	}
	var none R
	panic(fmt.Sprintf("a role reads the section %T, but its registry entry does not list that section in Reads", none))
}
