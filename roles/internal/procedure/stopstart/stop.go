package stopstart

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

// readUnlessDestroying returns the record of a host that can be stopped and started.
func readUnlessDestroying(ctx context.Context, t *runner.Target) (downtime.Record, error) {
	record, err := downtime.Read(ctx, t, t.Cluster)
	if err != nil {
		return record, err
	}
	if record.Phase == downtime.Destroying {
		return record, downtime.RefuseHalfDestroyed(t.Cluster)
	}
	return record, refuseTags(t)
}

// planStop returns the record with the units that start.yml will start. One that the operator has stopped and disabled
// is not among them.
func planStop(ctx context.Context, t *runner.Target) (downtime.Record, error) {
	record, err := readUnlessDestroying(ctx, t)
	if err != nil {
		return record, err
	}
	all, err := footprint.Find(ctx, t.Observer)
	if err != nil {
		return record, err
	}
	for _, f := range all {
		live, err := footprint.SelectUnits(ctx, t, f.Units, downtime.IsLive)
		if err != nil {
			return record, err
		}
		if f.Stage != runner.StageMachine {
			record.Add(runner.Footprint{Stage: f.Stage, Units: live, Jobs: f.Jobs})
		}
	}
	return record, nil
}

func checkStop(ctx context.Context, t *runner.Target) error {
	record, err := planStop(ctx, t)
	if err != nil {
		return err
	}
	running, err := footprint.SelectUnits(ctx, t, record.Merge().Jobs, (*modules.Unit).Running)
	if err != nil {
		return err
	}
	var risks override.Risks
	for _, job := range running {
		risks.Add(t.Observer, override.Force(), runner.Refusing("%s is running on %s", job, t.Host.Name).
			Because("the stop interrupts it, and its work so far is lost").Next("run this again when it has ended"))
	}
	return risks.Settle(t)
}

func beginStop(ctx context.Context, t *runner.Target) error {
	record, err := planStop(ctx, t)
	if err != nil {
		return err
	}
	live, err := footprint.SelectUnits(ctx, t, record.Merge().Units, downtime.IsLive)
	if err != nil {
		return err
	}
	if record.Phase == downtime.Stopped && len(live) == 0 {
		return nil
	}
	if len(t.Watch.By) > 0 {
		t.Warn("the monitor hosts of another cluster keep watching %s: silence its alerts there", t.Cluster)
	}
	if partner := t.Partner().Name; partner != "" {
		t.Warn("%s is not stopped with %s: a source keeps WAL for a stopped standby cluster, and a standby cluster "+
			"does not take over by itself", partner, t.Cluster)
	}
	record.Enter(downtime.Stopping, t.Operator)
	if err := record.Save(ctx, t); err != nil {
		return err
	}
	if t.Check {
		endWithPlan(t, "stops", live)
		return nil
	}
	return stopSchedule(ctx, t, record)
}

// endWithPlan ends a run in check mode, in which the later plays would find nothing that they rely on.
func endWithPlan(t *runner.Target, verb string, units []string) {
	if len(units) > 0 {
		t.Plan(0, "%s %s", verb, strings.Join(units, ", "))
	}
	t.EndRun()
}

func stopSchedule(ctx context.Context, t *runner.Target, record downtime.Record) error {
	return record.StopStages(ctx, t, runner.StageSchedule)
}

// finishStop stops the poolers after PostgreSQL, because they would wait for open transactions.
func finishStop(ctx context.Context, t *runner.Target, record downtime.Record) error {
	if err := record.StopStages(ctx, t, runner.StageService, runner.StageStore); err != nil {
		return err
	}
	record.Phase = downtime.Stopped
	return record.Save(ctx, t)
}

func checkStart(ctx context.Context, t *runner.Target) error {
	record, err := readUnlessDestroying(ctx, t)
	if err != nil {
		return err
	}
	if len(t.Failed) > 0 {
		t.Warn("these hosts are unreachable, and are not started: %s. Once they are back, run `pgrun start.yml`",
			strings.Join(t.Failed, ", "))
	}
	if record.Leader == "" || t.Has("postgres", record.Leader) && !slices.Contains(t.Failed, record.Leader) {
		return nil
	}
	return SettleLostLeader(t, record.Leader, errors.New("this run cannot start it"))
}

// SettleLostLeader refuses a start that cannot bring the former leader back. With -e force=true it warns instead.
func SettleLostLeader(t *runner.Target, leader string, cause error) error {
	var risks override.Risks
	risks.Add(t.Observer, override.Force(),
		runner.Refusing("%s was the leader when the cluster stopped, and %w", leader, cause).
			Because("if a replica takes over, unlogged tables are emptied, and commits that only %s has are lost", leader).
			Next("bring that member back, and run `pgrun start.yml`"))
	return risks.Settle(t)
}

func beginStart(ctx context.Context, t *runner.Target) error {
	record, err := readUnlessDestroying(ctx, t)
	if err != nil {
		return err
	}
	if record.Phase == "" {
		return nil
	}
	if t.Check {
		endWithPlan(t, "starts", record.Merge().Units)
		if record.Leader == t.Host.Name {
			t.Plan(0, "was the leader, and starts before the other members")
		}
		return removeRecord(ctx, t)
	}
	record.Enter(downtime.Starting, t.Operator)
	if err := record.Save(ctx, t); err != nil {
		return err
	}
	return record.StartStage(ctx, t, runner.StageStore)
}

func startServices(ctx context.Context, t *runner.Target, record downtime.Record) error {
	return record.StartStage(ctx, t, runner.StageService)
}

func finishStart(ctx context.Context, t *runner.Target, record downtime.Record) error {
	if err := record.StartStage(ctx, t, runner.StageSchedule); err != nil {
		return err
	}
	return removeRecord(ctx, t)
}
