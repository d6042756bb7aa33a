package haproxy

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"regexp"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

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
		list = append(list, rest.API{Member: found[1], Address: runner.Address{Scheme: scheme, Host: host}, Deadline: patroniDeadline})
	}
	return list
}
