package restore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// readPlan reads the state of the current restore from etcd. It returns nil if no restore is in progress, or if the
// replicas have already copied the restored data.
func readPlan(ctx context.Context, o *runner.Observer) (*restorestate.Plan, error) {
	plan, err := restorestate.Read(ctx, o.Get, o.View)
	if plan != nil && plan.Followed {
		plan = nil
	}
	return plan, err
}

// Follow starts the other members on their copies of the restored data. Patroni creates those that have none. For a
// large database, that continues in the background.
func Follow(ctx context.Context, t *runner.Target) error {
	j, err := loadJob(ctx, t)
	if err != nil || j.plan == nil || !j.plan.Replaced || j.plan.Followed || j.plan.Host == t.Host.Name {
		return err
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	c := &replicaCopy{job: j}
	if !unit.Running() {
		if err := c.replaceReplicaData(ctx); err != nil {
			return err
		}
	}
	return runInOrder(ctx, j.startReplica, c.cleanUp)
}

// replaceReplicaData puts the replica's copy in the place of its data, or leaves that place empty for Patroni.
func (c *replicaCopy) replaceReplicaData(ctx context.Context) error {
	if err := c.Ensure(ctx, c.waitForLeader()); err != nil {
		return err
	}
	if c.Check {
		return c.Ensure(ctx, c.moveOrDeleteOldData())
	}
	whyNot, err := c.completeCopy(ctx)
	if err != nil {
		return err
	}
	if whyNot != "" {
		c.Report("is reinitialized by Patroni ("+whyNot+")", 0)
		// The replay may have created a tablespace in a directory that the old data does not use.
		if c.locations, err = c.externalDirs(ctx, c, c.restoredDir()); err != nil {
			return err
		}
		if err := c.discard(ctx); err != nil {
			return err
		}
		return c.Ensure(ctx, c.waitForLeader(), c.moveOrDeleteOldData(), c.clearExternalDirs())
	}
	c.Report("starts on the copy of "+c.from.Label+" that it has made during the restore", 0)
	if restored, err := modules.Lookup(ctx, c, c.restoredDir()); restored == nil { // an earlier run has moved it
		return err
	}
	return c.Ensure(ctx, c.waitForLeader(), c.swapStep()) // the copy may have taken long
}

// completeCopy returns why the replica has no copy to start on, or "" if it has one.
func (c *replicaCopy) completeCopy(ctx context.Context) (whyNot string, _ error) {
	hasCopy, err := c.hasCopy(ctx)
	if !hasCopy || c.replicaPlan.Fork == nil {
		return cmp.Or(c.whyNoCopy(), "it has no copy from during the restore"), err
	}
	isVerified, err := c.hasMarker(ctx, c, verifiedMarker)
	if err != nil {
		return "", err
	}
	exists, err := hasEntries(ctx, c, c.restoredDir())
	switch {
	case err != nil:
		return "", err
	case isVerified && (exists || c.hasCrossed(ctx, c.server.Data)):
		return "", nil
	case isVerified:
		return "its copy is gone", nil
	case c.whyNoCopy() != "":
		return c.whyNoCopy(), nil
	}
	failure := c.crossFork(ctx)
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	if failure != nil {
		c.Warn("the copy that this replica has made cannot be used, and is deleted: %v", failure)
		return "its copy cannot be used", nil
	}
	return "", nil
}

// discard deletes the replica's copy. The markers go first, so that half of it is never trusted.
func (c *replicaCopy) discard(ctx context.Context) error {
	return c.Ensure(ctx, append(c.removeMarkers(), c.discardStep())...)
}

// cleanUp runs once the replica has started, so that no commit waits for a deletion.
func (c *replicaCopy) cleanUp(ctx context.Context) error {
	kept, err := modules.Lookup(ctx, c, c.plan.Former(c.server.Data))
	if err != nil {
		return err
	}
	if kept != nil && c.request.DeletesReplicaData {
		if err := c.Ensure(ctx, c.waitForLeader(), c.moveOrDeleteOldData()); err != nil { // which now only deletes
			return err
		}
	}
	return c.discard(ctx)
}

// startReplica starts Patroni and waits until the local server replicates. If the server is still copying the data, it
// waits only for a limited time.
func (j *job) startReplica(ctx context.Context) error {
	var copying bool
	err := j.Ensure(ctx, conf.Service(),
		patronikit.For(j.Target).UntilUpOrCopying("this host follows the restored server", &copying))
	memberwatch.ReportCopy(ctx, j.Target, copying)
	if err == nil && copying {
		j.Advise("is still copying the restored data; `pgrun status` shows when it replicates")
	}
	return err
}

// waitForLeader waits until there is a leader, so that this host can safely give up its old data. Without a leader,
// that data may be the last copy, and Patroni would bootstrap an empty cluster on a host without data.
func (j *job) waitForLeader() modules.Until {
	return patronikit.For(j.Target).UntilLeader("the cluster has a leader", patronikit.AcceptsWrites)
}

// moveOrDeleteOldData moves the old data aside, or deletes it if the operator passed -e keep=leader.
func (j *job) moveOrDeleteOldData() modules.Module {
	former := j.plan.Former(j.server.Data)
	return modules.Func{Name: "old data", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		present, err := modules.Lookup(ctx, r, j.server.Data)
		if err != nil {
			return nil, err
		}
		kept, err := modules.Lookup(ctx, r, former)
		if err != nil || present == nil && (kept == nil || !j.request.DeletesReplicaData) {
			return nil, err
		}
		apply := func(ctx context.Context, h modules.Host) error {
			if kept == nil {
				if err := j.moveAside(ctx, h); err != nil {
					return err
				}
			}
			if !j.request.DeletesReplicaData {
				return nil
			}
			return j.deleteOldData(ctx, h)
		}
		change := &modules.Change{
			Label:   modules.Verb("move").Of("the old data to " + former),
			Summary: "moved to " + former, Deadline: gauge.Deadline, Apply: apply,
		}
		if j.request.DeletesReplicaData {
			change.Label = modules.Verb("delete").Of("the old data").Because(j.plan.Host + " keeps its old data")
			change.Summary = "deleted: " + j.plan.Host + " keeps its own"
		}
		return change, nil
	}}
}

// MarkFollowed records in etcd that all members have the restored data, which allows other runs to start members again.
func MarkFollowed(ctx context.Context, t *runner.Target) error {
	// The restore plan stays in etcd until the final backup is taken. A rerun therefore takes only that backup, instead of
	// restoring again and losing new writes.
	j, err := loadJob(ctx, t)
	if err != nil {
		return err
	}
	if j.plan == nil || !j.plan.Replaced {
		return nil
	}
	former := j.plan.Former(j.server.Data)
	// Not earlier, since a rollback would have returned that data to service.
	if err := t.Ensure(ctx, procedure.MakeInert(t, former)); err != nil {
		return err
	}
	return runInOrder(ctx, j.writeFollowed, j.awaitSyncReplica)
}

func (j *job) writeFollowed(ctx context.Context) error {
	t, former := j.Target, j.plan.Former(j.server.Data)
	if j.plan.Followed || j.plan.Keeper(t.View) != t.Host.Name {
		return nil
	}
	if err := j.reportOutcome(ctx); err != nil {
		return err
	}
	roles := j.readCarriedRoles(ctx, j)
	j.plan.Followed = true
	followed := writePlan(t, j.plan, "all members have the restored data")
	if err := t.Ensure(ctx, append(j.removeMarkers(), followed)...); err != nil {
		return err
	}
	if t.Check {
		return nil
	}
	t.ReportValues("the cluster has the data of "+j.plan.Target, 0, values.Field("leader", j.plan.Host))
	j.reportRoles(roles)
	hosts := "the database hosts"
	if j.request.DeletesReplicaData {
		hosts = j.plan.Host
	}
	t.Warn("the old data is in %s on %s: delete it when it is no longer needed", former+j.oldExternalDirList(ctx), hosts)
	return nil
}

// lacksOnlyBackup reports whether an earlier run completed the restore except for the final backup. If so, it warns
// that this run restores nothing, in case the operator meant to restore the data again.
func (j *job) lacksOnlyBackup(ctx context.Context) (bool, error) {
	if j.plan == nil || !j.plan.Followed {
		return false, nil
	}
	earlier := fmt.Sprintf("the run that restored the cluster on %s (%s) did not finish",
		j.plan.Began.UTC().Format(time.DateOnly), j.plan.Target)
	if restorekit.FindLeader(ctx, j, j.View) == "" {
		return true, runner.Refusing("the cluster has no leader after an earlier restore").
			Because("%s. At this stage restore-undo.yml changes no data", earlier).
			Next("to restore the cluster again, first run `pgrun restore-undo.yml`").Next("then run this again")
	}
	if j.plan.Keeper(j.View) == j.Host.Name {
		j.Warn("%s, so this run only takes the missing backup. To restore the data again, run restore-undo.yml and then run "+
			"this again. At this stage restore-undo.yml changes no data", earlier)
	}
	return true, j.repeatOutcome(ctx)
}

// CloseProcedure deletes the restore plan from etcd once the restored data has a backup.
func CloseProcedure(ctx context.Context, t *runner.Target) error {
	plan, err := restorestate.Read(ctx, t.Get, t.View)
	if runner.IsRefused(err) { // site.yml has this step too, and runs during an import
		return nil
	}
	if err != nil || plan == nil || !plan.Followed || plan.Keeper(t.View) != t.Host.Name {
		return err
	}
	return t.Ensure(ctx, deletePlan(t))
}

// removeMarkers removes all that a restore has recorded on this host.
func (j *job) removeMarkers() []modules.Module {
	return append(j.removeProgress(), removeMarker(j.markerPath(rolesMarker)))
}

// removeProgress removes this restore's progress markers and censuses (summaries of the databases' contents). It keeps
// the saved roles, since the restore can still be resumed, and the old data's server may not run to tell them again.
//
// The markers "replica" and "copied" go first, because the later ones are invalid without them. A unit would create
// its marker again, so the units stop before.
func (j *job) removeProgress() []modules.Module {
	marks := []modules.Module{j.stopUnitsStep()}
	for _, stage := range []string{
		replicaMarker, verifiedMarker, forkedMarker, forkedMarker + pendingSuffix, rolesResultMarker,
		"copied", "replayed", "promoted", "get-wal", ownerStoppedMarker, clonedMarker, sourceMarker, promotingMarker,
		caughtUpMarker, restorekit.ExtentMarker, "copied" + pendingSuffix, "replayed" + pendingSuffix,
		caughtUpMarker + pendingSuffix,
	} {
		marks = append(marks, removeMarker(j.markerPath(stage)))
	}
	return append(marks, removeMarker(j.currentCensusPath()), removeMarker(j.restoredCensusPath()))
}

// stateInEtcd is what labels call the restorestate.Plan.
const stateInEtcd = "the restore's state in etcd"

func writePlan(t *runner.Target, plan *restorestate.Plan, reason string) modules.Module {
	return modules.Always("plan in etcd", modules.Change{
		Label: modules.VerbUpdate.Of(stateInEtcd).Because(reason).Internal(), Summary: reason,
		Apply: func(ctx context.Context, h modules.Host) error { return plan.Write(ctx, h, t.View) },
	})
}

func deletePlan(t *runner.Target) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		if err := api.Of(t.View, h.Send).Delete(ctx, checkResultKey(t.View)); err != nil {
			return err
		}
		if err := restorestate.DeletePrefix(ctx, h, t.View, replicaPlanPrefix(t.View)); err != nil {
			return err
		}
		if err := restorestate.DeletePlan(ctx, h, t.View); err != nil {
			return err
		}
		return h.Remove(ctx, census.ResultFile(t.View, restoreResult))
	}
	return modules.Always("plan in etcd", modules.Change{
		Label: modules.VerbRemove.Of(stateInEtcd).Internal(), Summary: "done", Apply: apply,
	})
}
