package restore

import (
	"context"
	"fmt"
	"regexp"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

// ArchiveStopped archives what a server that does not run could not. Where all members are down, any of them may have led
// last.
func ArchiveStopped(ctx context.Context, t *runner.Target) error {
	j, err := load(ctx, t)
	if err != nil {
		return err
	}
	waits, err := j.left(ctx)
	if err != nil || len(waits) == 0 {
		return err
	}
	numbers, err := j.archiving(ctx)
	if err != nil { // damaged data may be why it is restored
		j.warnLast(err)
		return ctx.Err()
	}
	if len(numbers) == 0 {
		return nil
	}
	return j.Ensure(ctx, modules.Always("last WAL of this host", *archived(waits, func(ctx context.Context, h modules.Host) error {
		if err := j.pushAll(ctx, h, j.lacking(ctx, h, waits)); err != nil {
			j.warnLast(err)
		}
		return ctx.Err()
	})))
}

// left returns the segments that wait while nobody leads and no server runs here.
func (j *job) left(ctx context.Context) ([]string, error) {
	restored, err := modules.Lookup(ctx, j, j.mark("promoted"))
	if err != nil || restored != nil || Leader(ctx, j, j.View) != "" { // the timeline of restored data counts only when the restore has ended
		return nil, err
	}
	if runs, err := serves(ctx, j, j.server.Data); err != nil || runs {
		return nil, err
	}
	return j.waiting(ctx, j)
}

// archiving returns the repositories that archive the cluster of which the data here is.
func (j *job) archiving(ctx context.Context) (numbers []int, err error) {
	has, err := repo.Read(ctx, j, repo.Of(j.View))
	if err != nil {
		return nil, err
	}
	system, err := j.says(ctx, j, j.server.Data, systemOf)
	for _, state := range has.Repositories {
		if err == nil && !state.Empty() && has.Current(state.Number) == system {
			numbers = append(numbers, state.Number)
		}
	}
	if err == nil && len(numbers) == 0 { // one that cannot be read may be the cluster's
		err = has.Failure()
	}
	return numbers, err
}

var systemOf = regexp.MustCompile(`(?m)^Database system identifier: +([0-9]+)$`)

// sameCluster reports whether the restored data is of the cluster that the former data is of. Another one's archive
// does not take this WAL.
func (j *job) sameCluster(ctx context.Context, r modules.Reader) (bool, error) {
	restored, err := j.says(ctx, r, j.restored(), systemOf)
	if err != nil {
		return false, err
	}
	former, err := j.says(ctx, r, j.server.Data, systemOf)
	if err != nil && !j.needsAll() && ctx.Err() == nil { // damaged data may be why it is restored
		j.Warn("the newest WAL of this host cannot be archived: %v", err)
		return false, nil
	}
	return former == restored, err
}

// says returns what pg_controldata prints of the data in a folder.
func (j *job) says(ctx context.Context, r modules.Reader, data string, what *regexp.Regexp) (string, error) {
	text, err := j.control(ctx, r, data)
	if err != nil {
		return "", err
	}
	found := what.FindSubmatch(text)
	if found == nil {
		return "", fmt.Errorf("pg_controldata of %s does not print %s", data, what)
	}
	return string(found[1]), nil
}
