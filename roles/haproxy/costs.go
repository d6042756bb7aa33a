package haproxy

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/change/cost"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/costrule"
)

// CostRules declares to the engine what a change of each key costs.
func (r *Role) CostRules() []costrule.Rule {
	return []costrule.Rule{
		{
			Keys: "haproxy.writes_port haproxy.replicas_port haproxy.*synchronous_port haproxy.direct_port haproxy.bind",
			Kind: runner.CostClients, Measure: r.measureClosedEndpoints,
		},
		{Keys: "haproxy.client_networks cluster.networks", Kind: runner.CostClients, Measure: r.measureRefusedNetworks},
		{Keys: "groups.poolers", Kind: runner.CostClients, Measure: r.measureNewPools},
		cost.Clients("haproxy.replicas_fallback", cost.IsDisabled, "refuses readers while no replica is available"),
		cost.Clients("haproxy.max_connections", cost.IsLowered, "makes clients beyond the new limit wait"),
		cost.Clients("haproxy.idle_timeout", cost.IsLowered, "closes sessions that are silent for longer"),
		cost.Clients("haproxy.hard_stop_after", cost.IsLowered, "closes open sessions sooner after a reload"),
	}
}

var (
	listenBlock = regexp.MustCompile(`(?m)^listen (\w+)\n((?: +bind .*\n)+)`)
	bindLine    = regexp.MustCompile(`bind (\S+):(\d+)`)
	networkLine = regexp.MustCompile(`(?m)^ +acl client src (\S+/\d+)$`)
)

// measureClosedEndpoints compares the ports and addresses in the present configuration with the wanted ones.
func (r *Role) measureClosedEndpoints(ctx context.Context, e *costrule.Estimate) error {
	text, err := e.ReadOwnFile(ctx, configPath)
	if err != nil {
		return err
	}
	for _, block := range listenBlock.FindAllStringSubmatch(text, -1) {
		name, binds := block[1], bindLine.FindAllStringSubmatch(block[2], -1)
		if len(binds) == 0 {
			continue
		}
		port, _ := strconv.Atoi(binds[0][2]) // only digits match
		if !slices.ContainsFunc(r.listListeners(e.View), func(l listener) bool { return l.Name == name && l.Port == port }) {
			e.AddClosedPort(ctx, Name+"."+name+"_port", port, name == writes || name == direct)
		} else if name == writes {
			for _, bind := range binds {
				r.measureBinding(ctx, e, bind[1])
			}
		}
	}
	return nil
}

// measureBinding adds the cost of an address, or a wildcard, on which HAProxy would stop listening.
func (r *Role) measureBinding(ctx context.Context, e *costrule.Estimate, former string) {
	bindings := r.listBindings(e.View)
	isKept := func(host string) bool {
		wildcard := "*"
		if strings.HasPrefix(host, "[") {
			wildcard = "[::]"
		}
		return slices.ContainsFunc(bindings, func(b binding) bool { return b.Host == host || b.Host == wildcard })
	}
	if isKept(former) {
		return
	}
	isWildcard := former == "*" || former == "[::]"
	sessions := e.CountSessions(ctx, func(local, _ netip.AddrPort) bool {
		host := formatHost(local.Addr())
		return r.isClientPort(e.View, local) && !isKept(host) && (isWildcard || host == former)
	})
	if isWildcard {
		former = "the addresses that are not listed"
	}
	e.Add(costrule.Item{
		Key: "haproxy.bind", Text: "cuts off the clients of " + former + " (" + costrule.Sessions + ")",
		Sessions: sessions, IsEndless: !isWildcard || sessions != 0,
	})
}

func (r *Role) isClientPort(v *runner.View, local netip.AddrPort) bool {
	return slices.ContainsFunc(r.listListeners(v), func(l listener) bool { return l.Port == int(local.Port()) })
}

// measureRefusedNetworks counts the clients that the present configuration admits, and the wanted one does not.
func (r *Role) measureRefusedNetworks(ctx context.Context, e *costrule.Estimate) error {
	text, err := e.ReadOwnFile(ctx, configPath)
	if err != nil {
		return err
	}
	wanted := slices.Clone(r.Networks(e.View))
	for _, p := range e.Peers() {
		wanted = append(wanted, netip.PrefixFrom(p.Address, p.Address.BitLen()))
	}
	isAdmitted := func(address netip.Addr, bits int) bool {
		return address.IsLoopback() ||
			slices.ContainsFunc(wanted, func(n netip.Prefix) bool { return n.Bits() <= bits && n.Contains(address) })
	}
	key := "haproxy.client_networks"
	if len(r.ClientNetworks) == 0 && !e.HasChanged(key) {
		key = "cluster.networks"
	}
	seen := map[netip.Prefix]bool{} // each port repeats the list
	for _, found := range networkLine.FindAllStringSubmatch(text, -1) {
		former, _ := netip.ParsePrefix(found[1])
		if !former.IsValid() || seen[former] || isAdmitted(former.Addr(), former.Bits()) {
			continue
		}
		seen[former] = true
		sessions := e.CountSessions(ctx, func(local, remote netip.AddrPort) bool {
			client := remote.Addr()
			return former.Contains(client) && !isAdmitted(client, client.BitLen()) && r.isClientPort(e.View, local)
		})
		e.Add(costrule.Item{
			Key: key, Text: fmt.Sprintf("HAProxy no longer admits all of %s (%s affected)", former, costrule.Sessions),
			Sessions: sessions, IsEndless: sessions != 0,
		})
	}
	return nil
}

// measureNewPools adds the cost of ports that led to PostgreSQL, and will lead to the poolers on the database hosts.
func (r *Role) measureNewPools(ctx context.Context, e *costrule.Estimate) error {
	text, err := e.ReadOwnFile(ctx, configPath)
	if err != nil || text == "" {
		return err
	}
	for _, p := range e.Group("postgres") {
		doors := p.Doors(runner.DoorServer)
		i := slices.IndexFunc(doors, func(d runner.Door) bool { return d.Rank > 0 })
		if i < 0 {
			continue
		}
		pooler := fmt.Sprintf("server %s %s:%d ", p.Name, formatHost(doors[i].Address), doors[i].Port)
		if strings.Contains(text, "server "+p.Name+" ") && !strings.Contains(text, pooler) {
			e.Add(costrule.Item{Key: "groups.poolers", Text: r.describeNewPools(e.View)})
			break
		}
	}
	return nil
}

func (r *Role) describeNewPools(v *runner.View) string {
	text := fmt.Sprintf("port %d and the ports for reads then lead to PgBouncer, which rejects superusers, replication "+
		"and most settings in a connection string", r.WritesPort)
	if port := r.directPort(v); port != 0 {
		text += fmt.Sprintf("; port %d has no pool", port)
	}
	return text
}
