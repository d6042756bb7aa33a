package harness

import (
	"os"
	"testing"
	"time"
)

// IsBenchmarking reports whether the tests run under make bench, that is, one lab at a time on an idle machine.
func IsBenchmarking() bool { return os.Getenv("PGRUN_BENCH") != "" }

// CheckBudget compares a duration with its budget. Durations depend on load, so exceeding it fails the test only under
// make bench.
func CheckBudget(t testing.TB, what string, took, bound time.Duration) {
	t.Helper()
	if took <= bound {
		return
	}
	report := t.Logf
	if IsBenchmarking() {
		report = t.Errorf
	}
	report("over budget: %s: %s, the limit is %s", what, took.Round(10*time.Millisecond), bound)
}

// stallFactor is the multiple of its budget at which a client's gap is a stall, even on a busy machine.
const stallFactor = 3

// CheckGap is CheckBudget for a time in which a client was not served. A stall fails the test outside make bench too.
func CheckGap(t testing.TB, what string, gap, budget time.Duration) {
	t.Helper()
	if gap >= stallFactor*budget {
		t.Errorf("stalled: %s: %s, at least %d times the budget of %s", what, gap.Round(10*time.Millisecond), stallFactor,
			budget)
		return
	}
	CheckBudget(t, what, gap, budget)
}

// Deadline returns the timeout for an operation with the expected duration. It adds a margin, so that a timeout
// indicates a hang rather than a busy machine.
func Deadline(expected time.Duration) time.Duration {
	if IsBenchmarking() {
		return expected
	}
	return expected + time.Minute
}
