package maintenance

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/runner"
)

type gateFunc = func(context.Context, *runner.Observer) error

// checkStreaming is Healthy without the limit on lag, for which the action then waits. spared may name a replica that
// need not be healthy.
func (w Work) checkStreaming(ctx context.Context, o *runner.Observer, spared string) error {
	g, snapshot := w.InspectForGate(ctx, o)
	g.Spared = spared
	_, lagging := handover.ListLagging(o.View, snapshot)
	handover.ExcuseLag(snapshot, lagging...)
	return g.Refuse(snapshot)
}

// checkSettled is the gate after an action. It lasts as long as a replica catches up.
func (w Work) checkSettled(ctx context.Context, o *runner.Observer) error {
	g, snapshot := w.InspectForGate(ctx, o)
	for _, f := range g.Findings(snapshot) {
		for _, name := range f.Hosts {
			if replay, _ := pggauge.ReplayOf(snapshot, name); replay.Left() > handover.MinLag {
				gauge.Report(ctx, replay)
			}
		}
	}
	return g.Refuse(snapshot)
}

// AwaitHealthy refuses an unhealthy cluster, but waits for replicas that only lag.
func (w Work) AwaitHealthy(ctx context.Context, t *runner.Target) error {
	gate := func(ctx context.Context, o *runner.Observer) error { return w.checkStreaming(ctx, o, "") }
	if err := gate(ctx, t.Observer); err != nil {
		return err
	}
	return waitThenCheck(ctx, t, gate, waitForReceipt(t, rest.TakeSnapshot(ctx, t, t.Group("postgres")))...)
}

// waitThenCheck runs waits. If they took long, it repeats the gate that has passed before them.
func waitThenCheck(ctx context.Context, t *runner.Target, gate gateFunc, waits ...modules.Module) error {
	began := time.Now()
	if err := t.Ensure(ctx, waits...); err != nil {
		return err
	}
	return repeatOldGate(ctx, t, gate, began)
}

func repeatOldGate(ctx context.Context, t *runner.Target, gate gateFunc, passed time.Time) error {
	if t.Check || time.Since(passed) <= outage.MaxGateAge {
		return nil
	}
	return gate(ctx, t.Observer)
}

// whenDispensable returns an action that waits until neither a backup nor the other members need this host's server,
// and then runs work.
func (w Work) whenDispensable(gate gateFunc, work outage.Work) func(context.Context, *runner.Target) error {
	return outage.Watched(w.Member, func(ctx context.Context, t *runner.Target, out *outage.Outage) error {
		backup := handover.WaitForBackup(member.Server(t.View))
		if err := waitThenCheck(ctx, t, gate, backup); err != nil {
			return err
		}
		snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
		if waits := append(waitForReceipt(t, snapshot), waitForStandIn(ctx, t, snapshot)...); len(waits) > 0 {
			if err := waitThenCheck(ctx, t, gate, append(waits, backup)...); err != nil {
				return err
			}
		}
		return work(ctx, t, out)
	})
}

// waitForReceipt returns the wait for other replicas that lag, if there are any.
func waitForReceipt(t *runner.Target, snapshot rest.Snapshot) []modules.Module {
	leader, lagging := handover.ListLagging(t.View, snapshot)
	if lagging = slices.DeleteFunc(lagging, func(name string) bool { return name == t.Host.Name }); len(lagging) == 0 {
		return nil
	}
	receipts := handover.ListReceipts(t.View, leader, lagging)
	return []modules.Module{handover.Wait("the replicas have caught up", receipts...)}
}

// waitForStandIn returns the wait for another replica's replay, if this is the only one that could take over at once.
// A replica that is behind itself may stop: that can be its cure.
func waitForStandIn(ctx context.Context, t *runner.Target, snapshot rest.Snapshot) []modules.Module {
	c := snapshot.Clusters[t.Host.Name]
	names := outage.ListPromotable(t.View, c, snapshot)
	if !slices.Contains(names, t.Host.Name) {
		return nil
	}
	replays := handover.ListReplays(t.View, c.Leader(), names)
	predictions, _ := handover.Forecast(ctx, t, replays...) // the gate has judged the members that do not respond
	nearest := -1
	for i, prediction := range predictions {
		isOwn := names[i] == t.Host.Name
		if prediction.IsSmall != isOwn {
			return nil
		}
		if !isOwn && (nearest < 0 || prediction.Left() < predictions[nearest].Left()) {
			nearest = i
		}
	}
	if nearest < 0 {
		return nil
	}
	replays[nearest].Harm = "without " + t.Host.Name + ", no replica could take over"
	return []modules.Module{handover.Wait("another replica could take over", replays[nearest])}
}
