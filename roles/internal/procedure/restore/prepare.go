package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/parallelism"
	"github.com/pgrun/pgrun/internal/hostcmd/clonesource"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/options"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	jobs "github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
)

// Prepare restores the data next to the current data, and replays the WAL up to the target. The cluster
// stays up meanwhile.
func Prepare(ctx context.Context, t *runner.Target) error {
	j, err := loadJob(ctx, t)
	if err != nil {
		return err
	}
	if j.plan != nil && j.plan.Replaced {
		return nil
	}
	host, err := j.restoringHost(ctx)
	if err != nil {
		return err
	}
	if host != t.Host.Name {
		return (&replicaCopy{job: j}).prepare(ctx)
	}
	if err := runInOrder(ctx, j.selectBackup, j.resumeCopy, j.archiveBeforeCopy, j.refuseGap); err != nil {
		return err
	}
	if j.plan != nil { // for a new restore, CheckRestorable has already warned
		j.warnOfDamage()
	}
	steps, err := j.removeStaleMarkers(ctx)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, append(steps, program.Install(), j.createPlan())...); err != nil {
		return err
	}
	if err := runInOrder(ctx, j.publishBackup, j.copyBackup); err != nil {
		return err
	}
	if t.Check {
		return nil
	}
	err = runInOrder(ctx, j.prepareCopy, j.publishPrepared)
	if runner.IsRefused(err) { // one that an override can accept ends the run only when all hosts are done
		_ = j.updateReplicaPlan(ctx, "the restore is refused", func(g *replicaPlan) { g.Phase = prepared })
	}
	return err
}

// prepareCopy processes the copied backup as far as is possible without downtime.
func (j *job) prepareCopy(ctx context.Context) error {
	if err := runInOrder(ctx, j.awaitOtherCluster, j.replayWAL, j.awaitReadyReplica); err != nil {
		return err
	}
	steps := []modules.Module{j.saveCurrentCensus(), j.saveRoles()}
	if j.target.kind != "default" && !j.isOtherCluster && restorekit.FindLeader(ctx, j, j.View) != "" {
		steps = append(steps, j.previewStep())
	}
	if err := j.Ensure(ctx, steps...); err != nil {
		return err
	}
	return j.awaitArchiver(ctx)
}

// removeStaleMarkers removes the progress markers if there is no restored data. Such markers are left over from an
// earlier restore, or from data that was deleted.
func (j *job) removeStaleMarkers(ctx context.Context) ([]modules.Module, error) {
	if j.plan == nil {
		return j.removeMarkers(), nil
	}
	for _, dir := range []string{j.restoredDir(), j.plan.Former(j.server.Data)} {
		there, err := modules.Lookup(ctx, j, dir)
		if err != nil {
			return nil, err
		}
		if there != nil {
			return nil, nil
		}
	}
	return j.removeProgress(), nil
}

// createPlan records in etcd that this host runs the restore.
func (j *job) createPlan() modules.Module {
	return modules.Func{Name: "plan in etcd", Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if j.plan != nil {
			return nil, nil
		}
		plan := restorestate.Plan{Host: j.Host.Name, Target: j.target.text, Began: time.Now(),
			To: j.target.identicalUntil(j.from), Led: restorekit.FindLeader(ctx, r, j.View) == j.Host.Name}
		shown := plan.Target
		if name, isNamed := strings.CutPrefix(shown, "name "); isNamed {
			shown = `the restore point "` + name + `"`
		}
		return &modules.Change{
			Label:   modules.VerbStart.Of("the restore to " + shown).Because(j.describeLoss(plan.Began)),
			Summary: "restore to " + plan.Target + ": " + j.describeLoss(plan.Began),
			Apply: func(ctx context.Context, h modules.Host) error {
				j.plan = &plan
				return plan.Begin(ctx, h, j.Observer)
			},
		}, nil
	}}
}

// unlessMarked returns a step that is skipped if a marker file records the given stage of the restore as done.
func (j *job) unlessMarked(stage, name string, change modules.Change) modules.Module {
	return modules.Func{Name: name, Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		marked, err := modules.Lookup(ctx, r, j.markerPath(stage))
		if err != nil {
			return nil, err
		}
		if marked != nil {
			return nil, nil
		}
		return &change, nil
	}}
}

func (j *job) setMarker(stage, text string) modules.Module {
	return modules.File{Path: j.markerPath(stage), Content: text, Attributes: modules.Root(0o600), IsMarker: true}
}

func removeMarker(path string) modules.Module {
	return modules.File{Path: path, Absent: true, IsMarker: true}
}

func (j *job) writeMarker(ctx context.Context, h modules.Host, stage, text string) error {
	return h.WriteFile(ctx, modules.Content{Path: j.markerPath(stage), Data: []byte(text),
		Attributes: modules.Root(0o600)})
}

// copyBackup restores the files. It joins a copy that runs, and resumes one that was interrupted.
func (j *job) copyBackup(ctx context.Context) error {
	s := j.newCopy()
	start := modules.Always("copy of the backup in "+j.restoredDir(), j.describeCopy(s))
	if isRunning, err := j.beginStage(ctx, s, start); !isRunning {
		return err
	}
	return s.Follow(ctx, j.Target)
}

func (j *job) newCopy() *stage {
	return j.newStage(jobs.Job{
		Unit: restorekit.CopyUnit, Name: "the backup is copied", What: "the copy of the backup",
		Gauge: restorekit.NewGauge(j.server.Bin, j.restoredDir()).ReadCopy,
	}, "copied", j.explainCopy)
}

func (j *job) describeCopy(s *stage) modules.Change {
	return modules.Change{
		Label: modules.VerbStart.Of(fmt.Sprintf("copying the backup %s (%s) to %s", j.from.Label,
			repo.Size(j.from.Info.Size), j.restoredDir())),
		Summary: repo.Size(j.from.Info.Size) + " of " + j.from.Label, Deadline: gauge.Deadline,
		Apply: func(ctx context.Context, h modules.Host) error { return j.launchCopy(ctx, h, s) },
	}
}

// chooseProcesses leaves half of the cores to a server that has clients. The empty cluster that waits for a disaster
// recovery or for its first clone has none.
func (j *job) chooseProcesses(ctx context.Context, r modules.Reader) int {
	count := parallelism.ForIdleHost(j.Facts.CPUs)
	if isRunning, _ := isServerRunning(ctx, r, j.server.Data); isRunning && !j.isOtherCluster && !j.isFirstClone {
		count = parallelism.ForServingHost(j.Facts.CPUs)
	}
	if j.source != "" {
		return min(max(count, clonesource.MinProcesses), clonesource.MaxProcesses)
	}
	return options.ChooseRestoreProcesses(j.View, count)
}

func (j *job) launchCopy(ctx context.Context, h modules.Host, s *stage) error {
	checksumOptions, err := options.AllowDamage(ctx, h, j.from)
	if err != nil {
		return err
	}
	if err := j.resetCopy(ctx, h); err != nil {
		return err
	}
	mappings, err := j.mapExternalDirs(ctx, h)
	if err != nil {
		return err
	}
	size := restorekit.Extent{To: j.from.Info.Size}
	if resumes, _ := hasEntries(ctx, h, j.restoredDir()); !resumes {
		size.Began = time.Now()
	}
	if err := j.writeExtent(ctx, h, size); err != nil {
		return err
	}
	args := append([]string{
		"--pg1-path=" + j.restoredDir(), "--delta", fmt.Sprint("--process-max=", j.chooseProcesses(ctx, h)),
		"--log-level-console=error", "--recovery-option=restore_command=" + j.restoreCommand(),
	}, slices.Concat(j.target.restoreOptions(j.from, "shutdown"), checksumOptions, mappings)...)
	return j.startStage(ctx, h, s, j.from.Label, j.repoClient().Command(0, "restore", args...).Argv)
}

func (j *job) explainCopy(err error) error {
	if isDiskFull(err) {
		return j.explainFullDisk(err)
	}
	if j.source != "" {
		return modules.Hint(repo.Explain(err), "the cluster has not been touched; to resume the copy, run this again")
	}
	return modules.Hint(repo.Explain(err), "the cluster has not been touched; if the repository failed, run this again "+
		"when it is back, which resumes the copy; "+abandonAdvice)
}

// resetCopy stops and removes what an earlier run has left, except for the files that pgBackRest can reuse.
func (j *job) resetCopy(ctx context.Context, h modules.Host) error {
	if err := j.stopUnits(ctx, h); err != nil { // left by a restore that was abandoned halfway
		return err
	}
	if err := refuseRunningServer(ctx, h, j.restoredDir()); err != nil {
		return err
	}
	// Markers from an earlier copy would make this one look finished. A killed server leaves its PID file behind.
	for _, file := range []string{
		j.markerPath("replayed"), j.markerPath(promotingMarker), j.markerPath("promoted"),
		j.markerPath(caughtUpMarker), j.markerPath(verifiedMarker), j.restoredDir() + "/postmaster.pid",
	} {
		if err := h.Remove(ctx, file); err != nil {
			return err
		}
	}
	// pgBackRest does not resume a copy that was stopped before it had written one of these files.
	names, _ := h.ReadDir(ctx, j.restoredDir()) // there may be no directory
	if len(names) > 0 && !slices.Contains(names, "PG_VERSION") && !slices.Contains(names, "backup.manifest") {
		if err := removeAll(ctx, h, j.restoredDir()); err != nil {
			return err
		}
	}
	return h.MakeDir(ctx, j.restoredDir(), dataDirAttributes())
}

// repoList formats the repository numbers as an argument for pgrun's get-wal command, which fetches archived WAL.
func (j *job) repoList() string {
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(j.archives), " ", ","), "[]")
}

// markerPath returns the file, next to the restored data, that marks a stage as done.
func (j *job) markerPath(stage string) string { return j.restoredDir() + "." + stage }
