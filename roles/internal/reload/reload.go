// Package reload verifies that a running service accepts its changed files, by a reload or an immediate restart. One
// host of the cluster goes first. If its service rejects the files, every host rolls them back, and the others never
// load them.
//
// Only the service's own report, or its exit, counts as a rejection. A service that is merely slow causes a warning.
package reload

import (
	"context"
	"errors"
	"fmt"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
)

// Proof is what differs between services. The zero value relies on the result of systemd's job.
type Proof struct {
	// Query is polled after the job until it returns another outcome than Pending.
	Query func(ctx context.Context, h modules.Host, a Attempt) Result
	// Amend returns what a rollback writes in place of a file's former content. It keeps the passwords that the
	// database already has.
	Amend func(ctx context.Context, r modules.Reader, e Edit) ([]byte, error)
	// Ignores reports whether an edit means nothing to the running service, so that there is nothing to verify.
	Ignores func(e Edit) bool
}

// Edit is a change that pgrun has made to a file.
type Edit struct {
	Path           string
	Former, Latest []byte
	// IsAcceptedElsewhere is true if the other hosts continue with their new files.
	IsAcceptedElsewhere bool
}

// Guard verifies the reloads of one unit.
type Guard struct {
	Title string // the service's name in messages
	Unit  modules.Service
	Proof
}

// Guard returns the guard of a unit with this proof.
func (p Proof) Guard(title string, unit modules.Service) Guard {
	return Guard{Title: title, Unit: unit, Proof: p}
}

// Ensure runs the steps that write the unit's files, and then has the unit running with them.
func (g Guard) Ensure(ctx context.Context, t *runner.Target, files ...modules.Module) error {
	unit := g.Unit
	unit.Supervise = func(ctx context.Context, h modules.Host, verb string, job func() error) error {
		if verb == "start" { // no running service can be harmed, and the role waits for this one
			return job()
		}
		return g.loadOrRollBack(ctx, t, h, verb, job)
	}
	steps := lists.Map(files, g.Track)
	if err := t.Ensure(ctx, append(steps, unit)...); err != nil || t.Check {
		return err
	}
	// Copies are left if no file needed a reload, or after a run that was killed.
	if left, err := modules.Lookup(ctx, t, g.copiesPath()); err != nil || left == nil {
		return err
	}
	return t.Ensure(ctx, modules.Always("former files of "+g.Unit.Name, modules.Change{
		Label:   modules.Label{Verb: modules.VerbRemove, IsInternal: true},
		Summary: "no longer needed", Apply: g.discardCopies,
	}))
}

// Reload reloads the unit although no file has changed.
func (g Guard) Reload(ctx context.Context, t *runner.Target, h modules.Host) error {
	return g.loadOrRollBack(ctx, t, h, "reload", func() error { return h.Job(ctx, g.Unit.Name, "reload") })
}

func (g Guard) loadOrRollBack(ctx context.Context, t *runner.Target, h modules.Host, verb string,
	job func() error) error {
	copies, err := g.readCopies(ctx, h)
	if err != nil {
		return err
	}
	if g.isIgnored(ctx, h, copies) {
		return errors.Join(job(), g.discardCopies(ctx, h))
	}
	first, err := AwaitFirst(ctx, t, g.Title)
	if err != nil {
		return g.rollBack(ctx, h, rollback{cause: err, copies: copies})
	}
	result, err := g.Verify(ctx, h, verb, job)
	first.Report(ctx, result.Outcome)
	switch {
	case err != nil:
		return err
	case result.Outcome == Rejected:
		cause := modules.Hint(fmt.Errorf("%s failed to %s: %s", g.Title, verb, result.Message),
			"correct the cause in the inventory or on the host, and run the same command again; %s",
			journald.More(t.Host.Name, g.Unit.Name))
		return g.rollBack(ctx, h, rollback{cause: cause, copies: copies, wasLoaded: true, isLate: !first.isThisHost})
	case result.Outcome == Pending:
		t.Warn("%s on %s has neither confirmed its %s nor reported an error within %s. To check it, run `pgrun status`",
			g.Title, t.Host.Name, verb, confirmTimeout)
	}
	return g.discardCopies(ctx, h)
}

// First is the host that reloads a service before the others.
type First struct {
	controller consult.Controller
	title      string
	isThisHost bool
}

// AwaitFirst waits for the first host's result, and fails if that is a rejection. The caller may be the first itself,
// so it must call Report before it waits for any other host.
func AwaitFirst(ctx context.Context, t *runner.Target, title string) (First, error) {
	state, host, err := queries.AwaitReload(ctx, t.Controller, title)
	if err != nil {
		return First{}, fmt.Errorf("%s was not reloaded: %w", title, err)
	}
	if state == queries.ReloadRejected {
		return First{}, modules.Hint(fmt.Errorf("%s was not reloaded, because its reload failed on %s", title, host),
			"see the error of %s; if its cause lies on that host alone, --limit can exclude the host", host)
	}
	return First{controller: t.Controller, title: title, isThisHost: state == queries.ReloadWanted}, nil
}

// Report lets the other hosts continue, if this host is the first.
func (f First) Report(ctx context.Context, outcome Outcome) {
	if !f.isThisHost {
		return
	}
	states := map[Outcome]queries.ReloadState{
		Accepted: queries.ReloadAccepted, Rejected: queries.ReloadRejected, Unknown: queries.ReloadAbandoned,
		Pending: queries.ReloadAccepted, // otherwise the hosts' timeouts would add up
	}
	queries.ReportReload(ctx, f.controller, f.title, states[outcome])
}
