package runner

import (
	"encoding/json"
	"fmt"
)

// Entry registers one role.
type Entry struct {
	Name string
	// Group is the group that the role may run on; "" means any host. A play must not apply the role to hosts outside this
	// group.
	Group string
	// Called lists the names that other tools use for the group.
	Called []string
	New    func() Role // returns a new section with the defaults
	Reads  []string    // the other roles' sections on this host that it may read
	// Guests is set for a role that also runs on guests (see Peer.Guest). On a guest, the role names its resources with
	// View.Suffix and installs no packages.
	Guests bool
	// Extend, if set, returns what acts for a host's section: a Role that embeds the section, and adds the actions of
	// procedures and the state of a run. A worker calls it once for a run. Other roles see only the section.
	Extend func(section Role) Role
}

// Extended returns what acts for a section: the result of Extend, or else the section itself.
func (e Entry) Extended(section Role) Role {
	if e.Extend == nil || section == nil {
		return section
	}
	return e.Extend(section)
}

// On reports whether the role may run on a host.
func (e Entry) On(p Peer) bool { return (e.Group == "" || p.In(e.Group)) && !e.excludesGuest(p) }

func (e Entry) excludesGuest(p Peer) bool { return p.Guest() && !e.Guests }

// Registry is the table of roles.
type Registry []Entry

// Find returns the entry with a name.
func (r Registry) Find(name string) (Entry, bool) {
	for _, e := range r {
		if e.Name == name {
			return e, true
		}
	}
	return Entry{}, false
}

// Names returns the role names in registry order.
func (r Registry) Names() []string {
	names := make([]string, len(r))
	for i, e := range r {
		names[i] = e.Name
	}
	return names
}

// Groups maps each of pgrun's inventory groups to the names that a user might give it by mistake, such as the name of a
// role that runs in the group.
func (r Registry) Groups() map[string][]string {
	groups := map[string][]string{}
	for _, e := range r {
		if e.Group != "" {
			groups[e.Group] = append(append(groups[e.Group], e.Called...), e.Name)
		}
	}
	return groups
}

// View returns the View for a role on a host. The role sees only its own section and the sections listed in its
// Entry.Reads.
func (r Registry) View(role, cluster string, host Peer, peers Peers, sections map[string]Role, report func(key, message string, warning bool)) *View {
	seen := map[string]Role{}
	entry, _ := r.Find(role)
	for _, name := range append([]string{role}, entry.Reads...) {
		if section, ok := sections[name]; ok {
			seen[name] = section
		}
	}
	return &View{Cluster: cluster, Host: host, barred: entry.excludesGuest(host), peers: peers, sections: seen,
		report: report}
}

// Tell returns a copy of host with the fields Told and Claims filled in by the host's roles. Told is the data published
// to other hosts, and Claims lists resources such as ports. The view argument supplies each role's View.
func (r Registry) Tell(host Peer, sections map[string]Role, view func(role string) *View) Peer {
	// The roles cannot read Told or Claims from these Views, because both are still being computed.
	host.Told, host.Claims = map[string]json.RawMessage{}, nil
	for _, entry := range r {
		section := sections[entry.Name]
		if !entry.On(host) {
			continue
		}
		if publisher, ok := section.(Publisher); ok {
			if value := publisher.Publish(view(entry.Name)); value != nil {
				text, err := json.Marshal(value)
				if err != nil {
					panic(fmt.Sprintf("role %s publishes a value that cannot be encoded as JSON: %v", entry.Name, err))
				}
				host.Told[entry.Name] = text
			}
		}
		if claimer, ok := section.(Claimer); ok {
			claims := claimer.Claims(view(entry.Name))
			claims.Role = entry.Name
			host.Claims = append(host.Claims, claims)
		}
	}
	return host
}
