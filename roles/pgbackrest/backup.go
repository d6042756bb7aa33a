package pgbackrest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// kinds are those of pgBackRest's backups.
func kinds() []string { return []string{"full", "diff", "incr"} }

func validKind(_ *runner.View, kind string) error {
	if slices.Contains(kinds(), kind) {
		return nil
	}
	return fmt.Errorf("%q is not a kind of backup; write full, diff or incr", kind)
}

// backupDeadline is for the backup of a big database. It goes on if the run ends before.
const backupDeadline = 24 * time.Hour

// backup returns an action that takes a backup now. With toEnd, it succeeds only if the backup does.
func (r *Role) backup(toEnd bool) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error {
		if fills, err := r.fillsNow(ctx, t); err != nil || !fills {
			return err
		}
		return r.take(ctx, t, cmp.Or(t.Given["type"], "incr"), toEnd)
	}
}

// startsWithin is the time in which systemd has begun a backup.
const startsWithin = 15 * time.Second

func newer(b repo.Backup, before repo.Stanza) bool {
	old, was := before.Last(0)
	return !was || old.Label != b.Label
}

// take has a backup taken. It waits to its end, or else as long as the run has patience.
func (r *Role) take(ctx context.Context, t *runner.Target, kind string, toEnd bool) error {
	before, err := repo.Read(ctx, t, repo.Of(t.View))
	if err != nil && !t.Check {
		return err
	}
	name, took := layoutOf(t.View).backupUnit(kind), time.Now()
	if err := t.Ensure(ctx, modules.Always(kind+" backup", modules.Change{Summary: "started", Apply: func(ctx context.Context, h modules.Host) error {
		return h.Job(ctx, name, "start-no-block")
	}})); err != nil || t.Check {
		return err
	}
	goesOn, deadline := false, t.Patience
	if toEnd {
		deadline = backupDeadline
	}
	if err := t.Ensure(ctx, modules.Until{Name: "the backup is complete", Deadline: deadline, Every: time.Second, Met: func(ctx context.Context, reader modules.Reader) (string, error) {
		complete, err := taken(ctx, reader, t, name, before, took)
		if err != nil || complete {
			return "", err
		}
		if goesOn = !toEnd && time.Since(took) > t.Patience*3/4; goesOn {
			return "", nil
		}
		return "it is being taken", nil
	}}); err != nil {
		return err
	}
	if goesOn {
		t.Report("the "+kind+" backup goes on; `pgrun status` shows when it is complete", 0)
		return nil
	}
	return tellBackup(ctx, t)
}

// tellBackup reports the newest backup.
func tellBackup(ctx context.Context, t *runner.Target) error {
	has, err := repo.Read(ctx, t, repo.Of(t.View))
	if last, there := has.Last(0); there {
		t.Report(fmt.Sprintf("%s backup %s of %s", last.Type, last.Label, repo.Size(last.Info.Size)), 0)
	}
	return err
}

// taken reports whether the backup that a unit began to take is complete.
func taken(ctx context.Context, r modules.Reader, t *runner.Target, unit string, before repo.Stanza, began time.Time) (bool, error) {
	is, err := r.Unit(ctx, unit)
	if err != nil || is.Running() {
		return false, err
	}
	now, err := repo.Read(ctx, r, repo.Of(t.View))
	if err != nil {
		return false, err
	}
	// It has failed if one of several repositories has no new backup.
	if last, there := now.Last(0); there && newer(last, before) && is.ActiveState != "failed" {
		return true, nil
	}
	// systemd may not have started it yet.
	if is.ActiveState == "failed" || time.Since(began) > startsWithin {
		return false, modules.Hopeless(failure(ctx, r, t, unit, began))
	}
	return false, nil
}

// failure says why a backup has failed, as its unit wrote it into the journal.
func failure(ctx context.Context, r modules.Reader, t *runner.Target, unit string, began time.Time) error {
	failed := errors.New("the backup has failed")
	journal, err := r.Query(ctx, modules.Command{Argv: []string{"journalctl", "--no-pager", "--output=cat", "--unit=" + unit, fmt.Sprintf("--since=@%d", began.Unix()), "--lines=200"}})
	if err == nil {
		if why := repo.Failure(string(journal.Stdout), t.Cluster); why != nil {
			failed = fmt.Errorf("%w: %w", failed, why)
		}
	}
	var hint *modules.HintError
	if errors.As(failed, &hint) {
		return failed
	}
	return modules.Hint(failed, "see `journalctl -u %s` on %s", unit, t.Host.Name)
}

// coverTablespaces takes a backup if the newest lacks a tablespace of the inventory. A trial of that one would
// replay CREATE TABLESPACE, which names a folder that a backup host does not have.
func (r *Role) coverTablespaces(ctx context.Context, t *runner.Target) error {
	members := t.Group("postgres")
	if len(members) == 0 || len(told(members[0]).Tablespaces) == 0 || len(t.Unreached(members)) > 0 {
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
		lacks = slices.ContainsFunc(told(members[0]).Tablespaces, func(location string) bool {
			return !slices.ContainsFunc(spaces, func(s repo.Tablespace) bool { return s.Location == location })
		})
		return err
	})
	if err != nil || !known || !lacks {
		return err
	}
	return r.take(ctx, t, "incr", false)
}
