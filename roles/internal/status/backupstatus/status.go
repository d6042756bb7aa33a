// Package backupstatus reports the health of a host's backups and WAL archive.
package backupstatus

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/service"
	"github.com/pgrun/pgrun/runner"
)

// Host describes a host's part in the backups.
type Host struct {
	Served       bool         // whether other hosts connect to pgBackRest here
	Repositories []Repository // all repositories of the cluster
	Filled       []Repository // the repositories that this host backs up to
	Calendars    []string     // the backup schedules
	Timers       []string     // the timers that must be active
	Units        []Unit       // the units that take the backups
	Trial        string       // the base name of the restore test's units, or "" if it is not scheduled
	TestUnit     string       // the service of restore tests, scheduled or not
	TestDir      string       // their directory
	Report       string       // the report file of the last restore test
	Dropped      string       // the file that records dropped WAL
	Locks        string       // pgBackRest's lock-path
	User         string       // who runs pgBackRest
	StanzaDirs   []string     // the cluster's directories in this host's repository
	Copy         Copy
}

// Repository is a location for backups.
type Repository struct {
	Number int
	Name   string // its backup host, "s3" or "folder"
	Title  string
	Host   string // its backup host, or ""
	Dir    string // its directory on the hosts that back up to it, or "" for S3
	// RefuseGone is called for an empty repository. It fails if the repository was initialized earlier.
	RefuseGone func(context.Context, *runner.Observer) error
}

func (p Repository) String() string { return p.Title }

// Unit is the systemd unit for one backup type.
type Unit struct{ Kind, Name string }

type query[T any] = func(context.Context, *runner.Observer) (T, error)

// Show runs all queries concurrently and lists the results in a fixed order. The queries share one response from each
// repository, since a repository may be slow or down.
func (h Host) Show(ctx context.Context, o *runner.Observer, s service.Service) (runner.Status, error) {
	all := &queryGroup{Observer: *o}
	all.Reader = repo.Once(o.Reader)
	defer all.Wait()
	ctx, cancel := context.WithCancel(ctx) // if the service is down, some results are not needed
	defer cancel()
	health := startQuery(ctx, all, func(ctx context.Context, o *runner.Observer) (bool, error) {
		return true,
			h.Well(ctx, o)
	})
	s.Fault.Layer = runner.LayerArchive
	s.Facts = startQuery(ctx, all, h.backupFacts)
	s.Well = func(ctx context.Context, o *runner.Observer) error {
		_, err := health(ctx, o)
		return err
	}
	return mergeChecks(ctx, o, []check{
		{answer: startQuery(ctx, all, h.findStopFiles)},
		{answer: startQuery(ctx, all, h.findFilesOfRoot)},
		{answer: startQuery(ctx, all, h.serviceQuery(s))},
		{answer: startQuery(ctx, all, h.checkSchedule), needsService: true},
		{answer: startQuery(ctx, all, restoreLeftovers)},
		{answer: startQuery(ctx, all, h.showProgress)},
		{answer: startQuery(ctx, all, h.readArchiver)},
		{answer: startQuery(ctx, all, h.Copy.readStatus)},
		{answer: startQuery(ctx, all, h.checkRestoreTest), minor: true},
		{answer: startQuery(ctx, all, h.noteUntestedBackups)},
		{answer: startQuery(ctx, all, h.droppedWAL)},
		{answer: startQuery(ctx, all, h.checkReach), needsService: true},
		{answer: startQuery(ctx, all, h.checkTimelines), minor: true},
	})
}

// check is one query of the status.
type check struct {
	answer       query[runner.Status]
	minor        bool // hide its faults and error if an earlier check failed, which may be the cause
	needsService bool // hide them if the service is down: their advice would fail
}

func mergeChecks(ctx context.Context, o *runner.Observer, checks []check) (status runner.Status, failed error) {
	for _, check := range checks {
		result, err := check.answer(ctx, o)
		status.Facts, status.Records = append(status.Facts, result.Facts...), append(status.Records, result.Records...)
		status.Notes = append(status.Notes, result.Notes...)
		// Report only the cause: advice for other faults could destroy the only copy of the data.
		if check.minor && slices.ContainsFunc(result.Findings, isCause) {
			status.Findings = nil
			status.AddFindings(result.Findings...)
			return status, nil
		}
		if check.minor && failed != nil || check.needsService && slices.ContainsFunc(status.Findings, isServiceDown) {
			continue
		}
		status.AddFindings(runner.AllFindings(result, nil)...)
		failed = cmp.Or(failed, runner.Finding{Code: fault.CheckFailed, Layer: runner.LayerArchive}.Wrap(err))
	}
	return status, failed
}

func isServiceDown(f runner.Finding) bool {
	return f.Kind == runner.FaultDown || f.Kind == runner.FaultNotInstalled
}

// queryGroup tracks the concurrent queries of one status.
type queryGroup struct {
	runner.Observer
	sync.WaitGroup
}

// startQuery starts a query in the background and returns a function that waits for its result.
func startQuery[T any](ctx context.Context, all *queryGroup, run query[T]) query[T] {
	answer := sync.OnceValues(func() (T, error) { return run(ctx, &all.Observer) })
	all.Go(func() { _, _ = answer() })
	return func(context.Context, *runner.Observer) (T, error) { return answer() }
}

// serviceQuery returns the query for the status of pgBackRest's service. The service exists only if other hosts connect
// to this host.
func (h Host) serviceQuery(s service.Service) query[runner.Status] {
	if h.Served {
		return func(ctx context.Context, o *runner.Observer) (runner.Status, error) {
			status, err := s.Status(ctx, o)
			for i, f := range status.Findings { // a backup host's server receives the WAL
				if f.Kind == runner.FaultDown && o.Host.In(runner.Backups) {
					status.Findings[i].Broken, status.Findings[i].Stops = true, runner.Restore
					status.Findings[i].Harm = harmNoArchiving
				}
			}
			return status, err
		}
	}
	return func(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
		version, err := apt.InstalledVersion(ctx, o, "pgbackrest")
		if err != nil {
			return status, err
		}
		if version == "" {
			f := runner.Finding{Code: fault.NotInstalled, Layer: runner.LayerArchive, Kind: runner.FaultNotInstalled}
			status.AddFindings(f.Cure("pgBackRest is not installed", advice.Run("site.yml")))
			return status, nil
		}
		if status.Facts, err = s.Facts(ctx, o); err != nil {
			return status, err
		}
		status.Add(runner.FactVersion, versions.Upstream(version))
		return status, s.Well(ctx, o)
	}
}

// restoreLeftovers reports a running restore, and directories that restores have left behind.
func restoreLeftovers(ctx context.Context, o *runner.Observer) (status runner.Status, err error) {
	if o.Host.In("postgres") {
		var leftovers []runner.Finding
		leftovers, err = restorekit.FindLeftovers(ctx, o)
		status.AddFindings(leftovers...)
		restorekit.AddProgress(ctx, o, &status)
	}
	return status, err
}

// backupFault classifies a backup that is late or has failed. Any member may be the cause.
func backupFault(v *runner.View, code fault.Code, object string) runner.Finding {
	hosts := runner.Names(v.Group("postgres"))
	if !v.Host.In("postgres") {
		hosts = append(hosts, v.Host.Name)
	}
	return runner.Finding{Code: code, Object: object, Layer: runner.LayerArchive, Hosts: hosts}
}

func formatMinute(t time.Time) string { return t.UTC().Format("2006-01-02 15:04Z") }

func isCause(f runner.Finding) bool { return f.Kind == runner.FaultCause }
