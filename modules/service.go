package modules

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/gauge"
)

// Service is a systemd unit.
type Service struct {
	Name     string
	Stopped  bool // must not run (default: must run)
	Disabled bool // must not start at boot (default: must)
	Masked   bool // must not run, and nothing may start it
	// Reload and Restart list the files whose changes require a reload or a restart of the unit. A directory stands for
	// the files in it. Service performs reloads automatically, but restarts only if RestartAtOnce is set. Units that
	// others depend on are restarted by an action instead, one host at a time.
	Reload        []string
	Restart       []string
	RestartAtOnce bool
	Starts        string        // the unit that a timer starts; changes to its files also need a daemon-reload
	Deadline      time.Duration // for the start to finish; 0 is 90 s
	NoBlock       bool          // do not wait for the start, which may need a quorum
	// Foreign is called for each drop-in that does not come from the package and is not listed in Restart. This check runs
	// only if Restart lists one of pgrun's own drop-ins. Target.Ensure sets this field.
	Foreign func(dropIn string)
	// Supervise, if set, is called for each "start", "restart" and "reload", and calls job to perform it. The unit's
	// files count as loaded only if Supervise returns nil.
	Supervise func(ctx context.Context, h Host, verb string, job func() error) error
}

const (
	serviceDeadline = 90 * time.Second
	// superviseDeadline leaves Supervise the time to wait for another host, and for a rollback.
	superviseDeadline = 15 * time.Minute
)

func (m Service) String() string { return "service " + m.Name }

// unitJob is one systemd job of a service's change.
type unitJob struct {
	verb, why string
	stale     []string // the changed files that a reload or restart is for
}

// Check compares the unit's state with the wanted state. It also uses digests to detect files that have changed since
// the unit started.
func (m Service) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := checkUnitName(m.Name); err != nil {
		return nil, err
	}
	unit, err := r.Unit(ctx, m.Name)
	if err != nil {
		return nil, err
	}
	if m.Starts != "" {
		started, err := r.Unit(ctx, m.Starts)
		if err != nil {
			return nil, err
		}
		timer := *unit
		timer.NeedsReload = unit.NeedsReload || started.NeedsReload
		unit = &timer
	}
	m.reportForeignDropIns(unit)
	jobs, err := m.planJobs(ctx, r, unit)
	if err != nil || len(jobs) == 0 {
		return nil, err
	}
	reasons := make([]string, len(jobs))
	for i, s := range jobs {
		reasons[i] = s.why
	}
	deadline := m.jobTimeout() + 30*time.Second // let the job time out first: its error message is better
	if m.Supervise != nil {
		deadline += superviseDeadline
	}
	return &Change{
		Summary:  strings.Join(slices.Compact(reasons), ", "),
		Label:    m.labelJobs(jobs),
		Deadline: deadline,
		Brings:   slices.ContainsFunc(jobs, func(s unitJob) bool { return strings.HasPrefix(s.verb, "start") }),
		Apply:    func(ctx context.Context, h Host) error { return m.runJobs(ctx, h, jobs) },
	}, nil
}

// labelJobs says what the jobs do to the unit. A daemon-reload is named only if it is the only job.
func (m Service) labelJobs(jobs []unitJob) Label {
	var verbs []string
	for _, job := range jobs {
		if job.verb != "daemon-reload" {
			verbs = append(verbs, strings.TrimSuffix(job.verb, "-no-block"))
		}
	}
	if len(verbs) == 0 {
		return VerbReload.Of("the unit files of " + linux.UnitName(m.Name))
	}
	return Verb(strings.Join(verbs, " and ")).Of(linux.UnitName(m.Name)).Because(describeStale(jobs[len(jobs)-1].stale))
}

func describeStale(paths []string) string {
	names := make([]string, len(paths))
	for i, name := range paths {
		names[i] = path.Base(name)
	}
	switch len(names) {
	case 0:
		return ""
	case 1:
		return names[0] + " has changed"
	}
	return strings.Join(names, ", ") + " have changed"
}

// checkUnitName rejects names that systemd would misinterpret.
func checkUnitName(name string) error {
	if name == "" || strings.HasPrefix(name, "-") || strings.ContainsAny(name, "/ \t\n'\"$`*?[]{}()<>|&;") {
		return fmt.Errorf("%q is not a valid unit name", name)
	}
	return nil
}

func (m Service) jobTimeout() time.Duration { return cmp.Or(max(m.Deadline, 0), serviceDeadline) }

// planJobs returns the jobs that bring the unit to the wanted state, in order.
func (m Service) planJobs(ctx context.Context, r Reader, unit *Unit) ([]unitJob, error) {
	if unit.LoadState == "not-found" && m.Stopped && m.Disabled {
		return nil, nil // a missing unit neither runs nor starts
	}
	if m.Masked {
		return maskJobs(unit), nil
	}
	jobs := append(loadJobs(unit), m.bootJobs(unit)...)
	if m.Stopped {
		if unit.Running() {
			jobs = append(jobs, unitJob{verb: "stop", why: "it runs"})
		}
		return jobs, nil
	}
	if !m.isUp(unit) {
		return append(jobs, unitJob{verb: m.noBlock("start"), why: "it is " + unit.ActiveState}), nil
	}
	changed, err := m.staleFileJobs(ctx, r, unit)
	return append(jobs, changed...), err
}

func maskJobs(unit *Unit) []unitJob {
	var jobs []unitJob
	if unit.Running() {
		jobs = append(jobs, unitJob{verb: "stop", why: "it runs"})
	}
	if unit.UnitFileState != "masked" && unit.LoadState != "masked" {
		jobs = append(jobs, unitJob{verb: "mask", why: "not masked"})
	}
	return jobs
}

// loadJobs returns the jobs that make systemd read the unit's files.
func loadJobs(unit *Unit) []unitJob {
	var jobs []unitJob
	if unit.LoadState == "masked" || unit.UnitFileState == "masked" {
		jobs = append(jobs, unitJob{verb: "unmask", why: "masked"})
	}
	if unit.LoadState == "not-found" {
		return append(jobs, unitJob{verb: "daemon-reload", why: "not known to systemd"})
	}
	if unit.NeedsReload {
		jobs = append(jobs, unitJob{verb: "daemon-reload", why: "its unit files changed"})
	}
	return jobs
}

// bootJobs returns the job that enables or disables the unit, if one is needed.
func (m Service) bootJobs(unit *Unit) []unitJob {
	// A unit without an [Install] section (static, generated, indirect) cannot be enabled or disabled. A masked unit
	// always gets a job, because systemd does not report whether it is enabled.
	switch state := unit.UnitFileState; {
	case m.Disabled && (state == "enabled" || state == "enabled-runtime" || state == "masked"):
		return []unitJob{{verb: "disable", why: "it starts at boot"}}
	case !m.Disabled && (state == "disabled" || state == "enabled-runtime" || state == "masked" || state == ""):
		return []unitJob{{verb: "enable", why: "it does not start at boot"}}
	}
	return nil
}

func (m Service) staleFileJobs(ctx context.Context, r Reader, unit *Unit) ([]unitJob, error) {
	reload, restart, err := m.staleSince(ctx, r, unit)
	switch {
	case err != nil:
		return nil, err
	case len(restart) > 0 && m.RestartAtOnce:
		return []unitJob{{
			verb: m.noBlock("restart"), why: "started before " + strings.Join(restart, ", "), stale: restart,
		}}, nil
	case len(reload) > 0:
		return []unitJob{{verb: "reload", why: "loaded before " + strings.Join(reload, ", "), stale: reload}}, nil
	}
	return nil, nil
}

func (m Service) noBlock(verb string) string {
	if m.NoBlock {
		return verb + "-no-block"
	}
	return verb
}

// isUp reports whether the unit is running. With NoBlock, a unit that is still starting counts too.
func (m Service) isUp(unit *Unit) bool {
	switch unit.ActiveState {
	case "active", "reloading":
		return true
	case "activating": // auto-restart, auto-restart-queued: it failed and is waiting to be restarted
		return m.NoBlock && !strings.HasPrefix(unit.SubState, "auto-restart")
	}
	return false
}

func (m Service) runJobs(ctx context.Context, h Host, jobs []unitJob) error {
	for _, s := range jobs {
		if err := m.runJob(ctx, h, s.verb); err != nil {
			return err
		}
	}
	return nil
}

// runJob runs one job and records the files that the unit has read.
func (m Service) runJob(ctx context.Context, h Host, verb string) error {
	before, err := h.Unit(ctx, m.Name)
	if err != nil {
		return err
	}
	// Snapshot the files before the job, so that a file modified during the job counts as not yet read by the unit.
	files, err := m.snapshotFiles(ctx, h)
	if err != nil {
		return err
	}
	if err := m.superviseJob(ctx, h, verb); err != nil {
		return err
	}
	switch verb {
	case "start", "restart":
		return m.verifyStarted(ctx, h, before, files)
	case "start-no-block", "restart-no-block":
		if verb == "start-no-block" && m.isUp(before) {
			return nil // systemd has already started it
		}
		bounded, cancel := gauge.WithTimeout(ctx, m.jobTimeout(), nil)
		defer cancel()
		if err := awaitInvocation(bounded, h, m.Name, before.InvocationID); err != nil {
			return err
		}
		return m.writeRecord(ctx, h, files)
	case "reload":
		return m.recordReload(ctx, h, files)
	}
	return nil
}

func (m Service) superviseJob(ctx context.Context, h Host, verb string) error {
	job := func() error {
		bounded, cancel := gauge.WithTimeout(ctx, m.jobTimeout(), nil)
		defer cancel()
		return h.Job(bounded, linux.UnitName(m.Name), verb)
	}
	if m.Supervise == nil || !slices.Contains([]string{"start", "restart", "reload"}, verb) {
		return job()
	}
	return m.Supervise(ctx, h, verb, job)
}

// verifyStarted checks that the unit is running after a start job, and records which versions of its files it has read.
func (m Service) verifyStarted(ctx context.Context, h Host, before *Unit, files unitRecord) error {
	unit, err := h.Unit(ctx, m.Name)
	if err != nil {
		return err
	}
	// systemd also reports success if it skipped the start because a condition of the unit was not met.
	if unit.ActiveState == "inactive" || unit.ActiveState == "failed" {
		return Hint(fmt.Errorf("unit %s is %s after its start", unit.Name, unit.ActiveState),
			"the unit exited immediately, or one of its conditions is not met: see systemctl status %s", unit.Name)
	}
	if unit.InvocationID == before.InvocationID {
		// systemd merged the job with a start already in progress. That start may have read older files, so record nothing.
		return nil
	}
	return m.writeRecord(ctx, h, files)
}

// awaitInvocation waits until a non-blocking start has begun, so that its invocation ID can be recorded.
//
// Bounded: systemd only has to begin the start.
func awaitInvocation(ctx context.Context, h Host, name, old string) error {
	for {
		unit, err := h.Unit(ctx, name)
		if err == nil && unit.InvocationID != "" && unit.InvocationID != old {
			return nil
		}
		if err := Pause(ctx, 100*time.Millisecond); err != nil {
			return fmt.Errorf("systemd did not begin to start %s: %w", name, err)
		}
	}
}

// Restart restarts a unit and records its invocation and the digests of its files,
// so that Stale returns nothing afterwards. Only actions may use it.
type Restart struct {
	Service
	Why string
}

func (m Restart) String() string { return "restart of " + m.Name }

// Check always returns a change: the caller knows why the restart is needed.
func (m Restart) Check(ctx context.Context, r Reader) (*Change, error) {
	if err := checkUnitName(m.Name); err != nil {
		return nil, err
	}
	unit, err := r.Unit(ctx, m.Name)
	if err != nil {
		return nil, err
	}
	why := cmp.Or(m.Why, "asked for")
	jobs := []unitJob{{verb: m.noBlock("restart"), why: why}}
	if unit.NeedsReload || unit.LoadState == "not-found" {
		jobs = append([]unitJob{{verb: "daemon-reload"}}, jobs...)
	}
	return &Change{
		Summary:  why,
		Label:    VerbRestart.Of(linux.UnitName(m.Name)).Because(m.Why),
		Deadline: m.jobTimeout() + 30*time.Second,
		Apply:    func(ctx context.Context, h Host) error { return m.runJobs(ctx, h, jobs) },
	}, nil
}

// reportForeignDropIns reports drop-ins that can override pgrun's own drop-ins. It skips the service.d directory, which
// applies to every service on the machine.
func (m Service) reportForeignDropIns(unit *Unit) {
	dir := linux.UnitName(m.Name) + ".d"
	own := func(place string) bool { return path.Base(path.Dir(place)) == dir }
	if m.Foreign == nil || !slices.ContainsFunc(m.Restart, own) {
		return
	}
	for _, place := range unit.DropIns {
		byHand := strings.HasPrefix(place, "/etc/systemd/") || strings.HasPrefix(place, "/run/systemd/")
		// written by pgrun, but not listed in Restart because it needs no restart
		ours := path.Base(place) == "pgrun-disks.conf" || strings.HasPrefix(path.Base(place), "pgrun_")
		if byHand && !ours && own(place) && !slices.Contains(m.Restart, place) {
			m.Foreign(place)
		}
	}
}
