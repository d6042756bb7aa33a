package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
)

// UndoVariables returns the variables of restore-undo.yml.
func UndoVariables() []runner.Variable {
	return []runner.Variable{{
		Name: "without", Form: "archive",
		What:  "archive, to continue even if no repository can be read; transactions that only the archive has are lost",
		Valid: restorekit.AcceptOnly("archive", "leave the variable out to require a readable archive"),
	}, runner.OptionalConsent()}
}

// Undo rolls back a restore. Every member gets its old data back, but none is started yet.
func Undo(ctx context.Context, t *runner.Target) error {
	plan, err := restorestate.Read(ctx, t.Get, t.View)
	if err != nil {
		return err
	}
	j := newJob(t, plan)
	if plan == nil { // a host that was unreachable may have returned with a copy
		return t.Ensure(ctx, append([]modules.Module{j.discardStep()}, j.removeMarkers()...)...)
	}
	if plan.Followed { // the data stays, and the next restore.yml starts a new restore
		return t.Ensure(ctx, deletePlan(t))
	}
	if err := runInOrder(ctx, j.checkUndoable, j.warnOfLosses); err != nil {
		return err
	}
	back, err := j.rollbackSteps(ctx)
	if err != nil {
		return err
	}
	if j.isLeaderless(ctx) {
		back = append(back, j.publishWALEnd())
	}
	// Remove the markers so that a later restore does not reuse this data. Do it last: otherwise, after an interrupted
	// undo, restore.yml would copy the data again and find the destination occupied.
	return t.Ensure(ctx, append(back, j.removeProgress()...)...)
}

// StartFirstMember starts the member with the newest data first, since it has WAL that the others may lack.
func StartFirstMember(ctx context.Context, t *runner.Target) error {
	plan, err := readPlan(ctx, t.Observer)
	if err != nil || plan == nil {
		return err
	}
	j := newJob(t, plan)
	if first, err := j.firstToStart(ctx); err != nil || first != t.Host.Name {
		return err
	}
	if plan.Replaced && restorekit.FindLeader(ctx, t, t.View) == "" { // the data was replaced by a host that is now lost
		plan.Last = t.Host.Name // makes this host delete the plan, and then its own markers
		steps, err := j.rollbackTimelineSteps(ctx)
		if err != nil {
			return err
		}
		return t.Ensure(ctx, append(steps, j.resetPatroniState(false), conf.Service(), j.waitForLeader(),
			j.waitHistoryArchived())...)
	}
	return j.startFirst(ctx)
}

// startFirst starts this member and waits until the others can start safely.
func (j *job) startFirst(ctx context.Context) error {
	steps := []modules.Module{conf.Service()}
	guarded, err := j.hasSyncState(ctx)
	if err != nil {
		return err
	}
	// Wait only if etcd has no sync state, which would keep members with less WAL from being promoted.
	if (j.plan.Led && j.plan.Host == j.Host.Name || j.plan.Orphaned(j.View)) && !guarded {
		steps = append(steps, j.waitLeaderOrReplica())
	}
	if j.plan.Orphaned(j.View) { // an earlier run may have started a new timeline on the old data
		steps = append(steps, j.waitHistoryArchived())
	}
	return modules.Hint(j.Ensure(ctx, steps...), "if PostgreSQL can never start on %s again, stop Patroni there, "+
		"remove the host from the inventory, and run this again", j.Host.Name)
}

// checkUndoable refuses a rollback that would lose data.
func (j *job) checkUndoable(ctx context.Context) error {
	if j.plan.Replaced && (!j.plan.Orphaned(j.View) || restorekit.FindLeader(ctx, j, j.View) != "") {
		return j.addUndoLoss(ctx, runner.Refusing("the restored data is already in place").
			Next("to finish the restore, run restore.yml again").
			Next("or, if there is no leader and %s is lost for good, remove it from the inventory, and run "+
				"restore-undo.yml again", j.plan.Host))
	}
	if err := j.refuseMissingMembers(ctx); err != nil {
		return err
	}
	if cleanupHost(j.Observer, j.plan) != j.Host.Name || !j.isLeaderless(ctx) {
		return nil
	}
	_, err := repo.Read(ctx, j, repo.Of(j.View))
	return j.refuseWithoutArchive(err)
}

// refuseMissingMembers refuses a rollback that could lose writes which only an unreachable member has.
func (j *job) refuseMissingMembers(ctx context.Context) error {
	missing := j.Unreached(j.Group("postgres"))
	if len(missing) == 0 {
		return nil
	}
	if !j.plan.Replaced {
		// Patroni's sync state makes the rollback safe: it prevents the promotion of members that lack those writes.
		guarded, err := j.hasSyncState(ctx)
		// plan.Host was the leader until it stopped
		complete := j.plan.Led && j.plan.Halted && !slices.Contains(missing, j.plan.Host)
		if err != nil || guarded || complete {
			return err
		}
	}
	return runner.Refusing("%s cannot be reached, and may have the latest writes", strings.Join(missing, ", ")).
		Next("bring it back, or, if it is lost for good, remove it from the inventory").Next("then run this again")
}

func withoutArchive() override.Option { return override.Option{Variable: "without", Value: "archive"} }

// refuseWithoutArchive refuses if the WAL archive could not be read, or only warns with -e without=archive.
func (j *job) refuseWithoutArchive(err error) error {
	if err == nil {
		return nil
	}
	var risks override.Risks
	risks.Add(j.Observer, withoutArchive(), runner.Refusing("the archive cannot be read").
		Because("it may have the newest transactions, which the old data would then lack for good. The error was: %v", err).
		Next("run this again when the repository responds"))
	return risks.Settle(j.Target)
}

// rollbackSteps moves the old data back into place, if it was moved aside.
func (j *job) rollbackSteps(ctx context.Context) ([]modules.Module, error) {
	former := j.plan.Former(j.server.Data)
	kept, err := modules.Lookup(ctx, j, former)
	if err != nil || kept == nil {
		return nil, err
	}
	return append(j.stopSteps(), modules.Always("old data", modules.Change{
		Label:   modules.Verb("move").Of("the old data back to " + j.server.Data),
		Summary: "back to " + j.server.Data, Deadline: gauge.Deadline,
		Apply: func(ctx context.Context, h modules.Host) error {
			present, err := modules.Lookup(ctx, h, j.server.Data)
			if err != nil {
				return err
			}
			if present != nil {
				// A host that was unreachable during an earlier undo still has the copy from that restore.
				if err := j.removeRestored(ctx, h); err != nil {
					return err
				}
				if err := moveDir(ctx, h, j.server.Data, j.restoredDir()); err != nil {
					return err
				}
			}
			if err := j.rollBackExternalDirs(ctx, h); err != nil {
				return err
			}
			return moveDir(ctx, h, former, j.server.Data)
		},
	})), nil
}

// Rejoin starts the other members on their old data.
func Rejoin(ctx context.Context, t *runner.Target) error {
	plan, err := readPlan(ctx, t.Observer)
	if err != nil || plan == nil || plan.Host == t.Host.Name {
		return err
	}
	j := newJob(t, plan)
	if restorekit.FindLeader(ctx, t, t.View) == "" { // a member may have been lost since the undo started
		if err := j.checkUndoable(ctx); err != nil {
			return err
		}
	} else if plan.Orphaned(t.View) { // this member has to switch to a new timeline
		return t.Ensure(ctx, conf.Service(), j.discardStep(), j.waitServerUp())
	}
	return t.Ensure(ctx, conf.Service(), j.discardStep())
}

// CloseUndo deletes the restored data once all members are running again.
func CloseUndo(ctx context.Context, t *runner.Target) error {
	plan, err := readPlan(ctx, t.Observer)
	if err != nil || plan == nil || cleanupHost(t.Observer, plan) != t.Host.Name {
		return err
	}
	j := newJob(t, plan)
	if err := j.awaitElection(ctx); err != nil {
		return err
	}
	never := modules.Always("restores in etcd", modules.Change{
		Label:   modules.VerbRemove.Of("this restore from the list of restores in etcd").Internal(),
		Summary: "this restore is removed",
		Apply: func(ctx context.Context, h modules.Host) error {
			return plan.Remember(ctx, h, t.View, nil)
		},
	})
	return t.Ensure(ctx, slices.Concat([]modules.Module{j.discardStep(), never}, j.removeMarkers(),
		[]modules.Module{deletePlan(t)})...)
}

// discardStep deletes restored data that is no longer used.
func (j *job) discardStep() modules.Module {
	return modules.Func{Name: "restored data in " + j.restoredDir(), Find: func(ctx context.Context,
		r modules.Reader) (*modules.Change, error) {
		there, err := j.hasRestoredData(ctx, r)
		if err != nil {
			return nil, err
		}
		if !there {
			return nil, nil
		}
		return &modules.Change{
			Label:   modules.Verb("delete").Of("the restored data in " + j.restoredDir()),
			Summary: "deleted", Deadline: gauge.Deadline, Apply: j.removeRestored,
		}, nil
	}}
}

// hasRestoredData reports whether the restored data directory or one of its external directories exists.
func (j *job) hasRestoredData(ctx context.Context, r modules.Reader) (bool, error) {
	dirs, err := j.externalDirs(ctx, r, j.server.Data)
	if err != nil {
		return false, err
	}
	for _, dir := range append(dirs, j.server.Data) {
		if there, err := modules.Lookup(ctx, r, dir+restorekit.RestoredSuffix); err != nil || there != nil {
			return there != nil, err
		}
	}
	return false, nil
}

// removeRestored deletes the restored data, once no server is running on it.
func (j *job) removeRestored(ctx context.Context, h modules.Host) error {
	if err := j.stopUnits(ctx, h); err != nil {
		return err
	}
	if err := refuseRunningServer(ctx, h, j.restoredDir()); err != nil {
		return err
	}
	named := func(dir string) string { return dir + restorekit.RestoredSuffix }
	return j.removeWithExternal(ctx, h, j.restoredDir(), named, j.server.Data, j.restoredDir())
}

// warnOfLosses warns about the writes that are gone because the restoring host is lost. Only one host prints the
// warning.
func (j *job) warnOfLosses(ctx context.Context) error {
	if !j.plan.Orphaned(j.View) || cleanupHost(j.Observer, j.plan) != j.Host.Name {
		return nil
	}
	if j.plan.Led { // it accepted writes while the others stopped
		j.Warn("the last writes of %s before the restore are lost, unless another member received them or "+
			"they are in a readable repository", j.plan.Host)
	}
	lost, err := j.describeUndoLoss(ctx)
	if lost != "" {
		j.Warn("rolling back to the old data loses %s", lost)
	}
	return err
}

// addUndoLoss adds what a rollback would lose to a refusal that recommends restore-undo.yml.
func (j *job) addUndoLoss(ctx context.Context, refusal *advice.Problem) error {
	lost, err := j.describeUndoLoss(ctx)
	if err != nil {
		return err
	}
	if lost != "" {
		return refusal.Because("rolling back loses %s", lost)
	}
	return refusal
}

// describeUndoLoss describes the writes that a rollback of the restore would lose. It returns "" if the restored data
// never replaced the old data.
func (j *job) describeUndoLoss(ctx context.Context) (string, error) {
	// Use the list of past restores: after an interrupted rollback, the plan no longer records the replacement.
	past, err := restorestate.ReadPast(ctx, j.Get, j.View)
	for _, p := range past {
		if p.Began.Equal(j.plan.Began) {
			return fmt.Sprintf("all that clients wrote to the restored data on %s since %s", j.plan.Host,
				p.At.UTC().Format(time.RFC3339)), nil
		}
	}
	return "", err
}
