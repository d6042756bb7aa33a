package patroni

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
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
func (r *Role) refuseOtherMember(ctx context.Context, t *runner.Observer, paths postgres.Paths) error {
	before, err := member.Configured(ctx, t)
	if err != nil || before.Scope == "" {
		return err
	}
	changes, elsewhere := r.changesOf(before, t.View, paths), r.elsewhere(before, t.View)
	if len(changes) == 0 && elsewhere == nil {
		return nil
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if runs := !slices.Contains([]string{"inactive", "failed"}, unit.ActiveState); runs && len(changes) == 0 {
		return elsewhere
	} else if runs {
		return runner.Refuse("Patroni runs here with another identity than the inventory now says: %s. At its next start it would be another member, "+
			"or without its data. Take the change back. If it is meant, switch over if this host leads, run `systemctl stop patroni` here, move what has to move, and run again",
			strings.Join(changes, "; "))
	}
	return refuseDataElsewhere(ctx, t, before.PostgreSQL.DataDir, paths.Data)
}

func (r *Role) changesOf(before conf.Own, v *runner.View, paths postgres.Paths) []string {
	var changes []string
	for _, c := range []struct{ what, key, before, now string }{
		{"the cluster's name", "cluster.name", before.Scope, v.Cluster},
		{"the namespace", "patroni.namespace", before.Namespace, r.Namespace},
		{"the member's name", "the host's name", before.Name, v.Host.Name},
		{"the data folder", "postgres.data_dir and cluster.postgres_version", before.PostgreSQL.DataDir, paths.Data},
		{"the way to etcd", "pki.members", before.Etcd.Protocol, etcdOf(v).Protocol},
	} {
		if c.before != "" && c.before != c.now {
			changes = append(changes, fmt.Sprintf("%s was %s and is %s (%s)", c.what, c.before, c.now, c.key))
		}
	}
	return changes
}

// elsewhere refuses changes by which a running member and the others would lose each other.
func (r *Role) elsewhere(before conf.Own, v *runner.View) error {
	if now := etcdOf(v).Hosts; len(before.Etcd.Hosts) > 0 && !slices.ContainsFunc(before.Etcd.Hosts, func(known string) bool {
		return slices.ContainsFunc(now, func(host string) bool { return addressOf(host) == addressOf(known) })
	}) {
		return runner.Refuse("Patroni runs here with the etcd of %s, and none of them is left in the group etcd. Another etcd knows no leader, so a member that restarts would lead beside the present one. "+
			"Put these hosts back into the group, beside the new ones, and run site.yml. Then take them out of etcd one after the other: `pgrun remove-node.yml -t etcd -e host=NAME`. "+
			"If it is the same etcd at another address, run `systemctl stop patroni` on all hosts of the group postgres, the leader last, and then site.yml on all hosts",
			strings.Join(before.Etcd.Hosts, ", "))
	}
	if api, err := netip.ParseAddrPort(before.RestAPI.Address); err == nil && int(api.Port()) != r.RestPort {
		return runner.Refuse("Patroni's REST API answers here on port %d, and patroni.rest_port is %d: until the balancers have the new port, they would find no server. Write rest_port: %d. "+
			"To move it, plan an outage: `systemctl stop patroni` on all hosts of the group postgres, the leader last, and then run site.yml on all hosts", api.Port(), r.RestPort, api.Port())
	}
	return nil
}

func addressOf(host string) string {
	address, _, _ := net.SplitHostPort(host)
	return address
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
	return runner.Refuse("this member's data is in %s, and the inventory now says %s, where there is none (postgres.data_dir, cluster.name, cluster.postgres_version). "+
		"Move it there, or take the change back; a new major version needs pg_upgrade. If the data is not needed, move %s away and run again", previous, now, previous)
}

// refuseMoved refuses another address for a member that runs at its old one. The others
// would no longer accept the old address, and after a failover the member could not
// follow the new leader.
func (r *Role) refuseMoved(ctx context.Context, o *runner.Observer, keys map[string]member.Key) error {
	for _, p := range o.Group("postgres") {
		old, why := member.HostIn(keys[p.Name].API)
		if why != "" || old.Unmap() == p.Address.Unmap() {
			continue
		}
		if _, both := rest.Of(p).MemberOf(ctx, o, o.Cluster); both {
			continue
		}
		before := rest.API{Member: p.Name, Address: r.member().Address(o.View, old)}
		if _, runs := before.MemberOf(ctx, o, o.Cluster); runs {
			return runner.Refuse("Patroni of %s runs at %s, and the inventory says %s: the other members would no longer accept connections from %s. "+
				"Put the old address back; or, to move the host, run `systemctl stop patroni` on it first", p.Name, old, p.Address, old)
		}
	}
	return nil
}
