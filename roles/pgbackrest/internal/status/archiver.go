package status

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/internal/observed"
	"github.com/pgrun/pgrun/internal/record"
	"github.com/pgrun/pgrun/internal/wal"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/pggauge"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// minBacklogAge is how long WAL may be on its way before that is worth a word.
const minBacklogAge = 5 * time.Second

// readArchiver reports up to when this member's commits are archived. A repository knows only when WAL has arrived,
// which may be hours later.
func (h Host) readArchiver(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if !o.Host.In("postgres") {
		return status, nil
	}
	pg := postgres.Wanted(o.View)
	if signal, _ := modules.Lookup(ctx, o, pg.Data+"/standby.signal"); signal != nil {
		return status, nil
	}
	backlog, _ := pggauge.ReadArchiveBacklog(ctx, o, pg.Data) // Patroni's status reports data that cannot be read
	dir := pggauge.FindWALDir(ctx, o, pg.Data)
	archiver := observed.Archiver{Until: readLastArchived(ctx, o, dir, backlog.Oldest)}
	if backlog.Age() >= minBacklogAge {
		archiver.Bytes, archiver.Age = backlog.Bytes, backlog.Age()
		if archiver.Until.IsZero() { // a checkpoint has recycled the archived segments
			archiver.Until = cmp.Or(readFirstCommit(ctx, o, pg.Bin, dir+"/"+backlog.Oldest), backlog.Since)
		}
	}
	if !archiver.Until.IsZero() {
		record.Add(&status, archiver)
	}
	return status, nil
}

// readLastArchived returns when the last archived segment before the waiting ones was completed, or zero. Its status
// file was created then, and only renamed later.
func readLastArchived(ctx context.Context, r modules.Reader, dir, waiting string) (completed time.Time) {
	names, _ := r.ReadDir(ctx, dir+"/archive_status")
	for _, name := range slices.Backward(names) {
		segment, isDone := strings.CutSuffix(name, ".done")
		if !isDone || !wal.IsSegment(segment) || waiting != "" && segment > waiting {
			continue
		}
		if stat, _ := r.Lstat(ctx, dir+"/archive_status/"+name); stat != nil {
			return stat.ModTime
		}
	}
	return completed
}

var commitTime = regexp.MustCompile(`desc: COMMIT(?:_PREPARED \d+:)? (\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)`)

// readFirstCommit returns the whole second before a segment's first commit, or zero.
func readFirstCommit(ctx context.Context, r modules.Reader, bin, path string) (at time.Time) {
	result, _ := r.Query(ctx, modules.Command{ // it fails at the end of a segment with few commits
		Argv: []string{bin + "/pg_waldump", "--rmgr=Transaction", "--limit=20", path}, Env: []string{"TZ=UTC"},
		User: postgres.Superuser, Deadline: reachTimeout,
	})
	if result == nil {
		return at
	}
	if match := commitTime.FindSubmatch(result.Stdout); match != nil {
		at, _ = time.Parse(time.DateTime, string(match[1]))
	}
	return at
}
