package harness

import (
	"cmp"
	"slices"
	"strconv"
	"testing"
)

// MinRuns is how often a time is measured, unless one run takes over five minutes.
const MinRuns = 3

// Median returns the middle one of the figures, or the higher of the two in the middle.
func Median[T cmp.Ordered](figures []T) T {
	return slices.Sorted(slices.Values(figures))[len(figures)/2]
}

// Repeat runs a measurement MinRuns times, as subtests, so that each can have a lab of its own.
func Repeat(t *testing.T, measure func(*testing.T)) {
	t.Helper()
	for i := range MinRuns {
		if !t.Run(strconv.Itoa(i+1), measure) {
			t.FailNow()
		}
	}
}
