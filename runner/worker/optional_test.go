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

// unwanted is a role that the host can do without.
type unwanted struct{ scripted }

func (u *unwanted) Wanted(*runner.View) bool { return false }

// Others in the play may want the action.
func TestAnUnwantedActionDoesNotRun(t *testing.T) {
	b := startBench(t, &scripted{actions: []runner.Action{{
		Name: "act", Wanted: func(*runner.View) bool { return false },
		Do: func(context.Context, *runner.Target) error { return errors.New("it was called") },
	}}}, filepath.Join(t.TempDir(), "lock"), 0)
	b.send(wire.Request{Peers: []runner.Peer{{Name: "db1"}}})
	b.send(wire.Request{Setup: &wire.Setup{Host: "db1", Owner: "alice", Sections: b.roles, Patience: time.Second}})
	if ready := b.receive(); ready.Ready == nil || ready.Ready.Failure != nil {
		t.Fatalf("%+v", ready)
	}
	b.send(wire.Request{Turn: &wire.Action{Role: "scripted", Name: "act"}})
	if done := b.receive().Done; done.Failure != nil || len(b.events) > 0 {
		t.Errorf("turn: %+v %+v", done.Failure, b.events)
	}
}

// Others in the play may want the role.
func TestNothingOfAnUnwantedRoleRuns(t *testing.T) {
	fails := func(context.Context, *runner.Target) error { return errors.New("it was called") }
	role := &unwanted{scripted{apply: fails, actions: []runner.Action{{Name: "act", Do: fails}}}}
	b := startBench(t, &scripted{}, filepath.Join(t.TempDir(), "lock"), 0, runner.Entry{Name: "unwanted",
		New: func() runner.Role { return role }})
	b.send(wire.Request{Peers: []runner.Peer{{Name: "db1"}}})
	b.send(wire.Request{Setup: &wire.Setup{Host: "db1", Owner: "alice", Sections: b.roles, Patience: time.Second}})
	if ready := b.receive(); ready.Ready == nil || ready.Ready.Failure != nil {
		t.Fatalf("%+v", ready)
	}
	act := &wire.Action{Role: "unwanted", Name: "act"}
	b.send(wire.Request{Apply: &wire.Apply{Roles: []string{"unwanted"}}})
	if done := b.receive().Done; done.Failure != nil {
		t.Errorf("apply: %+v", done.Failure)
	}
	b.send(wire.Request{Survey: act})
	if s := b.receive().Surveyed; s.Failure != nil || s.Why != "" {
		t.Errorf("survey: %+v", s)
	}
	b.send(wire.Request{Turn: act})
	if done := b.receive().Done; done.Failure != nil || len(b.events) > 0 {
		t.Errorf("turn: %+v %+v", done.Failure, b.events)
	}
}
