package worker

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// remembering extends a role with the state of a run.
type remembering struct {
	runner.Role
	isApplied bool
}

func (r *remembering) Apply(context.Context, *runner.Target) error {
	r.isApplied = true
	return nil
}

func (r *remembering) Actions() []runner.Action {
	return []runner.Action{{Name: "recall", Do: func(_ context.Context, t *runner.Target) error {
		if !r.isApplied {
			return errors.New("the state of the run is lost")
		}
		if runner.Section[*scripted](t.View) != r.Role {
			return errors.New("the view lacks the section itself")
		}
		return nil
	}}}
}

func TestAnExtensionLastsForTheRun(t *testing.T) {
	b := startBench(t, &scripted{}, filepath.Join(t.TempDir(), "lock"), 0, runner.Entry{
		Name: "extended", New: func() runner.Role { return &scripted{} },
		Extend: func(section runner.Role) runner.Role { return &remembering{Role: section} },
	})
	b.send(wire.Request{Peers: []runner.Peer{{Name: "db1"}}})
	b.send(wire.Request{Setup: &wire.Setup{Host: "db1", Owner: "alice", Sections: b.roles, Patience: time.Second}})
	if ready := b.receive(); ready.Ready == nil || ready.Ready.Failure != nil {
		t.Fatalf("%+v", ready)
	}
	for _, request := range []wire.Request{
		{Apply: &wire.Apply{Roles: []string{"extended"}}}, {Turn: &wire.Action{Role: "extended", Name: "recall"}},
	} {
		b.send(request)
		if done := b.receive().Done; done.Failure != nil {
			t.Errorf("%+v", done.Failure)
		}
	}
}
