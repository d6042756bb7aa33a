// Package preflight refuses hosts on which a cluster could not run. It gives
// all reasons at once, before anything is changed.
package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Name of the role in the registry.
const Name = "preflight"

// Role is what a host must have.
type Role struct {
	// The least memory of a host, in MiB. With less than 512 MiB even apt can run
	// out of memory; a database needs far more.
	MinMemoryMB int `yaml:"min_memory_mb"`
	// The least free space, in MiB, on / and on the disks for packages and data.
	// The packages of a database host take about 1 GiB. On a host that already
	// has them, less than this is a warning, and only less than 256 MiB is
	// refused: a database stops when its disk is full.
	MinDiskMB int `yaml:"min_disk_mb"`
	// The free space that an upgrade needs, in percent of each file system. If the
	// disks fill up while the hosts restart one by one, no replica is left to take
	// over.
	UpgradeFreePercent int `yaml:"upgrade_free_percent"`
	// Releases to accept although pgrun is not tested on them: `[debian 14]`, or
	// `[debian forky]` before its release. There are none by default, since a
	// database should not be the first to run on a new release.
	UntestedReleases []string `yaml:"untested_releases"`
}

// New returns the section with its defaults.
func New() runner.Role { return &Role{MinMemoryMB: 512, MinDiskMB: 2048, UpgradeFreePercent: 20} }

// BaseRole has built-in playbooks run the role without a section too.
func (*Role) BaseRole() {}

// Validate reports bounds that make no sense.
func (r *Role) Validate(v *runner.View) {
	if r.MinMemoryMB < 0 {
		v.Problem("min_memory_mb", "%d is negative", r.MinMemoryMB)
	}
	if r.MinDiskMB < 0 {
		v.Problem("min_disk_mb", "%d is negative", r.MinDiskMB)
	}
	if r.UpgradeFreePercent < 0 || r.UpgradeFreePercent > 90 {
		v.Problem("upgrade_free_percent", "%d is not between 0 and 90", r.UpgradeFreePercent)
	}
	r.validateReleases(v)
}

// check is one thing that must be so: it returns what is wrong, or "". A refusal in parts is its error.
type check struct {
	name string
	look func(ctx context.Context, o *runner.Observer) (wrong string, err error)
}

// Apply makes all checks, and refuses with all that failed.
func (r *Role) Apply(ctx context.Context, t *runner.Target) error {
	if err := r.noteClock(ctx, t); err != nil {
		return err
	}
	r.noteRelease(ctx, t)
	return errors.Join(all(ctx, t, r.checks()...), r.ensureDisk(ctx, t), noteUpdates(ctx, t), noteTimer(ctx, t))
}

// checks are those of the machine, but for its disks.
func (r *Role) checks() []check {
	return []check{
		{"release is supported", r.release},
		{"systemd runs the machine", systemd},
		{"address is this host's", ownAddress},
		{"locale C.UTF-8 is there", locale},
		{"enough memory", r.memory},
		{"ports are free", ports},
	}
}

// fit refuses what Apply would, before any host is changed. Tags may leave the role out, and
// only Apply follows them.
func (r *Role) fit(ctx context.Context, t *runner.Target) error {
	if t.Tagged {
		return nil
	}
	installed, err := allInstalled(ctx, t)
	if err != nil {
		return err
	}
	return all(ctx, t, append(r.checks(), r.room(installed))...)
}

// Actions has check, ready, the gate of an upgrade that every host must pass, and status. upgradable
// is the name that ready has in playbooks of the first release.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{
		{Name: "check", Unanimous: true, Do: r.fit},
		{Name: "ready", Do: r.upgradable},
		{Name: "upgradable", Do: r.upgradable},
		{Name: "status", Show: r.statusWithTimer},
	}
}

// all makes every check, though some fail, so that the operator sees all.
func all(ctx context.Context, t *runner.Target, checks ...check) error {
	var failed []error
	for _, c := range checks {
		if err := t.Ensure(ctx, c.module(t.Observer)); err != nil {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

func (c check) module(o *runner.Observer) modules.Module {
	return modules.Func{Name: c.name, Find: func(ctx context.Context, _ modules.Reader) (*modules.Change, error) {
		wrong, err := c.look(ctx, o)
		if err != nil {
			return nil, err
		}
		if wrong != "" {
			return nil, runner.Refuse("%s", wrong)
		}
		return nil, nil
	}}
}

// FailedAttempt is the file in which an instance that configures itself keeps the cause of its last attempt's failure.
// An attempt that succeeds removes it.
const FailedAttempt = "/run/pgrun/converged.failed"

// statusWithTimer adds the failure of an instance's last attempt: its services may be well, and still follow no change.
func (r *Role) statusWithTimer(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	status, diskErr := r.status(ctx, o)
	text, err := o.ReadFile(ctx, FailedAttempt, modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return status, diskErr
	}
	if err != nil {
		return status, errors.Join(diskErr, err)
	}
	cause, _, _ := strings.Cut(string(text), "\n")
	status.Faults = append(status.Faults, fmt.Sprintf("%s has failed to configure itself: %s. "+
		"It tries again; /var/log/pgrun.json there has more", o.Host.Name, config.Printable(cause)))
	return status, diskErr
}

// noteTimer warns a run that the timer did not start. Only hosts from EC2 tell the two apart.
func noteTimer(ctx context.Context, t *runner.Target) error {
	if t.Host.Instance == "" || t.Unattended || t.Check {
		return nil
	}
	timer, err := t.Unit(ctx, "pgrun-converge.timer")
	if err != nil {
		return err
	}
	if timer.ActiveState == "active" {
		t.Warn("%s takes back what differs from the instances' own inventory, within an hour: "+
			"to keep a change, upload an archive with it (`pgrun user-data --archive`)", timer.Name)
	}
	return nil
}
