//go:build integration || bench

package harness

import (
	"os"
	"testing"
	"time"
)

// IsBenchmarking reports whether make bench runs the tests: one lab at a time, on a machine that does nothing else.
func IsBenchmarking() bool { return os.Getenv("PGRUN_BENCH") != "" }

// CheckBudget holds a time against its bound. Times depend on load, so only make bench fails on one.
func CheckBudget(t *testing.T, what string, took, bound time.Duration) {
	t.Helper()
	if took <= bound {
		return
	}
	report := t.Logf
	if IsBenchmarking() {
		report = t.Errorf
	}
	report("over budget: %s: %s, allowed are %s", what, took.Round(10*time.Millisecond), bound)
}

// Deadline is how long a test waits for what should take that long. Its end means a hang, not a busy machine.
func Deadline(expected time.Duration) time.Duration {
	if IsBenchmarking() {
		return expected
	}
	return expected + time.Minute
}
