package pgbackrest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/status/backupstatus"
	"github.com/pgrun/pgrun/runner"
)

func backupTypes() []string { return []string{"full", "diff", "incr"} }

func validateBackupType(_ *runner.View, kind string) error {
	if slices.Contains(backupTypes(), kind) {
		return nil
	}
	return fmt.Errorf(`%q is not a backup type; use "full", "diff" or "incr"`, kind)
}

// backupAction returns an action that takes a backup now. If toEnd is true, the action waits for the backup and fails
// if the backup fails.
func (r *Role) backupAction(toEnd bool) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error {
		if takesBackups, err := r.takesBackupsNow(ctx, t); err != nil || !takesBackups {
			return err
		}
		return r.takeBackup(ctx, t, parseRequest(t.Given).backupType, toEnd)
	}
}

func isNewBackup(b repo.Backup, before repo.Stanza) bool {
	old, was := before.Last(0)
	return !was || old.Label != b.Label
}

// takeBackup starts a backup. If toEnd is true, it waits for completion; otherwise it waits at most for the run's
// timeout.
func (r *Role) takeBackup(ctx context.Context, t *runner.Target, kind string, toEnd bool) error {
	before, err := repo.Read(ctx, t, repo.Of(t.View))
	if err != nil && !t.Check {
		return err
	}
	j := newBackupJob(t, kind, before)
	if err := startJob(ctx, t, kind+" backup", j); err != nil {
		return err
	}
	if t.Check {
		return nil
	}
	isLeft := false
	if toEnd {
		err = j.Follow(ctx, t)
	} else {
		isLeft, err = followBriefly(ctx, t, j)
	}
	if err != nil {
		return err
	}
	if isLeft {
		t.Advise("the %s backup continues in the background; `pgrun status` shows when it is complete", kind)
		return nil
	}
	return r.reportBackup(ctx, t, kind)
}

// followBriefly follows a job for a part of the run's timeout, and then leaves it.
//
// Gauge: the job's.
func followBriefly(ctx context.Context, t *runner.Target, j *job.Job) (isLeft bool, _ error) {
	await := func(ctx context.Context, h modules.Host) error {
		brief, cancel := context.WithTimeout(ctx, t.Patience*3/4)
		defer cancel()
		err := j.Await(brief, h)
		if isLeft = brief.Err() != nil; isLeft {
			return ctx.Err()
		}
		return err
	}
	err := t.Ensure(ctx, modules.Always(j.Name, modules.Change{
		Label:   modules.VerbWait.Of("for " + j.What + " to finish"),
		Summary: "it is still running", Waits: true, Deadline: gauge.Deadline, Apply: await,
	}))
	return isLeft, err
}

// startJob starts a job, unless a timer or an earlier run has.
func startJob(ctx context.Context, t *runner.Target, name string, j *job.Job) error {
	isRunning, err := j.IsRunning(ctx, t)
	if err != nil {
		return err
	}
	summary, label := "started", modules.VerbStart.Of(name)
	if isRunning {
		summary, label = "joined the one that is running", modules.Verb("join").Of("the running "+name)
	}
	return t.Ensure(ctx, modules.Always(name, modules.Change{Label: label, Summary: summary, Apply: j.Start}))
}

func adviseOnJob(v *runner.View, unit string) advice.Text {
	return advice.Format("the same command follows it again; to stop it, run `sudo systemctl stop %s` on %s", unit,
		v.Host.Name)
}

// reportBackup reports the newest backup.
func (r *Role) reportBackup(ctx context.Context, t *runner.Target, kind string) error {
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	for _, p := range r.backupTargets(t.View) {
		if last, _ := has.Last(p.number); kind == "incr" && last.Type == "diff" {
			t.Warn("%s got a differential backup instead, because the incremental backup failed with \"unexpected eof\". "+
				"This is a known fault of pgBackRest before 2.59.2, and needs no further action", p)
		}
	}
	last, there := has.Last(0)
	if there {
		t.ReportValues(fmt.Sprintf("%s backup %s of %s", last.Type, last.Label, repo.Size(last.Info.Size)), 0,
			backupstatus.ValuesOf(last))
	}
	if last.Error {
		damage := backupstatus.DescribeDamage(ctx, t.Observer, has, last)
		t.Warn("the backup has damaged pages with wrong checksums%s; %s", damage.Where, damage.Repair)
	}
	return err
}

func newBackupJob(t *runner.Target, kind string, before repo.Stanza) *job.Job {
	unit := layoutOf(t.View).backupUnit(kind)
	outcome := func(ctx context.Context, r modules.Reader, end job.End) error {
		// The unit fails if any one of several repositories has no new backup.
		if end.Unit.ActiveState == "failed" {
			return backupError(ctx, r, t, kind, end.Began)
		}
		now, err := repo.Read(ctx, r, repo.Of(t.View))
		if err != nil {
			return err
		}
		// A backup that was joined during its expiry was listed before.
		last, there := now.Last(0)
		if there && (isNewBackup(last, before) || before.Status.Lock.Backup.Held && last.End().After(end.Began)) {
			return nil
		}
		return backupError(ctx, r, t, kind, end.Began)
	}
	return &job.Job{
		Unit: unit, Name: "the backup is complete", What: "the backup", Advice: adviseOnJob(t.View, unit),
		Gauge: backupstatus.GaugeOf(unit), Outcome: outcome,
	}
}

// backupError returns the reason for a failed backup, from the unit's log in journald.
func backupError(ctx context.Context, r modules.Reader, t *runner.Target, kind string, began time.Time) error {
	unit := layoutOf(t.View).backupUnit(kind)
	began = began.Truncate(time.Second)
	why := repo.Failure(strings.Join(journald.Read(ctx, r, unit, began), "\n"))
	if why == nil {
		why = errors.New(journald.Quote(ctx, r, unit, began))
	}
	failed := fmt.Errorf("the backup failed: %w", why)
	if runner.IsRefused(why) {
		return failed
	}
	cure := journald.NoCure(t.Host.Name, unit)
	if known := advice.From(why); known.IsHint {
		cure = known.Advice()
	} else if lost := findLostRepo(ctx, r, t.View); lost != nil {
		cure = advice.Format("%v: make it available again", lost)
	}
	if kind == "full" {
		cure = cure.Add(advice.Format("; then, to resume this backup (another type would discard its files), run `pgrun " +
			"backup.yml -e type=full`"))
	}
	return modules.Hint(failed, "%s", cure)
}

// findLostRepo returns why one of this host's repositories cannot be used, or nil.
func findLostRepo(ctx context.Context, r modules.Reader, v *runner.View) error {
	has, err := repo.Read(ctx, r, repo.Of(v))
	if slices.ContainsFunc(has.Repositories, repo.State.Empty) {
		return errors.New("the repository is empty, as if its disk were not mounted")
	}
	return cmp.Or(err, has.Failure())
}

// coverTablespaces takes a backup if the inventory has a tablespace that the newest backup lacks. Without a new backup,
// a restore test would replay CREATE TABLESPACE for a directory that does not exist on the backup host.
func (r *Role) coverTablespaces(ctx context.Context, t *runner.Target) error {
	members := t.Group("postgres")
	if len(members) == 0 || len(hostInfoOf(members[0]).Tablespaces) == 0 || len(t.Unreached(members)) > 0 {
		return nil
	}
	var lacks bool
	known, err := t.Known(ctx, "tablespaces in the newest backup", func(ctx context.Context) error {
		has, err := repo.Read(ctx, t, repo.Of(t.View))
		last, there := has.Last(0)
		if err != nil || !there || has.Status.Lock.Backup.Held {
			return err
		}
		spaces, err := repo.Tablespaces(ctx, t, repo.Of(t.View), last)
		lacks = slices.ContainsFunc(hostInfoOf(members[0]).Tablespaces, func(location string) bool {
			return !slices.ContainsFunc(spaces, func(s repo.Tablespace) bool { return s.Location == location })
		})
		return err
	})
	if err != nil || !known || !lacks {
		return err
	}
	return r.takeBackup(ctx, t, "incr", false)
}
