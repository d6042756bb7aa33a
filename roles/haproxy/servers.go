package haproxy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/published"
	"github.com/pgrun/pgrun/roles/virtual"
	"github.com/pgrun/pgrun/runner"
)

type server struct {
	Name    string
	Address string
	Port    int
	Check   string // how HAProxy asks the Patroni there
}

var serverName = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

func findServers(v *runner.View) ([]server, error) {
	var servers []server
	for _, p := range v.Group("postgres") {
		known, ok := rest.PublishedBy(p)
		door, open := p.Door(runner.DoorServer)
		if !ok || !open {
			return nil, fmt.Errorf("%s is in the group postgres and publishes nothing about its Patroni", p.Name)
		}
		if !serverName.MatchString(p.Name) {
			return nil, fmt.Errorf("the host name %q cannot be a server's name in HAProxy's configuration", p.Name)
		}
		servers = append(servers, server{
			Name:    p.Name,
			Address: bracket(p.Address),
			Port:    door.Port,
			Check:   check(p.Name, known.REST),
		})
	}
	return servers, nil
}

// check has the options of a server's health check. With TLS, the certificate must be
// that of the server: another one's answer could lead clients to a wrong leader.
func check(name string, patroni runner.Address) string {
	options := fmt.Sprintf("check port %d", patroni.Port())
	if patroni.Scheme == "https" {
		options += fmt.Sprintf(" check-ssl verify required ca-file %s verifyhost %s", pki.AuthorityPath, name)
	}
	return options
}

// Claims are what HAProxy has on its host.
func (r *Role) Claims(v *runner.View) runner.Claims {
	claims := runner.Claims{Units: []string{unit}, Packages: r.packages().Names, Certificates: certificates(v)}
	networks := r.Networks(v)
	for _, p := range []struct {
		key, what string
		number    int
		required  bool
	}{
		{"writes_port", "HAProxy for writes", r.WritesPort, true},
		{"replicas_port", "HAProxy for replicas", r.ReplicasPort, false},
		{"synchronous_port", "HAProxy for synchronous replicas", r.SynchronousPort, false},
		{"asynchronous_port", "HAProxy for asynchronous replicas", r.AsynchronousPort, false},
		{"statistics_port", "HAProxy's statistics", r.StatisticsPort, true},
	} {
		if p.number != 0 || p.required {
			claims.Ports = append(claims.Ports, runner.Port{
				Number: p.number, Key: p.key, What: p.what, Unit: unit, Groups: r.visitors(v, p.number), Networks: networks,
			})
		}
	}
	if address, ok := r.address(v); ok {
		claims.Metrics = r.metrics(v, address)
		claims.Doors = []runner.Door{{Purpose: runner.DoorWrites, Address: address, Port: r.WritesPort}}
		if r.ReplicasPort != 0 {
			claims.Doors = append(claims.Doors, runner.Door{Purpose: runner.DoorReads, Address: address, Port: r.ReplicasPort})
		}
		claims.Doors = append(claims.Doors, r.otherDoors(v, address)...)
	}
	return claims
}

// Publish tells a program's own roles where the balancer listens. pgrun's roles read its claims.
func (r *Role) Publish(v *runner.View) any {
	address, ok := r.address(v)
	if !ok {
		return nil
	}
	ports := []int{r.WritesPort, r.ReplicasPort, r.SynchronousPort, r.AsynchronousPort, r.StatisticsPort}
	ports = slices.DeleteFunc(ports, func(port int) bool { return port == 0 })
	return published.HAProxy{Address: address.String(), WritesPort: r.WritesPort, Ports: ports}
}

// address is where a client reaches this balancer and no other: not one that
// moves.
func (r *Role) address(v *runner.View) (netip.Addr, bool) {
	if len(r.Bind) == 0 || r.Bind[0] == "*" || slices.Contains(r.Bind, v.Host.Address.String()) {
		return v.Host.Address, true
	}
	address, err := netip.ParseAddr(r.Bind[0])
	return address, err == nil // else Validate reports it
}

// binding is an address that HAProxy listens on, as it stands before a port.
type binding struct {
	Host   string
	V6Only bool // IPv4 has a binding of its own
}

// bindings are those of the section. HAProxy's own * is only IPv4. IPv6 is added only where the
// balancer has such an address: a kernel without it would keep HAProxy from starting.
func (r *Role) bindings(v *runner.View) []binding {
	var list []binding
	for _, host := range r.Bind {
		if a, err := netip.ParseAddr(host); err == nil {
			host = bracket(a)
		}
		list = append(list, binding{Host: host})
	}
	shared, _ := virtual.Of(v.Host)
	promised := append([]netip.Addr{v.Host.Address}, shared.Addresses...)
	if second, ok := r.forClients(v); ok {
		promised = append(promised, second)
	}
	if slices.Contains(r.Bind, "*") && slices.ContainsFunc(promised, netip.Addr.Is6) {
		list = append(list, binding{Host: "[::]", V6Only: true})
	}
	return list
}

// bracket writes an address as it stands before a port.
func bracket(a netip.Addr) string {
	if a.Is6() && !a.Is4In6() {
		return "[" + a.String() + "]"
	}
	return a.Unmap().String()
}

type checks struct {
	Inter, Fast, Down time.Duration // between checks: of a steady, an unsure, a dead server
	Timeout           time.Duration // for Patroni to answer
	Rise, Fall        int           // checks in a row that turn a server up, down
}

// Seldom is the time between checks of a server that is down in a port for standbys of one kind. While nobody
// leads, Patroni opens a replication connection for each check, with the CPU that the failover needs.
func (c checks) Seldom() time.Duration { return 3 * c.Inter }

// checksFor returns the health checks of an RTO preset. They fit the preset's
// Patroni settings: a leader that hangs is taken out well before another can
// lead, and a new leader is found within the time that the preset promises.
// The times are pigsty's, with two changes. Two good answers in a row are
// enough. A server that is down is asked as often as one that is unsure: it
// may be the next leader, and nobody can write until it is found. Slower
// presets also give a busy host more time to answer, since three late answers
// end its sessions.
func checksFor(rto string) (checks, bool) {
	const ms = time.Millisecond
	switch rto {
	case "fast":
		return checks{1000 * ms, 500 * ms, 500 * ms, 3000 * ms, 2, 3}, true
	case "norm", "":
		return checks{2000 * ms, 1000 * ms, 1000 * ms, 3000 * ms, 2, 3}, true
	case "safe":
		return checks{3000 * ms, 1500 * ms, 1500 * ms, 5000 * ms, 2, 3}, true
	case "wide":
		return checks{4000 * ms, 2000 * ms, 2000 * ms, 10000 * ms, 2, 3}, true
	}
	return checks{}, false
}

// checksOf returns the checks of the preset that all servers have. The role
// patroni reports what is wrong with the preset, at its own key; a run without the
// database hosts sees it here.
func checksOf(v *runner.View) (checks, error) {
	first, rto := "", ""
	for _, p := range v.Group("postgres") {
		known, _ := rest.PublishedBy(p)
		if first == "" {
			first, rto = p.Name, known.RTO
		}
		if known.RTO != rto {
			return checks{}, fmt.Errorf("patroni.rto of %s is %s and that of %s is %s: a cluster has one", first, rto, p.Name, known.RTO)
		}
	}
	times, ok := checksFor(rto)
	if !ok {
		return checks{}, fmt.Errorf("patroni.rto of %s is %q, which is not a preset: write fast, norm, safe or wide", first, rto)
	}
	return times, nil
}

// refuseLostServers refuses a configuration without a server that still runs at its address
// in the present one. This happens when the inventory has a wrong address: pgrun cannot
// connect to that host, and goes on with the others. A balancer that keeps its old
// configuration is no outage, but one that loses the leader is.
func refuseLostServers(ctx context.Context, r modules.Reader, v *runner.View) error {
	text, err := r.ReadFile(ctx, configPath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the first deployment
	}
	if err != nil {
		return err
	}
	servers := v.Group("postgres")
	for _, before := range presentServers(string(text)) {
		old := before.Address.Host.Addr()
		if slices.ContainsFunc(servers, func(p runner.Peer) bool { return p.Address.Unmap() == old }) {
			continue
		}
		i := slices.IndexFunc(servers, func(p runner.Peer) bool { return p.Name == before.Member })
		if i >= 0 {
			if _, moved := patroniOf(servers[i]).MemberOf(ctx, r, v.Cluster); moved {
				continue
			}
		}
		node, runs := before.MemberOf(ctx, r, v.Cluster)
		switch {
		case runs && i >= 0:
			return runner.Refusing("Patroni of %s answers at %s, and not at %s, which the inventory says",
				before.Member, old, servers[i].Address).
				Because("clients of %s would lose that server", v.Host.Name).Next("put the old address back")
		case runs && node.TakesWrites():
			return runner.Refusing("%s (%s) leads and is not in the inventory", before.Member, old).
				Because("clients of %s could not write any more", v.Host.Name).
				Next("bring it back into the group postgres").
				Next("or take it out of the cluster: %s", naming.Removal(naming.Handle(before.Member)))
		}
	}
	return nil
}

// serverLine is a server of the writes port, as the template writes it.
var serverLine = regexp.MustCompile(`(?m)^ +server (\S+) (\S+):\d+ check port (\d+)( check-ssl)?`)

// presentServers returns the REST APIs that a configuration asks, each once.
func presentServers(text string) []rest.API {
	var list []rest.API
	for _, found := range serverLine.FindAllStringSubmatch(text, -1) {
		host, err := netip.ParseAddrPort(found[2] + ":" + found[3])
		if err != nil || slices.ContainsFunc(list, func(a rest.API) bool { return a.Member == found[1] }) {
			continue
		}
		scheme := "http"
		if found[4] != "" {
			scheme = "https"
		}
		list = append(list,
			rest.API{Member: found[1], Address: runner.Address{Scheme: scheme, Host: host}, Deadline: patroniDeadline})
	}
	return list
}
