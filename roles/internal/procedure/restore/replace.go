package restore

import (
	"context"
	"errors"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// EndRecovery starts a new timeline on the restored data. It runs after the members have stopped and before the old
// data is replaced.
func EndRecovery(ctx context.Context, t *runner.Target) error {
	j, err := loadJob(ctx, t)
	if err != nil {
		return err
	}
	if j.plan == nil || j.plan.Replaced {
		return nil
	}
	if j.plan.Host != t.Host.Name {
		(&replicaCopy{job: j}).replayDuringRecovery(ctx)
		return context.Cause(ctx)
	}
	if err := j.endRecovery(ctx); err != nil {
		return err
	}
	return j.updateReplicaPlan(ctx, "the recovery has ended", func(g *replicaPlan) { g.Phase = recovered })
}

func (j *job) endRecovery(ctx context.Context) error {
	// An earlier release may have prepared the restore without installing the binary.
	if err := j.Ensure(ctx, program.Install(), j.archiveLastWAL()); err != nil {
		return err
	}
	if err := j.promoteRestored(ctx); err != nil {
		return err
	}
	return j.Ensure(ctx, j.refuseTruncated())
}

// replaceData replaces the old data with the restored data. This is the restore's point of no return.
func (j *job) replaceData(ctx context.Context) error {
	// Repeat the recovery steps, since a playbook may have skipped them.
	if err := j.endRecovery(ctx); err != nil {
		return err
	}
	begun, err := modules.Lookup(ctx, j, j.plan.Former(j.server.Data))
	if err != nil {
		return err
	}
	if begun == nil && !j.Check {
		if err := j.refuseRisks(ctx); err != nil {
			return err
		}
	}
	if err := j.Ensure(ctx, j.swapStep()); err != nil {
		return err
	}
	if err := j.publishFork(ctx); err != nil {
		return err
	}
	return j.Ensure(ctx, j.resetPatroniState(true))
}

// Replace replaces the old data with the restored data, and starts Patroni on it as the leader.
func Replace(ctx context.Context, t *runner.Target) error {
	j, err := loadJob(ctx, t)
	if err != nil {
		return err
	}
	if j.plan == nil || j.plan.Followed || j.plan.Host != t.Host.Name {
		return nil
	}
	if !j.plan.Replaced {
		if err := j.replaceData(ctx); err != nil {
			return err
		}
	}
	err = t.Ensure(ctx, conf.Service(), // another member may have taken over since
		patronikit.For(t).UntilLeader("the restored server is the leader", patronikit.AcceptsWrites))
	var back advice.Text // a rollback needs another member
	if len(t.Group("postgres")) > 1 {
		back = advice.Format("; or, if the restored data can never start, stop Patroni there, remove the host from the " +
			"inventory, and " +
			"run `pgrun restore-undo.yml`")
	}
	return modules.Hint(memberwatch.Member{View: t.View}.WithQuote(ctx, t, err), "run this again%s", back)
}

// swapStep moves the old data aside and the restored data into its place.
func (j *job) swapStep() modules.Module {
	name := "restored data in " + j.server.Data
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		restored, err := modules.Lookup(ctx, r, j.restoredDir())
		if err != nil {
			return nil, err
		}
		if restored == nil {
			// If the old data has been moved aside, the restored data is already in its place.
			if former, err := modules.Lookup(ctx, r, j.plan.Former(j.server.Data)); err != nil || former != nil {
				return nil, err
			}
			return nil, refuseLostCopy(j.restoredDir())
		}
		return &modules.Change{
			Label: modules.Verb("move").Of("the restored data to " + j.server.Data + ", and the old data to " +
				j.plan.Former(j.server.Data)),
			Summary: "the old data moves to " + j.plan.Former(j.server.Data),
			Apply: func(ctx context.Context, h modules.Host) error {
				if err := applyInOrder(ctx, h, j.moveAside, j.moveExternalAside, j.activateExternalDirs); err != nil {
					return err
				}
				return moveDir(ctx, h, j.restoredDir(), j.server.Data)
			},
		}, nil
	}}
}

func refuseLostCopy(dir string) error {
	return runner.Refusing("the restored data is no longer in %s", dir).Next(rollbackAdvice).Next("then run this again")
}

// dataDirAttributes returns the owner and mode of a data directory.
func dataDirAttributes() modules.Attributes {
	return modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o700}
}

// moveAside renames the old data directory. If there is none, it creates an empty directory at the destination to mark
// the step as done.
func (j *job) moveAside(ctx context.Context, h modules.Host) error {
	present, err := modules.Lookup(ctx, h, j.server.Data)
	if err != nil {
		return err
	}
	if present == nil {
		return makeMissing(ctx, h, j.plan.Former(j.server.Data))
	}
	if err := refuseRunningServer(ctx, h, j.server.Data); err != nil {
		return err
	}
	return moveDir(ctx, h, j.server.Data, j.plan.Former(j.server.Data))
}

func moveDir(ctx context.Context, h modules.Host, from, to string) error {
	mv := modules.Command{Argv: []string{"mv", "--no-target-directory", "--no-clobber", from, to}}
	if _, err := h.Exec(ctx, mv); err != nil {
		return err
	}
	left, err := modules.Lookup(ctx, h, from)
	if err != nil {
		return err
	}
	if left != nil {
		return errors.New(to + " already exists: move it away")
	}
	return nil
}
