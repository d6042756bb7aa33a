package reboot

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/consult"
	"github.com/pgrun/pgrun/runner/roletest"
)

// idleRole stands for the role os.
type idleRole struct{}

func (*idleRole) Validate(*runner.View) {}

func (*idleRole) Apply(context.Context, *runner.Target) error { return nil }

func newTarget(t *testing.T, h *fake.Host, check bool, e runner.Evacuation) (*runner.Target, *roletest.Steps) {
	c := roletest.Cluster{
		Registry: runner.Registry{{Name: "os", New: func() runner.Role { return &idleRole{} }}},
		Hosts:    []roletest.Host{{Name: "db1", Address: "10.0.0.1"}},
	}
	target, steps := c.Target(t, "db1", "os", h, check)
	target.Evacuations = func() []runner.BoundEvacuation { return []runner.BoundEvacuation{e.Bind(target)} }
	return target, steps
}

func TestBackupThatBeginsDuringTheHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, backup := fake.New(), queries.Objection{Host: "backup1"}
		target, _ := newTarget(t, h, false, runner.Evacuation{Do: func(context.Context, *runner.Target) error {
			backup.Value = runner.Refusing("a backup is running")
			return nil
		}})
		target.Controller = consult.Fake(func(context.Context, consult.Request) ([]queries.Objection, error) {
			return []queries.Objection{backup}, nil
		})
		err := Work{}.rebootHost(t.Context(), target, requested)
		if !runner.IsRefused(err) || !strings.Contains(err.Error(), "backup1: a backup is running") {
			t.Error(err)
		}
		if strings.Contains(h.Log(), "systemd-run") {
			t.Errorf("the reboot was scheduled:\n%s", h.Log())
		}
	})
}

func TestRebootWaitsWhileABackupMoves(t *testing.T) {
	for moves, isFinished := range map[time.Duration]bool{6 * time.Hour: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			target, _ := newTarget(t, fake.New(), false, runner.Evacuation{})
			target.Controller = func(_ context.Context, r consult.Request) ([]byte, error) {
				if time.Since(began) >= 6*time.Hour {
					return []byte("[]"), nil
				}
				if r.Name == string(queries.Idle) {
					return json.Marshal([]queries.Objection{{Value: runner.Refusing("a backup is running")}})
				}
				return fmt.Appendf(nil, `[{"value": {"What": "backup", "Done": %d}}]`, min(time.Since(began), moves)), nil
			}
			ctx := queries.WithController(t.Context(), target.Controller)
			err := awaitGates(ctx, target)
			if (err == nil) != isFinished {
				t.Errorf("a backup that moves for %s: %v", moves, err)
			}
			if took := time.Since(began); took.Round(time.Hour) != moves {
				t.Errorf("it waited for %s, want %s", took, moves)
			}
		})
	}
}

func TestOutageAcceptsOnlyTheOutage(t *testing.T) {
	e := runner.Evacuation{
		Outage: func(context.Context, *runner.Observer) (string, error) { return "it is the only balancer", nil },
	}
	target, steps := newTarget(t, fake.New(), true, e)
	if err := checkReboot(t.Context(), target.Observer); !strings.Contains(fmt.Sprint(err), "-e outage=true") {
		t.Errorf("without the override: %v", err)
	}
	target.Given = map[string]string{outageVariable: "true"}
	if err := checkReboot(t.Context(), target.Observer); err != nil {
		t.Errorf("with the override: %v", err)
	}
	err := Work{}.rebootHost(t.Context(), target, requested)
	if got := strings.Join(steps.Warnings(), "\n"); err != nil || !strings.Contains(got, "it is the only balancer") {
		t.Errorf("%v, warnings %q", err, got)
	}

	e.Gate = func(context.Context, *runner.Observer) error { return runner.Refusing("a replica lags") }
	target, _ = newTarget(t, fake.New(), true, e)
	for _, given := range []string{"", "true"} {
		target.Given = map[string]string{outageVariable: given}
		if err := checkReboot(t.Context(), target.Observer); fmt.Sprint(err) != "a replica lags" {
			t.Errorf("outage=%s, beside another refusal: %v", given, err)
		}
	}
}

// The plan cannot foresee that a package asks for a reboot while it is installed.
func TestUnplannedRebootKeepsToMaxOutage(t *testing.T) {
	h := fake.New()
	target, _ := newTarget(t, h, false, runner.Evacuation{
		Outage: func(context.Context, *runner.Observer) (string, error) { return "it is the only balancer", nil },
	})
	target.Given, target.MaxOutage = map[string]string{outageVariable: "true"}, runner.LimitOutage(time.Minute)
	err := Work{}.rebootHost(t.Context(), target, requested)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "--max-outage") {
		t.Error(err)
	}
	if strings.Contains(h.Log(), "systemd-run") {
		t.Errorf("the reboot was scheduled:\n%s", h.Log())
	}
}
