package patroni

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) removal(ctx context.Context, o *runner.Observer) health.Removal {
	d := health.Removal{Departing: o.Given[naming.Departing]}
	for _, p := range o.Group("postgres") {
		if p.Name != d.Departing {
			d.Stay = append(d.Stay, p)
		}
	}
	d.Snapshot = rest.TakeSnapshot(ctx, o, d.Stay)
	for _, cluster := range d.Snapshot.Clusters {
		d.Departing = named(d.Departing, cluster.Names())
	}
	r.askDeparting(ctx, o, d)
	if r.SynchronousModeStrict {
		d.Strict = max(r.SynchronousNodeCount, 1)
	}
	return d
}

// askDeparting asks the departing member for its replicas, if it leads: before
// Patroni 3.0.4 only the leader knows which of them stream. The inventory may no
// longer have the member, so the address is the one that it registered.
func (r *Role) askDeparting(ctx context.Context, o *runner.Observer, d health.Removal) {
	if d.Leader() != d.Departing {
		return
	}
	c, _ := d.Cluster()
	m, _ := c.Member(d.Departing)
	ip, why := keeper(o.View, d.Departing, m.API)
	if why != "" {
		return
	}
	api := rest.API{Member: d.Departing, Address: r.address(o.View, ip)}
	if n, err := api.Node(ctx, o); err == nil {
		d.Snapshot.Nodes[d.Departing] = n
	}
}

func stays(o *runner.Observer) bool {
	return o.Host.In("postgres") && o.Host.Name != o.Given[naming.Departing]
}

// removable is the action removable. It refuses a removal before anything is
// changed.
func (r *Role) removable(ctx context.Context, t *runner.Target) error {
	if !stays(t.Observer) {
		return r.unusedThere(ctx, t.Observer)
	}
	keys, err := r.memberKeys(ctx, t.Get, t.View)
	if err != nil {
		return runner.Refuse("%w", err)
	}
	departing := named(t.Given[naming.Departing], sortedNames(keys))
	if _, member := keys[departing]; !member {
		return refuseOther(ctx, t, departing, strings.Join(shownNames(keys), ", "))
	}
	return health.Refuse(r.removal(ctx, t.Observer).Refusals())
}

// unusedThere refuses while the removal would end a long transaction on the departing
// host. One that is not well is asked nothing: it is removed for that.
func (r *Role) unusedThere(ctx context.Context, o *runner.Observer) error {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil || !conf.Runs(unit) {
		return err
	}
	if _, err := rest.Of(o.Host).Node(ctx, o); err != nil {
		return nil
	}
	return r.unused(ctx, o)
}

// refuseOther refuses a host that Patroni does not have as a member, unless etcd
// has it, an earlier run may have removed it, or it has a key to etcd, as balancers do.
func refuseOther(ctx context.Context, t *runner.Target, name, members string) error {
	i := slices.IndexFunc(t.Peers(), func(p runner.Peer) bool { return p.Name == name })
	if i < 0 {
		t.Warn("neither Patroni nor the inventory knows a host %q; members are %s", name, members)
		return nil
	}
	if p := t.Peers()[i]; p.In("postgres") || p.In("etcd") {
		return nil // an earlier run may have removed it
	}
	_, list, err := api.Of(t.View, t.Get).Members(ctx)
	if err != nil {
		return runner.Refuse("the members of etcd: %w", err)
	}
	for _, m := range list {
		if m.Name == name {
			return nil
		}
	}
	if slices.ContainsFunc(t.Peers()[i].Certificates(), func(c runner.Certificate) bool { return c.Client }) {
		t.Warn("%s is no member of Patroni or etcd: it loses its key to etcd, and its services run on until you stop them", name)
		return nil
	}
	return runner.Refuse("%s is in neither of the groups etcd and postgres, and neither etcd nor Patroni has such a member; members are %s", name, members)
}

func (r *Role) removeGate(ctx context.Context, o *runner.Observer) error {
	return health.Refuse(r.removal(ctx, o).Refusals())
}

// yieldDue makes the action due on the members that stay, while the departing host
// leads.
func (r *Role) yieldDue(ctx context.Context, o *runner.Observer) (string, error) {
	if !stays(o) {
		return "", nil
	}
	d := r.removal(ctx, o)
	if d.Leader() != d.Departing {
		return "", nil
	}
	return naming.Shown(d.Departing) + " leads", nil
}

// yield is the action yield. It makes a replica the leader in place of the
// departing host. Any member can ask for that.
func (r *Role) yield(ctx context.Context, t *runner.Target, out *outage) error {
	departing, newLeader := r.removal(ctx, t.Observer).Departing, ""
	shown := naming.Shown(departing)
	if err := t.Ensure(ctx, out.During(holdingDuring(t, modules.Func{Name: "switchover", Find: func(ctx context.Context, _ modules.Reader) (*modules.Change, error) {
		d := r.removal(ctx, t.Observer)
		if d.Leader() != departing {
			return nil, nil
		}
		candidates, err := health.Successor{}.Choose(d.Snapshot.Clusters[t.Host.Name], d.Snapshot)
		if err != nil {
			return nil, err
		}
		newLeader = strings.Join(candidates, " or ")
		return &modules.Change{
			Summary: "from " + shown + " to " + newLeader, Deadline: 5 * time.Minute,
			Before: []byte("leader: " + shown + "\n"), After: []byte("leader: " + newLeader + "\n"),
			Apply: func(ctx context.Context, h modules.Host) error {
				return r.api(t.Host).Switchover(ctx, h, departing, candidates)
			},
		}, nil
	}}, departing))); err != nil || newLeader == "" {
		return err
	}
	if t.Check {
		t.Plan(r.expectedOutage(ctx, t.Observer, "switchover"), "%s hands over to %s; all sessions on %s end", shown, newLeader, shown)
		return nil
	}
	leader, err := r.anotherLeads(ctx, t, departing)
	if err == nil {
		out.report(t, shown+" handed over to "+leader)
	}
	return err
}
