// Package engine executes the steps of roles on one host. The worker runs it on a real machine, and role tests run it
// on an in-memory host.
package engine

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// LookLimit is the timeout for reading the machine: a module's check, or checking whether an action is due or may
// start.
const LookLimit = time.Minute

// Engine holds the state shared by the steps of all roles on one host during a run.
type Engine struct {
	Host modules.Host
	// Preview overlays the machine with the changes that check mode did not apply. It is nil outside check mode.
	Preview *checkmode.Preview
	// Mask holds the secret values that no event may show.
	Mask redact.Masker
	// Settings are those whose values no diff or reason may show.
	Settings SecretSettings
	// Send receives every event, masked and truncated to fit a frame. It is called from several goroutines.
	Send func(runner.Event)
	// Begin, if set, is called before every operation with a timeout. The returned end is called afterwards.
	Begin func(limit time.Duration) (end func())
	// Signer, if set, asks the controller for a certificate.
	Signer func(ctx context.Context, request runner.SigningRequest) ([]byte, error)
	// Reacher, if set, asks the controller to open a new connection to this host.
	Reacher func(ctx context.Context) error
	// Holder, if set, asks the controller to run an action on the cluster's poolers.
	Holder func(ctx context.Context, action string) error
	// Fetcher, if set, asks the controller for a file that another host has offered.
	Fetcher func(ctx context.Context, host string, number int) ([]byte, error)
	// Confirm, if set, is called before every change. An error prevents the change.
	Confirm func(ctx context.Context) error

	// Ended counts the steps that have ended, and Changed those that changed something.
	Ended, Changed int
	// Again is set when an action asks to act once more after the other hosts.
	Again bool
	// Last is set when an action asks for the run to end after its play.
	Last bool
	// Offered are the files that other hosts may fetch.
	Offered []string

	pending pendingChanges
}

// For returns the runner.Engine for a role or one of its actions.
func (e *Engine) For(role, action string) runner.Engine {
	return &steps{Engine: e, role: role, action: action}
}

// Reader returns read-only access to the machine, for steps and roles.
func (e *Engine) Reader() modules.Reader {
	if e.Preview != nil {
		return e.Preview
	}
	return e.Host
}

// Excuses reports whether check mode has skipped a change that could explain why the role failed to read something.
func (e *Engine) Excuses(role string) bool { return e.pending.mayExplainFailure(role) }

// Look runs a read-only operation with the timeout LookLimit. If it times out, the error names the operation by the
// "what" argument.
func (e *Engine) Look(ctx context.Context, what string, do func(ctx context.Context) error) error {
	defer e.beginOperation(LookLimit)()
	late := fmt.Errorf("%s timed out after %s", what, LookLimit)
	bounded, cancel := gauge.WithTimeout(ctx, LookLimit, late)
	defer cancel()
	err := do(bounded)
	if err != nil && ctx.Err() == nil && bounded.Err() != nil {
		return fmt.Errorf("%w: %w", late, err)
	}
	return err
}

// Tell masks the secrets in an event and sends the event to the controller.
func (e *Engine) Tell(event runner.Event) {
	if event.Event == runner.EventStep {
		e.Ended++
		if event.State == runner.Changed {
			e.Changed++
		}
	}
	event.Why = keepHead(e.Masked(event.Why), wire.MaxWhy)
	event.Output = keepHead(e.Masked(event.Output), wire.MaxOutput)
	event.Diff = keepHead(event.Diff, wire.MaxDiff)
	event.Step = keepHead(e.Masked(event.Step), wire.MaxStep)
	event.Label.Object = keepHead(e.Masked(event.Label.Object), wire.MaxStep)
	event.Label.Reason = keepHead(e.Settings.hideInLabel(e.Masked(event.Label.Reason)), wire.MaxWhy)
	event.Finding = e.maskFinding(event.Finding)
	event.Record = record.MapStrings(event.Record, e.Masked)
	e.Send(record.MapFields(event, func(value string) string { return keepHead(e.Masked(value), wire.MaxStep) }))
}

func (e *Engine) maskFinding(f runner.Finding) runner.Finding {
	f.Problem, f.Query = e.maskProblem(f.Problem, wire.MaxWhy), keepHead(e.Masked(f.Query), wire.MaxWhy)
	f.Object, f.Harm = keepHead(e.Masked(f.Object), wire.MaxStep), keepHead(e.Masked(f.Harm), wire.MaxStep)
	return f
}

// Masked returns a string with its secrets masked.
func (e *Engine) Masked(text string) string {
	return e.Settings.hideInMismatch(strings.ToValidUTF8(string(e.Mask.Mask([]byte(text))), "?"))
}

func (e *Engine) beginOperation(limit time.Duration) (end func()) {
	if e.Begin == nil {
		return func() {}
	}
	return e.Begin(limit)
}

// renewInterval is how often a task without a timeout extends its deadline with the controller.
const renewInterval = time.Minute

// Diff returns the diff of a change, with secrets masked.
func (e *Engine) Diff(c *modules.Change) string { return e.maskedDiff(c, SecretSettings{}) }

// Unbounded is called before a task that has no timeout. Call end afterwards.
func (e *Engine) Unbounded() (end func()) {
	ended, gone := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(gone)
		tick := time.NewTicker(renewInterval)
		defer tick.Stop()
		for {
			select {
			case <-ended:
				return
			case <-tick.C:
				e.beginOperation(2 * renewInterval)()
			}
		}
	}()
	e.beginOperation(2 * renewInterval)()
	return func() {
		close(ended)
		<-gone
	}
}

// pendingChanges records the changes that check mode did not apply. They can explain why a later read fails or a wait
// does not finish. Each entry was either counted as a change or caused by one, so a check that ignores a failure for
// this reason never exits with 0.
type pendingChanges struct {
	affectsOthers bool // a step would have installed, started or waited for something that other roles read
	roles         map[string]bool
}

func (u *pendingChanges) add(role string, change *modules.Change) {
	if u.roles == nil {
		u.roles = map[string]bool{}
	}
	u.roles[role] = true
	u.affectsOthers = u.affectsOthers || change.Brings || change.Waits
}

// mayExplainFailure reports whether a role's failed read could be due to a change that check mode did not apply. The
// role's own changes count. Another role's change counts only if it installs, starts or waits for a service.
func (u *pendingChanges) mayExplainFailure(role string) bool { return u.affectsOthers || u.roles[role] }
