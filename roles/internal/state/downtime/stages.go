package downtime

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/runner"
)

// IsLive reports whether a unit runs, or would after a reboot.
func IsLive(u *modules.Unit) bool { return u.Running() || u.UnitFileState == "enabled" }

// StopStages stops and disables the units of the stages, each stage in the reverse order of its start.
func (r Record) StopStages(ctx context.Context, t *runner.Target, stages ...runner.Stage) error {
	var steps []modules.Module
	for _, stage := range stages {
		f := r.Merge(stage)
		for _, name := range slices.Backward(slices.Concat(f.Jobs, f.Units)) {
			steps = append(steps, footprint.StopUnit(name))
			if base, isTimer := strings.CutSuffix(name, ".timer"); isTimer {
				steps = append(steps, footprint.StopUnit(base+".service"))
			}
		}
	}
	return t.Ensure(ctx, steps...)
}

// StartStage enables and starts the units of a stage.
func (r Record) StartStage(ctx context.Context, t *runner.Target, stage runner.Stage) error {
	// A site.yml during an unfinished start may have removed a unit.
	exists := func(u *modules.Unit) bool { return u.LoadState != "not-found" }
	names, err := footprint.SelectUnits(ctx, t, r.Merge(stage).Units, exists)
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
