package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// push archives a segment of a server that does not run.
const push = "/etc/pgbackrest/wal"

// archiveLast archives what the former server could not, since the repository did not answer when it stopped. A
// restore to all that was archived needs that WAL, and a later restore may.
func (j *job) archiveLast() modules.Module {
	return modules.Func{Name: "last WAL of the former data", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if done, err := modules.Lookup(ctx, r, j.mark("promoted")); err != nil || done != nil {
			return nil, err
		}
		if err := j.refuseKilled(ctx, r); err != nil {
			return nil, err
		}
		waits, err := j.waiting(ctx, r)
		if err != nil || len(waits) == 0 {
			return nil, err
		}
		if same, err := j.sameCluster(ctx, r); err != nil || !same {
			return nil, err
		}
		return archived(waits, func(ctx context.Context, h modules.Host) error {
			err := j.pushAll(ctx, h, j.lacking(ctx, h, waits))
			if err == nil || ctx.Err() != nil {
				return err
			}
			if !j.needsAll() {
				j.warnLast(err)
				return nil
			}
			return modules.Hint(runner.Refuse("the repository does not take what %s wrote last, and without it the newest transactions would be lost: %w", j.Host.Name, err),
				"run this again when the repository answers, or go back to the former data with restore-undo.yml")
		}), nil
	}}
}

func archived(segments []string, apply func(context.Context, modules.Host) error) *modules.Change {
	return &modules.Change{Summary: fmt.Sprintf("archived (segments: %d)", len(segments)), Deadline: long, Apply: apply}
}

func (j *job) warnLast(err error) {
	j.Warn("the newest WAL of this host is not in the archive, so no later restore can bring back its last transactions: %v", err)
}

// lacking returns those segments that the archive needs: of several repositories, one that fails lacks them all.
func (j *job) lacking(ctx context.Context, r modules.Reader, segments []string) []string {
	has, err := repo.Read(ctx, r, repo.Of(j.View))
	if err != nil || has.Failure() == nil {
		return segments
	}
	system, err := j.says(ctx, r, j.server.Data, systemOf)
	if err != nil {
		return segments
	}
	lacking, err := has.Lacking(ctx, r, repo.Of(j.View), system, segments)
	if err != nil {
		return segments
	}
	return lacking
}

// needsAll reports whether the restored data is to have all that the former leader wrote. Where nobody led, its data may
// be damaged, and must not keep the cluster from being restored.
func (j *job) needsAll() bool {
	return j.plan != nil && j.plan.Led && j.target.all()
}

// refuseKilled refuses to go on after a leader that was killed while it stopped: its last segment has not ended, so
// that nobody archives it.
func (j *job) refuseKilled(ctx context.Context, r modules.Reader) error {
	if !j.needsAll() {
		return nil
	}
	text, err := j.control(ctx, r, j.server.Data)
	if err != nil || !stateKilled.Match(text) {
		return err
	}
	return modules.Hint(runner.Refuse("PostgreSQL on %s was killed while it stopped, and its newest WAL is not archived: the newest transactions would be lost", j.Host.Name),
		"go back to the former data with restore-undo.yml, which recovers it, and run this again")
}

var stateKilled = regexp.MustCompile(`(?m)^Database cluster state: +(in production|shutting down)$`)

// waiting returns the segments that a server has not archived, oldest first.
func (j *job) waiting(ctx context.Context, r modules.Reader) ([]string, error) {
	names, err := r.ReadDir(ctx, j.walIn(ctx, r, j.server.Data)+"/archive_status")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var waits []string
	for _, name := range names {
		if segment, ready := strings.CutSuffix(name, ".ready"); ready {
			waits = append(waits, segment)
		}
	}
	slices.Sort(waits)
	return waits, err
}

// pushAll archives as Patroni does for a former leader. PostgreSQL does not run, so nobody else notes what is done.
func (j *job) pushAll(ctx context.Context, h modules.Host, segments []string) error {
	for _, name := range segments {
		wal := j.server.Data + "/pg_wal/"
		if _, err := h.Exec(ctx, modules.Command{Argv: []string{push, "push", wal + name}, User: postgres.Superuser, Dir: j.server.Data, Deadline: 5 * time.Minute}); err != nil {
			if len(j.lacking(ctx, h, []string{name})) > 0 {
				return err
			}
			continue
		}
		if err := h.Remove(ctx, j.walIn(ctx, h, j.server.Data)+"/archive_status/"+name+".ready"); err != nil {
			return err
		}
	}
	return nil
}
