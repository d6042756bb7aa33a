package restore

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
)

// rollbackTimelineSteps starts a new timeline on the old data. This is needed if the restoring host was lost after it
// became the leader, because the archive may then have the restored data's timeline. Patroni starts each server as a
// replica, and a replica with the old data would fail to follow that timeline.
func (j *job) rollbackTimelineSteps(ctx context.Context) ([]modules.Module, error) {
	there, err := modules.Lookup(ctx, j, j.server.Data+"/global/pg_control")
	if err != nil {
		return nil, err
	}
	if there == nil || !j.plan.Replaced {
		return nil, nil
	}
	command := "/bin/false" // no further WAL is available
	switch j.archives, err = j.matchingRepos(ctx); {
	case err != nil:
		if err := j.refuseWithoutArchive(err); err != nil {
			return nil, err
		}
	case len(j.archives) == 0: // the archive belongs to another cluster, which was being restored to these hosts
		return nil, nil
	default:
		command = j.restoreCommand()
	}
	control, err := j.readControlData(ctx, j, j.server.Data)
	if err != nil {
		return nil, err
	}
	on := control.LastTimeline()
	return append(j.stopSteps(),
		program.Install(),
		j.skipTimelines(on),
		modules.File{Path: j.server.Data + "/standby.signal", Absent: true},
		modules.File{Path: j.server.Data + "/recovery.signal", Attributes: modules.Attributes{Owner: pgusers.Superuser,
			Group: pgusers.Superuser, Mode: 0o600}},
		j.endOfRecovery(func(ctx context.Context, h modules.Host) error {
			settings := map[string]string{"recovery_target_timeline": strconv.Itoa(on), "restore_command": command}
			if err := j.startPromotion(ctx, h, j.server.Data, settings); err != nil {
				return err
			}
			return j.completeRecovery(ctx, h, j.server.Data)
		}),
	), nil
}

// skippedTimelines is how many timelines the lost host may have started on the restored data: one for the restore, and
// one each time it became the leader.
const skippedTimelines = 8

// skipTimelines makes this server skip the timeline numbers that a lost host may have used for its restore. If both
// used the same number, that host could return as a replica whose data differs from the leader's.
func (j *job) skipTimelines(on int) modules.Module {
	summary := fmt.Sprintf("the %d numbers after %d are skipped, since that host may have used them", skippedTimelines, on)
	apply := func(ctx context.Context, h modules.Host) error {
		// Members and restores request the history file of every intermediate timeline, so write one for each.
		for i := 1; i <= skippedTimelines; i++ {
			if err := j.reserveTimeline(ctx, h, wal.HistoryName(on+i)); err != nil {
				return err
			}
		}
		return nil
	}
	return modules.Always("timelines of "+j.plan.Host, modules.Change{
		Label: modules.Verb("reserve").Of(fmt.Sprintf("timelines %d to %d", on+1, on+skippedTimelines)).
			Because(j.plan.Host + " may have used them"),
		Summary: summary, Deadline: gauge.Deadline, Apply: apply,
	})
}

func (j *job) readControlData(ctx context.Context, r modules.Reader, data string) (controldata.Control, error) {
	return controldata.Read(ctx, r, j.server.Bin, data)
}

// systemIn returns the system identifier of the data in a directory.
func (j *job) systemIn(ctx context.Context, r modules.Reader, data string) (string, error) {
	control, err := j.readControlData(ctx, r, data)
	return control.System, err
}
