package restore

import (
	"context"
	"errors"
	"slices"

	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/runner"
)

// promoteAction is the recovery target action of a copy, which then accepts writes.
const promoteAction = "promote"

// CopyVariables returns the variables of restore-copy.yml, which set the recovery target or delete the copy.
func CopyVariables() []runner.Variable {
	end := runner.Variable{Name: "end", Form: "true", What: "true, to stop the copy and delete it",
		Valid: restorekit.AcceptOnly("true", "leave the variable out to make a copy")}
	consent := runner.OptionalConsent()
	consent.When = end.Name
	return append(restorekit.Targets(), end, consent)
}

// CheckCopyable refuses a target that cannot be restored, before anything is copied. It also makes the leader archive
// its current WAL. The cluster is not changed.
func CheckCopyable(ctx context.Context, t *runner.Target) error {
	j := newJob(t, nil)
	if j.request.EndsCopy {
		return nil
	}
	var err error
	if j.target, err = targetOf(t.Given); err != nil {
		return err
	}
	switch err := runInOrder(ctx, j.selectBackup, j.refuseLostHistory); { // the backup host lists the WAL
	case errors.Is(err, errOtherMajor): // that version's archive no longer grows, and the members know nothing about it
		return nil
	case err != nil:
		return err
	}
	if err := runInOrder(ctx, j.refuseFutureLSN, j.refuseAmbiguousPath); err != nil {
		return err
	}
	if restorekit.FindLeader(ctx, t, t.View) != t.Host.Name {
		return nil
	}
	return j.archiveCurrentWAL(ctx)
}

// refuseAmbiguousPath refuses a target for which the backup host and this member would choose different backups or
// timelines. They can disagree because only the members know about earlier restores. The operator must then specify the
// backup and the timeline.
func (j *job) refuseAmbiguousPath(ctx context.Context) error {
	if len(j.target.past) == 0 {
		return nil
	}
	if alone, err := chooseCopy(ctx, j.Observer, false); err == nil &&
		slices.Equal(alone.Options, j.target.restoreOptions(j.from, promoteAction)) {
		return nil
	}
	advice := " -e set=" + j.from.Label
	if j.target.timeline != "" {
		advice = " -e timeline=" + j.target.timeline + advice
	}
	return runner.Refusing("the backup host cannot determine the backup and timeline for %s", j.target.text).
		Because("the cluster has since been restored to an earlier point").Next("run this again with%s added", advice)
}

// DescribeCopy returns what the variables alone say about a copy.
func DescribeCopy(o *runner.Observer) (restorekit.Copy, error) {
	t, err := targetOf(o.Given)
	return restorekit.Copy{Moment: t.text, Unreached: t.unreachedAdvice("Run this again")}, err
}

// CopyOf chooses the backup that leads to the target.
func CopyOf(ctx context.Context, o *runner.Observer) (restorekit.Copy, error) {
	return chooseCopy(ctx, o, true)
}

func chooseCopy(ctx context.Context, o *runner.Observer, listsWAL bool) (restorekit.Copy, error) {
	t, err := targetOf(o.Given)
	if err != nil {
		return restorekit.Copy{}, err
	}
	has, err := repo.Read(ctx, o, repo.Of(o.View))
	if err != nil {
		return restorekit.Copy{}, err
	}
	from, err := t.bestBackup(ctx, o, repo.Of(o.View), has)
	if err != nil {
		return restorekit.Copy{}, err
	}
	if listsWAL {
		err = t.refuseGap(ctx, o, repo.Of(o.View), has, from)
	}
	return restorekit.Copy{
		From: from, Major: has.Major(from), Moment: t.text, Options: t.restoreOptions(from, promoteAction),
		Unreached: t.unreachedAdvice("Run this again"), Damage: t.damageWarning(has, from),
	}, err
}
