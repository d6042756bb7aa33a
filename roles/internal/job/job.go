// Package job runs work that may take hours as a systemd unit. A run only follows the unit, so the work outlives the
// controller and holds no lock of the host. The next run joins it.
package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/linux"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/runner"
)

// Job is the work of one unit. Use the same value to start and to follow it.
type Job struct {
	Unit string
	Name string // of the step that waits
	What string // "the backup"
	// Advice says how to join or stop work that a run leaves. It is "" for work that ends with the run.
	Advice advice.Text
	// IsServer is set if the work is the unit's start, after which the unit stays active.
	IsServer bool
	// Command starts a transient unit without waiting for it. It is nil for a unit that has a file.
	Command []string
	// Gauge reads how far the work is. The unit's I/O is added to its pulse.
	Gauge func(ctx context.Context, r modules.Reader) (gauge.Reading, error)
	// HasIdleIO is set for a unit that polls, so that its I/O shows no progress.
	HasIdleIO bool
	// Outcome returns nil if the work has succeeded. It must look at the result: a unit that was stopped, or unloaded,
	// looks like one that has finished.
	Outcome func(ctx context.Context, r modules.Reader, end End) error

	began time.Time
}

// End is what is known of a unit whose work has ended.
type End struct {
	Unit  *modules.Unit
	Began time.Time // zero if the work was never seen
	Log   []string
}

const (
	startTimeout = 15 * time.Second
	pollInterval = 200 * time.Millisecond
)

// IsRunning reports whether there is work to join.
func (j *Job) IsRunning(ctx context.Context, r modules.Reader) (bool, error) {
	unit, err := r.Unit(ctx, j.Unit)
	if err != nil {
		return false, err
	}
	if !unit.Running() || j.IsServer && unit.ActiveState == "active" {
		return false, nil
	}
	j.began = unit.Started
	return true, nil
}

// Start starts the unit unless it runs, and returns once systemd has begun it.
//
// Bounded: it does not wait for the work.
func (j *Job) Start(ctx context.Context, h modules.Host) error {
	before, err := h.Unit(ctx, j.Unit)
	if err != nil {
		return err
	}
	if before.Running() {
		j.began = before.Started
		return nil
	}
	j.began = time.Now()
	if j.Command == nil {
		err = h.Job(ctx, j.Unit, "start-no-block")
	} else {
		_, err = h.Exec(ctx, modules.Command{Argv: j.Command})
	}
	for ; err == nil && time.Since(j.began) < startTimeout; err = modules.Pause(ctx, pollInterval) {
		unit, err := h.Unit(ctx, j.Unit)
		if err != nil {
			return err
		}
		if unit.Running() || unit.ActiveState == "failed" || unit.LoadState == "not-found" ||
			unit.Started.After(before.Started) {
			return nil
		}
	}
	return err
}

// Follow waits for the work and returns its outcome. Neither an interrupted run nor a standstill stops the unit.
//
// Gauge: the job's.
func (j *Job) Follow(ctx context.Context, t *runner.Target) error {
	err := t.Ensure(ctx, modules.Always(j.Name,
		modules.Change{Summary: j.What + " runs in " + j.Unit, Waits: true, Deadline: gauge.Deadline, Apply: j.Await,
			Label: modules.VerbWait.Of("for " + j.What + " to finish")}))
	if ctx.Err() == nil || len(j.Advice) == 0 {
		return err
	}
	if isRunning, _ := j.IsRunning(context.WithoutCancel(ctx), t); isRunning {
		t.Warn("%s goes on: %s", j.What, j.Advice)
	}
	return err
}

// Await is like Follow, for use within a step.
//
// Gauge: the job's.
func (j *Job) Await(ctx context.Context, h modules.Host) error {
	read := func(ctx context.Context) (gauge.Reading, error) { return j.Read(ctx, h) }
	err := gauge.Watch(ctx, gauge.Standstill, read, func(ctx context.Context) error {
		return poll.Until(ctx, modules.Pause, pollInterval, poll.NoTimeout, func() (bool, error) {
			isRunning, err := j.IsRunning(ctx, h)
			return err == nil && !isRunning, nil // systemd does not respond while it is upgraded, and the work goes on
		})
	})
	if _, isStill := errors.AsType[*gauge.StandstillError](err); isStill {
		return j.explainStandstill(ctx, h, err)
	}
	if err != nil {
		return err
	}
	unit, err := h.Unit(ctx, j.Unit)
	if err != nil {
		return err
	}
	return j.Outcome(ctx, h, End{Unit: unit, Began: j.began, Log: journald.Read(ctx, h, j.Unit, j.began)})
}

// Read returns the job's gauge. If that cannot be read, the unit's I/O still shows whether the work moves.
func (j *Job) Read(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
	reading, err := j.Gauge(ctx, r)
	if err != nil {
		reading = gauge.Reading{}
	}
	reading.What = cmp.Or(reading.What, j.What)
	if j.HasIdleIO {
		return reading, ctx.Err()
	}
	reading.Pulse += pggauge.ReadPulse(ctx, r, func(p pggauge.Process) bool {
		return !p.IsPrefetching() && j.hasProcess(ctx, r, p) // a replay's gauge counts that while it waits for it
	})
	return reading, ctx.Err()
}

func (j *Job) hasProcess(ctx context.Context, r modules.Reader, p pggauge.Process) bool {
	groups, _ := r.ReadFile(ctx, fmt.Sprintf("/proc/%d/cgroup", p.PID), 0) // it may have ended
	return strings.Contains(string(groups), "/"+linux.UnitName(j.Unit)+"\n")
}

func (j *Job) explainStandstill(ctx context.Context, r modules.Reader, err error) error {
	cause := pggauge.ExplainStandstill(ctx, r, func(p pggauge.Process) bool { return j.hasProcess(ctx, r, p) })
	if cause == "" {
		cause = journald.Quote(ctx, r, j.Unit, j.began)
	}
	err = fmt.Errorf("%w: %s", err, cause)
	if len(j.Advice) == 0 {
		return err
	}
	return modules.Hint(err, "%s has not been stopped: %s", j.What, j.Advice)
}

// Stop stops a unit if it runs, and waits for its processes.
func Stop(ctx context.Context, h modules.Host, name string) error {
	unit, err := h.Unit(ctx, name)
	if err != nil {
		return err
	}
	if !unit.Running() {
		return nil
	}
	failure := h.Job(ctx, linux.UnitName(name), "stop")
	if unit, _ := h.Unit(ctx, name); unit != nil && unit.LoadState == "not-found" { // it may have ended by itself
		return nil
	}
	return failure
}
