package restore

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/patronikit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/runner"
)

// readPlan reads the state of the current restore from etcd. It returns nil if no restore is in progress, or if the
// replicas have already copied the restored data.
func readPlan(ctx context.Context, o *runner.Observer) (*restoring.Plan, error) {
	plan, err := restoring.Read(ctx, o.Get, o.View)
	if plan != nil && plan.Followed {
		plan = nil
	}
	return plan, err
}

// Follow makes the other members copy the restored data. For a large database it does not wait, and the copy continues
// in the background.
func Follow(ctx context.Context, t *runner.Target) error {
	j, err := loadJob(ctx, t)
	if err != nil || j.plan == nil || !j.plan.Replaced || j.plan.Followed || j.plan.Host == t.Host.Name {
		return err
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if !unit.Running() {
		if err := t.Ensure(ctx, j.waitForLeader(), j.retireOldData(), j.clearExternalDirs()); err != nil {
			return err
		}
	}
	return j.startReplica(ctx)
}

// startReplica starts Patroni and waits until the local server replicates. If the server is still copying the data, it
// waits only for a limited time.
func (j *job) startReplica(ctx context.Context) error {
	var copying bool
	err := j.Ensure(ctx, conf.Service(),
		patronikit.For(j.Target).UntilUpOrCopying("this host follows the restored server", &copying))
	if err == nil && copying {
		j.Report("is still copying the restored data; `pgrun status` shows when it replicates", 0)
	}
	return err
}

// waitForLeader waits until there is a leader, so that this host can safely give up its old data. Without a leader,
// that data may be the last copy, and Patroni would bootstrap an empty cluster on a host without data.
func (j *job) waitForLeader() modules.Until {
	return patronikit.For(j.Target).UntilLeader("the cluster has a leader", patronikit.AcceptsWrites)
}

// Leader returns the member whose server accepts writes, or "" if there is none.
func Leader(ctx context.Context, r modules.Reader, v *runner.View) string {
	return patronikit.FindLeader(rest.TakeSnapshot(ctx, r, v.Group("postgres")), patronikit.AcceptsWrites)
}

// retireOldData moves the old data aside, or deletes it if the operator passed -e keep=leader.
func (j *job) retireOldData() modules.Module {
	former := j.plan.Former(j.server.Data)
	return modules.Func{Name: "old data", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		present, err := modules.Lookup(ctx, r, j.server.Data)
		if err != nil {
			return nil, err
		}
		kept, err := modules.Lookup(ctx, r, former)
		if err != nil || present == nil && (kept == nil || j.Given["keep"] != "leader") {
			return nil, err
		}
		change := &modules.Change{Summary: "moved to " + former, Deadline: gauge.Deadline, Apply: func(ctx context.Context,
			h modules.Host) error {
			if kept == nil {
				if err := j.moveAside(ctx, h); err != nil {
					return err
				}
			}
			if j.Given["keep"] != "leader" {
				return nil
			}
			return j.deleteOldData(ctx, h)
		}}
		if j.Given["keep"] == "leader" {
			change.Summary = "deleted: " + j.plan.Host + " keeps its own"
		}
		return change, nil
	}}
}

// Finish records in etcd that all members have the restored data, which allows other runs to start members again.
func Finish(ctx context.Context, t *runner.Target) error {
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
	return runInOrder(ctx, j.recordFinished, j.awaitSyncReplica)
}

func (j *job) recordFinished(ctx context.Context) error {
	t, former := j.Target, j.plan.Former(j.server.Data)
	if j.plan.Followed || j.plan.Keeper(t.View) != t.Host.Name {
		return nil
	}
	if err := j.reportOutcome(ctx); err != nil {
		return err
	}
	apply := func(ctx context.Context, h modules.Host) error {
		j.plan.Followed = true
		return j.plan.Write(ctx, h, t.View)
	}
	followed := modules.Always("plan in etcd", modules.Change{Summary: "all members have the restored data", Apply: apply})
	if err := t.Ensure(ctx, append(j.removeMarkers(), followed)...); err != nil {
		return err
	}
	if t.Check {
		return nil
	}
	t.Report("the cluster has the data of "+j.plan.Target, 0)
	t.Report("its roles and passwords are those of that time: run `pgrun site.yml` to apply the inventory's again", 0)
	t.Warn("the old data is in %s on the database hosts: delete it when it is no longer needed",
		former+j.oldExternalDirList(ctx))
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
	if Leader(ctx, j, j.View) == "" {
		return true, runner.Refuse("%s, and the cluster has no leader now. To restore it again, run restore-undo.yml and "+
			"then run this again. At this stage restore-undo.yml changes no data", earlier)
	}
	if j.plan.Keeper(j.View) == j.Host.Name {
		j.Warn("%s: this run only takes the missing backup. To restore the data again, run restore-undo.yml and then run "+
			"this again. At this stage restore-undo.yml changes no data", earlier)
	}
	return true, j.repeatOutcome(ctx)
}

// Complete deletes the restore plan from etcd once the restored data has a backup.
func Complete(ctx context.Context, t *runner.Target) error {
	plan, err := restoring.Read(ctx, t.Get, t.View)
	if err != nil || plan == nil || !plan.Followed || plan.Keeper(t.View) != t.Host.Name {
		return err
	}
	return t.Ensure(ctx, deletePlan(t))
}

// removeMarkers removes this restore's progress markers and censuses (summaries of the databases' contents). The
// "copied" marker is removed first, because the other markers are invalid without it. A unit would create
// its marker again, so the units stop before.
func (j *job) removeMarkers() []modules.Module {
	marks := []modules.Module{j.stopUnitsStep()}
	for _, stage := range []string{
		"copied", "replayed", "promoted", "get-wal", ownerStoppedMarker, clonedMarker, sourceMarker, promotingMarker,
		caughtUpMarker, extentMarker, "copied" + pendingSuffix, "replayed" + pendingSuffix, caughtUpMarker + pendingSuffix,
	} {
		marks = append(marks, modules.File{Path: j.markerPath(stage), Absent: true})
	}
	return append(marks,
		modules.File{Path: j.currentCensusPath(), Absent: true}, modules.File{Path: j.restoredCensusPath(), Absent: true})
}

func deletePlan(t *runner.Target) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		if err := api.Of(t.View, h.Send).Delete(ctx, inspectionKey(t.View)); err != nil {
			return err
		}
		if err := restoring.Done(ctx, h, t.View); err != nil {
			return err
		}
		return h.Remove(ctx, census.ResultFile(t.View, restoreResult))
	}
	return modules.Always("plan in etcd", modules.Change{Summary: "done", Apply: apply})
}
