// Package preflight refuses hosts on which a cluster could not run. It gives
// all reasons at once, before anything is changed.
package preflight

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "preflight"

// Role holds the minimum requirements for a host.
type Role struct {
	// The minimum memory of a host, in MiB. With less than 512 MiB even apt can run out of memory; a database needs far
	// more.
	MinMemoryMB int `yaml:"min_memory_mb"`
	// The minimum free space, in MiB, on / and on the disks for packages and data. The packages of a database host take
	// about 1 GiB. If they are already installed, less free space only causes a warning. Below 256 MiB the host is still
	// refused, since a database stops when its disk is full.
	MinDiskMB int `yaml:"min_disk_mb"`
	// The free space that an upgrade needs, in percent of each file system. If the
	// disks fill up while the hosts restart one by one, no replica is left to take
	// over. -1 counts bytes instead: room to download and unpack the packages that
	// have a newer version, and a margin. That is a tenth of the file system, but
	// at most 1 GiB, or 10 GiB where PostgreSQL has its data or WAL.
	UpgradeFreePercent int `yaml:"upgrade_free_percent"`
	// Releases to accept although pgrun is not tested on them: `[debian 14]`, or
	// `[debian forky]` before its release. There are none by default, since a
	// database should not be the first to run on a new release.
	UntestedReleases []string `yaml:"untested_releases"`
}

// New returns the role with its default settings.
func New() runner.Role { return &Role{MinMemoryMB: 512, MinDiskMB: 2048, UpgradeFreePercent: byNeed} }

// BaseRole makes built-in playbooks run the role even if the inventory does not configure it.
func (*Role) BaseRole() {}

// Validate reports limits that are out of range.
func (r *Role) Validate(v *runner.View) {
	if r.MinMemoryMB < 0 {
		v.Problem("min_memory_mb", "%d is negative", r.MinMemoryMB)
	}
	if r.MinDiskMB < 0 {
		v.Problem("min_disk_mb", "%d is negative", r.MinDiskMB)
	}
	if r.UpgradeFreePercent < byNeed || r.UpgradeFreePercent > 90 {
		v.Problem("upgrade_free_percent", "%d is neither between 0 and 90, nor -1", r.UpgradeFreePercent)
	}
	r.validateReleases(v)
}

// check is one requirement. Its function look returns what is wrong, or "" if nothing is. To add a reason and advice,
// look returns a refusal as the error instead.
type check struct {
	name string
	look func(ctx context.Context, o *runner.Observer) (wrong string, err error)
}

// Apply runs all checks. If any fail, it refuses the host and reports all the failures.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := r.noteClock(ctx, t); err != nil {
		return err
	}
	r.noteRelease(ctx, t)
	return errors.Join(runAll(ctx, t, r.machineChecks()...), r.ensureDisk(ctx, t), noteUpdates(ctx, t), noteTimer(ctx, t))
}

// machineChecks returns all checks except those of the disks.
func (r *Role) machineChecks() []check {
	return []check{
		{"release is supported", r.checkRelease},
		{"systemd runs the machine", checkSystemd},
		{"address is this host's", checkAddress},
		{"locale C.UTF-8 is installed", checkLocale},
		{"enough memory", r.checkMemory},
		{"ports are free", checkPorts},
	}
}

// runChecks runs the machine and disk checks before any host is changed. It does nothing if --tags is given.
func (r *Role) runChecks(ctx context.Context, t *runner.Target) error {
	// Tags do not filter actions, so the checks would otherwise run even when the tags exclude this role.
	if t.Tagged {
		return nil
	}
	installed, err := allInstalled(ctx, t)
	if err != nil {
		return err
	}
	return runAll(ctx, t, append(r.machineChecks(), r.diskCheck(installed))...)
}

// Actions returns "check", "status" and "ready". Every host must pass "ready" before an upgrade. "upgradable" is an
// alias of "ready", for playbooks from the first release.
func (r *Role) Actions() []runner.Action {
	return observe.WithStatus([]runner.Action{
		{Name: "check", Unanimous: true, Do: r.runChecks},
		{Name: "ready", Do: r.prepareUpgrade},
		{Name: "upgradable", Do: r.prepareUpgrade},
		{Name: "status", Show: r.statusWithTimer},
		{Name: details.Action, Show: describeDisks},
		platform.Objecting(queries.Fitness, r.refuseUnfit).
			Where(func(v *runner.View) bool { return v.Host.In("postgres") }),
	}, noteMachine)
}

// runAll runs every check even if some fail, so that the operator sees all failures.
func runAll(ctx context.Context, t *runner.Target, checks ...check) error {
	var failed []error
	for _, c := range checks {
		if err := t.Ensure(ctx, c.asModule(t.Observer)); err != nil {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

func (c check) asModule(o *runner.Observer) modules.Module {
	return modules.Func{Name: c.name, Find: func(ctx context.Context, _ modules.Reader) (*modules.Change, error) {
		wrong, err := c.look(ctx, o)
		if err != nil {
			return nil, err
		}
		if wrong != "" {
			return nil, runner.Refusing("%s", wrong)
		}
		return nil, nil
	}}
}

// FailedAttempt is the file in which a self-configuring instance stores why its last attempt failed. A successful
// attempt removes it.
const FailedAttempt = "/run/pgrun/converged.failed"

// statusWithTimer returns the disk status. It adds a fault if the host's last unattended pgrun run failed.
func (r *Role) statusWithTimer(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	status, diskErr := r.machineStatus(ctx, o)
	if o.Local { // this run is the next attempt
		return status, diskErr
	}
	// Such a failure could go unnoticed: the services may be healthy although they receive no changes.
	text, err := o.ReadFile(ctx, FailedAttempt, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return status, diskErr
	}
	if err != nil {
		return status, errors.Join(diskErr, err)
	}
	cause, _, _ := strings.Cut(string(text), "\n")
	status.AddFindings(runner.Finding{Code: fault.UnattendedRunFailed}.Cure(
		o.Host.Name+" has failed to configure itself", advice.Say("see /var/log/pgrun.json on that host")).
		Explain("The host will try again. The error was: %s", quote.Printable(cause)))
	return status, diskErr
}

// noteTimer warns that pgrun-converge.timer will revert the changes of a manual run. It warns only on EC2 hosts;
// elsewhere pgrun cannot tell a manual run from one started by the timer.
func noteTimer(ctx context.Context, t *runner.Target) error {
	if t.Host.Instance == "" || t.Unattended || t.Check {
		return nil
	}
	timer, err := t.Unit(ctx, "pgrun-converge.timer")
	if err != nil {
		return err
	}
	if timer.ActiveState == "active" {
		t.Warn("%s reapplies the instances' own inventory within an hour, which reverts any changes that differ from it. "+
			"To keep a change, upload an archive that contains it (`pgrun user-data --archive`)", timer.Name)
	}
	return nil
}
