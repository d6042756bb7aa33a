package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
)

// maxBacklog is how many segments may wait for an archiver that keeps up.
const maxBacklog = 4

const commitTransaction = "SELECT pg_catalog.pg_current_xact_id();\n"

// archiveBeforeCopy archives the current WAL, unless that would take long and the target may not need it. Whether a
// time does shows only in the WAL: findStop then waits for the archiver.
func (j *job) archiveBeforeCopy(ctx context.Context) error {
	pending, _ := j.pendingSegments(ctx, j) // archiving does not need the list
	// Without its history file in the archive, the restored server would reuse the number of the leader's timeline.
	if len(pending) <= maxBacklog || slices.ContainsFunc(pending, wal.IsHistory) || j.isOtherCluster {
		return j.archiveCurrentWAL(ctx)
	}
	switch j.target.kind {
	case "time":
		j.hasSkippedArchiving = j.currentLSN(ctx) != ""
	case "lsn":
		control, _ := j.readControlData(ctx, j, j.server.Data)
		size := control.SegmentBytes // the target's record may end in the next segment
		j.hasSkippedArchiving = size > 0 &&
			wal.LSN(repo.Position(j.target.value)).SegmentNumber(size)+1 < wal.SegmentOf(pending[0]).Number(size)
	}
	if j.hasSkippedArchiving {
		return nil
	}
	return j.archiveCurrentWAL(ctx)
}

// archiveCurrentWAL makes the leader archive all WAL written so far, because a recovery to a target time succeeds only
// if the archive has a transaction after that time.
//
// Gauge: the WAL that has arrived in the repository.
func (j *job) archiveCurrentWAL(ctx context.Context) error {
	pid, err := modules.Lookup(ctx, j, j.server.Data+"/postmaster.pid")
	if err != nil {
		return err
	}
	if pid == nil || j.isOtherCluster || j.target.kind == "immediate" {
		return nil
	}
	inRecovery := true // also after an error
	_ = j.server.Query(ctx, j, "postgres", readInRecovery, nil, &inRecovery)
	if inRecovery {
		j.Warn("PostgreSQL on %s is not the primary, or does not respond, so the latest writes may not be in the archive",
			j.Host.Name)
		return ctx.Err()
	}
	return j.Ensure(ctx, modules.Always("WAL up to now is archived", modules.Change{
		Label: modules.VerbWait.Of("for the current WAL to be archived"),
		Waits: true, Summary: "before the restore", Deadline: gauge.Deadline, Apply: j.flushArchive,
	}))
}

func (j *job) flushArchive(ctx context.Context, h modules.Host) error {
	if _, isBehind := j.readBacklog(ctx, h); isBehind || j.stanza.Failure() != nil {
		return j.archiveToAnyRepo(ctx, h)
	}
	if _, err := h.Exec(ctx, j.server.Script(ctx, h, "postgres", commitTransaction, nil).Command()); err != nil {
		return err
	}
	_, err := h.Exec(ctx, modules.Command{
		Argv: []string{"pgbackrest", "check", "--stanza=" + j.Cluster}, User: pgusers.Superuser, Deadline: 3 * time.Minute,
	})
	return repo.Explain(repo.AwaitSegment(ctx, h, repo.Of(j.View), err))
}

// archiveToAnyRepo waits until one repository has the current WAL. pgBackRest would wait for all of them.
//
// Gauge: the WAL that has arrived in the backup's repository.
func (j *job) archiveToAnyRepo(ctx context.Context, h modules.Host) error {
	const switchWAL = commitTransaction + "SELECT pg_catalog.pg_walfile_name(pg_catalog.pg_switch_wal());\n"
	result, err := h.Exec(ctx, j.server.Script(ctx, h, "postgres", switchWAL, nil).Command())
	if err != nil {
		return err
	}
	lines := strings.Fields(string(result.Stdout))
	if len(lines) != 2 || !wal.IsSegment(lines[1]) {
		return fmt.Errorf("psql printed %q instead of a WAL segment name", result.Stdout)
	}
	last, number := lines[1], j.from.Database.Repository
	arrival := repo.Arrival{Client: repo.Of(j.View), Repository: number, Next: last, Last: last}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		lacking, err := j.stanza.Lacking(ctx, r, repo.Of(j.View), j.stanza.Current(number), []string{last})
		if err != nil {
			return "", err
		}
		// Segments arrive out of order. While a repository fails, all stay pending.
		pending, _ := j.pendingSegments(ctx, r)
		if len(lacking) == 0 && (j.stanza.Failure() != nil || len(pending) == 0 || pending[0] >= last) {
			return "", nil
		}
		reading, err := arrival.Read(ctx, r)
		if err != nil {
			return "", err
		}
		gauge.Report(ctx, reading)
		return "the WAL up to " + last + " is not archived yet", nil
	}
	return modules.Wait(ctx, h,
		modules.Until{Name: "the archive has " + last, Deadline: gauge.Standstill, Met: met, Failed: j.explainArchiver})
}

func (j *job) explainArchiver(ctx context.Context, r modules.Reader) error {
	if cause := pggauge.NewServer(j.server.Bin, j.server.Data).ExplainStandstill(ctx, r); cause != "" {
		return errors.New(cause)
	}
	return nil
}

// readIsArchiving is true on a primary whose archiver does not keep failing.
const readIsArchiving = `SELECT pg_catalog.to_json(NOT pg_catalog.pg_is_in_recovery() AND (last_failed_time IS NULL
  OR (last_failed_time OPERATOR(pg_catalog.-) last_archived_time OPERATOR(pg_catalog.<) '0 s') IS TRUE))
FROM pg_catalog.pg_stat_archiver;
`

// readBacklog reports whether the local archiver works, but is behind. One that fails does not delay a shutdown.
func (j *job) readBacklog(ctx context.Context, r modules.Reader) (backlog pggauge.ArchiveBacklog, isBehind bool) {
	backlog, _ = pggauge.ReadArchiveBacklog(ctx, r, j.server.Data) // the data may be lost
	if backlog.Files > maxBacklog && !j.isOtherCluster && j.stanza.Failure() == nil {
		_ = j.server.Query(ctx, r, "postgres", readIsArchiving, nil, &isBehind) // or the server down
	}
	return backlog, isBehind
}

// awaitArchiver waits, while clients still write, for the WAL that the leader's shutdown would wait for.
//
// Gauge: the archiver's backlog.
func (j *job) awaitArchiver(ctx context.Context) error {
	if _, isBehind := j.readBacklog(ctx, j); !isBehind {
		return nil
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		backlog, isBehind := j.readBacklog(ctx, r)
		if !isBehind || backlog.Age() < maxCatchUp {
			return "", ctx.Err()
		}
		gauge.Report(ctx, backlog.Reading())
		return "the leader's shutdown would wait for its archiver", nil
	}
	wait := modules.Until{
		Name: "the archiver has caught up", Deadline: gauge.Standstill, Met: met, Failed: j.explainArchiver,
	}
	return modules.Hint(j.Ensure(ctx, wait), "the restored data is ready, and the cluster has not been touched; repair "+
		"the archiver or stop the clients that write most, and run this again")
}
