//go:build integration

package slow

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/brokenlab"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// TestSwitchoverUnderLoad switches over while pgbench writes through the pooler at half of its top rate, and compares
// the plan and the report with what a client sees. The first plan has no former outage to go by.
func TestSwitchoverUnderLoad(t *testing.T) {
	c := brokenlab.StartOnDisks(t, "switchover-load")
	password, err := c.Secret("app")
	harness.Must(t, err)
	host := c.Host("backup1") // it has PostgreSQL's programs, and no server
	pgbench := func(args ...string) []string {
		return append([]string{"env", "PGHOST=" + c.Host("lb1").Address.String(), "PGPORT=6432", "PGUSER=app",
			"PGDATABASE=app", "PGPASSWORD=" + password, "pgbench"}, args...)
	}
	harness.Exec(t, host, pgbench("--initialize", "--scale=8", "--quiet")...)
	output := harness.Exec(t, host, pgbench("--no-vacuum", "--client=8", "--time=15")...)
	found := regexp.MustCompile(`(?m)^tps = (\d+)`).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("pgbench printed no rate:\n%s", output)
	}
	top, err := strconv.Atoi(found[1])
	harness.Must(t, err)
	t.Logf("measured: pgbench's top rate is %d transactions a second", top)
	// The latency limit keeps it from making up for the outage at its top rate.
	harness.Exec(t, host, append([]string{"systemd-run", "--unit=load"}, pgbench("--no-vacuum", "--client=8",
		"--time=600", "--latency-limit=500", "--rate="+strconv.Itoa(max(top/2, 1)))...)...)
	var gaps, planErrors, reportErrors []time.Duration
	for round := range harness.MinRuns {
		writer := harness.WriteTo(t, c.Endpoint(t, 6432), fmt.Sprint("round", round))
		args := []string{"switchover.yml", "-i", c.Inventory(), "--output", "json"}
		planned := findOutage(t, harness.Run(t, append(args, "--check")...), "plan")
		reported := findOutage(t, harness.Run(t, args...).Want(t, 0), "report")
		writer.Finish(t, "switchover under load", harness.SwitchoverGap)
		seen := writer.Ledger.Longest().Length()
		t.Logf("measured: planned %s, reported %s, seen %s", planned, reported, seen.Round(time.Millisecond))
		gaps = append(gaps, seen)
		planErrors, reportErrors = append(planErrors, (planned-seen).Abs()), append(reportErrors, (reported-seen).Abs())
		harness.Exec(t, host, "systemctl", "is-active", "load")
	}
	harness.CheckBudget(t, "a switchover under load", harness.Median(gaps), harness.SwitchoverGap)
	tolerance := max(2*time.Second, harness.Median(gaps)*3/10)
	harness.CheckBudget(t, "the plan's error", harness.Median(planErrors), tolerance)
	harness.CheckBudget(t, "the report's error", harness.Median(reportErrors), tolerance)
}

// findOutage returns the longest outage in a run's events of the kind "plan" or "report".
func findOutage(t *testing.T, r harness.Result, kind string) (longest time.Duration) {
	t.Helper()
	for _, e := range r.Events {
		if e.Event == kind {
			longest = max(longest, time.Duration(e.MS)*time.Millisecond)
		}
	}
	if longest == 0 {
		t.Fatalf("the run has no %s with an outage:\n%s", kind, harness.Tail(r.Stdout+r.Stderr, 4000))
	}
	return longest
}
