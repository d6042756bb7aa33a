package restore

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/runner"
)

// Finish lets other runs start members again, when all have the restored data. The plan stays: the
// same command goes on with the backup, and does not restore the data once more, which would lose
// what clients have written since.
func Finish(ctx context.Context, t *runner.Target) error {
	j, err := load(ctx, t)
	if err != nil || j.plan == nil || !j.plan.Replaced || j.plan.Followed || j.plan.Keeper(t.View) != t.Host.Name {
		return err
	}
	former := j.plan.Former(j.server.Data)
	followed := modules.Always("plan in etcd", modules.Change{Summary: "all members have the restored data", Apply: func(ctx context.Context, h modules.Host) error {
		j.plan.Followed = true
		return j.plan.Write(ctx, h, t.View)
	}})
	if err := t.Ensure(ctx, append(j.unmarked(), followed)...); err != nil || t.Check {
		return err
	}
	t.Report("the cluster has the data of "+j.plan.Target, 0)
	t.Warn("the former data is in %s on the database hosts: delete it when nobody needs it any more",
		former+j.keptOutside(ctx))
	return nil
}

// lacksOnlyBackup reports whether the cluster has the data of the target since an earlier run, and
// tells the operator. If that data is lost meanwhile, only the operator can know.
func (j *job) lacksOnlyBackup(ctx context.Context) (bool, error) {
	if j.plan == nil || !j.plan.Followed {
		return false, nil
	}
	earlier := fmt.Sprintf("the run that restored the cluster on %s (%s) did not end", j.plan.Began.UTC().Format(time.DateOnly), j.plan.Target)
	if Leader(ctx, j, j.View) == "" {
		return true, runner.Refuse("%s, and nobody leads the cluster now. To restore it again, run restore-undo.yml, which then changes no data, and run this again", earlier)
	}
	if j.plan.Keeper(j.View) == j.Host.Name {
		j.Warn("%s: this one only takes the missing backup. To restore the data again, run restore-undo.yml, which then changes no data, and run this again", earlier)
	}
	return true, nil
}

// Complete forgets the plan when there is a backup of the restored data.
func Complete(ctx context.Context, t *runner.Target) error {
	plan, err := restoring.Read(ctx, t.Get, t.View)
	if err != nil || plan == nil || !plan.Followed || plan.Keeper(t.View) != t.Host.Name {
		return err
	}
	return t.Ensure(ctx, over(t))
}

// unmarked removes the marks: what they say counts for one restore. Without the first, the others
// say nothing.
func (j *job) unmarked() []modules.Module {
	var marks []modules.Module
	for _, stage := range []string{"copied", "replayed", "promoted", "get-wal"} {
		marks = append(marks, modules.File{Path: j.mark(stage), Absent: true})
	}
	return marks
}

func over(t *runner.Target) modules.Module {
	return modules.Always("plan in etcd", modules.Change{Summary: "done", Apply: func(ctx context.Context, h modules.Host) error {
		return restoring.Done(ctx, h, t.View)
	}})
}
