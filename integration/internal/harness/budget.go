//go:build integration || bench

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
func CheckBudget(t *testing.T, what string, took, bound time.Duration) {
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

// Deadline returns the timeout for an operation with the expected duration. It adds a margin, so that a timeout
// indicates a hang rather than a busy machine.
func Deadline(expected time.Duration) time.Duration {
	if IsBenchmarking() {
		return expected
	}
	return expected + time.Minute
}
