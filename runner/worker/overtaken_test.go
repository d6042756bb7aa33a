package worker

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

func TestOvertakenCheckStopsAndShowsNoDrift(t *testing.T) {
	lock := filepath.Join(t.TempDir(), "lock")
	drift := step("drift", func(context.Context) error { return nil })
	b := startBench(t, &scripted{apply: func(ctx context.Context, target *runner.Target) error {
		held, err := takeLock(ctx, lock, "bob", false)
		if err != nil {
			return err
		}
		_ = held.Close()
		if target.Ensure(ctx, drift, drift) == nil {
			t.Error("the check went on")
		}
		return nil
	}}, lock, 0)
	b.setup(true)
	f := b.apply()
	if f == nil || f.Kind != advice.KindLocked || !strings.HasSuffix(f.Error(), "the check: bob") || len(b.events) > 0 {
		t.Fatalf("%+v, events %+v", f, b.events)
	}
}

func TestOnlyARealRunLocksOutACheck(t *testing.T) {
	lock := filepath.Join(t.TempDir(), "lock")
	role := &scripted{apply: func(context.Context, *runner.Target) error { return nil }}
	first := startBench(t, role, lock, 0)
	first.setup(true)
	startBench(t, role, lock, 0).setup(true)
	if f := first.apply(); f != nil {
		t.Fatalf("beside another check: %+v", f)
	}
	startBench(t, role, lock, 0).setup(false)
	if f := startBench(t, role, lock, 0).setup(true).Ready.Failure; f == nil || f.Kind != advice.KindLocked {
		t.Fatalf("beside a real run: %+v", f)
	}
}

func TestRealRunWaitsOnlyBrieflyForASharedLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lock := filepath.Join(t.TempDir(), "lock")
		shared, err := openLocked(t.Context(), lock, true, false)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := takeLock(t.Context(), lock, "bob", false); err == nil {
			t.Fatal("overtook an older release's check, which would not notice")
		}
		go func() {
			synctest.Wait()
			_ = shared.Close()
		}()
		held, err := takeLock(t.Context(), lock, "bob", false)
		if err != nil {
			t.Fatalf("a check that was just starting: %v", err)
		}
		_ = held.Close()
	})
}
