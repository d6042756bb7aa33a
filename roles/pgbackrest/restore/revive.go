package restore

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/postgres"
)

// replayedOn is empty in the data of a leader, which has timelineOf.
var replayedOn = regexp.MustCompile(`(?m)^Min recovery ending loc's timeline: +([1-9][0-9]*)$`)

// revive has the former data begin a new timeline, if the lost host has led with the restored data: then the archive
// may have the history of that. Patroni starts each server as a replica, which would follow the newest timeline, and fail
// since its data is not on it.
func (j *job) revive(ctx context.Context) ([]modules.Module, error) {
	if there, err := modules.Lookup(ctx, j, j.server.Data+"/global/pg_control"); err != nil || there == nil || !j.plan.Replaced {
		return nil, err
	}
	getsWAL := "/bin/false" // there is no more
	var err error
	switch j.archives, err = j.archiving(ctx); {
	case err != nil:
		if err := j.refuseWithoutArchive(err); err != nil {
			return nil, err
		}
		j.Warn("the former data starts without the WAL in the archive, which cannot be read: %v", err)
	case len(j.archives) == 0: // the archive is of a cluster that was to be brought to new hosts
		return nil, nil
	default:
		getsWAL = j.getsWAL()
	}
	on, err := j.lastTimeline(ctx)
	if err != nil {
		return nil, err
	}
	return []modules.Module{
		stopped(), ended(j.server.Data),
		program.Install(),
		j.skip(on),
		modules.File{Path: j.server.Data + "/standby.signal", Absent: true},
		modules.File{Path: j.server.Data + "/recovery.signal", Attributes: modules.Attributes{Owner: postgres.Superuser, Group: postgres.Superuser, Mode: 0o600}},
		j.endRecovery(j.server.Data, map[string]string{"recovery_target_timeline": on, "restore_command": getsWAL}),
	}, nil
}

// abandoned is how many timelines the lost host may have begun with the restored data: one for the restore, and one each time
// it became the leader.
const abandoned = 8

// skip writes a history for each timeline that the lost host may have begun, so that this server takes a later number. If
// both had the same number, that host could come back as a replica whose data differs from its leader's. Members and
// restores ask for every history in between, so these files must exist.
func (j *job) skip(on string) modules.Module {
	return modules.Always("timelines of "+j.plan.Host, modules.Change{Summary: fmt.Sprintf("the %d numbers after %s are skipped, since that host may have used them", abandoned, on), Deadline: time.Hour, Apply: func(ctx context.Context, h modules.Host) error {
		number, err := strconv.Atoi(on)
		if err != nil {
			return err
		}
		for i := 1; i <= abandoned; i++ {
			if err := j.occupy(ctx, h, fmt.Sprintf("%08X.history", number+i)); err != nil {
				return err
			}
		}
		return nil
	}})
}

// lastTimeline returns the one that the former data is on.
func (j *job) lastTimeline(ctx context.Context) (string, error) {
	text, err := j.control(ctx, j, j.server.Data)
	if err != nil {
		return "", err
	}
	on := replayedOn.FindSubmatch(text)
	if on == nil {
		on = timelineOf.FindSubmatch(text)
	}
	if on == nil {
		return "", fmt.Errorf("pg_controldata of %s prints no timeline", j.server.Data)
	}
	return string(on[1]), nil
}

// control returns what pg_controldata prints of the data in a folder.
func (j *job) control(ctx context.Context, r modules.Reader, data string) ([]byte, error) {
	result, err := r.Query(ctx, modules.Command{Argv: []string{j.server.Bin + "/pg_controldata", data}, Env: []string{"LC_ALL=C"}, User: postgres.Superuser})
	if err != nil {
		return nil, err
	}
	return result.Stdout, nil
}
