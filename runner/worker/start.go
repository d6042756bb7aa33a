package worker

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

// findStartCheck returns a role's action platform.ActionStartable, or the zero value if it has none for this host.
func findStartCheck(role runner.Role, v *runner.View) runner.Action {
	check, has := runner.ActionOf(role, platform.ActionStartable)
	if !has || !runner.WantsAction(role, platform.ActionStartable, v) {
		return runner.Action{}
	}
	return check
}

// addStartFaults adds what keeps a role's services from starting. That comes first: of equal faults the first is shown,
// and a file says more than a log.
func addStartFaults(ctx context.Context, role runner.Role, o *runner.Observer, own []runner.Finding) []runner.Finding {
	check := findStartCheck(role, o.View)
	// A procedure moves files and disables units on purpose.
	if check.Show == nil || slices.ContainsFunc(own, func(f runner.Finding) bool {
		return f.Layer == runner.LayerProcedure && f.Kind == runner.FaultDown
	}) {
		return own
	}
	return append(slices.DeleteFunc(runner.AllFindings(check.Show(ctx, o)), func(f runner.Finding) bool {
		return slices.ContainsFunc(own, func(known runner.Finding) bool { // the role has looked more closely
			return known.Describe().Equal(f.Describe()) || f.Object != "" && known.Code == f.Code && known.Object == f.Object
		})
	}), own...)
}

// findStartGate returns the gate that refuses while a role's services would not start, or nil. A dry run that applies
// roles has none, since it has not written the files.
func (s *session) findStartGate(role runner.Role, v *runner.View) gateFunc {
	if s.setup.Check && len(s.setup.Applies) > 0 {
		return nil
	}
	return findStartCheck(role, v).Early
}

// restartsService includes a switchover, after which the former leader starts as a replica.
func restartsService(action runner.Action) bool {
	return action.Restarts || slices.Contains([]string{"upgrade", "reread", "switchover"}, action.Name)
}

// guardRestart runs a gate before the first host acts, and again right before this one does.
func guardRestart(action runner.Action, gate gateFunc) runner.Action {
	do, early := action.Do, action.Early
	if gate == nil || do == nil {
		return action
	}
	action.Early = func(ctx context.Context, o *runner.Observer) error {
		if err := gate(ctx, o); err != nil {
			return err
		}
		if early == nil {
			return nil
		}
		return early(ctx, o)
	}
	action.Do = func(ctx context.Context, t *runner.Target) error {
		if err := gate(ctx, t.Observer); err != nil {
			return err
		}
		return do(ctx, t)
	}
	return action
}
