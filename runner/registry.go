package runner

import (
	"encoding/json"
	"fmt"
)

// Entry is a line of the registry.
type Entry struct {
	Name string
	// Group is where the role may run: on hosts outside it a play with it is a
	// problem. "" is everywhere.
	Group string
	// Called are names that other programs have for the group.
	Called []string
	New    func() Role // fresh, with the defaults
	Reads  []string    // sections of other roles, on this host, that it may read
	// Guests is set for a role that runs on guests too. It keeps their things apart by
	// View.Suffix, and installs no packages there.
	Guests bool
}

// On reports whether the role may run on a host.
func (e Entry) On(p Peer) bool { return (e.Group == "" || p.In(e.Group)) && !e.bars(p) }

func (e Entry) bars(p Peer) bool { return p.Guest() && !e.Guests }

// Registry is the literal table of roles.
type Registry []Entry

// Find returns the entry of a name.
func (r Registry) Find(name string) (Entry, bool) {
	for _, e := range r {
		if e.Name == name {
			return e, true
		}
	}
	return Entry{}, false
}

// Names returns the names in the table's order.
func (r Registry) Names() []string {
	names := make([]string, len(r))
	for i, e := range r {
		names[i] = e.Name
	}
	return names
}

// Groups returns the groups of the roles, each with other names that people may
// give it, such as those of its roles.
func (r Registry) Groups() map[string][]string {
	groups := map[string][]string{}
	for _, e := range r {
		if e.Group != "" {
			groups[e.Group] = append(append(groups[e.Group], e.Called...), e.Name)
		}
	}
	return groups
}

// View returns what a role of a host may know. sections are the host's, of which
// it sees its own and those that its entry reads.
func (r Registry) View(role, cluster string, host Peer, peers Peers, sections map[string]Role, report func(key, message string, warning bool)) *View {
	seen := map[string]Role{}
	entry, _ := r.Find(role)
	for _, name := range append([]string{role}, entry.Reads...) {
		if section, ok := sections[name]; ok {
			seen[name] = section
		}
	}
	return &View{Cluster: cluster, Host: host, barred: entry.bars(host), peers: peers, sections: seen, report: report}
}

// Tell returns the host with what its roles publish and claim. view returns what
// a role knows before that.
func (r Registry) Tell(host Peer, sections map[string]Role, view func(role string) *View) Peer {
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
					panic(fmt.Sprintf("role %s publishes what is not JSON: %v", entry.Name, err))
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
