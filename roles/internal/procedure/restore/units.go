package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	jobs "github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/journald"
)

const (
	pendingSuffix = "-pending" // of a marker while its unit runs
	joinAdvice    = "run the same command again to follow it; " +
		"or, to stop it and delete its data, run `pgrun restore-undo.yml`"
)

// stage is the copy or a replay.
type stage struct {
	jobs.Job
	marker string
}

// newStage returns a stage whose unit creates a marker. explain adds advice to the failure of the unit's program.
func (j *job) newStage(work jobs.Job, marker string, explain func(error) error) *stage {
	s := &stage{Job: work, marker: marker}
	if j.source == "" {
		s.Advice = advice.Format(joinAdvice)
	}
	s.Outcome = func(ctx context.Context, r modules.Reader, end jobs.End) error {
		isDone, err := j.hasMarker(ctx, r, marker)
		if err != nil {
			return err
		}
		if isDone {
			return nil
		}
		if err := modules.Pause(ctx, time.Second); err != nil { // journald may not have the last lines yet
			return err
		}
		if failure := parseFailure(s.Unit, journald.Read(ctx, r, s.Unit, end.Began)); failure != nil {
			return explain(j.addRepositoryFailure(ctx, r, failure))
		}
		return modules.Hint(errors.New(s.What+" was stopped or killed before it had finished"),
			"the cluster has not been touched; run this again to resume it")
	}
	return s
}

// addRepositoryFailure names a repository that has gone away, of which pgBackRest reports only a broken protocol.
func (j *job) addRepositoryFailure(ctx context.Context, r modules.Reader, failure error) error {
	if isDiskFull(failure) || restorekit.IsTargetUnreached(failure) {
		return failure
	}
	has, err := repo.Read(ctx, r, j.repoClient())
	if cause := cmp.Or(err, has.Failure()); cause != nil {
		return fmt.Errorf("%s; %w", cause.Error(), failure)
	}
	return failure
}

var exitLine = regexp.MustCompile(`Main process exited, code=exited, status=(\d+)`)

// parseFailure returns how a unit's program failed, or nil if something else has ended it.
func parseFailure(unit string, log []string) error {
	const terminated = 63 // pgBackRest's code after a signal
	at := slices.IndexFunc(log, exitLine.MatchString)
	if at < 0 || slices.ContainsFunc(log, func(line string) bool { return strings.HasPrefix(line, "Stopped ") }) {
		return nil
	}
	code, _ := strconv.Atoi(exitLine.FindStringSubmatch(log[at])[1]) // the pattern has checked it
	if code == terminated {
		return nil
	}
	output := slices.DeleteFunc(log, func(line string) bool { return strings.Contains(line, unit) }) // systemd's
	return &modules.ExitError{Argv: []string{unit}, Code: code, Stderr: quote.LastLines(strings.Join(output, "\n"), 20)}
}

var routineLine = regexp.MustCompile(`(?m)^.*\b(LOG|HINT|CONTEXT):  .*\n?`)

// dropRoutineLines shortens the failure of a server that has logged an error, so that it fits a warning.
func dropRoutineLines(err error) error {
	if exit, hasExited := errors.AsType[*modules.ExitError](err); hasExited {
		exit.Stderr = cmp.Or(strings.TrimSpace(routineLine.ReplaceAllString(exit.Stderr, "")), exit.Stderr)
	}
	return err
}

// startStage starts a stage's unit. result goes into its marker; args are systemd-run's options and the command.
func (j *job) startStage(ctx context.Context, h modules.Host, s *stage, result string, args []string) error {
	if err := j.writeMarker(ctx, h, s.marker+pendingSuffix, result); err != nil {
		return err
	}
	done := j.markerPath(s.marker)
	s.Command = []string{
		"systemd-run", "--no-block", "--quiet", "--collect", "--unit=" + s.Unit, "--description=" + s.What,
		"--uid=" + pgusers.Superuser, "--gid=" + pgusers.Superuser, "--setenv=LANG=C.UTF-8", "--property=Type=oneshot",
		"--property=KillSignal=SIGINT", "--property=LogRateLimitIntervalSec=0",
		fmt.Sprintf("--property=ExecStartPost=+/bin/mv --no-target-directory %q %q", done+pendingSuffix, done),
	}
	for _, variable := range j.repoClient().Env() {
		s.Command = append(s.Command, "--setenv="+variable)
	}
	for _, arg := range args {
		if !strings.HasPrefix(arg, "--property=") {
			arg = strings.ReplaceAll(arg, "$", "$$") // systemd expands variables
		}
		s.Command = append(s.Command, arg)
	}
	return s.Start(ctx, h)
}

// beginStage starts a stage with the given steps, unless it runs or is done.
func (j *job) beginStage(ctx context.Context, s *stage, start ...modules.Module) (isRunning bool, _ error) {
	isRunning, err := s.IsRunning(ctx, j) // before the marker, which appears while it runs
	if err != nil {
		return false, err
	}
	if isRunning {
		return true, nil
	}
	isDone, err := j.hasMarker(ctx, j, s.marker)
	if err != nil {
		return false, err
	}
	if isDone {
		return false, nil
	}
	err = j.Ensure(ctx, start...)
	return err == nil, err
}

// attempt returns the failure of a step that the restore can do without. The run shows that step as skipped.
func (j *job) attempt(ctx context.Context, step modules.Module) (failure error) {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		var change *modules.Change
		if change, failure = step.Check(ctx, r); change == nil {
			return nil, nil
		}
		tolerant := *change
		tolerant.Apply = func(applying context.Context, h modules.Host) error {
			if failure = change.Apply(applying, h); failure == nil {
				return nil
			}
			if errors.Is(applying.Err(), context.Canceled) {
				return failure
			}
			return &modules.LeftError{Why: "it has failed"}
		}
		return &tolerant, nil
	}
	if err := j.Ensure(ctx, modules.Func{Name: step.String(), Find: find}); err != nil {
		return err
	}
	return failure
}

// buildSettings adds to an inert server's settings those for running alongside the live server, with a socket in its
// data directory. They override the restored configuration, which was written for the server that was backed up.
func (j *job) buildSettings(ctx context.Context, r modules.Reader, data string, base inert.Settings,
) (inert.Settings, error) {
	readFile := func(path string) ([]byte, error) { return r.ReadFile(ctx, path, 0) }
	settings := base.With(inert.Settings{
		"port": fmt.Sprint(j.server.Port), "unix_socket_directories": data, "ssl": "off",
		"max_wal_size":   "1GB", // the leader needs the disk space
		"shared_buffers": inert.SizeBuffers(j.Facts.Memory, readFile), "huge_pages": "off",
		// pgrun reads this server's log.
		"logging_collector": "off", "log_destination": "stderr", "log_error_verbosity": "default",
		"update_process_title": "on", // and the segment that it replays
	}).With(j.overrides)
	// The restored postgresql.conf names these files in the old data, which may be lost.
	for setting, file := range map[string]string{"hba_file": "/pg_hba.conf", "ident_file": "/pg_ident.conf"} {
		old, err := modules.Lookup(ctx, r, j.server.Data+file)
		if err != nil {
			return nil, err
		}
		if old == nil {
			settings[setting] = data + file
		}
	}
	if data != j.restoredDir() {
		return settings, nil
	}
	return settings, j.preferFetchedWAL(ctx, r, settings)
}

var restoreCommandLine = regexp.MustCompile(`(?m)^restore_command = '([^'\\\n]+)'$`)

// preferFetchedWAL makes a server read the segments that the replay to the target has left in pg_wal, which it does if
// restore_command fails. That is safe only with a target, since PostgreSQL then refuses to end anywhere else.
func (j *job) preferFetchedWAL(ctx context.Context, r modules.Reader, settings inert.Settings) error {
	if hasReplayed, err := j.hasMarker(ctx, r, "replayed"); !hasReplayed || j.target.kind == "default" {
		return err
	}
	text, err := modules.ReadText(ctx, r, j.restoredDir()+autoConf)
	command := settings["restore_command"]
	if found := restoreCommandLine.FindStringSubmatch(text); found != nil {
		command = cmp.Or(command, found[1])
	}
	if command != "" {
		settings["restore_command"] = "case %f in *.history) ;; *) test ! -f pg_wal/%f || exit 1;; esac; " + command
	}
	return err
}

// hasMarker reports whether any of the markers exists.
func (j *job) hasMarker(ctx context.Context, r modules.Reader, stages ...string) (bool, error) {
	for _, name := range stages {
		marker, err := modules.Lookup(ctx, r, j.markerPath(name))
		if err != nil {
			return false, err
		}
		if marker != nil {
			return true, nil
		}
	}
	return false, nil
}

func (j *job) stopUnitsStep() modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		unit, err := restorekit.FindRunningUnit(ctx, r)
		if unit == nil {
			return nil, err
		}
		return &modules.Change{
			Label:   modules.VerbStop.Of(unit.Name),
			Summary: unit.Name + " stops", Deadline: gauge.Deadline, Apply: j.stopUnits,
		}, nil
	}
	return modules.Func{Name: "work on the restored data", Find: find}
}

// stopUnits ends all work on the restored data.
func (j *job) stopUnits(ctx context.Context, h modules.Host) error {
	// systemd kills these units if they take long, which loses no work.
	for _, name := range []string{restorekit.CopyUnit, restorekit.ReplayUnit} {
		if err := jobs.Stop(ctx, h, name); err != nil {
			return err
		}
	}
	return j.stopRecoveryUnit(ctx, h, j.restoredDir())
}

func (j *job) stopRecoveryUnit(ctx context.Context, h modules.Host, data string) error {
	return j.watchServer(ctx, h, data,
		func(ctx context.Context) error { return jobs.Stop(ctx, h, restorekit.RecoveryUnit) })
}

// discardCopy makes the next copy start from the backup again.
func (j *job) discardCopy(ctx context.Context) error {
	return j.Ensure(ctx, j.stopUnitsStep(), removeMarker(j.markerPath("copied")))
}

// mayBePromoted reports whether the restored data has, or is about to get, a timeline of its own.
func (j *job) mayBePromoted(ctx context.Context) (bool, error) {
	return j.hasMarker(ctx, j, promotingMarker, "promoted")
}
