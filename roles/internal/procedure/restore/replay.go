package restore

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	jobs "github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// replayWAL replays the restored data to the target while the cluster is still up.
func (j *job) replayWAL(ctx context.Context) error {
	if err := j.refuseLateGap(ctx); err != nil {
		return err
	}
	if j.target.kind != "default" {
		return j.replayToTarget(ctx)
	}
	earlier := j.newReplay(caughtUpMarker)
	isRunning, err := earlier.IsRunning(ctx, j)
	if isRunning {
		err = earlier.Follow(ctx, j.Target)
	}
	if err != nil {
		return err
	}
	if j.isOtherCluster || !j.target.isFullRecovery() {
		return nil
	}
	return j.catchUp(ctx)
}

const (
	caughtUpMarker = "caught-up"
	// smallLag is WAL that takes less time to replay than another start of the server.
	smallLag = 256 << 20
	// maxLostRounds is how often the restored data may fail to get closer to the leader.
	maxLostRounds = 3
)

// catchUp replays to the leader's position until little is left for the outage. During a replay of hours, the leader
// writes WAL for more hours.
func (j *job) catchUp(ctx context.Context) error {
	from, to := repo.Position(j.from.LSN.Start), j.checkpointLeader(ctx)
	for round, lost := 0, 0; to > 0; round++ {
		began := time.Now()
		if err := j.replayToLeader(ctx, wal.LSN(to)); err != nil {
			return err
		}
		now, seconds := repo.Position(j.currentLSN(ctx)), time.Since(began).Seconds()
		if now < to+smallLag {
			return nil
		}
		replayed, added := float64(to-from), float64(now-to)
		// The first round may have had less to do, after an earlier run.
		if round > 0 && seconds*added <= 3*maxCatchUp.Seconds()*replayed {
			return nil
		}
		if added >= replayed {
			lost++
		}
		if lost == maxLostRounds {
			return runner.Refusing("the restored data does not catch up with the leader").
				Because("it replays %s while the leader writes %s. The remaining %s would be replayed while no client can write",
					gauge.Bytes.FormatRate(replayed/seconds), gauge.Bytes.FormatRate(added/seconds), repo.Size(int64(added))).
				Next("stop the clients that write most, and run this again")
		}
		from, to = to, max(now, j.checkpointLeader(ctx))
	}
	return nil
}

// checkpointLeader returns the leader's position after a checkpoint, or 0 on another host. The replay during the outage
// begins at the last checkpoint that the restored data has seen.
func (j *job) checkpointLeader(ctx context.Context) uint64 {
	if j.currentLSN(ctx) == "" {
		return 0
	}
	_ = j.attempt(ctx, patronikit.Checkpoint(j.server)) // damaged data may be the reason for the restore
	return repo.Position(j.currentLSN(ctx))
}

func (j *job) replayToLeader(ctx context.Context, written wal.LSN) error {
	if err := j.archiveCurrentWAL(ctx); err != nil { // up to that position
		return err
	}
	if err := j.publishStop(ctx, written); err != nil {
		return err
	}
	s := j.newReplay(caughtUpMarker)
	apply := func(ctx context.Context, h modules.Host) error {
		return j.launchReplay(ctx, h, s, written, "", stopAtOptions(written.String()))
	}
	if err := j.Ensure(ctx, modules.Always("WAL of the restored data", modules.Change{
		Label:   modules.VerbStart.Of("replaying WAL up to the leader's position, " + written.String()),
		Summary: "up to " + written.String() + ", where the leader is now", Deadline: gauge.Deadline, Apply: apply,
	})); err != nil {
		return err
	}
	return s.Follow(ctx, j.Target)
}

func (j *job) newReplay(marker string) *stage {
	return j.newStage(jobs.Job{
		Unit: restorekit.ReplayUnit, Name: "the WAL is replayed", What: "the replay of WAL",
		Gauge: restorekit.NewGauge(j.server.Bin, j.restoredDir()).ReadReplay,
	}, marker, j.explainReplay)
}

// stopAtOptions returns server options that end a recovery at an LSN. The LSN must be the last option: Patroni
// configures empty recovery targets, and PostgreSQL rejects even an empty target that follows another target.
func stopAtOptions(position string) (options []string) {
	for _, setting := range []string{"=", "_name=", "_time=", "_xid=", "_action=shutdown", "_lsn=" + position} {
		options = append(options, "-c", "recovery_target"+setting)
	}
	return options
}

// replayToTarget replays WAL up to a target before the end of the archive. It does so only once, since a second replay
// would not stop at the same point.
//
// Gauge: the activity of the search for a time, and then the replay.
func (j *job) replayToTarget(ctx context.Context) error {
	s := j.newReplay("replayed")
	var stop wal.LSN
	var steps []modules.Module
	if j.target.kind == "time" {
		steps = append(steps, modules.Always("position of the target in the WAL", modules.Change{
			Label:   modules.VerbWait.Of("for the search for " + j.target.text + " in the WAL"),
			Summary: j.target.text, Waits: true, Deadline: gauge.Deadline,
			Apply: func(ctx context.Context, h modules.Host) (err error) {
				stop, err = j.findStop(ctx, h)
				return err
			},
		}))
	}
	apply := func(ctx context.Context, h modules.Host) error {
		if j.target.kind == "time" { // the marker records the LSN at which the recovery stops
			return j.launchReplay(ctx, h, s, stop, stop.String(), walscan.StopBefore(stop))
		}
		return j.launchReplay(ctx, h, s, j.findReplayEnd(ctx, h), "", nil)
	}
	isRunning, err := j.beginStage(ctx, s, append(steps, modules.Always("WAL of the restored data", modules.Change{
		Label:   modules.VerbStart.Of("replaying WAL up to " + j.target.text),
		Summary: "up to " + j.target.text, Deadline: gauge.Deadline, Apply: apply,
	}))...)
	if err != nil {
		return err
	}
	if err := j.publishTimeStop(ctx); err != nil {
		return err
	}
	if !isRunning {
		return nil
	}
	return s.Follow(ctx, j.Target)
}

// findStop returns the LSN of the first WAL record that must not be replayed for the target time.
func (j *job) findStop(ctx context.Context, h modules.Host) (wal.LSN, error) {
	timeline, _ := strconv.Atoi(j.target.timeline) // 0 for the newest
	search := walscan.Search{
		Data: j.restoredDir(), Waldump: j.server.Bin + "/pg_waldump",
		Get:          program.Argv(archive.GetWAL(), j.repoClient().Stanza, j.repoList()),
		FirstSegment: j.from.Archive.Start, BackupEnd: wal.LSN(repo.Position(j.from.LSN.Stop)),
		Timeline: timeline, Time: j.target.at,
	}
	result, err := pggauge.Activity{What: "search in the archive"}.Exec(ctx, h, modules.Command{
		Argv: program.Argv(walscan.FindStop(), search.Args()...), User: pgusers.Superuser, Env: j.repoClient().Env(),
	})
	if restorekit.IsTargetUnreached(err) && j.hasSkippedArchiving {
		j.hasSkippedArchiving = false
		if err := j.flushArchive(ctx, h); err != nil {
			return 0, err
		}
		return j.findStop(ctx, h)
	}
	if err != nil {
		return 0, j.explainReplay(err)
	}
	return wal.ParseLSN(strings.TrimSpace(string(result.Stdout)))
}

// stopOptions returns the options that make later starts of the replayed data stop at the same LSN as the first replay.
func (j *job) stopOptions(ctx context.Context, r modules.Reader) ([]string, error) {
	location, err := modules.ReadText(ctx, r, j.markerPath("replayed"))
	if err != nil {
		return nil, err
	}
	if location == "" { // the target is in the configuration
		return nil, nil
	}
	stop, err := wal.ParseLSN(location)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", j.markerPath("replayed"), err)
	}
	return walscan.StopBefore(stop), nil
}

// launchReplay starts PostgreSQL, which exits at the target. It accepts no connections, and does not see the live
// cluster's tablespaces.
func (j *job) launchReplay(ctx context.Context, h modules.Host, s *stage, end wal.LSN, result string, options []string,
) error {
	if err := j.stopUnits(ctx, h); err != nil { // left by a run that crashed
		return err
	}
	mounts, err := j.bindMountOptions(ctx, h, j.restoredDir())
	if err != nil {
		return err
	}
	if err := j.writeReplayExtent(ctx, h, end); err != nil {
		return err
	}
	if err := h.Remove(ctx, j.markerPath(s.marker)); err != nil {
		return err
	}
	settings := inert.For(j.server.Major)
	settings["restore_command"] = j.restoreCommand() // a repository may have been lost since the copy
	if settings, err = j.buildSettings(ctx, h, j.restoredDir(), settings); err != nil {
		return err
	}
	return j.startStage(ctx, h, s, result, slices.Concat(mounts, j.postgresArgv(j.restoredDir(), settings), options))
}

// explainReplay adds advice to an error from reading or replaying WAL.
func (j *job) explainReplay(err error) error {
	if isDiskFull(err) {
		return j.explainFullDisk(err)
	}
	unreached := j.target.unreachedAdvice("Abandon the restore with restore-undo.yml, and then run restore.yml")
	if j.source != "" {
		unreached = j.target.unreachedAdvice("Run clone.yml")
	}
	if restorekit.IsTargetUnreached(err) {
		return modules.Hint(fmt.Errorf("the archive ended before %s", j.target.text),
			"the cluster has not been touched, and %s", unreached)
	}
	return modules.Hint(err, "the cluster has not been touched; if WAL could not be restored because the repository "+
		"failed, run this again; if the target was not reached, %s", unreached)
}

func (j *job) postgresArgv(data string, settings inert.Settings) []string {
	return append([]string{j.server.Bin + "/postgres", "-D", data}, settings.Args()...)
}

// mapExternalDirs creates DIR.restored for each WAL or tablespace directory DIR, and returns the options that make
// pgBackRest restore to the new directories.
func (j *job) mapExternalDirs(ctx context.Context, h modules.Host) (options []string, err error) {
	spaces, err := repo.Tablespaces(ctx, h, j.repoClient(), j.from)
	if err != nil {
		return nil, err
	}
	var wanted []string
	for _, s := range spaces {
		wanted = append(wanted, s.Location)
		options = append(options, fmt.Sprintf("--tablespace-map=%d=%s", s.OID, s.Location+restorekit.RestoredSuffix))
	}
	if j.wal != "" {
		wanted, options = append(wanted, j.wal), append(options, "--link-map=pg_wal="+j.wal+restorekit.RestoredSuffix)
	}
	if err := j.clearRestoredDirs(ctx, h, wanted); err != nil {
		return nil, err
	}
	for _, dir := range wanted {
		if err := h.MakeDir(ctx, dir+restorekit.RestoredSuffix, dataDirAttributes()); err != nil {
			return nil, err
		}
	}
	return options, nil
}

// clearRestoredDirs deletes the WAL and tablespace directories left by an earlier restore attempt. It keeps those that
// pgBackRest can reuse.
func (j *job) clearRestoredDirs(ctx context.Context, h modules.Host, wanted []string) error {
	continued, err := hasEntries(ctx, h, j.restoredDir())
	if err != nil {
		return err
	}
	known, err := j.externalDirs(ctx, h, j.server.Data, j.restoredDir())
	if err != nil {
		return err
	}
	for _, dir := range slices.Concat(known, wanted) {
		if !continued || !slices.Contains(wanted, dir) {
			if err := removeAll(ctx, h, dir+restorekit.RestoredSuffix); err != nil {
				return err
			}
		}
	}
	return nil
}

// bindMountOptions returns systemd-run options that mount DIR.restored over each tablespace directory for the restored
// server. The WAL record of CREATE TABLESPACE contains the real path, so replaying it without the mount would write
// into the live cluster's files.
func (j *job) bindMountOptions(ctx context.Context, h modules.Host, data string) (options []string, err error) {
	if data != j.restoredDir() {
		return nil, nil
	}
	dirs, err := j.externalDirs(ctx, h, j.server.Data, data)
	if err != nil {
		return nil, err
	}
	for _, dir := range slices.DeleteFunc(dirs, func(dir string) bool { return dir == j.wal }) {
		hide, err := j.prepareBindMount(ctx, h, dir)
		if err != nil {
			return nil, err
		}
		if hide {
			options = append(options, fmt.Sprintf("--property=BindPaths=%q:%q", dir+restorekit.RestoredSuffix, dir))
		}
	}
	return options, nil
}

// prepareBindMount reports whether a bind mount must hide dir from the restored server. If so, it creates the mount's
// source and target.
func (j *job) prepareBindMount(ctx context.Context, h modules.Host, dir string) (bool, error) {
	used, err := j.externalDirs(ctx, h, j.server.Data)
	if err != nil {
		return false, err
	}
	own, err := modules.Lookup(ctx, h, dir+restorekit.RestoredSuffix)
	if err != nil {
		return false, err
	}
	// A tablespace that an earlier replay created needs no hiding, because the live data does not use it.
	if own == nil && !slices.Contains(used, dir) {
		return false, nil
	}
	return true, makeMissing(ctx, h, dir+restorekit.RestoredSuffix, dir)
}
