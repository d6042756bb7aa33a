package worker

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

func TestARoleKnowsWhenTheRunBegan(t *testing.T) {
	var began time.Time
	role := &scripted{apply: func(ctx context.Context, _ *runner.Target) error {
		began = platform.Began(ctx)
		return nil
	}}
	before := time.Now().Add(-time.Second)
	b := startBench(t, role, filepath.Join(t.TempDir(), "lock"), time.Minute)
	b.setup(false)
	after := time.Now()
	if failure := b.apply(); failure != nil {
		t.Fatal(failure)
	}
	if began.Before(before) || began.After(after) {
		t.Errorf("%s is not between %s and %s", began, before, after)
	}
}
