// Package footprint helps a role to describe what it has on a host (runner.Footprint), and stops and deletes that.
package footprint

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const unitDir = "/etc/systemd/system/"

// Service returns the footprint of a packaged service. It is pgrun's if its first unit has pgrun's drop-in.
func Service(stage runner.Stage, units []string, files ...string) runner.Footprint {
	dropIn := unitDir + linux.UnitName(units[0]) + ".d/pgrun.conf"
	return runner.Footprint{Proof: dropIn, Stage: stage, Units: units, Files: append(slices.Clip(files), dropIn)}
}

// Timer returns the footprint of one of pgrun's timers, with the service of the same name.
func Timer(name string, files ...string) runner.Footprint {
	timer := name + ".timer"
	own := []string{unitDir + timer, unitDir + name + ".service", "/var/lib/systemd/timers/stamp-" + timer}
	return runner.Footprint{Stage: runner.StageSchedule, Units: []string{timer}, Files: append(own, files...)}
}

// Find returns the footprints that pgrun has set up on the host.
func Find(ctx context.Context, o *runner.Observer) (own []runner.Footprint, _ error) {
	all, err := o.Footprints(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range all {
		if f.Proof != "" {
			proof, err := modules.Lookup(ctx, o, f.Proof)
			if err != nil {
				return nil, err
			}
			if proof == nil {
				continue
			}
		}
		own = append(own, f)
	}
	return own, nil
}

// ListPrefixed returns the paths in a directory whose names have a prefix. A missing directory has none.
func ListPrefixed(ctx context.Context, r modules.Reader, dir, prefix string) (paths []string, _ error) {
	names, err := r.ReadDir(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, name := range names {
		if strings.HasPrefix(name, prefix) && name != "lost+found" {
			paths = append(paths, path.Join(dir, name))
		}
	}
	return paths, err
}

// RefuseOtherCluster is the refusal for a host whose files name another cluster than the inventory.
func RefuseOtherCluster(v *runner.View, file, other string) error {
	return runner.Refusing("%s belongs to the cluster %s, not to %s", v.Host.Name, other, v.Cluster).
		Because("%s there has that name", file).Next("correct cluster.name, or the host's address, in the inventory")
}

// SelectUnits returns the full names of the units that match.
func SelectUnits(
	ctx context.Context, r modules.Reader, names []string, match func(*modules.Unit) bool,
) (selected []string, _ error) {
	for _, name := range names {
		unit, err := r.Unit(ctx, linux.UnitName(name))
		if err != nil {
			return nil, err
		}
		if match(unit) {
			selected = append(selected, linux.UnitName(name))
		}
	}
	return selected, nil
}

// unitDeadline is longer than systemd waits before it kills a service.
const unitDeadline = 6 * time.Minute

// StopUnit returns the step that stops and disables a unit.
func StopUnit(name string) modules.Module {
	stopped := modules.Service{Name: name, Stopped: true, Disabled: true, Deadline: unitDeadline}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := stopped.Check(ctx, r)
		if change == nil {
			return nil, err
		}
		stop := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error {
			if err := stop(ctx, h); err != nil {
				return err
			}
			return ResetFailed(ctx, h, name) // an interrupted job is no fault for a later status
		}
		return change, nil
	}
	return modules.Func{Name: "stop " + name, Find: find}
}

// ResetFailed makes systemd forget that any of the units has failed.
func ResetFailed(ctx context.Context, h modules.Host, names ...string) error {
	failed, err := SelectUnits(ctx, h, names, func(u *modules.Unit) bool { return u.ActiveState == "failed" })
	if len(failed) == 0 {
		return err
	}
	_, err = h.Exec(ctx, modules.Command{Argv: append([]string{"systemctl", "reset-failed"}, failed...)})
	return err
}
