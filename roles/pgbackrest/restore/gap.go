package restore

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

func (j *job) refuseGap(ctx context.Context) error {
	// The members have stopped, and may archive only now what is missing. refuseShort looks at the end.
	if (j.needsAll() || j.Check) && Leader(ctx, j, j.View) == "" {
		return nil
	}
	timeline, _ := strconv.Atoi(j.target.timeline) // 0 for the newest
	if err := j.has.RefuseLostHistory(ctx, j, repo.Of(j.View), j.from, timeline); err != nil {
		return err
	}
	return j.target.refuseGap(ctx, j, repo.Of(j.View), j.has, j.from)
}

// refuseLateGap looks again after the copy, which may have taken hours, while the cluster still serves: what
// was archived meanwhile may come after a gap. The next run copies from a later backup.
func (j *job) refuseLateGap(ctx context.Context) error {
	err := j.refuseGap(ctx)
	if runner.IsRefused(err) { // and not if the repository does not answer
		err = errors.Join(err, j.Ensure(ctx, modules.File{Path: j.mark("copied"), Absent: true}))
	}
	return err
}

// refuseGap refuses a restore of all that was archived if segments are missing in between: PostgreSQL would
// end there and say nothing. It refuses a moment after the gap too, which the restore would not reach after the
// whole copy. Any other target may be before the gap, and the restore fails if it is not.
func (t target) refuseGap(ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza, from repo.Backup) error {
	if t.kind != "default" && t.kind != "time" || t.incomplete {
		return nil
	}
	var gap string
	var until time.Time
	for range 4 { // hosts archive several segments at once, so a later one may arrive first
		var err error
		if gap, until, err = t.gap(ctx, r, c, has, from); err != nil || gap == "" {
			return err
		}
		if err := modules.Pause(ctx, 5*time.Second); err != nil {
			return err
		}
	}
	if t.kind == "time" {
		if until.IsZero() {
			return runner.Refusing("the archive lacks the segment %s, the first that the backup %s needs", gap, from.Label).
				Next("begin with another backup: add -e set=LABEL (%s)", repo.Lists)
		}
		return runner.Refusing("the archive lacks the segment %s, so the backup %s can be brought only to a moment "+
			"before %s", gap, from.Label, until.UTC().Format(time.RFC3339)).
			Next("name an earlier moment, or one after the end of a later backup")
	}
	return runner.Refusing("the archive lacks the segment %s, but has later ones", gap).
		Because("the restored data would end there, and everything since would be lost").
		Next("if the cluster works, run backup.yml and then this again").
		Next("if a member is down, it may have that WAL: start it, and it archives that").
		Next("to go only as far as the WAL has no gap, write -e latest=incomplete in place of latest=true")
}

// gap returns the first missing segment if the target is behind it, and when the one before that was archived.
func (t target) gap(ctx context.Context, r modules.Reader, c repo.Client, has repo.Stanza, from repo.Backup) (missing string, until time.Time, err error) {
	timeline, _ := strconv.Atoi(t.timeline) // 0 for the newest
	missing, until, err = has.Gap(ctx, r, c, from, timeline)
	if t.kind != "time" {
		return missing, until, err
	}
	if runner.IsRefused(err) { // the moment may be before the timeline that does not follow
		return "", until, nil
	}
	if !t.at.After(until.Add(clocksDiffer)) {
		missing = ""
	}
	return missing, until, err
}

// clocksDiffer is by how much the clocks of a database host and of a repository may.
const clocksDiffer = time.Minute
