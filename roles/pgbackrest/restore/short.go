package restore

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/pgbackrest/repo"
	"github.com/pgrun/pgrun/runner"
)

var (
	checkpointAt = regexp.MustCompile(`(?m)^Latest checkpoint location: +([0-9A-F]+/[0-9A-F]+)$`)
	segmentSize  = regexp.MustCompile(`(?m)^Bytes per WAL segment: +([0-9]+)$`)
	branched     = regexp.MustCompile(`(?m)^[0-9]+\t([0-9A-F]+/[0-9A-F]+)\t[^\n]*\n*\z`)
)

// refuseShort refuses restored data that lacks the end of the former data. PostgreSQL takes missing WAL for the end of the
// archive, and reports no error. A leader that stops writes its last checkpoint to a new segment, and archives all segments
// before that one.
func (j *job) refuseShort() modules.Module {
	return modules.Func{Name: "end of the restored data", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		restored, err := modules.Lookup(ctx, r, j.restored())
		if err != nil || restored == nil || !j.needsAll() {
			return nil, err
		}
		if same, err := j.sameCluster(ctx, r); err != nil || !same {
			return nil, err
		}
		last, err := j.says(ctx, r, j.server.Data, checkpointAt)
		if err != nil {
			return nil, err
		}
		size, err := j.says(ctx, r, j.server.Data, segmentSize)
		if err != nil {
			return nil, err
		}
		bytes, err := strconv.ParseUint(size, 10, 64)
		if err != nil {
			return nil, err
		}
		end, err := j.ends(ctx, r)
		if err != nil || repo.Position(end) >= repo.Position(last)/bytes*bytes {
			return nil, err
		}
		return nil, modules.Hint(runner.Refuse("the restored data ends at %s, and %s has written up to %s: WAL in between is not in the archive, and the newest transactions would be lost", end, j.Host.Name, last),
			"go back to the former data with restore-undo.yml. When the cluster runs, take a backup (backup.yml) and run this again")
	}}
}

// ends returns the position at which the restored data has left the archive's timeline.
func (j *job) ends(ctx context.Context, r modules.Reader) (string, error) {
	number, err := j.timelineIn(ctx, r, j.restored())
	if err != nil {
		return "", err
	}
	path := fmt.Sprintf("%s/%08X.history", j.walIn(ctx, r, j.restored()), number)
	text, err := r.ReadFile(ctx, path, 0)
	if err != nil {
		return "", err
	}
	last := branched.FindSubmatch(text)
	if last == nil {
		return "", fmt.Errorf("%s does not end with a timeline: %.200q", path, text)
	}
	return string(last[1]), nil
}
