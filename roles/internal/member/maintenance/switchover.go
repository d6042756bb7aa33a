package maintenance

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

func switchoverDue(ctx context.Context, o *runner.Observer) (string, error) {
	to := outage.NamedSuccessor(o)
	if slices.Contains(rest.Delayed(o.View), to) {
		return "", runner.Refusing("%s cannot take over", to).
			Because("it is a delayed replica").
			Next("choose another host").
			Next("or first remove patroni.recovery_min_apply_delay from the delayed replica, and run `pgrun site.yml`")
	}
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	leader := c.Leader()
	if leader == "" {
		// a restore may have stopped the members
		if restore := restorestate.Look(ctx, o.Get, o.View); runner.IsRefused(restore) {
			return "", restore
		}
	}
	if err != nil {
		return "", refuseSilentMember(ctx, o, err)
	}
	switch {
	case leader != "" && leader == to:
		return "", nil
	case leader == o.Host.Name:
		return "it is the leader", nil
	case leader == "":
		return "", runner.Refusing("there is no leader that could hand over").
			Next("see `pgrun status`")
	case slices.Contains(o.Failed, leader): // that is reported already, with its own exit code
	case slices.Contains(o.LeftOut, leader):
		return "", runner.Refusing("%s is the leader but is not in this run (%s)", leader, o.ExplainLeftOut(leader)).
			Because("a switchover must run on the leader")
	}
	return "", nil
}

// refuseSilentMember explains the error of a request to this host's Patroni.
func refuseSilentMember(ctx context.Context, o *runner.Observer, failure error) error {
	if unit, _ := o.Unit(ctx, conf.Unit); unit != nil && !unit.Running() {
		return runner.Refusing("Patroni is not running on %s", o.Host.Name).
			Because("a switchover needs all members to be healthy").Next("to start it, run `pgrun site.yml`")
	}
	return runner.Refusing("Patroni on %s does not report the cluster's state", o.Host.Name).
		Because("%v", failure).Next("see `pgrun status`")
}

// runSwitchover implements the "switchover" action on the current leader.
func (w Work) runSwitchover(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	if override.Force().IsGiven(t.Observer) {
		if err := out.AcceptRisks(ctx, t); err != nil {
			return err
		}
	}
	// The shutdown waits until every replica has received all WAL.
	if err := waitThenCheck(ctx, t, w.checkHealthyAndIdle,
		waitForReceipt(t, rest.TakeSnapshot(ctx, t, t.Group("postgres")))...); err != nil {
		return err
	}
	return w.handOver(ctx, t, out)
}

// handOver switches over from this host, and reports it.
func (w Work) handOver(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	choice := health.Successor{Named: outage.NamedSuccessor(t.Observer), Level: true}
	if err := w.switchLeader(ctx, t, out, choice); err != nil {
		return err
	}
	if successor := out.Successor; successor != "" {
		if t.Check {
			ended, err := outage.SessionsEnded(ctx, t.Observer)
			t.Plan(out.Expected(ctx, t.Observer, "switchover"), "switchover to %s; %s%s", successor, ended,
				out.DescribeWaits())
			return err
		}
		if err := t.Ensure(ctx, out.Remember(t.View)); err != nil {
			return err
		}
		out.Successor = ""
		out.ReportFields(t, "handed over to "+successor, values.Fields{"leader": successor})
	}
	return nil
}

// switchLeader makes the best suitable replica the leader, and waits until this host streams from it.
func (w Work) switchLeader(ctx context.Context, t *runner.Target, out *outage.Outage, choice health.Successor) error {
	candidates, predicted, err := w.prepareSwitchover(ctx, t, out, choice)
	if len(candidates) == 0 {
		return err
	}
	var timeline int
	isLeader := false
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
		c := snapshot.Clusters[t.Host.Name]
		if isLeader = c.Leader() == t.Host.Name; !isLeader {
			return nil, snapshot.Silent[t.Host.Name] // or another member is already the leader
		}
		leader, _ := c.Member(t.Host.Name)
		timeline = leader.Timeline
		change := w.Switchover(t.Host, t.Host.Name, t.Host.Name, candidates)
		warning := choice.Warning(candidates[0], snapshot)
		change.Summary, change.Label.Object = change.Summary+warning, change.Label.Object+warning
		return change, nil
	}
	if err := out.SwitchOver(ctx, t, find, w.Prefix(t.View), t.Host.Name); err != nil || !isLeader {
		return err
	}
	out.Successor = predicted
	if t.Check {
		return nil
	}
	streams := w.Kit(t).UntilMember("this host streams from the new leader",
		func(ctx context.Context, reader modules.Reader) (string, error) {
			snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
			if leader := snapshot.Clusters[t.Host.Name].Leader(); leader != "" && leader != t.Host.Name {
				out.Successor = leader
			}
			return health.Followed(snapshot, t.Host.Name, timeline), nil
		})
	return t.Ensure(ctx, w.WakeSelfWhileWaiting(t.View, streams))
}

// requireSuccessor refuses on a leader that will have to hand over, if the balancers reach no replica that could take
// over. It lets a run refuse before it interrupts the replicas.
func requireSuccessor(ctx context.Context, o *runner.Observer) error {
	snapshot := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	c := snapshot.Clusters[o.Host.Name]
	if c.Leader() != o.Host.Name || isOnlyCandidate(o, c) {
		return nil
	}
	routes, err := outage.AskBalancers(ctx, o)
	if err != nil {
		return err
	}
	// A balancer that does not reach the leader either may be waiting for these restarts, as after a change of the port.
	choice := health.Successor{Delayed: rest.Delayed(o.View), Unreachable: routes.Reaching(o.Host.Name).ListUnreachable(c)}
	return choice.RequireOneReachable(c, snapshot)
}

// checkHandover lets a run refuse before it interrupts the replicas, if the leader could not hand over afterwards.
func (w Work) checkHandover(ctx context.Context, o *runner.Observer) error {
	if err := requireSuccessor(ctx, o); err != nil {
		return err
	}
	c, _ := rest.Of(o.Host).Cluster(ctx, o) // the gates report a silent Patroni
	if isOnlyCandidate(o, c) {
		return nil
	}
	return w.refusePromotion(ctx, o, "the switchover")
}

// prepareSwitchover chooses the candidates, and does the work that would otherwise lengthen the outage. There are none
// after an error, or if another member is already the leader.
func (w Work) prepareSwitchover(
	ctx context.Context, t *runner.Target, out *outage.Outage, choice health.Successor,
) (candidates []string, predicted string, err error) {
	choice.Delayed = rest.Delayed(t.View)
	if err := w.refusePromotion(ctx, t.Observer, "the switchover"); err != nil {
		return nil, "", err
	}
	if err := w.keepSlots(ctx, t, choice.Named); err != nil {
		return nil, "", err
	}
	if err := t.Ensure(ctx, w.untilFullQuorum(t, choice)); err != nil {
		return nil, "", err
	}
	choose := func(ctx context.Context) (names []string, err error) {
		if choice.Unfit, err = outage.ListUnfit(ctx, t.Observer); err != nil {
			return nil, err
		}
		snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
		c := snapshot.Clusters[t.Host.Name]
		if c.Leader() != t.Host.Name {
			return nil, snapshot.Silent[t.Host.Name]
		}
		names, predicted, err = out.ChooseSuccessor(ctx, t, choice, c, snapshot)
		return names, err
	}
	candidates, err = out.PrepareSwitchover(ctx, t,
		outage.Handover{Leader: t.Host.Name, Choose: choose, Gate: w.checkHealthyAndIdle})
	if err != nil {
		return nil, "", err
	}
	if t.Check {
		return candidates, predicted, nil
	}
	if err := w.Unused(ctx, t.Observer); err != nil { // long transactions may have begun meanwhile
		return nil, "", err
	}
	if err := w.refusePromotion(ctx, t.Observer, "the switchover"); err != nil { // or a job may have filled a table
		return nil, "", err
	}
	return candidates, predicted, nil
}

// untilFullQuorum waits until every eligible replica is in the synchronous quorum. A switchover works before then, but
// takes 2 s longer (see health.Successor).
//
// Bounded: it gives up after four HA loops, and the run goes on.
func (w Work) untilFullQuorum(t *runner.Target, choice health.Successor) modules.Module {
	wait := modules.Until{Name: "any replica can take over", Deadline: w.Timing.Loops(4), Optional: true,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
			missing := choice.OutOfQuorum(snapshot.Clusters[t.Host.Name], snapshot)
			if len(missing) == 0 || choice.Named != "" {
				return "", nil
			}
			return "commits do not wait for " + strings.Join(missing, ", ") + " yet", nil
		}}
	return w.WakeSelfWhileWaiting(t.View, wait)
}
