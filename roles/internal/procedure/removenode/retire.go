package removenode

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

// HostActions returns the steps that cover all roles of the departing host.
func HostActions() []runner.Action {
	takes := naming.Departs()
	return []runner.Action{
		{Name: "removable", Takes: takes, Unanimous: true, Do: checkSuccessors},
		{Name: "drain", Takes: takes, OneByOne: true, Due: drainDue, Before: refuseLastBalancer, Do: runDrain},
		{Name: "retire", Takes: takes, Unanimous: true, Do: runRetire},
	}
}

// isRetiring reports whether this host leaves altogether. With tags, it leaves only etcd or Patroni.
func isRetiring(o *runner.Observer) bool { return o.Host.Name == removevars.Departing(o) && !o.Tagged }

// checkSuccessors refuses, before any change, if no other host would do the work of the departing one.
func checkSuccessors(ctx context.Context, t *runner.Target) error {
	if !isRetiring(t.Observer) {
		return nil
	}
	if t.Host.HasGuests() {
		return runner.Refusing("%s also keeps the backups of other clusters", t.Host.Name).
			Next("give those clusters another backup host first: see docs/backups.md#remove-a-guest")
	}
	if err := refuseLastBalancer(ctx, t.Observer); err != nil {
		return err
	}
	record, err := planRetirement(ctx, t.Observer)
	if err != nil || !t.Host.In(runner.Backups) {
		return err
	}
	if t.Size(runner.Backups) == 1 {
		return runner.Refusing("%s is the only backup host", t.Host.Name).Because("no further backup would be taken").
			Next("add its successor to the group %s, and run `pgrun site.yml`", runner.Backups).
			Next("or, to move the backups along, see docs/backups.md#replace-the-backup-host")
	}
	running, err := footprint.SelectUnits(ctx, t, record.Merge().Jobs, (*modules.Unit).Running)
	if err != nil || len(running) == 0 {
		return err
	}
	return runner.Refusing("%s is running on %s", strings.Join(running, ", "), t.Host.Name).
		Because("the removal would interrupt it").Next("run this again when it has ended")
}

// planRetirement returns the units that a removed host no longer runs. A backup host keeps its server, since the
// database hosts archive to it until site.yml has run.
func planRetirement(ctx context.Context, o *runner.Observer) (record downtime.Record, _ error) {
	all, err := footprint.Find(ctx, o)
	for _, f := range all {
		if f.Stage != runner.StageMachine && (f.Stage != runner.StageStore || !o.Host.In(runner.Backups)) {
			record.Add(runner.Footprint{Stage: f.Stage, Units: f.Units, Jobs: f.Jobs})
		}
	}
	return record, err
}

// runRetire stops and disables what the departing host still runs after it has left Patroni and etcd.
func runRetire(ctx context.Context, t *runner.Target) error {
	if !isRetiring(t.Observer) {
		return nil
	}
	planned, err := planRetirement(ctx, t.Observer)
	if err != nil {
		return err
	}
	var live downtime.Record
	for _, f := range planned.Footprints {
		if f.Units, err = footprint.SelectUnits(ctx, t, f.Units, downtime.IsLive); err != nil {
			return err
		}
		if f.Jobs, err = footprint.SelectUnits(ctx, t, f.Jobs, (*modules.Unit).Running); err != nil {
			return err
		}
		live.Add(f)
	}
	stages := []runner.Stage{runner.StageSchedule, runner.StageService, runner.StageStore}
	if err := live.StopStages(ctx, t, stages...); err != nil {
		return err
	}
	if err := (downtime.Removal{Units: planned.Merge().Units}).Save(ctx, t); err != nil {
		return err
	}
	if stopped := live.Merge(stages...).Units; len(stopped) > 0 && !t.Check {
		t.Report("stopped and disabled: "+strings.Join(slices.Sorted(slices.Values(stopped)), ", "), 0)
	}
	warnOfRemains(t)
	return nil
}

// warnOfRemains names what the operator has left to do.
func warnOfRemains(t *runner.Target) {
	if t.Check {
		return
	}
	if len(t.Watch.Clusters) > 0 {
		t.Warn("Prometheus and Alertmanager keep running on %s, since they watch other clusters too", t.Host.Name)
	}
	if t.Host.In(runner.Backups) {
		t.Warn("%s receives WAL until site.yml has run without it. Do not switch it off before", t.Host.Name)
	}
	if !t.Host.In("postgres") && !t.Host.In("etcd") { // see warnOfInventory
		t.Warn("%s has left the cluster but is still in the inventory. Take it out, and run `pgrun site.yml`", t.Host.Name)
	}
}
