// Package gauge measures work that takes longer with more data, WAL or objects, and turns timeouts into standstill
// timeouts.
//
// Whoever knows how far the work is calls [Report], or lets [Watch] do so. That shows the progress, and renews every
// timeout around the call if the work has moved: that of the wait, the step, the gate and the controller.
package gauge

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/internal/base/poll"
)

const (
	// Standstill is how long work on data may stand still.
	Standstill = 10 * time.Minute
	// Deadline is for a command or step around such work. It lets the wait time out first, which knows what stood still.
	Deadline = Standstill + time.Minute
)

// Unit is what a gauge counts: Bytes, or a noun in the plural.
type Unit string

// Bytes is shown as MB, GB and so on.
const Bytes Unit = "bytes"

// Reading is how far some work is. The zero value means that there is no work to report.
type Reading struct {
	// What names the work and tells gauges apart: "replay on db2". It has no figures.
	What string
	// Unit is "" for work that has only a Pulse.
	Unit Unit
	// Total is 0 if it is unknown.
	Done, Total int64
	// IsBacklog is set if Done chases a Total that moves too, as replay does the leader. Both may be positions. A backlog
	// has moved only if it is smaller than ever before in the wait.
	IsBacklog bool
	// Pulse is any number that changes only while the work moves, for phases in which Done does not. 0 is unknown.
	Pulse int64
	// Began, if known, is when Done was 0. A single reading then gives a rate.
	Began time.Time
}

// Left returns the work that remains, or 0 if that is unknown.
func (r Reading) Left() int64 { return max(0, r.Total-r.Done) }

// Source reads a gauge.
type Source func(ctx context.Context) (Reading, error)

// Report shows a reading to the operator, and renews the timeouts of ctx if the work has moved.
func Report(ctx context.Context, r Reading) {
	if r.What == "" {
		return
	}
	hasMoved, isShown := false, false
	for s := scopeOf(ctx); s != nil; s = s.outer {
		var progress Progress
		progress, hasMoved = s.record(r, hasMoved)
		if s.show != nil && !isShown {
			s.show(progress)
			isShown = true
		}
	}
}

// pollInterval is the shortest time between two readings of Watch.
const pollInterval = time.Second

// Watch runs work while it polls and reports a gauge. The timeouts of commands, requests and units within work last as
// long as the gauge moves. If it stands still for the timeout, work is canceled, and the error is a *StandstillError.
func Watch(ctx context.Context, timeout time.Duration, read Source, work func(ctx context.Context) error) error {
	wait := StartWait(ctx, timeout)
	defer wait.Stop()
	polling, stop := context.WithCancel(wait)
	defer stop()
	unread := make(chan error, 1)
	go func() { unread <- pollGauge(polling, read, timeout) }()
	err := work(context.WithValue(wait, watchKey{}, wait.scope))
	stop()
	readErr := <-unread
	if err == nil {
		return nil
	}
	if ctx.Err() != nil || wait.Err() == nil {
		return err
	}
	standstill := wait.Explain()
	standstill.Unread = readErr
	return standstill
}

// pollGauge reports readings until ctx ends, and returns the error of the last one.
func pollGauge(ctx context.Context, read Source, timeout time.Duration) (last error) {
	for pause := min(pollInterval, timeout/4); poll.Sleep(ctx, pause) == nil; {
		began := time.Now()
		reading, err := read(ctx)
		if ctx.Err() != nil {
			break
		}
		if last = err; last == nil {
			Report(ctx, reading)
		}
		// A costly gauge, such as the size of a million files, must not slow the work down.
		pause = min(max(pollInterval, 4*time.Since(began)), timeout/4)
	}
	return last
}

// Sample reads a gauge twice with a pause between, which gives its rates. It returns at once if there is no work, or if
// the reading says when the work began. It reports nothing.
func Sample(ctx context.Context, pause time.Duration, read Source) (Progress, error) {
	var meter Meter
	reading, err := read(ctx)
	if err != nil {
		return Progress{}, err
	}
	first := meter.Add(reading, time.Now())
	if reading.What == "" || first.IsMeasured {
		return first, nil
	}
	if err := poll.Sleep(ctx, pause); err != nil {
		return first, err
	}
	if reading, err = read(ctx); err != nil {
		return first, err
	}
	return meter.Add(reading, time.Now()), nil
}
