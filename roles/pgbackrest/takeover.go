package pgbackrest

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/owner"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/runner"
)

// servedHost matches a database host in the configuration of a backup host.
var servedHost = regexp.MustCompile(`(?m)^pg\d+-host=(.+)\n(?:pg\d+-host-type=.*\n)?pg\d+-host-port=(\d+)$`)

// refuseTakeover refuses to assign a backup host to new database hosts while its current database hosts are still
// running.
func refuseTakeover(ctx context.Context, t *runner.Target) error {
	config := layoutOf(t.View).Config()
	text, err := modules.ReadText(ctx, t, config)
	if err != nil {
		return err
	}
	var served []netip.AddrPort
	for _, found := range servedHost.FindAllStringSubmatch(text, -1) {
		// pgrun writes only IP addresses
		if host, err := netip.ParseAddrPort(net.JoinHostPort(found[1], found[2])); err == nil {
			served = append(served, host)
		}
	}
	// If the inventory still lists one of the current hosts, the cluster is just replacing hosts, which is allowed.
	if len(served) == 0 || t.Host.In("postgres") || len(owner.ExcludeMembers(t.View, served)) < len(served) {
		return nil
	}
	former := owner.Cluster{
		Hosts: served, HasMoved: hasArchivedData(ctx, t),
		Override: fmt.Sprintf("move %s on %s away", config, t.Host.Name),
	}
	return t.Ensure(ctx, former.Stopped(t))
}

// hasArchivedData reports whether a member in the inventory has the same system identifier as this host's repository.
// This recognizes the cluster even if all its database hosts were replaced since the last run on the backup host.
func hasArchivedData(ctx context.Context, t *runner.Target) bool {
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	if err != nil {
		return false
	}
	for _, n := range backupstatus.Members(ctx, t, t.View).Nodes {
		if slices.ContainsFunc(has.Repositories, func(s repo.State) bool {
			return n.System != "" && n.System == has.Current(s.Number)
		}) {
			return true
		}
	}
	return false
}

// listOtherMembers returns the addresses of the database hosts that this backup host serves, or nil if the inventory
// has one of them.
func listOtherMembers(ctx context.Context, t *runner.Target) (served []string, _ error) {
	text, err := modules.ReadText(ctx, t, layoutOf(t.View).Config())
	for _, found := range servedHost.FindAllStringSubmatch(text, -1) {
		served = append(served, found[1])
	}
	isServed := func(p runner.Peer) bool { return slices.Contains(served, p.Address.String()) }
	if t.Host.In("postgres") || slices.ContainsFunc(t.Group("postgres"), isServed) {
		return nil, err
	}
	return served, err
}
