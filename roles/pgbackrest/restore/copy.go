package restore

import (
	"context"
	"errors"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// promoted is what a copy is at its target: a server that takes writes.
const promoted = "promote"

// Copy is what a copy of the cluster beside it is made from.
type Copy struct {
	From    repo.Backup
	Major   int      // of PostgreSQL in that backup; 0 if it is not known
	Moment  string   // for people
	Options []string // of pgBackRest
	// Unreached says what to do when all WAL was replayed and the moment did not come.
	Unreached string
	// Damage is a warning of page checksum errors, "" for none.
	Damage string
}

// CopyVariables name the moment that is copied, or end the copy.
func CopyVariables() []runner.Variable {
	return append(Targets(), runner.Variable{Name: "end", What: "true, to stop the copy and delete it", Valid: only("true", "leave the variable out to make a copy")})
}

// Copyable refuses, before anything is copied, what has no data, and has the leader archive its WAL
// up to now. The cluster stays as it is.
func Copyable(ctx context.Context, t *runner.Target) error {
	if t.Given["end"] != "" {
		return nil
	}
	j := newJob(t, nil)
	var err error
	if j.target, err = targetOf(t.Given); err != nil {
		return err
	}
	switch err := j.choose(ctx); {
	case errors.Is(err, errOtherMajor): // its archive has ended, and the members know nothing of it
		return nil
	case err != nil:
		return err
	}
	for _, refuse := range []func(context.Context) error{j.refuseAhead, j.refuseUnknown} {
		if err := refuse(ctx); err != nil {
			return err
		}
	}
	if Leader(ctx, t, t.View) != t.Host.Name {
		return nil
	}
	return j.finishSegment(ctx)
}

// refuseUnknown refuses a target to which the backup host would take another way, since only the
// members know of earlier restores. The operator tells it.
func (j *job) refuseUnknown(ctx context.Context) error {
	if len(j.target.past) == 0 {
		return nil
	}
	if alone, err := CopyOf(ctx, j.Observer); err == nil && slices.Equal(alone.Options, j.target.options(j.from, promoted)) {
		return nil
	}
	way := " -e set=" + j.from.Label
	if j.target.timeline != "" {
		way = " -e timeline=" + j.target.timeline + way
	}
	return runner.Refusing("the cluster was restored to an earlier moment since then, and the backup host does not "+
		"know the way to %s", j.target.text).Next("run this again with%s added", way)
}

// CopyOf chooses the backup that leads to the target.
func CopyOf(ctx context.Context, o *runner.Observer) (Copy, error) {
	t, err := targetOf(o.Given)
	if err != nil {
		return Copy{}, err
	}
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return Copy{}, err
	}
	from, err := t.best(ctx, o, repo.Of(o.View), has)
	if err == nil {
		err = t.refuseGap(ctx, o, repo.Of(o.View), has, from)
	}
	return Copy{
		From: from, Major: has.Major(from), Moment: t.text, Options: t.options(from, promoted),
		Unreached: t.unreached("Run this again"), Damage: t.damage(has, from),
	}, err
}

// RefuseFull refuses a copy for which a folder has no room. Meanwhile, the repository there needs
// room for the next backup.
func (c Copy) RefuseFull(ctx context.Context, r modules.Reader, folder string) error {
	free, err := freeAt(ctx, r, folder)
	need := c.From.Info.Size + c.From.Info.Size/10 + c.From.Info.Repository.Size + 1e9
	if err != nil || free >= need {
		return err
	}
	return runner.Refusing("the copy and the next backup need %s, and %s are free in %s",
		repo.Size(need), repo.Size(free), folder).Next("make room, or attach a bigger disk")
}
