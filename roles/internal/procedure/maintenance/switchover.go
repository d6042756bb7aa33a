package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/procedure/restore/restorestate"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

func switchoverDue(ctx context.Context, o *runner.Observer) (string, error) {
	if to := o.Given["to"]; slices.Contains(rest.Delayed(o.View), to) {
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
	case leader != "" && leader == o.Given["to"]:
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
	if err := w.switchLeader(ctx, t, out, health.Successor{Named: t.Given["to"], Level: true}); err != nil {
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
		out.Report(t, "handed over to "+successor)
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

// prepareSwitchover chooses the candidates, and does the work that would otherwise lengthen the outage. There are none
// after an error, or if another member is already the leader.
func (w Work) prepareSwitchover(
	ctx context.Context, t *runner.Target, out *outage.Outage, choice health.Successor,
) (candidates []string, predicted string, err error) {
	choice.Delayed = rest.Delayed(t.View)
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
		c, isFirst := snapshot.Clusters[t.Host.Name], predicted == ""
		if c.Leader() != t.Host.Name {
			return nil, snapshot.Silent[t.Host.Name]
		}
		names, predicted, err = outage.ChooseSuccessor(ctx, t, choice, c, snapshot)
		if isFirst && len(names) > 0 && !c.Standby() {
			outage.WarnOfUnlogged(ctx, t, "the switchover")
		}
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

// readClientSlots returns this host's replication slots that are used by clients rather than members. The first result
// holds the permanent slots, which the dynamic configuration declares. The second holds the other slots; Patroni drops
// each of those as soon as its client disconnects.
func readClientSlots(ctx context.Context, o *runner.Observer) (permanent, others []member.LiveSlot, err error) {
	live, err := member.ReadSlots(ctx, o, o)
	if err != nil {
		return nil, nil, err
	}
	noClients := func(s member.LiveSlot) bool { return s.Lost || member.OwnsSlot(o.View, s.Name) }
	slots := slices.DeleteFunc(live.Slots, noClients)
	if len(slots) == 0 {
		return nil, nil, nil
	}
	shared, err := rest.Of(o.Host).Config(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	declared, _ := shared[member.SlotsKey].(map[string]any)
	for _, s := range slots {
		if _, is := declared[s.Name]; is {
			permanent = append(permanent, s)
		} else if !settings.FindImportSlots(shared).HasTableSync(s) { // an import copies that table again
			others = append(others, s)
		}
	}
	return permanent, others, nil
}

// refuseLosingSlots refuses maintenance on the leader if a logical slot would be lost.
func (w Work) refuseLosingSlots(ctx context.Context, o *runner.Observer) error {
	_, others, err := readClientSlots(ctx, o)
	if err != nil {
		return err
	}
	var names, declarations []string
	for _, s := range others {
		if s.Type == member.Logical && !slices.Contains(w.LoseSlots, s.Name) {
			names = append(names, s.Name)
			declarations = append(declarations, fmt.Sprintf("%s: %s", s.Name, s.Declaration()))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return runner.Refusing("%s is the leader and has logical slots that are not permanent: %s", o.Host.Name,
		strings.Join(names, ", ")).
		Because("they would be lost, and their clients would miss changes").
		Next("to keep them, set `patroni: {slots: {%s}}` and run `pgrun site.yml`", strings.Join(declarations, ", ")).
		Next("or, to accept their loss, add -e '{patroni: {lose_slots: [%s]}}'", strings.Join(names, ", "))
}

// keepSlots runs before a switchover. It warns about the slots that will be lost, and waits until the successor has the
// permanent ones.
func (w Work) keepSlots(ctx context.Context, t *runner.Target, successor string) error {
	permanent, others, err := readClientSlots(ctx, t.Observer)
	if err != nil {
		return err
	}
	for _, s := range others {
		t.Warn("the %s slot %s on %s is not permanent, so a switchover loses it. If a client still needs it, add it "+
			"to patroni.slots. Never add the slot of a removed member", s.Type, s.Name, t.Host.Name)
	}
	if len(permanent) == 0 {
		return nil
	}
	return t.Ensure(ctx, w.SlotsCopied(t, successor, true))
}

// SlotsCopied waits until the failover candidates, or only the named one, have the leader's permanent logical slots.
// Patroni copies a new slot to a replica after a few HA loops, by restarting the replica. If the all parameter is
// false, replicas that are not streaming are skipped; they copy the slots when they come back.
//
// Gauge: the shutdown, recovery and replay of the replicas that restart.
func (w Work) SlotsCopied(t *runner.Target, named string, all bool) modules.Module {
	const name = "the replicas have the logical slots"
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		permanent, _, err := readClientSlots(ctx, t.Observer)
		if err != nil {
			return nil, err
		}
		permanent = slices.DeleteFunc(permanent, func(s member.LiveSlot) bool { return s.Type != member.Logical })
		if len(permanent) == 0 {
			return nil, nil
		}
		replicas, err := listSuccessors(ctx, reader, t.View, named, all)
		if err != nil {
			return nil, err
		}
		timeout := t.Patience + w.Timing.Loops(4)
		wait := func(ctx context.Context, h modules.Host) error {
			met := func(ctx context.Context, _ modules.Reader) (string, error) {
				return w.findMissingSlot(ctx, h, t, replicas, permanent)
			}
			return modules.Wait(ctx, h, modules.Until{Name: name, Deadline: timeout, Met: met,
				Failed: patronikit.For(t).ReportProgress().AsFailed()})
		}
		return &modules.Change{Summary: "asked", Waits: true, Deadline: timeout + time.Minute, Apply: wait,
			Label: modules.VerbWait.Of("until " + name)}, nil
	}
	return modules.Func{Name: name, Find: find}
}

// listSuccessors returns the replicas that may take over from this host.
func listSuccessors(ctx context.Context, r modules.Reader, v *runner.View, named string, all bool) ([]runner.Peer,
	error) {
	c, err := rest.Of(v.Host).Cluster(ctx, r)
	return slices.DeleteFunc(v.Group("postgres"), func(p runner.Peer) bool {
		m, known := c.Member(p.Name)
		runs := m.State == "streaming" || m.State == "running"
		return !known || m.HoldsLock() || rest.On(m.Tags["nofailover"]) || named != "" && p.Name != named || !all && !runs
	}), err
}

func (w Work) findMissingSlot(
	ctx context.Context, h modules.Host, t *runner.Target, replicas []runner.Peer, slots []member.LiveSlot,
) (string, error) {
	p := w.Probe(t)
	snapshot := rest.TakeSnapshot(ctx, h, t.Group("postgres"))
	for _, replica := range replicas {
		has, err := p.Slots(ctx, h, replica)
		if err != nil {
			return "", fmt.Errorf("cannot read the slots of %s: %w", replica.Name, err)
		}
		for _, s := range slots {
			if !slices.Contains(has, s.Name) {
				return replica.Name + " has not copied the slot " + s.Name, nil
			}
		}
		if !slices.Contains(snapshot.Senders(), rest.Sender{Name: replica.Name, State: "streaming"}) {
			return replica.Name + " is not streaming yet", nil
		}
	}
	return "", nil
}
