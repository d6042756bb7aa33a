package pgbackrest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journal"
	"github.com/pgrun/pgrun/roles/pgbackrest/internal/status"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

func backupTypes() []string { return []string{"full", "diff", "incr"} }

func validateBackupType(_ *runner.View, kind string) error {
	if slices.Contains(backupTypes(), kind) {
		return nil
	}
	return fmt.Errorf(`%q is not a backup type; use "full", "diff" or "incr"`, kind)
}

// backupDeadline allows for a large database. The backup continues if the run ends earlier.
const backupDeadline = 24 * time.Hour

// backupAction returns an action that takes a backup now. If toEnd is true, the action waits for the backup and fails
// if the backup fails.
func (r *Role) backupAction(toEnd bool) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error {
		if takesBackups, err := r.takesBackupsNow(ctx, t); err != nil || !takesBackups {
			return err
		}
		return r.takeBackup(ctx, t, cmp.Or(t.Given["type"], "incr"), toEnd)
	}
}

// startTimeout is how long systemd may take to start a backup.
const startTimeout = 15 * time.Second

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
	name, started := layoutOf(t.View).backupUnit(kind), time.Now()
	if err := t.Ensure(ctx, modules.Always(kind+" backup", modules.Change{Summary: "started", Apply: func(ctx context.Context, h modules.Host) error {
		return h.Job(ctx, name, "start-no-block")
	}})); err != nil || t.Check {
		return err
	}
	stillRunning, deadline := false, t.Patience
	if toEnd {
		deadline = backupDeadline
	}
	if err := t.Ensure(ctx, modules.Until{Name: "the backup is complete", Deadline: deadline, Every: time.Second, Met: func(ctx context.Context, reader modules.Reader) (string, error) {
		complete, err := isBackupComplete(ctx, reader, t, name, before, started)
		if err != nil || complete {
			return "", err
		}
		if stillRunning = !toEnd && time.Since(started) > t.Patience*3/4; stillRunning {
			return "", nil
		}
		return "it is still running", nil
	}}); err != nil {
		return err
	}
	if stillRunning {
		t.Report("the "+kind+" backup continues in the background; `pgrun status` shows when it is complete", 0)
		return nil
	}
	return reportBackup(ctx, t)
}

// reportBackup reports the newest backup.
func reportBackup(ctx context.Context, t *runner.Target) error {
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	last, there := has.Last(0)
	if there {
		t.Report(fmt.Sprintf("%s backup %s of %s", last.Type, last.Label, repo.Size(last.Info.Size)), 0)
	}
	if last.Error {
		what, advice := status.DescribeDamage(ctx, t.Observer, has, last)
		t.Warn("the backup %s: %s", what, advice)
	}
	return err
}

// isBackupComplete reports whether the backup started by unit has completed.
func isBackupComplete(ctx context.Context, r modules.Reader, t *runner.Target, unit string, before repo.Stanza,
	began time.Time) (bool, error) {
	state, err := r.Unit(ctx, unit)
	if err != nil || state.Running() {
		return false, err
	}
	now, err := repo.Read(ctx, r, repo.Of(t.View))
	if err != nil {
		return false, err
	}
	// The unit fails if any one of several repositories has no new backup.
	if last, there := now.Last(0); there && isNewBackup(last, before) && state.ActiveState != "failed" {
		return true, nil
	}
	// systemd may not have started it yet.
	if state.ActiveState == "failed" || time.Since(began) > startTimeout {
		return false, modules.Hopeless(backupError(ctx, r, t, unit, began))
	}
	return false, nil
}

// backupError returns the reason for a failed backup, from the unit's log in journald.
func backupError(ctx context.Context, r modules.Reader, t *runner.Target, unit string, began time.Time) error {
	began = began.Truncate(time.Second)
	why := repo.Failure(strings.Join(journal.Read(ctx, r, unit, began), "\n"))
	if why == nil {
		why = errors.New(journal.Quote(ctx, r, unit, began))
	}
	failed := fmt.Errorf("the backup failed: %w", why)
	if _, hasCure := errors.AsType[*modules.HintError](why); hasCure || runner.IsRefused(why) {
		return failed
	}
	return modules.Hint(failed, "%s", journal.NoCure(t.Host.Name, unit))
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
