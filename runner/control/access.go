package control

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// Access describes how clients connect to a cluster.
type Access struct {
	Cluster string
	// Writes and Reads are the read-write and read-only endpoints. A client tries them in order.
	Writes, Reads []runner.Door
	Logins        []runner.Login
	// Authority is the CA certificate (PEM) that clients verify the servers with, or "".
	Authority string
	// Apart is set if clients connect directly to the servers, but the servers listen on addresses outside the clients'
	// network.
	Apart bool
	// Partner is the standby or source cluster, which may be the one that accepts writes; "" for none.
	Partner string
}

// AccessTo returns the connection details of each cluster, in inventory order. If secrets is set, the logins include
// their passwords.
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
			list = append(list, Access{Cluster: m.cluster, Writes: f.bestEndpoints(m, runner.DoorWrites),
				Reads: f.bestEndpoints(m, runner.DoorReads)})
		}
		list[i].Partner = f.partners[m.cluster]
		list[i].Apart = list[i].Apart || isSeparateNetwork(m.peer, list[i].Writes)
		if len(list[i].Logins) == 0 {
			list[i].Logins = f.findLogins(ctx, m, secrets)
		}
		if list[i].Authority == "" {
			list[i].Authority = f.caCertificate(m)
		}
	}
	return list
}

// bestEndpoints returns a cluster's preferred endpoints for a purpose: a virtual IP if there is one, else the load
// balancers, else the servers.
func (f *fleet) bestEndpoints(m *member, purpose string) []runner.Door {
	var doors []runner.Door
	seen := map[runner.Door]bool{}
	for _, p := range f.clusters[m.cluster][""] {
		if door, ok := clientEndpoint(p, purpose); ok && !seen[door] {
			doors, seen[door] = append(doors, door), true
		}
	}
	if len(doors) == 0 && purpose != runner.DoorServer {
		return f.bestEndpoints(m, runner.DoorServer)
	}
	if len(doors) == 0 {
		return nil
	}
	best := slices.MaxFunc(doors, runner.Door.Compare)
	return slices.DeleteFunc(doors, func(d runner.Door) bool { return d.Compare(best) < 0 })
}

// isSeparateNetwork reports whether clients must connect to the database server's SSH address, because its main address
// is outside their networks.
func isSeparateNetwork(p runner.Peer, writes []runner.Door) bool {
	door, serves := p.Door(runner.DoorServer)
	if !serves || len(writes) == 0 || writes[0].Purpose != runner.DoorServer {
		return false
	}
	_, second := p.SecondIn(allowedNetworks(p, door))
	return second
}

// allowedNetworks returns the networks that may connect to an endpoint.
func allowedNetworks(p runner.Peer, door runner.Door) []netip.Prefix {
	var networks []netip.Prefix
	for _, port := range p.Ports() {
		if port.Number == door.Port {
			networks = append(networks, port.Networks...)
		}
	}
	return networks
}

// clientEndpoint returns the peer's preferred endpoint for a purpose. If a load balancer listens on several addresses,
// an address inside the client networks is preferred.
func clientEndpoint(p runner.Peer, purpose string) (runner.Door, bool) {
	door, ok := p.Door(purpose)
	if !ok || door.Shared || purpose == runner.DoorServer {
		return door, ok
	}
	networks := allowedNetworks(p, door)
	// The certificates cover the addresses of all write endpoints.
	for _, other := range append([]runner.Door{door}, p.Doors(runner.DoorWrites)...) {
		if slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(other.Address) }) {
			door.Address = other.Address
			break
		}
	}
	return door, true
}

// caCertificate returns the CA certificate that clients verify a host's server with, or "" without TLS.
func (f *fleet) caCertificate(m *member) string {
	if door, ok := m.peer.Door(runner.DoorServer); !ok || door.Plain || len(m.peer.Certificates()) == 0 {
		return ""
	}
	for _, role := range m.roles {
		if a, ok := role.(platform.Authority); ok {
			return a.Authority()
		}
	}
	return ""
}

// findLogins returns the database logins defined by the host's roles.
func (f *fleet) findLogins(ctx context.Context, m *member, secrets bool) []runner.Login {
	for _, entry := range f.registry {
		lister, ok := m.roles[entry.Name].(platform.LoginLister)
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
			lister, _ = fresh.(platform.LoginLister)
		}
		if logins := lister.Logins(); len(logins) > 0 {
			return logins
		}
	}
	return nil
}

// Login returns the login of a database role, or the first login if role is empty.
func (a Access) Login(role string) (runner.Login, bool) {
	return lists.Find(a.Logins, func(l runner.Login) bool { return l.Role == cmp.Or(role, l.Role) })
}

// OpenPort is a port that one or more hosts of a cluster listen on.
type OpenPort struct {
	runner.Port
	Cluster string
	Hosts   []string // in the inventory's order
}

// Ports returns the ports that the services of all hosts listen on, sorted by cluster and number. A firewall must allow
// them.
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

// Peers returns each host as the roles of other hosts see it, with its claims.
func Peers(inv *inventory.Inventory, registry runner.Registry, problems *config.Problems) []runner.Peer {
	return lists.Map(resolveAll(inv, registry, problems).members, func(m *member) runner.Peer { return m.peer })
}
