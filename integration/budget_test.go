//go:build integration || bench

package integration

import (
	"os"
	"testing"
	"time"
)

// benchmarking reports whether make bench runs the tests: one lab at a time, on a machine that does nothing else.
func benchmarking() bool { return os.Getenv("PGRUN_BENCH") != "" }

// budget holds a time against its bound. Times depend on load, so only make bench fails on one.
func budget(t *testing.T, what string, took, bound time.Duration) {
	t.Helper()
	if took <= bound {
		return
	}
	report := t.Logf
	if benchmarking() {
		report = t.Errorf
	}
	report("over budget: %s: %s, allowed are %s", what, took.Round(10*time.Millisecond), bound)
}

// deadline is how long a test waits for what should take that long. Its end means a hang, not a busy machine.
func deadline(expected time.Duration) time.Duration {
	if benchmarking() {
		return expected
	}
	return expected + time.Minute
}
