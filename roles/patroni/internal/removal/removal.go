// Package removal takes a host out of a cluster of Patroni, whether it runs, is lost, or was only a key in etcd.
package removal

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/internal/outage"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Removal is what the removal of a host needs of the section patroni.
type Removal struct {
	member.Member
	Strict int // how many standbys a commit cannot do without
	// Unused refuses while the end of this host's server would end a long transaction or a slot.
	Unused func(context.Context, *runner.Observer) error
}

// Actions returns the steps of a removal.
func (r Removal) Actions() []runner.Action {
	takes := naming.Departs()
	return []runner.Action{
		{Name: "removable", Takes: takes, Unanimous: true, Do: r.removable},
		{Name: "yield", Takes: takes, OneByOne: true, Once: true, Due: r.yieldDue, Gate: r.removeGate, Settle: member.Settle,
			Do: outage.Watched(r.Member, r.yield)},
		{Name: "leave", Takes: takes, OneByOne: true, Due: r.leaveDue, Gate: r.removeGate, Settle: member.Settle,
			Do: r.leave},
		{Name: "forget", Takes: takes, Unanimous: true, Do: r.forget},
	}
}

func (r Removal) observe(ctx context.Context, o *runner.Observer) health.Removal {
	d := health.Removal{Departing: o.Given[naming.Departing], Strict: r.Strict}
	departs := func(p runner.Peer) bool { return p.Name == d.Departing }
	d.Stay = slices.DeleteFunc(slices.Clone(o.Group("postgres")), departs)
	d.Snapshot = rest.TakeSnapshot(ctx, o, d.Stay)
	for _, cluster := range d.Snapshot.Clusters {
		d.Departing = member.Named(d.Departing, cluster.Names())
	}
	r.askDeparting(ctx, o, d)
	return d
}

// askDeparting asks the departing member for its replicas, if it leads: before
// Patroni 3.0.4 only the leader knows which of them stream. The inventory may no
// longer have the member, so the address is the one that it registered.
func (r Removal) askDeparting(ctx context.Context, o *runner.Observer, d health.Removal) {
	if d.Leader() != d.Departing {
		return
	}
	c, _ := d.Cluster()
	m, _ := c.Member(d.Departing)
	ip, why := hostOf(o.View, d.Departing, m.API)
	if why != "" {
		return
	}
	api := rest.API{Member: d.Departing, Address: r.Address(o.View, ip)}
	if n, err := api.Node(ctx, o); err == nil {
		d.Snapshot.Nodes[d.Departing] = n
	}
}

func stays(o *runner.Observer) bool {
	return o.Host.In("postgres") && o.Host.Name != o.Given[naming.Departing]
}

// removable is the action removable. It refuses a removal before anything is
// changed.
func (r Removal) removable(ctx context.Context, t *runner.Target) error {
	if !stays(t.Observer) {
		return r.unusedThere(ctx, t.Observer)
	}
	keys, err := r.Keys(ctx, t.Get, t.View)
	if err != nil {
		return runner.Refuse("%w", err)
	}
	departing := member.Named(t.Given[naming.Departing], member.SortedNames(keys))
	if _, known := keys[departing]; !known {
		return refuseOther(ctx, t, departing, strings.Join(shownNames(keys), ", "))
	}
	return health.Refuse(r.observe(ctx, t.Observer).Refusals())
}

// unusedThere refuses while the removal would end a long transaction on the departing
// host. One that is not well is asked nothing: it is removed for that.
func (r Removal) unusedThere(ctx context.Context, o *runner.Observer) error {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil || !conf.Runs(unit) {
		return err
	}
	if _, err := rest.Of(o.Host).Node(ctx, o); err != nil {
		return nil
	}
	return r.Unused(ctx, o)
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
	if slices.ContainsFunc(list, func(m api.Member) bool { return m.Name == name }) {
		return nil
	}
	if slices.ContainsFunc(t.Peers()[i].Certificates(), func(c runner.Certificate) bool { return c.Client }) {
		t.Warn("%s is no member of Patroni or etcd: it loses its key to etcd, and its services run on until you stop them",
			name)
		return nil
	}
	return runner.Refuse("%s is in neither of the groups etcd and postgres, "+
		"and neither etcd nor Patroni has such a member; members are %s", name, members)
}

func (r Removal) removeGate(ctx context.Context, o *runner.Observer) error {
	return health.Refuse(r.observe(ctx, o).Refusals())
}

// yieldDue makes the action due on the members that stay, while the departing host
// leads.
func (r Removal) yieldDue(ctx context.Context, o *runner.Observer) (string, error) {
	if !stays(o) {
		return "", nil
	}
	d := r.observe(ctx, o)
	if d.Leader() != d.Departing {
		return "", nil
	}
	return naming.Shown(d.Departing) + " leads", nil
}

// yield is the action yield. It makes a replica the leader in place of the
// departing host. Any member can ask for that.
func (r Removal) yield(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	departing, newLeader := r.observe(ctx, t.Observer).Departing, ""
	shown := naming.Shown(departing)
	find := func(ctx context.Context, _ modules.Reader) (*modules.Change, error) {
		d := r.observe(ctx, t.Observer)
		if d.Leader() != departing {
			return nil, nil
		}
		candidates, err := health.Successor{}.Choose(d.Snapshot.Clusters[t.Host.Name], d.Snapshot)
		if err != nil {
			return nil, err
		}
		newLeader = strings.Join(candidates, " or ")
		return r.Switchover(t.Host, departing, shown, candidates), nil
	}
	step := outage.Holding(t, modules.Func{Name: "switchover", Find: find}, departing)
	if err := t.Ensure(ctx, out.During(step)); err != nil || newLeader == "" {
		return err
	}
	if t.Check {
		t.Plan(out.Expected(ctx, t.Observer, "switchover"), "%s hands over to %s; all sessions on %s end", shown, newLeader,
			shown)
		return nil
	}
	leader, err := r.anotherLeads(ctx, t, departing)
	if err == nil {
		out.Report(t, shown+" handed over to "+leader)
	}
	return err
}

// leaves returns the identity of this host, and whether it is the departing host
// and a member of this cluster.
func leaves(ctx context.Context, o *runner.Observer) (is conf.Own, leaves bool, err error) {
	if o.Host.Name != o.Given[naming.Departing] {
		return is, false, nil
	}
	is, err = member.Configured(ctx, o)
	return is, err == nil && is.Scope == o.Cluster && is.Name == o.Host.Name, err
}

func (r Removal) leaveDue(ctx context.Context, o *runner.Observer) (string, error) {
	_, mine, err := leaves(ctx, o)
	if err != nil || !mine {
		return "", err
	}
	change, err := stopped().Check(ctx, o)
	if err != nil || change == nil {
		return "", err
	}
	return change.Summary, nil
}

func stopped() modules.Service {
	return modules.Service{Name: conf.Unit, Stopped: true, Disabled: true, Deadline: rest.RestartDeadline}
}

// leave is the action leave. It stops Patroni for good on the departing host, and
// PostgreSQL with it. By then the host can no longer become the leader, and no
// commit waits for it.
func (r Removal) leave(ctx context.Context, t *runner.Target) error {
	is, mine, err := leaves(ctx, t.Observer)
	if err != nil || !mine {
		return err
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if conf.Runs(unit) {
		if err := r.resign(ctx, t); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, stopped(), r.dropKey(t, t.Host.Name, "its Patroni is stopped")); err != nil {
		return err
	}
	if t.Check {
		if ended, err := outage.SessionsEnded(ctx, t.Observer); err == nil { // else it is not well, and goes for that
			t.Plan(0, "Patroni and PostgreSQL are stopped for good; %s", ended)
		}
		return nil
	}
	t.Report(fmt.Sprintf("Patroni and PostgreSQL are stopped and do not start at boot; the data stays in %s",
		is.PostgreSQL.DataDir), 0)
	return nil
}

// resign tags the member so that the cluster no longer counts on it. It refuses a
// leader, whose tags stay as they are.
func (r Removal) resign(ctx context.Context, t *runner.Target) error {
	yields := wouldYield(t)
	if r.observe(ctx, t.Observer).Leader() == t.Host.Name && !yields {
		return leadsStill(t.Host.Name)
	}
	text, err := t.ReadFile(ctx, conf.Path, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	resigned, err := conf.Set(text, map[string]any{"nofailover": true, "nosync": true, "noloadbalance": true,
		"failover_priority": nil}, "tags")
	if err != nil {
		return err
	}
	return t.Ensure(ctx, conf.File(resigned), conf.Service(),
		modules.Until{Name: "the cluster does not count on this host", Deadline: member.Settle,
			Met: func(ctx context.Context, _ modules.Reader) (string, error) {
				d := r.observe(ctx, t.Observer)
				c, ok := d.Cluster()
				if !ok {
					return "no member that stays answers", nil
				}
				return countsOn(c, t.Host.Name, yields)
			}})
}

// countsOn says what the cluster still needs the member for; "" means nothing.
// yields says that another member leads by then.
func countsOn(c rest.Cluster, name string, yields bool) (string, error) {
	m, ok := c.Member(name)
	switch {
	case !ok:
		return "", nil
	case m.HoldsLock() && yields:
		return "another leads first", nil
	case m.HoldsLock():
		return "", leadsStill(name)
	case m.Synchronous():
		return "it is still a synchronous standby", nil
	case !rest.On(m.Tags["nofailover"]):
		return "it may still become the leader", nil
	}
	return "", nil
}

// wouldYield says in check mode whether a member of the run would have taken over
// by now.
func wouldYield(t *runner.Target) bool {
	return t.Check && slices.ContainsFunc(t.Group("postgres"), func(p runner.Peer) bool {
		return p.Name != t.Given[naming.Departing] && !slices.Contains(t.LeftOut, p.Name)
	})
}

func leadsStill(name string) error {
	return runner.Refusing("%s leads, and only a replica can leave", name).
		Next("run remove-node.yml again, which lets another lead first")
}

// shownNames returns names that others chose, safe to show in a message.
func shownNames(keys map[string]member.Key) []string {
	var shown []string
	for _, name := range member.SortedNames(keys) {
		if shown = append(shown, naming.Shown(name)); len(shown) == member.MostShown {
			return append(shown, "...")
		}
	}
	return shown
}
