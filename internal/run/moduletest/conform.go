// Package moduletest checks the contract that all modules must meet, and provides helpers for their tests.
package moduletest

import (
	"context"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

// Conform checks a module on a machine that is not in the wanted state, applies the change, and checks again. The
// change must have a reason, Check must not modify the machine, and no change may remain after Apply. The state
// callback returns a snapshot of the machine, which Conform uses to detect modifications.
func Conform(t *testing.T, h modules.Host, m modules.Module, state func() string) {
	t.Helper()
	ctx := context.Background()
	before := state()
	change, err := m.Check(ctx, h)
	if err != nil {
		t.Fatalf("check: %v", err)
	}
	if change == nil {
		t.Fatal("there is no change for a machine that is not in the wanted state")
	}
	if after := state(); after != before {
		t.Fatalf("check changed the machine from\n%s\nto\n%s", before, after)
	}
	if change.Summary == "" {
		t.Error("the change has no reason")
	}
	if m.String() == "" {
		t.Error("the step has no name")
	}
	if err := change.Apply(ctx, h); err != nil {
		t.Fatalf("apply: %v\n%s", err, state())
	}
	again, err := m.Check(ctx, h)
	if err != nil {
		t.Fatalf("check after apply: %v", err)
	}
	if again != nil {
		t.Errorf("a change remains after apply: %s\n%s", again.Summary, state())
	}
}

// Machine is a test host that logs its changes.
type Machine interface {
	modules.Host
	ClearLog()
}

// Check returns the module's change, or nil if there is none.
func Check(t *testing.T, r modules.Reader, m modules.Module) *modules.Change {
	t.Helper()
	change, err := m.Check(context.Background(), r)
	if err != nil {
		t.Fatalf("check: %v", err)
	}
	return change
}

// Apply applies the module's change and returns the resulting error. The test fails if there is no change. Afterwards
// the log contains only this change.
func Apply(t *testing.T, h Machine, m modules.Module) error {
	t.Helper()
	h.ClearLog()
	change := Check(t, h, m)
	if change == nil {
		t.Fatalf("%s: nothing to do", m)
	}
	return change.Apply(context.Background(), h)
}

// Hostile returns values that an attacker could put into a variable.
func Hostile() []string {
	return []string{"$(touch /x)", "`id`", "'; rm -rf / #", `"quoted"`, "two\nlines", "-rf", "--option=x", "a b", `back\slash`, "../../etc/passwd", "%s%n", "\x1b[31m"}
}
