package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
)

// ProgressFile is the file in a unit's RuntimeDirectory that has the gauge.Progress of its work, as JSON. A unit ends
// its work at a standstill, since no run follows a timer's. So the pulse in the file shows only that it still watches.
const ProgressFile = "progress.json"

// phase is a part of some work, with a gauge of its own.
type phase struct {
	what       string
	timeout    time.Duration // 0 is gauge.Standstill
	read       phaseGauge
	postmaster func() int    // if there is a server
	explain    func() string // a standstill that no process of this host accounts for
}

type phaseGauge = func(context.Context, *activity) (gauge.Reading, error)

func readIOPulse(_ context.Context, a *activity) (gauge.Reading, error) {
	return gauge.Reading{Pulse: a.ioPulse}, nil
}

func readCPUPulse(_ context.Context, a *activity) (gauge.Reading, error) {
	return gauge.Reading{Pulse: a.cpuPulse}, nil
}

// readClock is the gauge of a wait for something that has a timeout of its own.
func readClock(context.Context, *activity) (gauge.Reading, error) {
	return gauge.Reading{Pulse: time.Now().UnixNano()}, nil
}

// watch runs work, publishes how far it is, and cancels it at a standstill.
func (p phase) watch(ctx context.Context, work func(context.Context) error) error {
	var a activity
	var latest atomic.Pointer[gauge.Progress]
	latest.Store(&gauge.Progress{Reading: gauge.Reading{What: p.what}})
	if p.findPostmaster() != 0 {
		a.sample(p.findPostmaster())
		a.bytesRead = 0 // that was in earlier phases
	}
	read := func(ctx context.Context) (gauge.Reading, error) {
		a.sample(p.findPostmaster())
		reading, err := p.read(ctx, &a)
		reading.What = p.what
		return reading, err
	}
	ctx = gauge.WithDisplay(ctx, func(now gauge.Progress) {
		if now.What == p.what {
			latest.Store(&now)
		}
	})
	var publisher sync.WaitGroup
	err := gauge.Watch(ctx, cmp.Or(p.timeout, gauge.Standstill), read, func(ctx context.Context) error {
		gauge.Report(ctx, gauge.Reading{What: p.what})
		publisher.Go(func() { publishProgress(ctx, &latest) })
		return work(ctx)
	})
	publisher.Wait()
	if !isStandstill(err) {
		return err
	}
	cause := a.findCause()
	if cause == "" && p.explain != nil {
		cause = p.explain()
	}
	return fmt.Errorf("%w: %s", err, cmp.Or(cause, "its processes neither read nor write"))
}

func (p phase) findPostmaster() int {
	if p.postmaster == nil {
		return 0
	}
	return p.postmaster()
}

func isStandstill(err error) bool {
	_, is := errors.AsType[*gauge.StandstillError](err)
	return is
}

// progressPath returns "" outside a unit, and in one of an earlier release.
func progressPath() string {
	if dir := os.Getenv("RUNTIME_DIRECTORY"); dir != "" {
		return dir + "/" + ProgressFile
	}
	return ""
}

// Bounded: it ends with the phase.
func publishProgress(ctx context.Context, latest *atomic.Pointer[gauge.Progress]) {
	for progressPath() != "" {
		progress := *latest.Load()
		progress.Pulse = time.Now().UnixMilli()
		_ = saveJSON(progressPath(), progress) // no reason to end the work
		if modules.Pause(ctx, 500*time.Millisecond) != nil {
			return
		}
	}
}
