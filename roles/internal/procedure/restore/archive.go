package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/runner"
)

// ArchiveStopped archives the WAL that a stopped server has left unarchived. It applies to every member, because when
// all members are down, any of them may have been the last leader.
func ArchiveStopped(ctx context.Context, t *runner.Target) error {
	j, err := loadJob(ctx, t)
	if err != nil {
		return err
	}
	pending, err := j.strandedSegments(ctx)
	if err != nil || len(pending) == 0 {
		return err
	}
	numbers, err := j.matchingRepos(ctx)
	if err != nil { // damaged data may be the reason for the restore
		j.warnUnarchived(err)
		return ctx.Err()
	}
	if len(numbers) == 0 {
		return nil
	}
	change := archiveChange(pending, func(ctx context.Context, h modules.Host) error {
		if err := j.pushAll(ctx, h, j.segmentsToPush(ctx, h, pending)); err != nil {
			j.warnUnarchived(err)
		}
		return ctx.Err()
	})
	return j.Ensure(ctx, modules.Always("last WAL of this host", *change))
}

// strandedSegments returns the unarchived segments if there is no leader and no server is running here.
func (j *job) strandedSegments(ctx context.Context) ([]string, error) {
	restored, err := modules.Lookup(ctx, j, j.markerPath("promoted"))
	// The timeline of restored data becomes valid only when the restore has finished.
	if err != nil || restored != nil || restorekit.FindLeader(ctx, j, j.View) != "" {
		return nil, err
	}
	if running, err := isServerRunning(ctx, j, j.server.Data); err != nil || running {
		return nil, err
	}
	return j.pendingSegments(ctx, j)
}

// matchingRepos returns the repositories that archive the same system identifier as the local data.
func (j *job) matchingRepos(ctx context.Context) (numbers []int, err error) {
	has, err := repo.Read(ctx, j, repo.Of(j.View))
	if err != nil {
		return nil, err
	}
	system, err := j.systemIn(ctx, j, j.server.Data)
	for _, state := range has.Repositories {
		if err == nil && !state.Empty() && has.Current(state.Number) == system {
			numbers = append(numbers, state.Number)
		}
	}
	if err == nil && len(numbers) == 0 { // an unreadable repository may be the matching one
		err = has.Failure()
	}
	return numbers, err
}

// isSameCluster reports whether the restored and the old data have the same system identifier. If they differ, the
// archive would reject the old data's WAL.
func (j *job) isSameCluster(ctx context.Context, r modules.Reader) (bool, error) {
	restored, err := j.systemIn(ctx, r, j.restoredDir())
	if err != nil {
		return false, err
	}
	former, err := j.systemIn(ctx, r, j.server.Data)
	if err != nil && !j.needsAllWAL() && ctx.Err() == nil { // damaged data may be the reason for the restore
		j.Warn("the newest WAL of this host cannot be archived: %v", err)
		return false, nil
	}
	return former == restored, err
}

// walScript archives a segment of a stopped server.
const walScript = "/etc/pgbackrest/wal"

// archiveLastWAL archives the WAL that the old server could not archive at shutdown, when the repository was
// unreachable. A restore to the end of the archive needs that WAL, and a later restore may need it too.
func (j *job) archiveLastWAL() modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if done, err := modules.Lookup(ctx, r, j.markerPath("promoted")); err != nil || done != nil {
			return nil, err
		}
		if err := j.refuseKilled(ctx, r); err != nil {
			return nil, err
		}
		pending, err := j.pendingSegments(ctx, r)
		if err != nil || len(pending) == 0 {
			return nil, err
		}
		if same, err := j.isSameCluster(ctx, r); err != nil || !same {
			return nil, err
		}
		return archiveChange(pending, func(ctx context.Context, h modules.Host) error {
			err := j.pushAll(ctx, h, j.segmentsToPush(ctx, h, pending))
			if err == nil || ctx.Err() != nil {
				return err
			}
			if !j.needsAllWAL() {
				j.warnUnarchived(err)
				return nil
			}
			return runner.Refusing("the repository does not accept the last WAL of %s", j.Host.Name).
				Because("without that WAL, the newest transactions would be lost. The error was: %v", err).
				Next("run this again when the repository responds").Next("or, " + rollbackAdvice)
		}), nil
	}
	return modules.Func{Name: "last WAL of the old data", Find: find}
}

func archiveChange(segments []string, apply func(context.Context, modules.Host) error) *modules.Change {
	return &modules.Change{
		Label:   modules.Verb("archive").Of(fmt.Sprintf("the last WAL of this host (segments: %d)", len(segments))),
		Summary: fmt.Sprintf("archived (segments: %d)", len(segments)), Deadline: gauge.Deadline,
		Apply: apply,
	}
}

func (j *job) warnUnarchived(err error) {
	j.Warn("the newest WAL of this host is not in the archive, so no later restore can recover its last transactions: %v",
		err)
}

// segmentsToPush returns the segments that still have to be archived. If a repository is unreadable, segments that are
// already in another repository are skipped.
func (j *job) segmentsToPush(ctx context.Context, r modules.Reader, segments []string) []string {
	has, err := repo.Read(ctx, r, repo.Of(j.View))
	if err != nil {
		return segments
	}
	if has.Failure() == nil {
		return segments
	}
	system, err := j.systemIn(ctx, r, j.server.Data)
	if err != nil {
		return segments
	}
	lacking, err := has.Lacking(ctx, r, repo.Of(j.View), system, segments)
	if err != nil {
		return segments
	}
	return lacking
}

// needsAllWAL reports whether the restored data must contain everything that the old leader wrote. It returns false if
// there was no leader, so that damaged old data cannot block the restore.
func (j *job) needsAllWAL() bool {
	return j.plan != nil && j.plan.Led && j.target.isFullRecovery()
}

// refuseKilled refuses to continue if the leader was killed during shutdown. Its last segment was not closed, so it is
// never archived.
func (j *job) refuseKilled(ctx context.Context, r modules.Reader) error {
	if !j.needsAllWAL() {
		return nil
	}
	control, err := j.readControlData(ctx, r, j.server.Data)
	if err != nil {
		return err
	}
	if control.State != controldata.InProduction && control.State != controldata.ShuttingDown {
		return nil
	}
	return runner.Refusing("PostgreSQL on %s was killed during shutdown", j.Host.Name).
		Because("its newest WAL is not archived, so the newest transactions would be lost. A rollback recovers them").
		Next(rollbackAdvice).Next("then run this again")
}

// pendingSegments returns the segments that the server has not archived, oldest first.
func (j *job) pendingSegments(ctx context.Context, r modules.Reader) ([]string, error) {
	names, err := r.ReadDir(ctx, j.walDirOf(ctx, r, j.server.Data)+"/archive_status")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var pending []string
	for _, name := range names {
		if segment, ready := strings.CutSuffix(name, ".ready"); ready {
			pending = append(pending, segment)
		}
	}
	slices.Sort(pending)
	return pending, err
}

// pushAll archives segments as Patroni does for a former leader. It removes the .ready files itself, because PostgreSQL
// is not running.
func (j *job) pushAll(ctx context.Context, h modules.Host, segments []string) error {
	for i, name := range segments {
		gauge.Report(ctx, gauge.Reading{What: "archiving", Unit: "segments", Done: int64(i), Total: int64(len(segments))})
		dir := j.server.Data + "/pg_wal/"
		if _, err := h.Exec(ctx, modules.Command{Argv: []string{walScript, "push", dir + name}, User: pgusers.Superuser,
			Dir: j.server.Data, Deadline: gauge.Standstill}); err != nil {
			if len(j.segmentsToPush(ctx, h, []string{name})) > 0 {
				return err
			}
			continue
		}
		if err := h.Remove(ctx, j.walDirOf(ctx, h, j.server.Data)+"/archive_status/"+name+".ready"); err != nil {
			return err
		}
	}
	return nil
}

// The restored copy fetches WAL from every repository that responded when the copy was made, so its recovery fails
// while any of these repositories is down. A failed repository may be skipped only if missing WAL would be detected.
// There are two such checks: PostgreSQL fails if it does not reach the target, and refuseTruncated compares the end of
// the restored WAL with the end of the old leader's WAL.

// canDetectTruncation reports whether the restore would notice that WAL replay ended too early. It assumes that the
// backup is from this cluster.
func (j *job) canDetectTruncation() bool { return j.target.kind != "default" || j.needsAllWAL() }

// shouldKeepUnlistedCopy reports whether to keep the restored files even though no repository lists the backup that
// they came from.
func (j *job) shouldKeepUnlistedCopy(ctx context.Context) bool {
	// The backup may be in an unreachable repository, and copying another backup would prolong the downtime.
	return j.stanza.Failure() != nil && j.plan.Halted && j.canDetectTruncation() &&
		restorekit.FindLeader(ctx, j, j.View) == ""
}

// reachableRepoSettings returns settings that limit the recovery to the reachable repositories. It returns nil if all
// are reachable, or if the recovery needs an unreachable one.
func (j *job) reachableRepoSettings(ctx context.Context, r modules.Reader) (map[string]string, error) {
	if !j.canDetectTruncation() {
		return nil, nil
	}
	has, err := repo.Read(ctx, r, repo.Of(j.View))
	if err != nil { // the recovery retries and reports the error
		return nil, ctx.Err()
	}
	if has.Failure() == nil {
		return nil, nil
	}
	system, err := j.systemIn(ctx, r, j.restoredDir())
	if err != nil {
		return nil, err
	}
	j.archives = listReadable(has, system)
	enough, err := j.hasAllTimelines(ctx, r, has, system)
	if err != nil {
		return nil, err
	}
	if !enough || len(j.archives) == 0 {
		return nil, nil
	}
	j.Warn("the recovery finishes without one of the repositories: %v", has.Failure())
	return map[string]string{"restore_command": j.restoreCommand()}, nil
}

// listReadable returns the repositories that respond, and archive the cluster with a system identifier.
func listReadable(has repo.Stanza, system string) (numbers []int) {
	for _, state := range has.Repositories {
		if state.Err() == nil && has.Current(state.Number) == system {
			numbers = append(numbers, state.Number)
		}
	}
	return numbers
}

// hasAllTimelines reports whether the reachable repositories have all timelines up to the old data's timeline. If one
// were missing, the restored data would stay on an earlier timeline or reuse a timeline number.
func (j *job) hasAllTimelines(ctx context.Context, r modules.Reader, has repo.Stanza, system string) (bool, error) {
	if same, err := j.isSameCluster(ctx, r); err != nil || !same { // there is nothing to compare with
		return j.target.kind != "default", err
	}
	from, err := j.timelineIn(ctx, r, j.restoredDir())
	if err != nil {
		return false, err
	}
	to, err := j.timelineIn(ctx, r, j.server.Data)
	if err != nil {
		return false, err
	}
	var histories []string
	for timeline := from + 1; timeline <= to; timeline++ {
		histories = append(histories, wal.HistoryName(timeline))
	}
	lacking, err := has.Lacking(ctx, r, repo.Of(j.View), system, histories)
	return len(lacking) == 0, err
}

// timelineIn returns the timeline of the last checkpoint in a data directory.
func (j *job) timelineIn(ctx context.Context, r modules.Reader, data string) (int, error) {
	control, err := j.readControlData(ctx, r, data)
	return control.Timeline, err
}

// refuseTruncated returns a step that refuses if the restored data's WAL ends before the old data's WAL. PostgreSQL
// would not report the loss, because it treats missing WAL as the end of the archive.
func (j *job) refuseTruncated() modules.Module {
	// The restored data must reach the segment of the old leader's shutdown checkpoint, since a clean shutdown archives
	// all earlier segments.
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		restored, err := modules.Lookup(ctx, r, j.restoredDir())
		if err != nil {
			return nil, err
		}
		if restored == nil || !j.needsAllWAL() {
			return nil, nil
		}
		same, err := j.isSameCluster(ctx, r)
		if err != nil {
			return nil, err
		}
		if !same {
			return nil, nil
		}
		former, err := j.readControlData(ctx, r, j.server.Data)
		if err != nil {
			return nil, err
		}
		if former.SegmentBytes == 0 {
			return nil, fmt.Errorf("pg_controldata of %s reports no WAL segment size", j.server.Data)
		}
		end, err := j.restoredEndLSN(ctx, r)
		if err != nil {
			return nil, err
		}
		last := former.Checkpoint
		if end.SegmentNumber(former.SegmentBytes) >= last.SegmentNumber(former.SegmentBytes) {
			return nil, nil
		}
		return nil, runner.Refusing("the restored data ends at %s, but %s has written up to %s", end, j.Host.Name, last).
			Because("the WAL in between is not in the archive, and the newest transactions would be lost").
			Next(rollbackAdvice).Next("when the cluster is running, run `pgrun backup.yml`").Next("then run this again")
	}
	return modules.Func{Name: "end of the restored data", Find: find}
}

// restoredEndLSN returns the LSN at which the restored data branched off the archive's timeline.
func (j *job) restoredEndLSN(ctx context.Context, r modules.Reader) (wal.LSN, error) {
	number, err := j.timelineIn(ctx, r, j.restoredDir())
	if err != nil {
		return 0, err
	}
	return j.readTimelineStart(ctx, r, j.restoredDir(), number)
}

// readTimelineStart returns where a timeline begins, by the history file in a data directory.
func (j *job) readTimelineStart(ctx context.Context, r modules.Reader, data string, number int) (wal.LSN, error) {
	path := j.walDirOf(ctx, r, data) + "/" + wal.HistoryName(number)
	text, err := r.ReadFile(ctx, path, 0)
	if err != nil {
		return 0, err
	}
	history, err := wal.ParseHistory(number, string(text))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	return history.Start(), nil
}
