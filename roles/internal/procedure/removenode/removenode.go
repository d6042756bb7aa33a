// Package removenode removes a host from its cluster, whether the host is running, is lost, or was only a key in etcd.
package removenode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Removal holds what the removal of a host needs from the section patroni.
type Removal struct {
	member.Member
	Strict int // synchronous replicas that strict mode requires
	// Unused refuses if stopping this host's server would abort a long transaction or lose a slot.
	Unused func(context.Context, *runner.Observer) error
}

// Actions returns the steps of a removal.
func (r Removal) Actions() []runner.Action {
	takes := naming.Departs()
	return []runner.Action{
		{Name: platform.ActionCheckName, Takes: takes, Unanimous: true, Due: r.explainUnknown, Do: refuseUnknown},
		{Name: "check-removal", Takes: takes, Unanimous: true, Do: r.checkHost},
		{Name: "removable", Takes: takes, Unanimous: true, Do: r.checkRemovable},
		{Name: "yield", Takes: takes, OneByOne: true, Once: true, Due: r.yieldDue, Gate: r.removeGate, Settle: member.Settle,
			Do: outage.Watched(r.Member, r.runYield)},
		{Name: "leave", Takes: takes, OneByOne: true, Due: r.leaveDue, Gate: r.removeGate, Settle: member.Settle,
			Do: r.runLeave},
		{Name: "forget", Takes: takes, Unanimous: true, Do: r.runForget},
		r.rereadAction(runner.Action{Name: "reread-etcd", Takes: takes}, listAfterRemoval),
		r.rereadAction(runner.Action{Name: "replace"}, listAfterMoves),
	}
}

func (r Removal) observeCluster(ctx context.Context, o *runner.Observer) health.Removal {
	d := health.Removal{Departing: removevars.Departing(o), Strict: r.Strict}
	departs := func(p runner.Peer) bool { return p.Name == d.Departing }
	d.Stay = slices.DeleteFunc(slices.Clone(o.Group("postgres")), departs)
	d.Snapshot = rest.TakeSnapshot(ctx, o, d.Stay)
	for _, cluster := range d.Snapshot.Clusters {
		d.Departing = member.Named(d.Departing, cluster.Names())
	}
	r.queryDeparting(ctx, o, d)
	handover.ExcuseBriefLags(ctx, o, o.View, d.Snapshot)
	return d
}

// queryDeparting adds the departing member's status to d.Snapshot, if that member is the leader.
func (r Removal) queryDeparting(ctx context.Context, o *runner.Observer, d health.Removal) {
	// The leader's status is needed because, before Patroni 3.0.4, no other member knows which replicas are streaming.
	if d.Leader() != d.Departing {
		return
	}
	c, _ := d.Cluster()
	m, _ := c.Member(d.Departing)
	// The member may no longer be in the inventory, so use the address that it registered in etcd.
	ip, why := hostOf(o.View, d.Departing, m.API)
	if why != "" {
		return
	}
	api := rest.API{Member: d.Departing, Address: r.Address(o.View, ip)}
	if n, err := api.Node(ctx, o); err == nil {
		d.Snapshot.Nodes[d.Departing] = n
	}
}

func isRemaining(o *runner.Observer) bool {
	return o.Host.In("postgres") && o.Host.Name != removevars.Departing(o)
}

// checkRemovable implements the "removable" action, which refuses an unsafe removal before anything is changed.
func (r Removal) checkRemovable(ctx context.Context, t *runner.Target) error {
	if !isRemaining(t.Observer) {
		return r.checkDeparting(ctx, t)
	}
	if name := removevars.Departing(t.Observer); slices.Contains(runner.Names(t.Group(runner.Backups)), name) {
		t.Warn("%s keeps backups, which no restore finds once it has left the inventory. To copy them to a new host "+
			"first, see docs/backups.md#replace-the-backup-host", name)
	}
	keys, err := r.Keys(ctx, t.Get, t.View)
	if err != nil {
		return runner.Refusing("%w", err)
	}
	departing := member.Named(removevars.Departing(t.Observer), member.SortedNames(keys))
	if _, known := keys[departing]; !known {
		if !slices.Contains(runner.Names(t.Peers()), departing) {
			t.Warn("neither Patroni nor the inventory knows a host %q in %s; members are %s", departing, t.Cluster,
				strings.Join(shownNames(keys), ", "))
		}
		return nil
	}
	return health.RefuseFindings(r.observeCluster(ctx, t.Observer).Findings())
}

// checkDeparting refuses if the removal would abort a long transaction on the departing host, or lose the rows
// that only it has. An unhealthy host is not checked, since that is presumably the reason for its removal.
func (r Removal) checkDeparting(ctx context.Context, t *runner.Target) error {
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil || !conf.Runs(unit) {
		return err
	}
	n, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return nil
	}
	if err := r.Unused(ctx, t.Observer); err != nil {
		return err
	}
	if n.TakesWrites() {
		if err := outage.RefuseEmptyingUnlogged(ctx, t.Observer, r.Member, "the switchover"); err != nil {
			return err
		}
	}
	if !n.Up() {
		return nil
	}
	return outage.PrepareDeparture(ctx, t)
}

func (r Removal) removeGate(ctx context.Context, o *runner.Observer) error {
	return health.RefuseFindings(r.observeCluster(ctx, o).Findings())
}

// yieldDue selects the remaining members to request a switchover, as long as the departing host is the leader.
func (r Removal) yieldDue(ctx context.Context, o *runner.Observer) (string, error) {
	if !isRemaining(o) {
		return "", nil
	}
	d := r.observeCluster(ctx, o)
	if d.Leader() != d.Departing {
		return "", nil
	}
	return naming.Shown(d.Departing) + " is the leader", nil
}

// runYield implements the "yield" action: a switchover from the departing host to a replica. Any member can request it.
func (r Removal) runYield(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	departing, newLeader := r.observeCluster(ctx, t.Observer).Departing, ""
	shown := naming.Shown(departing)
	candidates, err := out.PrepareSwitchover(ctx, t, outage.Handover{Leader: departing, Gate: r.removeGate,
		Choose: func(ctx context.Context) ([]string, error) { return r.chooseSuccessor(ctx, t, out) }})
	if err != nil {
		return err
	}
	find := func(ctx context.Context, _ modules.Reader) (*modules.Change, error) {
		if len(candidates) == 0 || r.observeCluster(ctx, t.Observer).Leader() != departing {
			return nil, nil
		}
		newLeader = strings.Join(candidates, " or ")
		return r.Switchover(t.Host, departing, shown, candidates), nil
	}
	if err := out.SwitchOver(ctx, t, find, r.Prefix(t.View), departing); err != nil || newLeader == "" {
		return err
	}
	if t.Check {
		t.Plan(out.Expected(ctx, t.Observer, "switchover"), "%s hands over to %s; all sessions on %s end%s", shown,
			newLeader, shown, out.DescribeWaits())
		return nil
	}
	leader, err := r.awaitOtherLeader(ctx, t, departing)
	if err == nil {
		out.ReportFields(t, shown+" handed over to "+leader, values.Fields{"leader": leader})
	}
	return err
}

// chooseSuccessor returns no candidates if the departing host is no longer the leader.
func (r Removal) chooseSuccessor(ctx context.Context, t *runner.Target, out *outage.Outage) ([]string, error) {
	unfit, err := outage.ListUnfit(ctx, t.Observer)
	if err != nil {
		return nil, err
	}
	d := r.observeCluster(ctx, t.Observer)
	if d.Leader() != d.Departing {
		return nil, nil
	}
	if err := r.RequireReconnection(ctx, t.Observer, d.Departing); err != nil {
		return nil, err
	}
	choice := health.Successor{Unfit: unfit}
	candidates, _, err := out.ChooseSuccessor(ctx, t, choice, d.Snapshot.Clusters[t.Host.Name], d.Snapshot)
	return candidates, err
}

// readDeparting returns this host's Patroni configuration, and whether the host is the departing one and a member of
// this cluster.
func readDeparting(ctx context.Context, o *runner.Observer) (is conf.Own, leaves bool, err error) {
	if o.Host.Name != removevars.Departing(o) {
		return is, false, nil
	}
	is, err = member.Configured(ctx, o)
	return is, err == nil && is.Scope == o.Cluster && is.Name == o.Host.Name, err
}

func (r Removal) leaveDue(ctx context.Context, o *runner.Observer) (string, error) {
	_, mine, err := readDeparting(ctx, o)
	if err != nil || !mine {
		return "", err
	}
	change, err := patronikit.StopPatroni(postgres.Wanted(o.View)).Check(ctx, o)
	if err != nil || change == nil {
		return "", err
	}
	return change.Summary, nil
}

// runLeave implements the "leave" action, which permanently stops Patroni and PostgreSQL on the departing host. It
// first ensures that the host cannot become the leader and that no commit waits for it.
func (r Removal) runLeave(ctx context.Context, t *runner.Target) error {
	is, mine, err := readDeparting(ctx, t.Observer)
	if err != nil || !mine {
		return err
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if conf.Runs(unit) {
		if err := r.retireMember(ctx, t); err != nil {
			return err
		}
	}
	stop := r.WakeLeaderDuring(t.View, patronikit.StopPatroni(postgres.Wanted(t.View)))
	stopWatch := modules.Service{Name: conf.WatchUnit, Stopped: true, Disabled: true}
	if err := t.Ensure(ctx, stop, stopWatch, r.dropKey(t, t.Host.Name, "its Patroni is stopped")); err != nil {
		return err
	}
	if t.Check {
		// An error only means that the host is unhealthy, which is why it is being removed.
		if ended, err := outage.SessionsEnded(ctx, t.Observer); err == nil {
			t.Plan(0, "Patroni and PostgreSQL are stopped permanently; %s", ended)
		}
		return nil
	}
	t.Report(fmt.Sprintf("Patroni and PostgreSQL are stopped and do not start at boot; the data stays in %s",
		is.PostgreSQL.DataDir), 0)
	return nil
}

// retireMember tags the member so that the cluster no longer depends on it. If the member is the leader, it refuses
// without changing any tags.
//
// Bounded: it takes one HA loop of this member, and one of the leader.
func (r Removal) retireMember(ctx context.Context, t *runner.Target) error {
	yields := wouldYield(t)
	if r.observeCluster(ctx, t.Observer).Leader() == t.Host.Name && !yields {
		return refuseLeader(t.Host.Name)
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
	next := t.Host.Name // publishes the tags, on which the leader then acts
	wait := modules.Until{Name: "the cluster does not depend on this host", Deadline: member.Settle,
		Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			d := r.observeCluster(ctx, t.Observer)
			c, ok := d.Cluster()
			if !ok {
				return "no remaining member responds", nil
			}
			if own, _ := c.Member(t.Host.Name); rest.On(own.Tags["nosync"]) {
				next = c.Leader()
			}
			return whyStillNeeded(c, t.Host.Name, yields)
		}}
	return t.Ensure(ctx, conf.File(resigned), conf.Service(),
		r.WakeWhileWaiting(t.View, func() string { return next }, wait))
}

// whyStillNeeded returns why the cluster still needs the member, or "" if it does not. If yields is true, a switchover
// away from the member is expected, so being the leader is not an error.
func whyStillNeeded(c rest.Cluster, name string, yields bool) (string, error) {
	m, ok := c.Member(name)
	switch {
	case !ok:
		return "", nil
	case m.HoldsLock() && yields:
		return "another member must become the leader first", nil
	case m.HoldsLock():
		return "", refuseLeader(name)
	case m.Synchronous():
		return "it is still a synchronous replica", nil
	case !rest.On(m.Tags["nofailover"]):
		return "it may still become the leader", nil
	}
	return "", nil
}

// wouldYield reports in check mode whether another member in the run would have taken over by now.
func wouldYield(t *runner.Target) bool {
	return t.Check && slices.ContainsFunc(t.Group("postgres"), func(p runner.Peer) bool {
		return p.Name != removevars.Departing(t.Observer) && !slices.Contains(t.LeftOut, p.Name)
	})
}

func refuseLeader(name string) error {
	return runner.Refusing("%s is the leader, but only a replica can leave", name).
		Next("run remove-node.yml again, which switches over first")
}

// shownNames returns the members' names, sanitized for messages, since anyone with access to etcd can register a member
// under any name.
func shownNames(keys map[string]member.Key) []string {
	var shown []string
	for _, name := range member.SortedNames(keys) {
		if shown = append(shown, naming.Shown(name)); len(shown) == member.MostShown {
			return append(shown, "...")
		}
	}
	return shown
}
