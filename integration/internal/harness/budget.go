package harness

import (
	"os"
	"testing"
	"time"
)

// IsBenchmarking reports whether the tests run under make bench, that is, one lab at a time on an idle machine.
func IsBenchmarking() bool { return os.Getenv("PGRUN_BENCH") != "" }

// CheckBudget compares a median with its budget in ARCHITECTURE.md#budgets. Durations depend on load, so exceeding it
// fails the test only under make bench.
func CheckBudget(t testing.TB, what string, median, budget time.Duration) {
	t.Helper()
	if median <= budget {
		return
	}
	report := t.Logf
	if IsBenchmarking() {
		report = t.Errorf
	}
	report("over budget: %s: %s, the limit is %s", what, median.Round(10*time.Millisecond), budget)
}

// LogIfSlow is for a time that has no budget, or that was measured only once. It never fails the test.
func LogIfSlow(t testing.TB, what string, took, expected time.Duration) {
	t.Helper()
	if took > expected {
		t.Logf("measured: %s: %s, more than the expected %s", what, took.Round(10*time.Millisecond), expected)
	}
}

// stallFactor is the multiple of its budget at which a client's gap is a stall, even on a busy machine.
const stallFactor = 3

// CheckGap is LogIfSlow for a time in which a client was not served. A stall fails the test.
func CheckGap(t testing.TB, what string, gap, budget time.Duration) {
	t.Helper()
	if gap >= stallFactor*budget {
		t.Errorf("stalled: %s: %s, at least %d times the budget of %s", what, gap.Round(10*time.Millisecond), stallFactor,
			budget)
		return
	}
	LogIfSlow(t, what, gap, budget)
}

// Deadline returns the timeout for an operation with the expected duration. It adds a margin, so that a timeout
// indicates a hang rather than a busy machine.
func Deadline(expected time.Duration) time.Duration {
	if IsBenchmarking() {
		return expected
	}
	return expected + time.Minute
}
