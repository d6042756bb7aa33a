package majorupgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// rollBackLeader restarts the leader on the old version. The leader must start before the replicas, because they lack
// the contents of unlogged tables.
func (j *job) rollBackLeader(ctx context.Context) error {
	if !j.isLeader() {
		return nil
	}
	if err := j.rollBackHost(ctx); err != nil {
		return err
	}
	if err := j.startPrimary(ctx, j.old); err != nil {
		return err
	}
	return j.Ensure(ctx, j.resumePoolers())
}

// rollBackReplica restarts a replica on the old version. If the leader is missing, Patroni promotes a replica.
func (j *job) rollBackReplica(ctx context.Context) error {
	if j.isLeader() {
		return j.handOverStrict(ctx, j.old)
	}
	if err := j.rollBackHost(ctx); err != nil {
		return err
	}
	if err := j.Ensure(ctx, j.kitFor(j.old).Start()...); err != nil {
		return err
	}
	// Resuming could trigger a failover, which is safe only if the missing leader is known to have stopped. While Patroni
	// is paused, an isolated leader does not demote itself.
	if slices.Contains(j.Failed, j.plan.Leader) && j.plan.Checkpoint == "" {
		j.Warn("Patroni stays paused, because %s may still accept writes", j.plan.Leader)
		return nil
	}
	return j.Ensure(ctx, j.kitFor(j.old).SetPause(false))
}

// rollBackHost restores this host's state from before the upgrade. The new version has never run, so the hard-linked
// files are unchanged.
func (j *job) rollBackHost(ctx context.Context) error {
	why := "it was interrupted"
	if gone := j.Unreached(j.Group("postgres")); len(gone) > 0 {
		why = strings.Join(gone, ", ") + " left the run"
	}
	if err := j.plan.GiveUp(ctx, j.Target, why); err != nil {
		return err
	}
	return j.Ensure(ctx, procedure.Do("restore the old data and its configuration", j.restoreOld),
		j.ensureSystemID(j.plan.OldSystem))
}

func (j *job) restoreOld(ctx context.Context, h modules.Host) error {
	if has, _ := storage.HoldsData(ctx, h, j.new.Data); has && j.plan.Converted != "" && !j.isNewUntouched(ctx, h) {
		return runner.Refusing("a server has run on the data in %s", j.new.Data).
			Because("the directory may have new commits, so pgrun will not delete it").
			Next("see \"The last resort\" in docs/major-upgrade.md")
	}
	if err := j.stopOffline(ctx, h); err != nil {
		return err
	}
	if err := j.checkOldIntact(ctx, h); err != nil {
		return err
	}
	if err := discardData(ctx, h, j.new, j.old); err != nil {
		return err
	}
	if err := j.restoreConfig(ctx, h); err != nil {
		return err
	}
	if err := j.renameOldFile(ctx, h, retiredControlFile, controlFile); err != nil {
		return err
	}
	return j.removeTempFiles(ctx, h)
}

// finishRollback marks the upgrade as ended once all members have rolled back. It fails the run if this run began the
// upgrade.
func (j *job) finishRollback(ctx context.Context) error {
	if !procedure.IsJournalWriter(j.Target) {
		return nil
	}
	if gone := j.Unreached(j.Group("postgres")); len(gone) > 0 {
		j.EndRun()
		return runner.Refusing("the upgrade was aborted, and %s has not rolled back to PostgreSQL %d yet",
			strings.Join(gone, ", "), j.plan.From).Because("%s", j.plan.Failure).
			Next("bring that host back, or, if it is permanently lost, power it off and remove it from the inventory").
			Next("run major-upgrade-undo.yml, or major-upgrade.yml to try again")
	}
	if err := j.closeProcedure(ctx); err != nil {
		return err
	}
	if err := j.Ensure(ctx, j.upgrade.Whole(j.Target)); err != nil {
		return err
	}
	if !j.upgrade.Run.begun {
		j.Report(fmt.Sprintf("an earlier upgrade was rolled back to PostgreSQL %d with no data loss: %s", j.plan.From,
			j.plan.Failure), 0)
		return nil
	}
	j.EndRun()
	return modules.Hint(fmt.Errorf("the upgrade failed and was rolled back to PostgreSQL %d with no data loss: %s",
		j.plan.From, j.plan.Failure), "pgrun knows no fix for this; run this again once the cause is repaired; or set "+
		"postgres_version: %d", j.plan.From)
}

// checkUndo reports what would be lost by promoting the replica that stayed on the old version, and refuses if a
// rollback is impossible.
func (u Upgrade) checkUndo(ctx context.Context, t *runner.Target) error {
	plan, err := upgradestate.Read(ctx, t.Get, t.View)
	if t.Check || plan == nil {
		t.EndRun()
	}
	switch {
	case err != nil:
		return err
	case plan == nil:
		t.Warn("no major upgrade is in progress, so there is nothing to undo")
		return nil
	case plan.Returns():
		t.Plan(0, "rolls back to PostgreSQL %d with no data loss", plan.From)
		return wouldChange(ctx, t)
	case !t.Has("postgres", plan.Kept) || plan.Phase == upgradestate.Finishing:
		return runner.Refusing("no member has the data of PostgreSQL %d any more", plan.From).
			Next("run major-upgrade.yml with postgres_version: %d, which completes the upgrade", plan.To).
			Next("or see \"Backups from before\" and \"The last resort\" in docs/major-upgrade.md")
	case member.Major(t.View) != plan.From:
		return runner.Refusing("the rollback goes to PostgreSQL %d, but cluster.postgres_version is %d", plan.From,
			member.Major(t.View)).Next("set postgres_version: %d, and list that version's packages in postgres.packages",
			plan.From)
	}
	if err := u.newJob(t, plan).announceUndo(ctx); err != nil {
		return err
	}
	return wouldChange(ctx, t)
}

func (j *job) announceUndo(ctx context.Context) error {
	if err := j.announceRollback(ctx); err != nil {
		return err
	}
	if !j.isRollbackReplica() {
		j.Plan(0, "its data is deleted, and reinitialized from %s", j.plan.Kept)
		return nil
	}
	if j.plan.Phase == upgradestate.Committed || j.plan.Phase == upgradestate.Upgraded {
		if err := j.checkMatchesLeader(ctx, j); err != nil {
			return runner.Refusing("%s has changed since the upgrade stopped it", j.Host.Name).Because("%v", err)
		}
	}
	outage := j.predictUndoOutage(ctx)
	j.Plan(outage, "becomes the leader on PostgreSQL %d: %s", j.plan.From, j.describeLoss())
	if outage == runner.EndlessOutage {
		j.Plan(0, "commits wait until a replica has copied all data (synchronous_mode_strict)")
	}
	return nil
}

// predictUndoOutage returns 0 if the new version has no primary that the rollback would stop.
func (j *job) predictUndoOutage(ctx context.Context) time.Duration {
	primary := patronikit.FindLeader(j.upgrade.Kit(j.Target).TakeSnapshot(ctx, j), patronikit.IsPrimary)
	switch {
	case j.plan.Phase != upgradestate.Upgraded && (primary == "" || primary == j.plan.Kept):
		return 0
	case j.upgrade.Strict > 0:
		return runner.EndlessOutage
	}
	return usualOutage
}

func (j *job) describeLoss() string {
	return fmt.Sprintf("everything written since %s (%s ago) is lost, and unlogged tables are empty",
		j.plan.Stopped.UTC().Format(time.RFC3339), time.Since(j.plan.Stopped).Round(time.Second))
}

func (j *job) beginUndo(ctx context.Context) error {
	if !j.isRollbackReplica() {
		return nil
	}
	return j.Ensure(ctx, j.enterPhase(upgradestate.Undoing))
}

// stopForUndo stops the new version.
func (j *job) stopForUndo(ctx context.Context) error {
	if j.isRollbackReplica() {
		return nil
	}
	return j.stopNew(ctx)
}

// promoteRollbackReplica makes the rollback replica the leader.
func (j *job) promoteRollbackReplica(ctx context.Context) error {
	if !j.isRollbackReplica() {
		return nil
	}
	unit, err := j.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	// Reset etcd even if it already has the old system identifier, because it may list only other members as eligible for
	// promotion.
	if !unit.Running() {
		if err := j.applyChange(ctx, "remove the other members' state from etcd", j.resetForUndo); err != nil {
			return err
		}
	}
	if err := j.upgrade.Configure(ctx, j.Target); err != nil {
		return err
	}
	if err := j.Ensure(ctx, j.kitFor(j.old).Start()...); err != nil {
		return err
	}
	if err := j.Ensure(ctx, j.kitFor(j.old).SetPause(false), j.untilPrimary(j.old)); err != nil {
		return err
	}
	// Verify first: the other members delete their data as soon as the next phase is recorded.
	if err := j.verifyRollback(ctx); err != nil {
		return err
	}
	if err := j.Ensure(ctx, j.enterPhase(upgradestate.Undone)); err != nil {
		return err
	}
	j.Report(fmt.Sprintf("rolled back to PostgreSQL %d: %s", j.plan.From, j.describeLoss()), 0)
	return nil
}

func (j *job) resetForUndo(ctx context.Context, h modules.Host) error {
	if err := slotgap.Record(ctx, h, j.View, j.upgrade.Prefix(j.View), "the rollback of the major upgrade"); err != nil {
		return err
	}
	return j.resetDCS(j.plan.OldSystem)(ctx, h)
}

// wipeForReinit deletes the data of both versions once the rollback replica is the leader. site.yml then reinitializes
// this host from the new leader.
func (j *job) wipeForReinit(ctx context.Context) error {
	if j.isRollbackReplica() {
		return j.applyChange(ctx, "remove the upgrade's files", j.removeTempFiles)
	}
	if err := j.Ensure(ctx, j.untilPrimaryWith(j.plan.OldSystem)); err != nil {
		return err
	}
	for _, pair := range [][2]postgres.Installation{{j.old, j.new}, {j.new, j.old}} {
		if err := j.discardVersion(ctx, pair[0], pair[1]); err != nil {
			return err
		}
	}
	return nil
}

// abortUndo restarts the cluster on the new version after a rollback has failed because the replica with the old data
// was lost.
func (j *job) abortUndo(ctx context.Context) error {
	// The remaining members still have their new data. Any of them may have been the last leader, so all start at once and
	// Patroni elects one.
	j.Plan(0, "starts with PostgreSQL %d again, because %s is gone", j.plan.To, j.plan.Kept)
	if j.Check || !procedure.IsJournalWriter(j.Target) {
		return nil
	}
	j.plan.Leader, j.plan.Kept = "", ""
	return j.Ensure(ctx, j.enterPhase(upgradestate.Committed))
}
