package harness

import (
	"testing"
	"time"
)

type failureRecorder struct {
	testing.TB
	hasFailed bool
}

func (r *failureRecorder) Errorf(string, ...any) { r.hasFailed = true }

func TestGapFailsAtThreeTimesItsBudget(t *testing.T) {
	for _, c := range []struct {
		bench string
		gap   time.Duration
		fails bool
	}{
		{"", 5 * time.Second, false},
		{"", 14 * time.Second, false},
		{"", 15 * time.Second, true},
		{"1", 5 * time.Second, false},
		{"1", 6 * time.Second, false},
		{"1", 15 * time.Second, true},
	} {
		t.Setenv("PGRUN_BENCH", c.bench)
		r := &failureRecorder{TB: t}
		CheckGap(r, "switchover", c.gap, 5*time.Second)
		if r.hasFailed != c.fails {
			t.Errorf("PGRUN_BENCH=%s, gap %s: failed is %t", c.bench, c.gap, r.hasFailed)
		}
	}
}

func TestOnlyMakeBenchEnforcesABudget(t *testing.T) {
	for bench, wantFailure := range map[string]bool{"": false, "1": true} {
		t.Setenv("PGRUN_BENCH", bench)
		r := &failureRecorder{TB: t}
		if CheckBudget(r, "status", 5*time.Second, 5*time.Second); r.hasFailed {
			t.Errorf("PGRUN_BENCH=%s: a median at its budget fails", bench)
		}
		if CheckBudget(r, "status", 6*time.Second, 5*time.Second); r.hasFailed != wantFailure {
			t.Errorf("PGRUN_BENCH=%s: for a median over its budget, failed is %t", bench, r.hasFailed)
		}
	}
}
