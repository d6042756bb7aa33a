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
		{"1", 6 * time.Second, true},
	} {
		t.Setenv("PGRUN_BENCH", c.bench)
		r := &failureRecorder{TB: t}
		CheckGap(r, "switchover", c.gap, 5*time.Second)
		if r.hasFailed != c.fails {
			t.Errorf("PGRUN_BENCH=%s, gap %s: failed is %t", c.bench, c.gap, r.hasFailed)
		}
	}
}
