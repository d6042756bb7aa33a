package restore

import (
	"context"
	"encoding/json"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/postgres"
)

func (j *job) writeExtent(ctx context.Context, h modules.Host, e restorekit.Extent) error {
	text, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return j.writeMarker(ctx, h, restorekit.ExtentMarker, string(text))
}

// writeReplayExtent records a replay that starts now.
func (j *job) writeReplayExtent(ctx context.Context, h modules.Host, to wal.LSN) error {
	control, _ := j.readControlData(ctx, h, j.restoredDir()) // the server reports damaged data
	return j.writeExtent(ctx, h, restorekit.Extent{From: int64(control.Redo), To: int64(to), Began: time.Now()})
}

// findReplayEnd returns where a replay to the target ends, or 0 if only the replay can tell.
func (j *job) findReplayEnd(ctx context.Context, r modules.Reader) wal.LSN {
	switch j.target.kind {
	case "lsn":
		return wal.LSN(repo.Position(j.target.value))
	case "immediate":
		return wal.LSN(repo.Position(j.from.LSN.Stop))
	case "default":
		has, _ := repo.Read(ctx, r, j.repoClient()) // the server reports a repository that fails
		control, _ := j.readControlData(ctx, r, j.restoredDir())
		if newest := has.NewestSegmentOf(control.System); wal.IsSegment(newest) {
			return wal.SegmentOf(newest).Start(control.SegmentBytes) + wal.LSN(control.SegmentBytes)
		}
	}
	return 0
}

// watchServer runs a call that blocks while the server on a data directory starts or stops.
func (j *job) watchServer(ctx context.Context, r modules.Reader, data string, call func(context.Context) error) error {
	return patronikit.WatchServer(ctx, r, j.installationIn(data), call)
}

func (j *job) installationIn(data string) postgres.Installation {
	return postgres.Installation{Paths: postgres.Paths{Bin: j.server.Bin, Data: data}}
}
