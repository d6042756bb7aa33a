package haproxy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/published"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

type server struct {
	Name    string
	Address string
	Port    int
	Check   string // the options of the health check against Patroni
	// PostgresPort differs from Port if the host has a pooler.
	PostgresPort int
}

var serverName = regexp.MustCompile(`^[A-Za-z0-9_.-]+$`)

func findServers(v *runner.View) ([]server, error) {
	var servers []server
	for _, p := range v.Group("postgres") {
		known, ok := rest.PublishedBy(p)
		endpoint, open := p.Door(runner.DoorServer)
		if !ok || !open {
			return nil, fmt.Errorf("%s is in the group postgres but its Patroni settings are unknown", p.Name)
		}
		if !serverName.MatchString(p.Name) {
			return nil, fmt.Errorf("the host name %q cannot be a server's name in HAProxy's configuration", p.Name)
		}
		servers = append(servers, server{
			Name:    p.Name,
			Address: formatHost(p.Address),
			Port:    endpoint.Port,
			Check:   checkOptions(p.Name, known.REST),

			PostgresPort: known.PostgresPort,
		})
	}
	return servers, nil
}

// checkOptions returns the options with which HAProxy checks a server's health through Patroni's REST API.
func checkOptions(name string, patroni runner.Address) string {
	options := fmt.Sprintf("check port %d", patroni.Port())
	if patroni.Scheme == "https" {
		options += " check-ssl " + verifyOptions(name)
	}
	return options
}

// verifyOptions includes the host name: a response from another server could route clients to the wrong leader.
func verifyOptions(name string) string {
	return fmt.Sprintf("verify required ca-file %s verifyhost %s", pki.AuthorityPath, name)
}

// Claims returns the resources that HAProxy uses on its host.
func (r *Role) Claims(v *runner.View) runner.Claims {
	claims := runner.Claims{Units: []string{unit}, Packages: r.aptPackages().Names, Certificates: certificateClaims(v)}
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
		{"direct_port", "HAProxy for writes without a pool", r.directPort(v), false},
		{"statistics_port", "HAProxy's statistics", r.StatisticsPort, true},
	} {
		if p.number != 0 || p.required {
			claims.Ports = append(claims.Ports, runner.Port{
				Number: p.number, Key: p.key, What: p.what, Unit: unit, Groups: r.allowedGroups(v, p.number), Networks: networks,
			})
		}
	}
	if address, ok := r.ownAddress(v); ok {
		claims.Metrics = r.metricsEndpoints(v, address)
		claims.Doors = []runner.Door{{Purpose: runner.DoorWrites, Address: address, Port: r.WritesPort}}
		if r.ReplicasPort != 0 {
			claims.Doors = append(claims.Doors, runner.Door{Purpose: runner.DoorReads, Address: address, Port: r.ReplicasPort})
		}
		claims.Doors = append(claims.Doors, r.extraEndpoints(v, address)...)
	}
	return claims
}

// Publish gives custom roles the balancer's address and ports. Built-in roles get them from [Role.Claims] instead.
func (r *Role) Publish(v *runner.View) any {
	address, ok := r.ownAddress(v)
	if !ok {
		return nil
	}
	ports := []int{r.WritesPort, r.ReplicasPort, r.SynchronousPort, r.AsynchronousPort, r.directPort(v), r.StatisticsPort}
	ports = slices.DeleteFunc(ports, func(port int) bool { return port == 0 })
	return published.HAProxy{Address: address.String(), WritesPort: r.WritesPort, Ports: ports}
}

// ownAddress returns an address that reaches only this balancer, that is, not a virtual IP.
func (r *Role) ownAddress(v *runner.View) (netip.Addr, bool) {
	if len(r.Bind) == 0 || r.Bind[0] == "*" || slices.Contains(r.Bind, v.Host.Address.String()) {
		return v.Host.Address, true
	}
	address, err := netip.ParseAddr(r.Bind[0])
	return address, err == nil // Validate reports an invalid address
}

// binding is a listen address, formatted to precede a port.
type binding struct {
	Host   string
	V6Only bool // IPv4 has a separate binding
}

// listBindings returns the addresses that HAProxy listens on, according to haproxy.bind.
func (r *Role) listBindings(v *runner.View) []binding {
	var list []binding
	for _, host := range r.Bind {
		if a, err := netip.ParseAddr(host); err == nil {
			host = formatHost(a)
		}
		list = append(list, binding{Host: host})
	}
	shared, _ := virtual.Of(v.Host)
	promised := append([]netip.Addr{v.Host.Address}, shared.Addresses...)
	if second, ok := r.clientFacingAddress(v); ok {
		promised = append(promised, second)
	}
	// HAProxy's * covers only IPv4. Add IPv6 only if the balancer has an IPv6 address, since HAProxy would not start on a
	// kernel without IPv6.
	if slices.Contains(r.Bind, "*") && slices.ContainsFunc(promised, netip.Addr.Is6) {
		list = append(list, binding{Host: "[::]", V6Only: true})
	}
	return list
}

// formatHost formats an address to precede a port, with brackets for IPv6.
func formatHost(a netip.Addr) string {
	if a.Is6() && !a.Is4In6() {
		return "[" + a.String() + "]"
	}
	return a.Unmap().String()
}

type healthChecks struct {
	Inter, Fast, Down time.Duration // check intervals for a server that is up, in transition, or down
	Timeout           time.Duration // for Patroni's response
	Rise, Fall        int           // consecutive checks that mark a server up or down
	Primary           primaryChecks // replace the above, except Timeout, for the writes port
}

// Seldom is the check interval for a server that is down in the synchronous or asynchronous backend. The interval is
// longer than usual because checks are costly while there is no leader: each makes Patroni open a replication
// connection, which takes CPU time from the failover.
func (c healthChecks) Seldom() time.Duration { return 3 * c.Inter }

// checksFor returns the health checks for a patroni.rto preset. Slower presets give a busy host more time to respond.
//
// Each request costs Patroni CPU time, so only one check is frequent: whether a replica has been promoted. The check of
// the primary need not be, since the promotion ends its sessions. The other settings come from Pigsty, except that two
// consecutive successes mark a server up, and a server that is down is checked as often as one in transition.
func checksFor(rto string) (healthChecks, bool) {
	const ms = time.Millisecond
	switch rto {
	case "fast":
		return healthChecks{1000 * ms, 500 * ms, 500 * ms, 3000 * ms, 2, 3, primaryChecks{1000 * ms, 250 * ms, 2}}, true
	case "norm", "":
		return healthChecks{2000 * ms, 1000 * ms, 1000 * ms, 3000 * ms, 2, 3, primaryChecks{1000 * ms, 250 * ms, 2}}, true
	case "safe":
		return healthChecks{3000 * ms, 1500 * ms, 1500 * ms, 5000 * ms, 2, 3, primaryChecks{3000 * ms, 1500 * ms, 3}}, true
	case "wide":
		return healthChecks{4000 * ms, 2000 * ms, 2000 * ms, 10000 * ms, 2, 3, primaryChecks{4000 * ms, 2000 * ms, 3}}, true
	}
	return healthChecks{}, false
}

// checksOf returns the health check timings for the cluster's patroni.rto preset.
func checksOf(v *runner.View) (healthChecks, error) {
	// The patroni role validates patroni.rto too, but not in runs that exclude the database hosts.
	first, rto := "", ""
	for _, p := range v.Group("postgres") {
		known, _ := rest.PublishedBy(p)
		if first == "" {
			first, rto = p.Name, known.RTO
		}
		if known.RTO != rto {
			return healthChecks{}, fmt.Errorf("patroni.rto of %s is %s and that of %s is %s: "+
				"all members need the same value", first,
				rto, p.Name, known.RTO)
		}
	}
	times, ok := checksFor(rto)
	if !ok {
		return healthChecks{}, fmt.Errorf("patroni.rto of %s is %q, which is not a preset: use \"fast\", \"norm\", "+
			"\"safe\" or \"wide\"",
			first, rto)
	}
	return times, nil
}

// refuseLostServers fails if the new HAProxy configuration would drop a server that still runs at its old address.
func refuseLostServers(ctx context.Context, r modules.Reader, v *runner.View) error {
	text, err := r.ReadFile(ctx, configPath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the first deployment
	}
	if err != nil {
		return err
	}
	servers := v.Group("postgres")
	for _, before := range configuredServers(string(text)) {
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
			// The inventory has a wrong address for this server, so the run has continued without it. Keeping the old
			// configuration causes no outage, but dropping the leader would.
			return runner.Refusing("Patroni of %s responds at %s, but not at its inventory address %s",
				before.Member, old, servers[i].Address).
				Because("clients of %s would lose access to that server", v.Host.Name).
				Next("restore the old address in the inventory")
		case runs && node.TakesWrites():
			return runner.Refusing("%s (%s) is the leader, but is not in the inventory", before.Member, old).
				Because("clients of %s could not write any more", v.Host.Name).
				Next("add that host back to the group postgres").
				Next("or take it out of the cluster: %s", naming.Removal(naming.Handle(before.Member)))
		}
	}
	return nil
}

// serverLine matches the line of a server whose Patroni is checked, as the template writes it.
var serverLine = regexp.MustCompile(`(?m)^ +server (\S+) (\S+):(\d+) check port (\d+)( check-ssl)?`)

// configuredServers returns the Patroni REST APIs that an HAProxy configuration uses for health checks, without
// duplicates.
func configuredServers(text string) []rest.API {
	var list []rest.API
	for _, found := range serverLine.FindAllStringSubmatch(text, -1) {
		host, err := netip.ParseAddrPort(found[2] + ":" + found[4])
		if err != nil || slices.ContainsFunc(list, func(a rest.API) bool { return a.Member == found[1] }) {
			continue
		}
		scheme := "http"
		if found[5] != "" {
			scheme = "https"
		}
		list = append(list,
			rest.API{Member: found[1], Address: runner.Address{Scheme: scheme, Host: host}, Deadline: patroniTimeout})
	}
	return list
}
