// Package procedure holds the steps that restores, major upgrades and region changes have in common.
package procedure

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// FastPoll is the polling interval for waits during which clients cannot write.
const FastPoll = 100 * time.Millisecond

// Step returns a step that runs every time, so it must be safe to repeat. What grows with the data in it needs a gauge.
func Step(name string, label modules.Label, apply func(context.Context, modules.Host) error) modules.Module {
	return modules.Always(name, modules.Change{Label: label, Deadline: gauge.Deadline, Apply: apply})
}

// Do is Step for a name that is its own label, such as "pause PgBouncer".
func Do(imperative string, apply func(context.Context, modules.Host) error) modules.Module {
	return Step(imperative, ParseLabel(imperative), apply)
}

// ParseLabel splits an imperative into its verb, which is the first word, and its object.
func ParseLabel(imperative string) modules.Label {
	verb, object, _ := strings.Cut(imperative, " ")
	return modules.Verb(verb).Of(object)
}

// SaveState is Step for a change of the procedure state, which is shown only with -v.
func SaveState(name string, apply func(context.Context, modules.Host) error) modules.Module {
	return Step(name, modules.VerbUpdate.Of(name).Internal(), apply)
}

// WouldChange ends a run in check mode, after reporting the named procedure as a pending change. Later plays cannot be
// checked, because they depend on that change. Outside check mode it does nothing.
func WouldChange(ctx context.Context, t *runner.Target, name string) error {

	return WouldDo(ctx, t, name, modules.Verb("perform").Of(name))
}

// WouldDo is WouldChange with another label than "perform NAME".
func WouldDo(ctx context.Context, t *runner.Target, name string, label modules.Label) error {
	if !t.Check {
		return nil
	}
	t.EndRun()
	return t.Ensure(ctx, modules.Always(name, modules.Change{Summary: "see the plan", Label: label}))
}

// IsJournalWriter reports whether this host performs the steps that only one member needs to perform, such as writing
// the procedure state. The first reachable member in the run performs them.
func IsJournalWriter(t *runner.Target) bool {
	members := t.Group("postgres")
	gone := t.Unreached(members)
	first := slices.IndexFunc(members, func(p runner.Peer) bool { return !slices.Contains(gone, p.Name) })
	return first >= 0 && members[first].Name == t.Host.Name
}
