package majorupgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// startNewLeader records the decision to use the new version, starts that version, and ends the outage. Meanwhile the
// replicas link their files.
func (j *job) startNewLeader(ctx context.Context) error {
	if !j.isLeader() {
		return j.linkReplica(ctx)
	}
	if j.plan.Phase != upgradestate.Begun && j.plan.Phase != upgradestate.Committed {
		return nil
	}
	if j.plan.Phase == upgradestate.Begun {
		err := j.rollBackOnError(ctx, (*job).commitUpgrade)
		if j.plan.Phase != upgradestate.Committed {
			return err
		}
	}
	err := j.Ensure(ctx, j.ensureSystemID(j.plan.NewSystem))
	if err == nil {
		err = j.raiseMaxLocks(ctx)
	}
	if err == nil {
		err = j.blockStale(ctx)
	}
	if err == nil {
		err = j.startPrimary(ctx, j.new)
	}
	if err != nil {
		return j.revertCommit(ctx, err)
	}
	if err := j.rebuildStale(ctx); err != nil {
		return err
	}
	if j.upgrade.Strict > 0 { // the outage lasts until the replicas follow
		return j.Ensure(ctx, j.resumePoolers())
	}
	return j.Ensure(ctx, j.resumePoolers(), procedure.Do("measure the write outage", j.measureOutage))
}

func (j *job) commitUpgrade(ctx context.Context) error {
	if j.plan.Converted == "" {
		return errors.New("pg_upgrade has not finished")
	}
	if err := j.upgrade.Configure(ctx, j.Target); err != nil {
		return err
	}
	err := j.Ensure(ctx, j.enterPhase(upgradestate.Committed))
	if err != nil {
		j.plan.Phase = upgradestate.Begun // as far as this host knows
	}
	return err
}

// revertCommit handles a failure to start the new version. If that version has never run, the old data is unchanged, so
// revertCommit begins a rollback. Otherwise it returns cause with a hint.
func (j *job) revertCommit(ctx context.Context, cause error) error {
	others := rest.TakeSnapshot(ctx, j, j.Group("postgres")).Nodes
	delete(others, j.Host.Name) // replicas start without the leader if it was removed from the inventory
	if ctx.Err() == nil && len(others) == 0 && j.isNewUntouched(ctx, j) {
		if err := j.stopNew(ctx); err != nil {
			return err
		}
		if j.isNewUntouched(ctx, j) {
			j.plan.Failure = j.Host.Name + ": " + cause.Error()
			return j.Ensure(ctx, j.enterPhase(upgradestate.Returning))
		}
	}
	return modules.Hint(member.Logs(j.View).WithQuote(ctx, j, cause), "run major-upgrade.yml again")
}

// isNewUntouched reports whether the new data is unchanged since pg_upgrade.
func (j *job) isNewUntouched(ctx context.Context, r modules.Reader) bool {
	c, err := readControl(ctx, r, j.new)
	if err != nil {
		return false
	}
	return isAt(c, j.plan.NewSystem, controldata.ShutDown, j.plan.Converted)
}

// measureOutage reports the time from the shutdown until a write has succeeded through every load balancer.
func (j *job) measureOutage(ctx context.Context, h modules.Host) error {
	if j.upgrade.Run.rehearsed == nil {
		return &modules.LeftError{Why: "an earlier run began the outage"}
	}
	err := outage.AwaitWrite(ctx, h, j.upgrade.Probe(j.Target))
	if err != nil && j.upgrade.Strict > 0 {
		err = fmt.Errorf("commits wait for a synchronous replica (synchronous_mode_strict): %w. Bring a replica back, "+
			"and run major-upgrade.yml again. With -e finish=true, the rollback replica is upgraded too, and can be "+
			"synchronous", err)
	}
	if err != nil {
		j.Warn("PostgreSQL %d is running as the primary, but %v", j.plan.To, err)
		return nil
	}
	j.ReportValues(fmt.Sprintf("upgraded PostgreSQL from %d to %d", j.plan.From, j.plan.To), time.Since(j.plan.Stopped),
		values.Versions(fmt.Sprint(j.plan.From), fmt.Sprint(j.plan.To)))
	return nil
}

// startNewReplica starts a replica on the new version.
func (j *job) startNewReplica(ctx context.Context) error {
	if j.isLeader() && j.upgrade.Strict > 0 {
		if err := j.applyChange(ctx, "measure the write outage", j.measureOutage); err != nil {
			return err
		}
		return j.handOverStrict(ctx, j.new)
	}
	if j.isLeader() || j.isRollbackReplica() {
		return nil
	}
	// A replica's unlogged tables are empty, so it may only replace a leader that is permanently lost.
	if slices.Contains(j.Failed, j.plan.Leader) {
		return runner.Refusing("%s was starting PostgreSQL %d when it left the run", j.plan.Leader, j.plan.To).
			Next("bring that host back, and run major-upgrade.yml again").
			Next("or, if it is permanently lost, power it off and remove it from the inventory first")
	}
	if err := j.retireOldData(ctx); err != nil {
		return err
	}
	if err := j.upgrade.Configure(ctx, j.Target); err != nil {
		return err
	}
	kit := j.kitFor(j.new)
	if err := j.Ensure(ctx, kit.Start()...); err != nil {
		return err
	}
	streams := func(ctx context.Context, r modules.Reader) (string, error) {
		missing, copies, err := member.Missing(ctx, r, j.View)
		if copies { // site.yml waits for the clone
			return "", nil
		}
		return missing, err
	}
	return j.Ensure(ctx, kit.SetPause(false), kit.UntilMember("this host is a member", streams))
}

// retireOldData prevents a server from being started on a replica's old data again. If the replica will be
// reinitialized, the old data is deleted, because the clone needs the space and pg_basebackup requires empty tablespace
// directories.
func (j *job) retireOldData(ctx context.Context) error {
	retire := procedure.Do("disable the old data directory", func(ctx context.Context, h modules.Host) error {
		return j.renameOldFile(ctx, h, controlFile, retiredControlFile)
	})
	if linked, _ := storage.HoldsData(ctx, j, j.new.Data); linked {
		return j.Ensure(ctx, retire, j.ensureSystemID(j.plan.NewSystem))
	}
	// Until the new version has a primary, this replica's old data may be the last copy.
	if err := j.Ensure(ctx, j.untilPrimaryWith(j.plan.NewSystem), retire, j.ensureSystemID(j.plan.NewSystem)); err != nil {
		return err
	}
	return j.discardVersion(ctx, j.old, j.new)
}

// markUpgraded records that the cluster runs the new version, which unblocks other runs.
func (j *job) markUpgraded(ctx context.Context) error {
	if !procedure.IsJournalWriter(j.Target) {
		return nil
	}
	return j.Ensure(ctx, j.enterPhase(upgradestate.Upgraded))
}

// beginFinishing enters the final phase, if there is no rollback replica or the operator passed finish=true.
func (j *job) beginFinishing(ctx context.Context) error {
	switch {
	case !procedure.IsJournalWriter(j.Target):
		return nil
	case j.plan.Kept != "" && !parseVariables(j.Target).finish:
		j.Report(fmt.Sprintf("%s stays stopped on PostgreSQL %d as the rollback replica: when you are sure, run "+
			"major-upgrade.yml with -e finish=true", j.plan.Kept, j.plan.From), 0)
		return nil
	}
	// The rollback replica has the only other copy of the data, so the new version must be healthy without it.
	return j.Ensure(ctx, j.untilPrimaryWith(j.plan.NewSystem), j.enterPhase(upgradestate.Finishing))
}

// deleteOldData deletes the old version's data. That leaves the rollback replica empty; site.yml then reinitializes it
// from the leader.
func (j *job) deleteOldData(ctx context.Context) error {
	return j.discardVersion(ctx, j.old, j.new)
}

func (j *job) discardVersion(ctx context.Context, target, other postgres.Installation) error {
	return j.applyChange(ctx, "delete the data in "+target.Data, func(ctx context.Context, h modules.Host) error {
		if err := discardData(ctx, h, target, other); err != nil {
			return err
		}
		return j.removeTempFiles(ctx, h)
	})
}

// closeProcedure marks the upgrade as finished.
func (j *job) closeProcedure(ctx context.Context) error {
	if !procedure.IsJournalWriter(j.Target) {
		return nil
	}
	return j.Ensure(ctx, procedure.SaveState("procedure state: closed",
		func(ctx context.Context, h modules.Host) error {
			return j.plan.Close(ctx, h, j.View)
		}))
}
