//go:build linux

package local

import (
	"testing"
	"time"
)

// The clock was two hours ahead when the service started and has been corrected since.
func TestStartTimeIsCorrectedByMonotonicClock(t *testing.T) {
	now := time.Date(2026, 12, 21, 12, 30, 0, 0, time.UTC)
	const since, uptime = time.Minute, 31 * time.Minute
	right := now.Add(-30 * time.Minute)
	for stamp, want := range map[time.Time]time.Time{
		right.Add(2 * time.Hour):    right,
		right:                       right,
		right.Add(10 * time.Second): right.Add(10 * time.Second), // clocks differ a little
		right.Add(-time.Hour):       right.Add(-time.Hour),       // the host slept since
	} {
		if got := correctStartTime(stamp, since, now, uptime); !got.Equal(want) {
			t.Errorf("%s: %s, want %s", stamp, got, want)
		}
	}
}
