package control

import (
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// isLockedOut reports whether this is a check that has found a real run on one of its hosts.
func (r *run) isLockedOut() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.options.Check && r.kinds[advice.KindLocked]
}

// checkNotOvertaken sends a check's worker empty work, which fails if a real run has locked the host since.
func (r *run) checkNotOvertaken(ctx context.Context, l *link) error {
	if !r.options.Check {
		return nil
	}
	reply, _ := l.call(ctx, wire.Request{Apply: &wire.Apply{}}) // a lost host is reported if it has further work
	if failure := valueOrZero(reply.Done).Failure; failure != nil && failure.Kind == advice.KindLocked {
		return &workerFailure{failure}
	}
	return nil
}

// discardIfOvertaken withdraws the result of a check during which a real run began. It does so for all hosts, because
// a switchover, for example, also changes what the hosts see that it does not lock.
func (r *run) discardIfOvertaken(ctx context.Context) {
	summary := r.summary()
	if !summary.Check || summary.Kinds[advice.KindInterrupted] || summary.OK() && !summary.Changed() {
		return
	}
	if !r.isLockedOut() {
		// A host reports the other run in its next reply, and some hosts have had no work for a while.
		r.forEach(r.activeLinks(r.plan.Hosts), func(l *link) {
			if err := r.checkNotOvertaken(ctx, l); err != nil {
				r.dropHost(l.host, "", err)
			}
		})
	}
	if !r.isLockedOut() {
		return
	}
	r.mu.Lock()
	delete(r.kinds, advice.KindFailed)
	delete(r.kinds, advice.KindRefused)
	for _, counts := range r.counts {
		counts.Changed = 0
	}
	r.mu.Unlock()
	why := "the check has no result because of another run: repeat the check when that run has ended"
	if summary.Changed() || summary.Kinds[advice.KindFailed] || summary.Kinds[advice.KindRefused] {
		why += ". Disregard the changes and failures above"
	}
	r.emitEvent(runner.Event{Event: runner.EventWarning, Why: why})
}
