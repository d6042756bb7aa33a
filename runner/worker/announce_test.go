package worker

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Each step ends at the exact moment when it would be announced. The start event must not follow the end event.
func TestAStepDoesNotBeginAfterItsEnd(t *testing.T) {
	lock := filepath.Join(t.TempDir(), "lock")
	synctest.Test(t, func(t *testing.T) {
		role := &scripted{apply: func(ctx context.Context, tt *runner.Target) error {
			var list []modules.Module
			for i := range 300 {
				list = append(list, step(fmt.Sprint(i), func(context.Context) error { time.Sleep(time.Second); return nil }))
			}
			return tt.Ensure(ctx, list...)
		}}
		b := startBench(t, role, lock, time.Hour)
		b.setup(false)
		if failure := b.apply(); failure != nil {
			t.Fatalf("%+v", failure)
		}
		ended := map[string]bool{}
		for _, e := range b.events {
			if ended[e.Step] {
				t.Fatalf("step %s was told to %s after its end", e.Step, e.Event)
			}
			ended[e.Step] = e.Event == runner.EventStep
		}
		_ = b.in.Close()
		<-b.ended
	})
}

// The worker reads pings while nobody reads its replies, so that no host is
// lost while the controller's output is blocked.
func TestPingsAreReadWhileOutputIsBlocked(t *testing.T) {
	lock := filepath.Join(t.TempDir(), "lock")
	synctest.Test(t, func(t *testing.T) {
		role := &scripted{apply: func(ctx context.Context, tt *runner.Target) error {
			for range 1000 {
				tt.Skip(ctx, "a", "why")
			}
			return nil
		}}
		b := startBench(t, role, lock, 45*time.Second)
		b.setup(false)
		b.send(wire.Request{Apply: &wire.Apply{Roles: []string{"scripted"}}})
		for range 40 {
			time.Sleep(15 * time.Second)
			b.send(wire.Request{Ping: true})
		}
		for reply := b.receive(); reply.Done == nil; reply = b.receive() {
		}
		if len(b.events) != 1000 {
			t.Fatalf("%d events", len(b.events))
		}
		_ = b.in.Close()
		<-b.ended
	})
}

// A slow step reports what it waits for and its timeout whenever that changes, at a limited rate.
func TestAWaitReportsItsStatus(t *testing.T) {
	lock := filepath.Join(t.TempDir(), "lock")
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		leader := modules.Until{Name: "a leader", Deadline: time.Minute, Every: 100 * time.Millisecond, Met: func(context.Context, modules.Reader) (string, error) {
			switch waited := time.Since(began).Seconds(); {
			case waited < 4.5:
				return "db1 starts", nil
			case waited < 7.5:
				return fmt.Sprintf("lag %.0f s", 8-waited), nil
			}
			return "", nil
		}}
		passed := 0
		role := &scripted{
			apply: func(ctx context.Context, tt *runner.Target) error { return tt.Ensure(ctx, leader) },
			actions: []runner.Action{{
				Name: "restart", Do: func(context.Context, *runner.Target) error { return nil },
				Gate: func(context.Context, *runner.Observer) error {
					if passed++; passed > 1 && passed < 5 {
						return fmt.Errorf("db2 does not stream")
					}
					return nil
				},
			}},
		}
		b := startBench(t, role, lock, time.Hour)
		b.setup(false)
		if failure := b.apply(); failure != nil {
			t.Fatalf("%+v", failure)
		}
		b.send(wire.Request{Turn: &wire.Action{Role: "scripted", Name: "restart"}})
		for reply := b.receive(); reply.Done == nil; reply = b.receive() {
		}
		var got []string
		for _, e := range b.events {
			got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s: %s", e.Event, e.Step, e.Why)))
		}
		const most = "; waiting up to 1m0s"
		want := []string{
			"start a leader: db1 starts" + most, "start a leader: lag 3 s" + most, "start a leader: lag 2 s" + most, "start a leader: lag 1 s" + most,
			"step a leader: db1 starts",
			"start restart: asked for", "step gate before restart:", "start gate after restart: db2 does not stream; waiting " +
				"up to 2m0s",
			"step gate after restart:",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		_ = b.in.Close()
		<-b.ended
	})
}
