// Package drill kills a part of the cluster while a client writes, and compares the outage with the promised maximum.
package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/drillkit"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/roles/internal/patroni/watchdog"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/roles/internal/tools"
	"github.com/pgrun/pgrun/runner"
)

// Drill holds what a drill needs from the section patroni.
type Drill struct {
	member.Member
	Watchdog watchdog.Asked
	// Unused refuses if losing this host's server would abort a long transaction or lose a slot.
	Unused func(context.Context, *runner.Observer) error
	Result *Result
}

// Result holds this host's measurements between two actions.
type Result struct {
	began  time.Time // zero if it has measured nothing
	broken string    // the promise that was broken; "" for none
}

// Actions returns the steps of a drill, which kills a component and measures the write outage.
func (d Drill) Actions() []runner.Action {
	takes := drillkit.DrillVariables()
	return []runner.Action{
		{Name: "open-drill", Takes: takes, Due: leaderOnly, Do: d.openDrill},
		{Name: "drill", Takes: takes, OneByOne: true, Once: true, Due: drillDue, Gate: d.Healthy,
			Settle: member.Settle, Do: d.runDrill},
		{Name: "close-drill", Takes: takes, Do: d.closeDrill},
		{Name: platform.ActionStrike, Takes: takes, Due: strikeDue, Rank: strikeRank, Early: d.checkVictim, Do: d.strike},
	}
}

// killsLeader reports whether a drill causes a failover.
func killsLeader(what string) bool { return what == drillkit.Leader || what == drillkit.Host }

func killsMember(what string) bool { return killsLeader(what) || what == drillkit.Replica }

// openDrill creates the table to which a drill writes.
func (d Drill) openDrill(ctx context.Context, t *runner.Target) error {
	what := drillkit.Killed(t.Observer)
	if what == drillkit.Host {
		if err := checkHostLoss(t.View); err != nil {
			return err
		}
	}
	if killsMember(what) {
		if err := d.RequireReconnection(ctx, t.Observer); err != nil {
			return err
		}
		// Every backup has a session on the leader.
		if err := t.Ensure(ctx, handover.WaitForBackup(member.Server(t.View))); err != nil {
			return err
		}
	}
	if killsLeader(what) {
		if err := d.checkFailover(ctx, t); err != nil {
			return err
		}
	}
	if what == drillkit.Host {
		if err := t.Ensure(ctx, tools.Nftables()); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, modules.Always("table pgrun_drill.written",
		modules.Change{Summary: "for the rows that the drill writes and counts",
			Label: modules.VerbCreate.Of("table pgrun_drill.written"),
			Apply: func(ctx context.Context, h modules.Host) error {
				_, err := h.Exec(ctx, member.Server(t.View).Script(ctx, h, "postgres", probe.MakeRows, nil).Command())
				return err
			}}))
}

// checkFailover refuses to kill this leader if clients could not reach its successor, or if rows would be lost.
func (d Drill) checkFailover(ctx context.Context, t *runner.Target) error {
	routes, err := outage.AskBalancers(ctx, t.Observer)
	if err != nil {
		return err
	}
	snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
	c := snapshot.Clusters[t.Host.Name]
	choice := health.Successor{Delayed: rest.Delayed(t.View), Unreachable: routes.ListUnreachable(c)}
	if err := choice.RequireAllReachable(c, snapshot); err != nil {
		return err
	}
	if err := awaitCandidates(ctx, t, outage.ListPromotable(t.View, c, snapshot)); err != nil {
		return err
	}
	routes.WarnOfUnchecked(t)
	if published, _ := rest.PublishedBy(t.Host); published.LogicalSlots != "" {
		shared, err := rest.Of(t.Host).Config(ctx, t)
		if err != nil {
			return err
		}
		if !slotgap.AreClientsHeldBack(shared) {
			t.Warn("the clients of these logical slots may get changes that the failover loses, so status will report "+
				"slot-gap until you have compared their data (see docs/slots.md): %s", published.LogicalSlots)
		}
	}
	return outage.RefuseEmptyingUnlogged(ctx, t.Observer, d.Member, "the drill")
}

// awaitCandidates waits until each replica that Patroni may promote could accept writes at once.
func awaitCandidates(ctx context.Context, t *runner.Target, names []string) error {
	unfit, err := outage.ListUnfit(ctx, t.Observer)
	if err != nil {
		return err
	}
	for _, name := range names {
		if unfit[name] != "" {
			return runner.Refusing("Patroni may promote %s, which has a fault", name).Because("%s", unfit[name])
		}
	}
	backlogs := append(handover.ListReplays(t.View, t.Host.Name, names), handover.Archive(member.Paths(t.View).Data))
	return t.Ensure(ctx, handover.Wait("the replicas and the archiver have caught up", backlogs...))
}

// drillDue selects the host that runs the drill's test writes. The drill never kills anything on that host.
func drillDue(ctx context.Context, o *runner.Observer) (string, error) {
	killed, err := false, error(nil)
	switch what := drillkit.Killed(o); what {
	case drillkit.Leader, drillkit.Host, drillkit.Replica:
		killed, err = member.HoldsLock(ctx, o)
		killed = killed == killsLeader(what)
	case drillkit.Balancer:
		killed = o.Host.In("balancers")
	case drillkit.Etcd:
		killed, err = isEtcdLeader(ctx, o)
		if err == nil && killed && len(o.Group("postgres")) == 1 {
			err = runner.Refusing("%s is etcd's leader and the only database host", o.Host.Name).
				Because("the drill needs another database host to make the test writes")
		}
	}
	if err != nil || killed {
		return "", err
	}
	return "it writes during the drill", nil
}

func isEtcdLeader(ctx context.Context, o *runner.Observer) (bool, error) {
	known, runs := api.PublishedBy(o.Host)
	if !runs {
		return false, nil
	}
	s, err := api.New(o.Get, known.Client).Status(ctx)
	return s.Leads(), err
}

// runDrill writes through the balancers, as an application does, while another host kills the component that the
// operator named. It returns when all members are back.
//
// Gauge: the recovery and replay of the killed member.
func (d Drill) runDrill(ctx context.Context, t *runner.Target) error {
	d = d.adaptTiming(t.Observer)
	what := drillkit.Killed(t.Observer)
	promised, _ := d.promisedOutage(what)
	endpoint := probe.Application(t.View)
	t.Plan(promised, "%s is killed to simulate a crash, while this host writes through %s", describeTarget(what, t.View),
		endpoint.Name)

	watch := &probe.Watch{Probe: d.Probe(t)}
	watch.Endpoints, watch.Rows = []probe.Endpoint{endpoint}, &probe.Rows{}
	*d.Result = Result{}
	began, lost := time.Now(), 0
	if err := t.Ensure(ctx, watch.During(modules.Always("kill "+describeTarget(what, t.View), modules.Change{
		Label:   modules.Verb("kill").Of(describeTarget(what, t.View)),
		Summary: "while this host writes through " + endpoint.Name, Deadline: d.downtimeOf(what) + member.Settle +
			time.Minute,
		Apply: func(ctx context.Context, h modules.Host) error { return d.killAndWait(ctx, h, t, watch) },
	})), modules.Always("count the rows", modules.Change{Waits: true, Summary: "and drop their table",
		Label: modules.VerbWait.Of("for the count of the drill's rows"),
		Apply: func(ctx context.Context, h modules.Host) (err error) {
			lost, err = watch.Lost(ctx, h)
			return err
		}})); err != nil || t.Check {
		if watch.Longest > 0 {
			t.Report("the drill ended too early; until then "+d.describeOutage(what, watch.Longest), 0)
		}
		return err
	}
	*d.Result = Result{began: began, broken: d.brokenPromises(what, watch.Longest, lost, t.View)}
	t.Measured(advice.Format("%s; %d rows were acknowledged, and %s", d.describeOutage(what, watch.Longest),
		watch.Rows.Acknowledged(), rowsLost(lost)), map[string]int64{
		"outage_ms": watch.Longest.Milliseconds(), "promised_ms": promised.Milliseconds(),
		"acknowledged": int64(watch.Rows.Acknowledged()), "lost": int64(lost),
	})
	return nil
}

// killAndWait requests the kill, and waits until the killed services have had time to come back. Writes continue
// meanwhile, since the recovery can cause an outage too.
func (d Drill) killAndWait(ctx context.Context, h modules.Host, t *runner.Target, watch *probe.Watch) error {
	if len(watch.Unwatched) > 0 {
		return errors.Join(runner.Refusing("nothing was killed, since clients cannot write through %s",
			strings.Join(watch.Unwatched, ", ")), watch.Drop(ctx, h))
	}
	if err := t.Strike(ctx); err != nil {
		return errors.Join(runner.Refusing("the drill ended before anything was measured: %w", err), watch.Drop(ctx, h))
	}
	what := drillkit.Killed(t.Observer)
	modules.Status(ctx, "%s is down; it starts again after %s", describeTarget(what, t.View), d.downtimeOf(what))
	if err := modules.Pause(ctx, d.downtimeOf(what)); err != nil {
		return err
	}
	return modules.Wait(ctx, h, d.Whole(t))
}

// downtimeOf returns how long a component is down in a drill, plus a small margin.
func (d Drill) downtimeOf(what string) time.Duration {
	if killsMember(what) {
		return d.memberDowntime(what) + 2*time.Second
	}
	return drillkit.Absence + 2*time.Second
}

func describeTarget(what string, v *runner.View) string {
	switch what {
	case drillkit.Leader:
		return "the leader of " + v.Cluster
	case drillkit.Host:
		return "the host of the leader of " + v.Cluster
	case drillkit.Replica:
		return "a replica of " + v.Cluster
	case drillkit.Balancer:
		return "a balancer of " + v.Cluster
	}
	return "the leader of etcd"
}

// leaderOnly is a Due function that makes an action run only on the leader.
func leaderOnly(ctx context.Context, o *runner.Observer) (string, error) {
	is, err := member.HoldsLock(ctx, o)
	if err != nil || !is {
		return "", err
	}
	return "it is the leader", nil
}

func strikeDue(ctx context.Context, o *runner.Observer) (string, error) {
	what := drillkit.Killed(o)
	if !killsMember(what) {
		return "", nil
	}
	is, err := member.HoldsLock(ctx, o)
	if err != nil || is != killsLeader(what) {
		return "", err
	}
	if is {
		return "it is the leader", nil
	}
	return "it is a replica", nil
}

// strikeRank orders the members that a drill may kill, with synchronous replicas first.
func strikeRank(ctx context.Context, o *runner.Observer) (int, error) {
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	if m, _ := c.Member(o.Host.Name); err != nil || m.Synchronous() {
		return 0, err
	}
	if rest.Delay(o.Host) > 0 { // losing a delayed replica would test nothing
		return 2, nil
	}
	return 1, nil
}

// checkVictim refuses to kill this member if that would cost more than the outage.
func (d Drill) checkVictim(ctx context.Context, o *runner.Observer) error {
	if drillkit.Killed(o) == drillkit.Host { // the leader may have changed since openDrill
		if err := checkHostLoss(o.View); err != nil {
			return err
		}
	}
	return d.Unused(ctx, o)
}

func (d Drill) strike(ctx context.Context, t *runner.Target) error {
	if d = d.adaptTiming(t.Observer); drillkit.Killed(t.Observer) == drillkit.Host {
		return d.killHost(ctx, t)
	}
	return d.killMember(ctx, t)
}

// killMember kills Patroni and PostgreSQL together. It then disarms the watchdog, which would otherwise reset the host
// and take down the host's other services.
func (d Drill) killMember(ctx context.Context, t *runner.Target) error {
	armed, err := d.Watchdog.Armed(ctx, t)
	if err != nil {
		return err
	}
	crash := drillkit.Crash("Patroni and PostgreSQL", conf.Unit, d.memberDowntime(drillkit.Killed(t.Observer)))
	if err := t.Ensure(ctx, crash); err != nil || !armed || t.Check {
		return err
	}
	return t.Ensure(ctx, modules.Always("turn the watchdog off",
		modules.Change{Summary: "Patroni no longer sends keepalives",
			Label: modules.Verb("disable").Of("the watchdog"), Apply: func(ctx context.Context, h modules.Host) error {
				// "V" is the magic close character, which disarms the watchdog.
				if _, err := h.Exec(ctx, modules.Command{Argv: []string{"tee", d.Watchdog.Device},
					Stdin: []byte("V")}); err != nil {
					return fmt.Errorf("the host may restart within %d s: %w", d.Timing.TTL, err)
				}
				return nil
			}}))
}

// closeDrill reports whether the outage and the data loss stayed within the promised limits. It runs once everything is
// running again.
func (d Drill) closeDrill(_ context.Context, t *runner.Target) error {
	switch {
	case d.Result.began.IsZero():
		return nil
	case d.Result.broken != "":
		return modules.Hint(fmt.Errorf("the promise did not hold: %s", d.Result.broken),
			"to see the change of leader, with the log lines that explain it, run `pgrun history`")
	}
	back := time.Since(d.Result.began)
	t.Measured(advice.Say("everything is healthy again, "+formatMeasured(back)+" after the drill began"),
		map[string]int64{"back_ms": back.Milliseconds()})
	return nil
}

func rowsLost(n int) string {
	switch n {
	case 0:
		return "none of them is lost"
	case 1:
		return "1 of them is lost"
	}
	return fmt.Sprintf("%d of them are lost", n)
}
