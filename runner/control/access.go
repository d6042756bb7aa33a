package control

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// Access is how clients get into a cluster.
type Access struct {
	Cluster string
	// Writes and Reads are the addresses for each, of which a client tries one after
	// the other.
	Writes, Reads []runner.Door
	Logins        []runner.Login
	// Authority is the certificate in PEM by which clients verify the servers, or "".
	Authority string
	// Apart is set where clients connect to the servers themselves, which listen in another network than theirs.
	Apart bool
	// Partner is the cluster's standby or its source, either of which may take the writes; "" for none.
	Partner string
}

// AccessTo returns how clients get into each cluster of the inventory, in its order.
// With secrets, the logins have their passwords.
func AccessTo(ctx context.Context, inv *inventory.Inventory, registry runner.Registry, secrets bool, problems *config.Problems) []Access {
	f := resolveAll(inv, registry, problems)
	var list []Access
	places := map[string]int{}
	for _, m := range f.members {
		if !inv.Involved(m.host) {
			continue
		}
		i, known := places[m.cluster]
		if !known {
			i = len(list)
			places[m.cluster] = i
			list = append(list, Access{Cluster: m.cluster, Writes: f.doors(m, runner.DoorWrites), Reads: f.doors(m, runner.DoorReads)})
		}
		list[i].Partner = f.partners[m.cluster]
		list[i].Apart = list[i].Apart || apart(m.peer, list[i].Writes)
		if len(list[i].Logins) == 0 {
			list[i].Logins = f.logins(ctx, m, secrets)
		}
		if list[i].Authority == "" {
			list[i].Authority = f.authority(m)
		}
	}
	return list
}

// doors returns the best doors of a cluster for a purpose: an address that moves
// with its balancer before those of the balancers, and the servers where there are
// none.
func (f *fleet) doors(m *member, purpose string) []runner.Door {
	var doors []runner.Door
	seen := map[runner.Door]bool{}
	for _, p := range f.clusters[m.cluster][""] {
		if door, ok := clientDoor(p, purpose); ok && !seen[door] {
			doors, seen[door] = append(doors, door), true
		}
	}
	if len(doors) == 0 && purpose != runner.DoorServer {
		return f.doors(m, runner.DoorServer)
	}
	if len(doors) == 0 {
		return nil
	}
	best := slices.MaxFunc(doors, runner.Door.Compare)
	return slices.DeleteFunc(doors, func(d runner.Door) bool { return d.Compare(best) < 0 })
}

// apart reports whether clients are sent to the server of a peer, and are in its second network.
func apart(p runner.Peer, writes []runner.Door) bool {
	door, serves := p.Door(runner.DoorServer)
	if !serves || len(writes) == 0 || writes[0].Purpose != runner.DoorServer {
		return false
	}
	_, second := p.SecondIn(visitors(p, door))
	return second
}

// visitors returns the networks that a door is open to.
func visitors(p runner.Peer, door runner.Door) []netip.Prefix {
	var networks []netip.Prefix
	for _, port := range p.Ports() {
		if port.Number == door.Port {
			networks = append(networks, port.Networks...)
		}
	}
	return networks
}

// clientDoor returns the best door of a peer. Where the members' address is outside the clients'
// networks and the balancer listens on another one inside them, the door has that one.
func clientDoor(p runner.Peer, purpose string) (runner.Door, bool) {
	door, ok := p.Door(purpose)
	if !ok || door.Shared || purpose == runner.DoorServer {
		return door, ok
	}
	networks := visitors(p, door)
	// Certificates have the addresses of all doors for writes.
	for _, other := range append([]runner.Door{door}, p.Doors(runner.DoorWrites)...) {
		if slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(other.Address) }) {
			door.Address = other.Address
			break
		}
	}
	return door, true
}

// authority returns the certificate by which clients verify the server of a host, if
// they reach it by TLS.
func (f *fleet) authority(m *member) string {
	if door, ok := m.peer.Door(runner.DoorServer); !ok || door.Plain || len(m.peer.Certificates()) == 0 {
		return ""
	}
	for _, role := range m.roles {
		if a, ok := role.(runner.Authority); ok {
			return a.Authority()
		}
	}
	return ""
}

// logins returns those that the roles of a host's group know.
func (f *fleet) logins(ctx context.Context, m *member, secrets bool) []runner.Login {
	for _, entry := range f.registry {
		lister, ok := m.roles[entry.Name].(runner.LoginLister)
		if !ok || !entry.On(m.peer) {
			continue
		}
		section := m.host.Section(entry.Name)
		if secrets && section != nil {
			clear, err := f.inventory.Files.Resolve(ctx, section, entry.Name)
			f.problems.Absorb(err)
			if err != nil {
				return nil
			}
			fresh := entry.New()
			config.Decode(f.inventory.Files, clear, fresh, entry.Name, f.problems)
			lister, _ = fresh.(runner.LoginLister)
		}
		if logins := lister.Logins(); len(logins) > 0 {
			return logins
		}
	}
	return nil
}

// Login returns the login of a role, or the first where role is empty.
func (a Access) Login(role string) (runner.Login, bool) {
	i := slices.IndexFunc(a.Logins, func(l runner.Login) bool { return l.Role == cmp.Or(role, l.Role) })
	if i < 0 {
		return runner.Login{}, false
	}
	return a.Logins[i], true
}

// OpenPort is a port that is the same on some hosts of a cluster.
type OpenPort struct {
	runner.Port
	Cluster string
	Hosts   []string // in the inventory's order
}

// Ports returns the ports that the services of all hosts listen on, by cluster
// and number. They are what a firewall has to let through.
func Ports(inv *inventory.Inventory, registry runner.Registry, problems *config.Problems) []OpenPort {
	var ports []OpenPort
	places := map[string]int{}
	for _, m := range resolveAll(inv, registry, problems).members {
		if !inv.Involved(m.host) {
			continue
		}
		for _, port := range m.peer.Ports() {
			key := fmt.Sprint(m.cluster, port)
			place, known := places[key]
			if !known {
				place = len(ports)
				places[key] = place
				ports = append(ports, OpenPort{Port: port, Cluster: m.cluster})
			}
			ports[place].Hosts = append(ports[place].Hosts, m.host.Name)
		}
	}
	slices.SortStableFunc(ports, func(a, b OpenPort) int {
		return cmp.Or(cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(a.Number, b.Number))
	})
	return ports
}
