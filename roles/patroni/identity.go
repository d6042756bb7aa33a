package patroni

import (
	"context"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/internal/identity"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// refuseOtherMember refuses a configuration that would make the host another
// member. Patroni ignores such a change at a reload and applies it at its next
// start, whoever causes that. A replica under another namespace would then lead
// there, beside the leader that it left, and a leader with another data folder
// would start without its data.
func (r *Role) refuseOtherMember(ctx context.Context, o *runner.Observer) error {
	before, err := member.Configured(ctx, o)
	if err != nil || before.Scope == "" {
		return err
	}
	listens, _ := netip.ParseAddrPort(before.RestAPI.Address) // without one, the port is not compared
	data, store := member.Paths(o.View).Data, etcdOf(o.View)
	refusal := identity.Compare(identity.Identity{
		Cluster: before.Scope, Namespace: before.Namespace, Name: before.Name, DataDir: before.PostgreSQL.DataDir,
		EtcdScheme: before.Etcd.Protocol, EtcdHosts: before.Etcd.Hosts, RestPort: int(listens.Port()),
	}, identity.Identity{
		Cluster: o.Cluster, Namespace: r.Namespace, Name: o.Host.Name, DataDir: data,
		EtcdScheme: store.Protocol, EtcdHosts: store.Hosts, RestPort: r.RestPort,
	})
	if refusal == nil {
		return nil
	}
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if !slices.Contains([]string{"inactive", "failed"}, unit.ActiveState) {
		return refusal
	}
	return refuseDataElsewhere(ctx, o, before.PostgreSQL.DataDir, data)
}

// refuseDataElsewhere refuses an empty data folder when the member has its data in
// another.
func refuseDataElsewhere(ctx context.Context, r modules.Reader, previous, now string) error {
	if previous == "" || previous == now {
		return nil
	}
	was, err := postgres.HoldsData(ctx, r, previous)
	if err != nil || !was {
		return err
	}
	is, err := postgres.HoldsData(ctx, r, now)
	if err != nil || is {
		return err
	}
	return runner.Refusing("this member's data is in %s, and the inventory now says %s, where there is none (postgres.data_dir, cluster.name, cluster.postgres_version)", previous, now).
		Next("move it there, or take the change back; a new major version needs pg_upgrade").
		Next("or, if the data is not needed, move %s away and run again", previous)
}

// refuseMoved refuses another address for a member that runs at its old one. The others
// would no longer accept the old address, and after a failover the member could not
// follow the new leader.
func (r *Role) refuseMoved(ctx context.Context, o *runner.Observer, keys map[string]member.Key) error {
	for _, p := range o.Group("postgres") {
		old, why := member.HostIn(keys[p.Name].API)
		refusal := identity.Compare(identity.Identity{Address: old}, identity.Identity{Name: p.Name, Address: p.Address})
		if why != "" || refusal == nil {
			continue
		}
		if _, both := rest.Of(p).MemberOf(ctx, o, o.Cluster); both {
			continue
		}
		before := rest.API{Member: p.Name, Address: r.member().Address(o.View, old)}
		if _, runs := before.MemberOf(ctx, o, o.Cluster); runs {
			return refusal
		}
	}
	return nil
}
