package stopstart

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

const unitDir = "/etc/systemd/system/"

// Service returns the footprint of a packaged service. It is pgrun's if its first unit has pgrun's drop-in.
func Service(stage runner.Stage, units []string, files ...string) runner.Footprint {
	dropIn := unitDir + modules.UnitName(units[0]) + ".d/pgrun.conf"
	return runner.Footprint{Proof: dropIn, Stage: stage, Units: units, Files: append(slices.Clip(files), dropIn)}
}

// Timer returns the footprint of one of pgrun's timers, with the service of the same name.
func Timer(name string, files ...string) runner.Footprint {
	timer := name + ".timer"
	own := []string{unitDir + timer, unitDir + name + ".service", "/var/lib/systemd/timers/stamp-" + timer}
	return runner.Footprint{Stage: runner.StageSchedule, Units: []string{timer}, Files: append(own, files...)}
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

// findFootprints returns the footprints that pgrun has set up on the host.
func findFootprints(ctx context.Context, o *runner.Observer) (own []runner.Footprint, _ error) {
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

// isLive reports whether a unit runs, or would after a reboot.
func isLive(u *modules.Unit) bool { return u.Running() || u.UnitFileState == "enabled" }

func selectUnits(
	ctx context.Context, r modules.Reader, names []string, match func(*modules.Unit) bool,
) (selected []string, _ error) {
	for _, name := range names {
		unit, err := r.Unit(ctx, modules.UnitName(name))
		if err != nil {
			return nil, err
		}
		if match(unit) {
			selected = append(selected, modules.UnitName(name))
		}
	}
	return selected, nil
}

// unitDeadline is longer than systemd waits before it kills a service.
const unitDeadline = 6 * time.Minute

// stopStages stops and disables the units of the stages, each stage in the reverse order of its start.
func (r Record) stopStages(ctx context.Context, t *runner.Target, stages ...runner.Stage) error {
	var steps []modules.Module
	for _, stage := range stages {
		f := r.merge(stage)
		for _, name := range slices.Backward(slices.Concat(f.Jobs, f.Units)) {
			steps = append(steps, stopUnit(name))
			if base, isTimer := strings.CutSuffix(name, ".timer"); isTimer {
				steps = append(steps, stopUnit(base+".service"))
			}
		}
	}
	return t.Ensure(ctx, steps...)
}

// StopAhead stops one of the units that the running stop.yml or destroy.yml would stop later.
func StopAhead(ctx context.Context, t *runner.Target, name string) error {
	record, err := Read(ctx, t, t.Cluster)
	if err != nil {
		return err
	}
	name = modules.UnitName(name)
	if record.Phase != Stopping && record.Phase != Destroying || !slices.Contains(record.merge().Units, name) {
		return nil
	}
	return t.Ensure(ctx, stopUnit(name))
}

func stopUnit(name string) modules.Module {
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
			return resetFailed(ctx, h, name) // an interrupted job is no fault for a later status
		}
		return change, nil
	}
	return modules.Func{Name: "stop " + name, Find: find}
}

func resetFailed(ctx context.Context, h modules.Host, names ...string) error {
	failed, err := selectUnits(ctx, h, names, func(u *modules.Unit) bool { return u.ActiveState == "failed" })
	if len(failed) == 0 {
		return err
	}
	_, err = h.Exec(ctx, modules.Command{Argv: append([]string{"systemctl", "reset-failed"}, failed...)})
	return err
}

// startStage enables and starts the units of a stage.
func (r Record) startStage(ctx context.Context, t *runner.Target, stage runner.Stage) error {
	// A site.yml during an unfinished start may have removed a unit.
	exists := func(u *modules.Unit) bool { return u.LoadState != "not-found" }
	names, err := selectUnits(ctx, t, r.merge(stage).Units, exists)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, name := range names {
		steps = append(steps, startUnit(name, stage == runner.StageStore)) // etcd is ready only with a quorum
	}
	return t.Ensure(ctx, steps...)
}

// startUnit starts a unit as a boot would. modules.Service would record that it has read none of its files.
func startUnit(name string, noBlock bool) modules.Module {
	verb := "start"
	if noBlock {
		verb = "start-no-block"
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		unit, err := r.Unit(ctx, name)
		if err != nil {
			return nil, err
		}
		disabled := unit.UnitFileState == "disabled"
		if unit.Running() && !disabled {
			return nil, nil
		}
		label := modules.VerbStart.Of(name)
		return &modules.Change{Summary: "it was " +
			"stopped", Label: label, Apply: func(ctx context.Context, h modules.Host) error {
			if disabled {
				if err := h.Job(ctx, name, "enable"); err != nil {
					return err
				}
			}
			return h.Job(ctx, name, verb)
		}}, nil
	}
	return modules.Func{Name: "start " + name, Find: find}
}
