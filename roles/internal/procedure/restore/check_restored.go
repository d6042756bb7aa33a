package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
)

// One host inspects the restored data and publishes its findings through etcd. Each member then checks twice that it
// can serve that data: while the cluster is still up, and again just before the data is replaced.

// checkResult lists what the restored data needs and what is wrong with it.
type checkResult struct {
	Began  time.Time     `json:"began"` // the plan's start time
	Needs  census.Census `json:"needs"` // only entries that name files, deduplicated, because etcd values must be small
	Faults []string      `json:"faults"`

	Format release.Format `json:"format"`
}

func checkResultKey(v *runner.View) []byte {
	return []byte("/pgrun/" + v.Cluster + "/restore-inspection")
}

func (j *job) publishCheckResult(ctx context.Context, h modules.Host, c *census.Census, faults []string) error {
	result := checkResult{Began: j.plan.Began, Needs: needsOf(c), Faults: faults}
	return restorestate.PutJSON(ctx, h, j.View, checkResultKey(j.View), result)
}

func needsOf(c *census.Census) census.Census {
	needs := census.Census{Settings: c.Settings}
	extensions, libraries, dictionaries := map[census.Extension]bool{}, map[string]bool{}, map[census.Dictionary]bool{}
	for _, d := range c.Databases {
		first := census.Database{Name: d.Name}
		first.Extensions, first.Libraries = filterUnseen(d.Extensions, extensions), filterUnseen(d.Libraries, libraries)
		first.Dictionaries = filterUnseen(d.Dictionaries, dictionaries)
		if len(first.Extensions)+len(first.Libraries)+len(first.Dictionaries) > 0 {
			needs.Databases = append(needs.Databases, first)
		}
	}
	return needs
}

// filterUnseen returns the entries that are not in seen, and adds them to it.
func filterUnseen[T comparable](list []T, seen map[T]bool) (fresh []T) {
	for _, entry := range list {
		if !seen[entry] {
			seen[entry], fresh = true, append(fresh, entry)
		}
	}
	return fresh
}

// checkRestoredData queries the isolated server that runs on the restored data. It returns a summary of the databases'
// contents and the faults that it found.
func (j *job) checkRestoredData(ctx context.Context, h modules.Host) (restored *census.Census, faults []string,
	err error) {
	excuse := func(database string, failure *modules.ExitError) bool {
		if database == "postgres" {
			return false
		}
		if reason := strings.TrimSpace(failure.Stderr); strings.Contains(reason, "setlocale") {
			j.Warn("cannot check the files that the database %s needs: its locale has not been generated yet", database)
		} else {
			faults = append(faults, fmt.Sprintf("the database %s cannot be read: %s", database, reason))
		}
		return true
	}
	restored, err = census.TakeExcusing(ctx, h, j.serverIn(j.restoredDir()), excuse)
	if err != nil {
		return nil, nil, err
	}
	if err := j.warnOfUnlogged(ctx, h, restored); err != nil {
		return nil, nil, err
	}
	dropped, err := j.findHalfDropped(ctx, h, restored)
	return restored, append(faults, dropped...), err
}

const readLostTablespaces = `SELECT coalesce(pg_catalog.json_agg(spcname), '[]') FROM pg_catalog.pg_tablespace
WHERE oid OPERATOR(pg_catalog.>=) 16384
  AND (pg_catalog.pg_stat_file(pg_catalog.concat('pg_tblspc/', oid), true)).isdir IS NULL;
`

// findHalfDropped reports objects that were being dropped at the recovery target. Such an object does not count as a
// fault of the restore if it is also half-dropped in the current data, or if the target is the end of the archive.
func (j *job) findHalfDropped(ctx context.Context, h modules.Host, restored *census.Census) (faults []string,
	err error) {
	if j.target.kind == "default" {
		return nil, nil
	}
	present, err := census.Load(ctx, h, j.currentCensusPath())
	if err != nil {
		return nil, err
	}
	const advice = "was being dropped at the target. Restore to a point before the DROP command started"
	for _, name := range restored.InvalidDatabases() {
		if present == nil || !slices.Contains(present.InvalidDatabases(), name) {
			faults = append(faults, fmt.Sprintf("the database %s is invalid, since it %s", name, advice))
		}
	}
	if len(restored.Tablespaces) == 0 {
		return faults, nil
	}
	var lost []string
	if err := j.serverIn(j.restoredDir()).Query(ctx, h, "postgres", readLostTablespaces, nil, &lost); err != nil {
		return nil, err
	}
	for _, name := range lost {
		faults = append(faults, fmt.Sprintf("the tablespace %s has no directory, since it %s", name, advice))
	}
	return faults, nil
}

// previewStep looks for faults in the restored data while the cluster is still up. To query the data, it starts a
// server with recovery paused.
func (j *job) previewStep() modules.Module {
	// A failure to inspect the data is only a warning, because the data is inspected again at the end of the recovery.
	apply := func(ctx context.Context, h modules.Host) error {
		if err := j.checkPausedData(ctx, h); err != nil {
			j.Warn("the restored data can be checked only after the members have stopped: %v", err)
		}
		if err := j.stopUnits(ctx, h); err != nil {
			return err
		}
		signal, err := modules.Lookup(ctx, h, j.restoredDir()+"/recovery.signal")
		if err != nil {
			return err
		}
		if signal != nil {
			return nil
		}
		// The server started a new timeline instead of pausing, which PostgreSQL does if it cannot accept queries yet. This
		// run can continue with that timeline. A later run must copy the backup again, because the cluster may have used the
		// timeline's number by then.
		return h.Remove(ctx, j.markerPath("copied"))
	}
	return j.unlessMarked("promoted", "census of the restored data", modules.Change{
		Label:   modules.Verb("inspect").Of("the restored data while the cluster is still up"),
		Summary: "while the cluster is still up", Deadline: gauge.Deadline, Apply: apply,
	})
}

const readPauseState = `SELECT pg_catalog.to_json(CASE WHEN pg_catalog.pg_is_in_recovery()
  THEN pg_catalog.pg_get_wal_replay_pause_state() OPERATOR(pg_catalog.=) 'paused' ELSE true END);
`

// Gauge: the replay since the last restartpoint.
func (j *job) checkPausedData(ctx context.Context, h modules.Host) error {
	control, err := j.readControlData(ctx, h, j.restoredDir())
	if err != nil {
		return err
	}
	settings := inert.ForHotStandby(j.server.Major).With(inert.Settings{
		"recovery_target_action": "pause", "restore_command": j.restoreCommand(),
	})
	for name, value := range control.Settings { // a hot standby needs limits at least as high as its primary's
		settings[name] = strconv.Itoa(value)
	}
	if err := j.startIsolated(ctx, h, j.restoredDir(), settings); err != nil {
		return err
	}
	paused := func(ctx context.Context, r modules.Reader) (string, error) {
		var paused bool
		if err := j.serverIn(j.restoredDir()).Query(ctx, r, "postgres", readPauseState, nil, &paused); err != nil {
			return "", modules.Hopeless(err) // the unit counts as started only once the server accepts connections
		}
		if !paused {
			return "it is replaying WAL", nil
		}
		return "", nil
	}
	until := modules.Until{Name: "the recovery has paused", Met: paused, Deadline: gauge.Standstill,
		Every: 200 * time.Millisecond, Failed: restorekit.NewGauge(j.server.Bin, j.restoredDir()).ReportReplay}
	if err := modules.Wait(ctx, h, until); err != nil {
		return err
	}
	restored, faults, err := j.checkRestoredData(ctx, h)
	if err != nil {
		return err
	}
	j.announceStale(ctx, h)
	return j.publishCheckResult(ctx, h, restored, faults)
}

// CheckRestored refuses restored data that has a fault, or that needs a file which this member lacks.
func CheckRestored(ctx context.Context, t *runner.Target) error {
	j, err := loadJob(ctx, t)
	if err != nil {
		return err
	}
	if j.plan == nil || j.plan.Replaced {
		return nil
	}
	return j.refuseRisks(ctx)
}

// olderVersionAdvice is for an extension whose library has its version in its name, on hosts newer than the backup.
const olderVersionAdvice = "if only an older version of a package has the library, install that version from " +
	"https://apt-archive.postgresql.org (docs/maintenance.md#older-versions)"

// refuseRisks runs all checks that stand between the restored data and service, before it offers an override.
func (j *job) refuseRisks(ctx context.Context) error {
	var risks override.Risks
	if err := j.recheckOtherCluster(ctx, &risks); err != nil {
		return err
	}
	missing, faults, err := j.findFaults(ctx)
	if err != nil {
		return err
	}
	for _, advice := range missing {
		need, _, _ := strings.Cut(advice, ": ") // drop the advice to run site.yml, which is blocked during a restore
		risks.Add(j.Observer, ignoreOption(restorekit.DataFaults), j.missingFileRisk(need).
			Next("copy those files to every member, or install their packages with apt-get; then run this again").
			Next(olderVersionAdvice).Next(abandonAdvice))
	}
	for _, fault := range faults {
		risk := faultRisk(fault)
		if strings.Contains(fault, "$libdir/") { // TimescaleDB loads its library for any query, also that of the census
			risk = risk.Next(olderVersionAdvice)
		}
		risks.Add(j.Observer, ignoreOption(restorekit.DataFaults), risk.Next(abandonAdvice))
	}
	return risks.Settle(j.Target)
}

// findFaults returns the files that this member lacks, and on the restoring host also the faults of the data itself.
func (j *job) findFaults(ctx context.Context) (missing, faults []string, err error) {
	kv, exists, err := api.Of(j.View, j.Get).Get(ctx, checkResultKey(j.View))
	if err != nil {
		return nil, nil, err
	}
	if !exists { // an earlier pgrun release may have finished the recovery
		return nil, nil, nil
	}
	var found checkResult
	if err := json.Unmarshal(kv.Value, &found); err != nil {
		return nil, nil, fmt.Errorf("cannot parse the key %s in etcd: %w", kv.Key, err)
	}
	if !found.Began.Equal(j.plan.Began) {
		return nil, nil, nil
	}
	if j.plan.Host == j.Host.Name {
		faults = found.Faults
	}
	missing, err = found.Needs.MissingFiles(ctx, j, j.server.Major)
	return missing, faults, err
}

func (j *job) missingFileRisk(need string) *advice.Problem {
	return runner.Refusing("the restored data would not work on %s", j.Host.Name).
		Because("%s. Whatever uses that file would fail there", need)
}

func faultRisk(fault string) *advice.Problem {
	return runner.Refusing("the restored data has a fault").
		Because("%s. If the restored data replaced the current data, clients would lose these objects", fault)
}
