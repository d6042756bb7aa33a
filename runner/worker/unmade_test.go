package worker

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// A failed read in check mode is an error, unless a pending change may explain it.
func TestPendingChangeExcusesOnlyRelatedFailures(t *testing.T) {
	for _, c := range []struct {
		name    string
		own     bool // the step belongs to the role that reads
		change  *modules.Change
		excused bool
	}{
		{"nothing", false, nil, false},
		{"a kernel setting of another role", false, &modules.Change{Summary: "differs"}, false},
		{"a file of its own", true, &modules.Change{Summary: "differs"}, true},
		{"a package of another role", false, &modules.Change{Summary: "not installed", Brings: true}, true},
		{"a wait of another role", false, &modules.Change{Summary: "no leader", Waits: true, Unmet: true}, true},
		{"a wait that is no fault", true, &modules.Change{Summary: "lists are old", Waits: true}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			ensure := func(own bool) func(context.Context, *runner.Target) error {
				return func(ctx context.Context, t *runner.Target) error {
					if own != c.own {
						return nil
					}
					return t.Ensure(ctx, modules.Func{Name: "step", Find: func(context.Context, modules.Reader) (*modules.Change, error) { return c.change, nil }})
				}
			}
			refused := errors.New("connection refused")
			reads := &scripted{
				apply: func(ctx context.Context, t *runner.Target) error {
					if err := ensure(true)(ctx, t); err != nil {
						return err
					}
					_, err := t.Known(ctx, "who leads", func(context.Context) error { return refused })
					return err
				},
				actions: []runner.Action{{Name: "act", Due: func(context.Context, *runner.Observer) (string, error) { return "", refused }}},
			}
			other := &scripted{apply: ensure(false)}
			b := startBench(t, reads, filepath.Join(t.TempDir(), "lock"), 0, runner.Entry{Name: "other",
				New: func() runner.Role { return other }})
			b.setup(true)
			b.send(wire.Request{Apply: &wire.Apply{Roles: []string{"other", "scripted"}}})
			failure := b.receive().Done.Failure
			b.send(wire.Request{Survey: &wire.Action{Role: "scripted", Name: "act"}})
			surveyed := b.receive().Surveyed.Failure
			if (failure == nil) != c.excused || (surveyed == nil) != c.excused {
				t.Errorf("the role: %+v, the action: %+v; %s", failure, surveyed, b.states())
			}
		})
	}
}

// An unfinished wait in check mode counts as a change, unless a pending change may explain it. That change was already
// counted.
func TestAWaitInCheckModeCountsUnlessAStepExplainsIt(t *testing.T) {
	leader := modules.Until{Name: "leader", Met: func(context.Context, modules.Reader) (string, error) { return "", errors.New("no answer within 4s") }}
	quorum := modules.Until{Name: "quorum", Met: func(context.Context, modules.Reader) (string, error) { return "none", nil }}
	lists := modules.Func{Name: "lists", Find: func(context.Context, modules.Reader) (*modules.Change, error) {
		return &modules.Change{Summary: "old", Waits: true}, nil
	}}
	for _, c := range []struct {
		name  string
		steps []modules.Module
		want  string
	}{
		{"nothing was left out", []modules.Module{leader}, "leader changed"},
		{"only the first counts", []modules.Module{leader, quorum}, "leader changed, quorum skipped"},
		{"a file of the role", []modules.Module{step("file", doNothing), leader}, "file changed, leader skipped"},
		{"what is no fault explains nothing", []modules.Module{lists, leader}, "lists skipped, leader changed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			role := &scripted{apply: func(ctx context.Context, t *runner.Target) error { return t.Ensure(ctx, c.steps...) }}
			b := startBench(t, role, filepath.Join(t.TempDir(), "lock"), 0)
			b.setup(true)
			if failure := b.apply(); failure != nil {
				t.Fatalf("%+v", failure)
			}
			if got := b.states(); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
