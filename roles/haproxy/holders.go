package haproxy

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

// describeHolders returns who has a port's connections, and how to end them. Only the balancer knows the clients'
// addresses, and only the servers know their roles.
func (r *Role) describeHolders(ctx context.Context, o *runner.Observer, port statsRow, rows []statsRow,
) (detail string, cure advice.Text) {
	list := "sudo " + formatSocketCommand(ctx, o, "show sess")
	cure = advice.Say("end the clients that are not needed, which ").CommandOn(o.Host.Name, list).Say(" lists")
	if address, count := r.findBusiestClient(ctx, o, port.proxy); count > 0 {
		detail = fmt.Sprintf("%d come from %s. ", min(count, port.sessions), address) // the kernel counts those that wait
		end := fmt.Sprintf(`%s | grep -E '[=:[]%s]?:[0-9]+ fe=%s ' | cut -d: -f1 | sudo xargs -r -I ID %s`, list, address,
			port.proxy, formatSocketCommand(ctx, o, "shutdown session ID"))
		cure = advice.Say(fmt.Sprintf("to end all connections from %s, which rolls their open transactions back, ", address)).
			RunOn(o.Host.Name, end)
	}
	servers, _ := listRouted(rows, port.proxy)
	h := queries.FindHolder(ctx, o.Controller, o.Host.Address, servers)
	members := o.Group("postgres")
	if at := slices.Index(runner.Names(members), h.Host); at >= 0 {
		detail += fmt.Sprintf("On %s, role %q has %d with the application name %q, of which %d are idle.", h.Host,
			journald.Clean(h.Role), h.Count, journald.Clean(h.Application), h.Idle)
		if !h.IsPooled && 2*h.Idle > h.Count {
			cure = psql.Sessions{Server: members[at], Role: h.Role}.AdviseEnd().Say("; or, ").Add(cure)
		}
	}
	return strings.TrimSpace(detail), cure
}

// findBusiestClient returns the address with the most connections to a proxy's port.
func (r *Role) findBusiestClient(ctx context.Context, o *runner.Observer, proxy string) (busiest netip.Addr, n int) {
	listeners := r.listListeners(o.View)
	at := slices.IndexFunc(listeners, func(l listener) bool { return l.Name == proxy })
	if at < 0 {
		return busiest, 0
	}
	counts := map[netip.Addr]int{}
	_ = procfs.VisitConnections(ctx, o, func(local, remote netip.AddrPort) { // without them, no address is named
		if int(local.Port()) != listeners[at].Port {
			return
		}
		if counts[remote.Addr()]++; counts[remote.Addr()] > n {
			busiest, n = remote.Addr(), counts[remote.Addr()]
		}
	})
	return busiest, n
}
