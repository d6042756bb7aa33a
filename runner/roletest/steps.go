package roletest

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/run/engine"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Step is a recorded step.
type Step struct {
	Name  string
	State runner.State
	Why   string
	Diff  string
}

// Report is a line of the report at the end of a run or, in check mode, a line of the plan.
type Report struct {
	Done string
	Gap  time.Duration // how long clients cannot write
}

// Steps records the steps of a role and everything that it reports to the operator. It is the runner.Engine of the
// role's Target.
type Steps struct {
	roleEngine
	hidden   []string
	engine   engine.Engine
	list     []Step
	reports  []Report
	warnings []string
	plan     []Report
	figures  map[string]int64
}

// roleEngine lets Steps embed a runner.Engine without exporting the field.
type roleEngine = runner.Engine

func newSteps(h modules.Host, role string, check bool) *Steps {
	s := &Steps{}
	s.roleEngine = s.engine.For(role, "")
	s.engine.Host, s.engine.Send = h, s.recordEvent
	if check {
		s.engine.Preview = checkmode.NewPreview(h)
	}
	return s
}

func (s *Steps) recordEvent(e runner.Event) {
	report := Report{Done: e.Why, Gap: time.Duration(e.MS) * time.Millisecond}
	switch e.Event {
	case runner.EventStep:
		step := Step{Name: e.Step, State: e.State, Why: e.Why, Diff: e.Diff}
		if e.Failure != nil {
			step.Why = e.Failure.Error()
		}
		s.list = append(s.list, step)
	case runner.EventWarning:
		s.warnings = append(s.warnings, e.Why)
	case runner.EventReport:
		s.reports = append(s.reports, report)
		if e.Figures != nil {
			s.figures = e.Figures
		}
	case runner.EventPlan:
		if e.Endless {
			report.Gap = runner.EndlessOutage
		}
		s.plan = append(s.plan, report)
	}
}

// isBuiltInRole reports whether a role is part of pgrun. Tests require built-in roles to set the owner, group and mode
// of every file; custom roles are exempt.
func isBuiltInRole(role runner.Role) bool {
	kind := reflect.Indirect(reflect.ValueOf(role)).Type()
	return strings.HasPrefix(kind.PkgPath(), "github.com/pgrun/pgrun/roles/")
}

// strictEngine rejects modules whose result would depend on the host's previous state.
type strictEngine struct{ runner.Engine }

func (s strictEngine) Ensure(ctx context.Context, m modules.Module) error {
	if err := checkAttributes(m); err != nil {
		return err
	}
	return s.Engine.Ensure(ctx, m)
}

// checkAttributes returns an error for a file or directory that does not set owner, group and mode. An existing file
// would otherwise keep whatever attributes it had.
func checkAttributes(m modules.Module) error {
	var a modules.Attributes
	switch m := m.(type) {
	case modules.File:
		if m.Absent {
			return nil
		}
		a = m.Attributes
	case interface{ Unwrap() modules.Module }:
		return checkAttributes(m.Unwrap())
	case modules.Template:
		a = m.Attributes
	case modules.Directory:
		a = m.Attributes
	default:
		return nil
	}
	if a.Owner == "" || a.Group == "" || a.Mode == 0 {
		return fmt.Errorf("%s needs an owner, a group and a mode, as in modules.Root(0o644)", m)
	}
	return nil
}

// Hide masks the values in all steps that are recorded from now on.
func (s *Steps) Hide(values ...string) {
	s.hidden = append(s.hidden, values...)
	s.roleEngine.Hide(values...)
}

// Hidden returns the values that the role asked to hide.
func (s *Steps) Hidden() []string { return s.hidden }

// WantsAgain reports whether the role called Target.Again.
func (s *Steps) WantsAgain() bool { return s.engine.Again }

// Planned returns the planned service interruptions.
func (s *Steps) Planned() []Report { return s.plan }

// Warnings returns the warnings of the role.
func (s *Steps) Warnings() []string { return s.warnings }

// Reports returns the lines for the report at the end of the run.
func (s *Steps) Reports() []Report { return s.reports }

// Figures returns the figures of the last report that has any.
func (s *Steps) Figures() map[string]int64 { return s.figures }

// List returns the steps.
func (s *Steps) List() []Step { return s.list }

// Changed returns the names of the steps that made a change.
func (s *Steps) Changed() []string {
	var names []string
	for _, step := range s.list {
		if step.State == runner.Changed {
			names = append(names, step.Name)
		}
	}
	return names
}

// String returns the steps as text, for golden files.
func (s *Steps) String() string {
	var text strings.Builder
	for _, step := range s.list {
		fmt.Fprintf(&text, "%s: %s", step.State, step.Name)
		if step.Why != "" {
			fmt.Fprintf(&text, " (%s)", step.Why)
		}
		text.WriteByte('\n')
		for line := range strings.Lines(step.Diff) {
			if strings.HasPrefix(line, "--- ") || strings.HasPrefix(line, "+++ ") {
				continue
			}
			text.WriteString("    " + strings.TrimRight(line, "\n") + "\n")
		}
	}
	return text.String()
}
