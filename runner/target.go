package runner

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/consult"
)

// Facts is what the worker found out about its machine when it started.
type Facts struct {
	OS        string // ID of os-release: debian, ubuntu
	Codename  string // VERSION_CODENAME: bookworm, trixie
	Version   string // VERSION_ID
	Arch      string // as dpkg names it: amd64, arm64
	Hostname  string
	Kernel    string
	CPUs      int
	Memory    int64 // bytes
	Container bool  // runs in a container: some kernel settings cannot be written
	Addresses []netip.Addr
}

// Observer lets a role read the machine.
type Observer struct {
	*View
	modules.Reader
	Facts Facts
	// Given holds the -e variables for the actions of this run.
	Given map[string]string
	// Operator is who runs pgrun, and where.
	Operator string
	// LeftOut names the hosts of the cluster on which this run can do nothing: those that --limit excludes, and those in
	// Failed. ExplainLeftOut tells them apart for a message.
	LeftOut []string
	// WithoutOwner is true on a guest if the run applies no role to the host that owns the guest's machine.
	WithoutOwner bool
	// Completes is true if ActionComplete is still to come on this host.
	Completes bool
	// MaxOutage is the limit of --max-outage. The engine holds every Plan against it. An action that predicts an outage
	// only in the real run checks the limit itself, before the outage begins.
	MaxOutage OutageLimit
	// NoRestart is true if the run has --no-restart.
	NoRestart bool
	// Unattended is true if an EC2 instance is configuring itself. In that case no operator has confirmed that an
	// unresponsive host is really gone.
	Unattended bool
	// Local is true if the run has --local.
	Local bool
	// Tagged is true if the run has --tags or --skip-tags, so that checks of other roles may not have run.
	Tagged bool
	// Failed names the hosts of the cluster that were unreachable, or had failed in this run, when the role started.
	// Do not wait for anything that only they could do.
	Failed []string
	// LeftMeanwhile, if set, returns the hosts that have left the run since the role started. Code that waits for other
	// hosts should call AllLeft, which uses it.
	LeftMeanwhile func() []string
	// Controller lets a role query other hosts. If it is nil, every query fails.
	Controller consult.Controller
	// PartnerSide is the partner cluster's state at the start of the run, if the run reaches both clusters.
	PartnerSide Side
	// Installations returns the packages of the roles that this run applies to the host, or the first role's error.
	Installations func(ctx context.Context) ([]modules.Module, error)
	// Evacuations, if set, returns how the host's roles prepare for a reboot, in registry order.
	Evacuations func() []BoundEvacuation
	// Footprints returns what the roles have on the host. It needs the scope Lifecycle, or a host that departs.
	Footprints func(ctx context.Context) ([]Footprint, error)
}

// Engine executes the steps of a Target. Package engine implements it.
type Engine interface {
	// Ensure checks a module and applies its change; in check mode it only reports what would change.
	Ensure(ctx context.Context, m modules.Module) error
	// Skip reports that a step was skipped, and why.
	Skip(ctx context.Context, step, why string)
	// Pending reports whether a read by this role may have failed only because check mode did not apply an earlier change.
	Pending() bool
	// Hide keeps values out of every diff, log and error from now on.
	Hide(values ...string)
	// Warn shows the operator a warning, even if the run succeeds.
	Warn(what advice.Text)
	// Foresee records in check mode how a change on another host would affect this one.
	Foresee(f modules.Foreseen)
	// Again asks for this host to act once more after the others.
	Again()
	// Plan reports a planned service interruption and the expected write downtime.
	Plan(what advice.Text, outage time.Duration)
	// Report adds a line to the report at the end of the run.
	Report(done advice.Text, outage time.Duration)
	// ReportValues is like Report, with values for scripts.
	ReportValues(done advice.Text, outage time.Duration, values Values)
	// Sign asks for a certificate.
	Sign(ctx context.Context, request SigningRequest) ([]byte, error)
	// Reach asks the controller to open a new connection to this host.
	Reach(ctx context.Context) error
	// Hold pauses the clients of the cluster's poolers, and Release resumes them.
	Hold(ctx context.Context) error
	Release(ctx context.Context) error
	// Strike, SkipQuietly, EndRun, Offer and Fetch are as the methods of Target describe.
	SkipQuietly(step, why string)
	Strike(ctx context.Context) error
	EndRun()
	Offer(files []string)
	Fetch(ctx context.Context, host string, number int) ([]byte, error)
}

// Target changes the machine, through Ensure only.
type Target struct {
	*Observer
	Check    bool          // report what would change, change nothing
	Patience time.Duration // timeout for a state that depends on other hosts

	engine Engine
}

// NewTarget returns a Target whose steps the engine executes.
func NewTarget(o *Observer, engine Engine, check bool, timeout time.Duration) *Target {
	return &Target{Observer: o, engine: engine, Check: check, Patience: timeout}
}

// Ensure executes the modules in order and stops at the first failure.
func (t *Target) Ensure(ctx context.Context, list ...modules.Module) error {
	for _, m := range list {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		if err := t.engine.Ensure(ctx, t.withRunDefaults(ctx, m)); err != nil {
			return err
		}
		if wrapper, ok := m.(interface{ Unwrap() modules.Module }); ok {
			m = wrapper.Unwrap()
		}
		t.warnOfConflicts(ctx, m)
	}
	return nil
}

// withRunDefaults fills in the fields of a module that depend on the run.
func (t *Target) withRunDefaults(ctx context.Context, m modules.Module) modules.Module {
	switch m := m.(type) {
	case modules.Until:
		if m.Deadline == 0 {
			m.Deadline = t.Patience
		}
		return m
	case modules.Service:
		m.Foreign = func(dropIn string) { t.warnOfUnitDropIn(ctx, m, dropIn) }
		return m
	}
	return m
}

// Skip reports that a step was skipped, and why.
func (t *Target) Skip(ctx context.Context, step, why string) { t.engine.Skip(ctx, step, why) }

// SkipQuietly reports a step that every run skips on this host, such as one that only the leader takes. It is shown
// only with -v.
func (t *Target) SkipQuietly(_ context.Context, step, why string) { t.engine.SkipQuietly(step, why) }

// Hide keeps derived secrets (a SCRAM verifier) out of diffs, logs and errors.
// Values of config.Secret in the host's sections are hidden already.
func (t *Target) Hide(values ...string) { t.engine.Hide(values...) }

// Report adds a line, given in done, to the run's final report. outage is the longest time that clients could not write
// during the step, or 0 if it was not measured.
func (t *Target) Report(done string, outage time.Duration) { t.engine.Report(advice.Say(done), outage) }

// Advise adds a line with what to do next to the run's final report. See advice.Format.
func (t *Target) Advise(format string, args ...any) {
	t.engine.Report(advice.Format(format, args...), 0)
}

// Measured adds a line to the report at the end of the run, with figures in machine-readable form.
func (t *Target) Measured(done advice.Text, figures map[string]int64) {
	t.engine.ReportValues(done, 0, Values{Figures: figures})
}

// ReportValues is like Report, with the line's figures and labels in the form that scripts read.
func (t *Target) ReportValues(done string, outage time.Duration, values Values) {
	t.engine.ReportValues(advice.Say(done), outage, values)
}

// Warn shows a warning at the end of a successful run, for example about a step that was not done or a setting that
// still differs from the inventory. Identical warnings from several hosts are shown once.
func (t *Target) Warn(format string, args ...any) { t.engine.Warn(advice.Format(format, args...)) }

// ActionComplete names the action that runs after the restarts and finishes the work that depended on them.
const ActionComplete = "complete"

// AfterRestart reports that a step cannot run until a service has restarted. The step is shown as skipped if this run
// will retry it later. If there will be no retry, or in check mode, a warning is shown instead.
func (t *Target) AfterRestart(ctx context.Context, step, why string) {
	switch {
	case !t.Completes:
		t.Warn("%s: run site.yml again after the restarts", why)
	case t.Check:
		t.Warn("%s: a real run does this step after the restarts", why)
	default:
		t.Skip(ctx, step, why)
	}
}

// Foresee simulates, in check mode, how a change on another host would affect this host. Later steps then see the
// simulated state.
func (t *Target) Foresee(f modules.Foreseen) { t.engine.Foresee(f) }

// Again requests that the current action run again on this host after it has run on all other hosts.
func (t *Target) Again() { t.engine.Again() }

// Plan announces that a real run would interrupt a service on this host. It does nothing outside check mode. outage is
// the expected write downtime, 0 for none, or EndlessOutage.
func (t *Target) Plan(outage time.Duration, format string, args ...any) {
	if t.Check {
		t.engine.Plan(advice.Format(format, args...), outage)
	}
}

// Known calls read and reports whether it succeeded. In check mode, read can fail because it depends on an earlier
// change that was not applied. Known then reports a skipped step and returns false with no error.
func (t *Target) Known(ctx context.Context, what string, read func(ctx context.Context) error) (bool, error) {
	err := read(ctx)
	if err == nil {
		return true, nil
	}
	if t.Check && t.engine.Pending() && ctx.Err() == nil {
		t.Skip(ctx, what, "unknown until the steps above are applied")
		return false, nil
	}
	return false, fmt.Errorf("%s: %w", what, err)
}

// Unreached returns the names of the peers that --limit excludes or that have failed in this run.
func (o *Observer) Unreached(peers []Peer) []string {
	var names []string
	for _, p := range peers {
		if slices.Contains(o.LeftOut, p.Name) || slices.Contains(o.Failed, p.Name) {
			names = append(names, p.Name)
		}
	}
	return names
}

// ExplainLeftOut returns a clause that says why the named hosts are not in this run, such as "--limit excludes lb1".
func (o *Observer) ExplainLeftOut(names ...string) string {
	var excluded, failed, clauses []string
	for _, name := range names {
		if o.AllLeft([]Peer{{Name: name}}) {
			failed = append(failed, name)
		} else {
			excluded = append(excluded, name)
		}
	}
	if len(excluded) > 0 {
		clauses = append(clauses, "--limit excludes "+strings.Join(excluded, ", "))
	}
	if len(failed) > 0 {
		clauses = append(clauses, strings.Join(failed, ", ")+" failed or could not be reached")
	}
	return strings.Join(clauses, ", and ")
}

// AllLeft reports whether all of the peers have left the run, so that waiting for them is pointless.
func (o *Observer) AllLeft(peers []Peer) bool {
	left := o.Failed
	if o.LeftMeanwhile != nil {
		left = slices.Concat(left, o.LeftMeanwhile())
	}
	return !slices.ContainsFunc(peers, func(p Peer) bool { return !slices.Contains(left, p.Name) })
}
