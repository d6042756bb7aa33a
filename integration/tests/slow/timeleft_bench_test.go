//go:build integration

package slow

import (
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/slowlab"
)

// TestTimeLeft compares the time left that a restore shows at half of its copy with the time that the rest takes.
func TestTimeLeft(t *testing.T) {
	t.Parallel()
	var misses, rests []time.Duration
	harness.Repeat(t, func(t *testing.T) {
		shown, took := measureTimeLeft(t)
		misses, rests = append(misses, (shown-took).Abs()), append(rests, took)
	})
	harness.CheckBudget(t, "the error of the time left", harness.Median(misses), harness.Median(rests)*3/10)
}

func measureTimeLeft(t *testing.T) (shown, took time.Duration) {
	c := startRestoreLab(t, "time-left", 300) // so that the catalogs, which compress well, count little
	slowlab.LimitRate(t, c.Host("vote1"), restorePort, 10*restoreRate)
	r := c.startRestore(t, "latest=true")
	isCopied := func(e slowlab.Event) bool { return e.Step == "the backup is copied" && e.State == "unchanged" }
	r.Await(t, "the end of the copy", func() bool { return len(r.Select(isCopied)) > 0 })
	killDuringJob(t, c.Cluster, r)
	readings := r.Readings(restoreCopyGauge)
	i := slices.IndexFunc(readings, func(e slowlab.Event) bool { return 2*e.Figures["done"] >= e.Figures["total"] })
	if i < 0 {
		t.Fatalf("no reading in the second half: %v", readings)
	}
	half := readings[i]
	shown, took = time.Duration(half.Figures["left_ms"])*time.Millisecond, r.Select(isCopied)[0].At.Sub(half.At)
	t.Logf("measured: at %q, the rest took %.0f s", half.Why, took.Seconds())
	return shown, took
}
