//go:build bench

package bench

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// resultTable is the table that make bench prints.
type resultTable struct{ *tabwriter.Writer }

func (f resultTable) addRow(what, got, budget string) {
	fmt.Fprintf(f, "%s\t%s\t%s\n", what, got, budget)
}

// checkAtMost prints a measurement next to its budget, and fails the test if it exceeds the budget. format has one verb
// and the unit.
func (f resultTable) checkAtMost(t *testing.T, what, format string, got, budget float64) {
	t.Helper()
	measured, allowed := fmt.Sprintf(format, got), fmt.Sprintf(format, budget)
	if got > budget {
		t.Errorf("over budget: %s: %s, the limit is %s", strings.TrimSpace(what), measured, allowed)
		allowed += " (missed)"
	}
	f.addRow(what, measured, allowed)
}

// TestBench prints each measurement next to its budget, and the baseline that was measured in the same run.
func TestBench(t *testing.T) {
	f := resultTable{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	f.addRow("WHAT", "MEASURED", "BUDGET")
	c := harness.StartLab(t, lab.Config{Name: "bench", Hosts: strings.Fields("db1 db2 db3 lb1 lb2 lb3 lb4 lb5 lb6")})
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	benchFanout(t, f, c)
	benchController(t, f, c)
	f.checkAtMost(t, "round trips of a second run, 100 ms each", "%.1f", c.CountRoundTrips(t), harness.MaxRoundTrips)
	benchWorkers(t, f, c)
	benchBinarySize(t, f)
}

// TestBenchDemo builds the example reference from bare hosts.
func TestBenchDemo(t *testing.T) {
	f := resultTable{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	var whole, outside []float64
	harness.Repeat(t, func(t *testing.T) {
		hosts := lab.HostsOf(harness.ReadExample(t, "reference"))
		c := harness.StartLab(t, lab.Config{Name: "bench-demo", Bare: true, Hosts: hosts})
		useExample(t, c, "reference")
		r := c.Site(t).Want(t, 0)
		var apt time.Duration // all hosts install at once
		for _, e := range r.Events {
			if e.Event == "step" && e.Step == "packages of all roles" {
				apt = max(apt, time.Duration(e.MS)*time.Millisecond)
			}
		}
		whole, outside = append(whole, r.Took.Seconds()), append(outside, (r.Took-apt).Seconds())
		if len(whole) < harness.MinRuns {
			return
		}
		f.checkAtMost(t, "reference from bare hosts", "%.1f s", median(whole), 180)
		f.checkAtMost(t, "  outside apt", "%.1f s", median(outside), 40)
		c.AwaitMembers(t, time.Minute)
		benchFanout(t, f, c)
		totalCPU(t, f, c)
	})
}

// useExample gives the hosts the inventory of an example.
func useExample(t *testing.T, c *harness.Cluster, example string) {
	t.Helper()
	text, err := os.ReadFile(harness.RepoPath(t, "playbooks/examples/"+example+".yml"))
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Describe(t.Context(), harness.Binary(t), string(text)); err != nil {
		t.Fatal(err)
	}
}

const rounds = 7

// benchFanout compares a run without changes with a plain SSH login to the same hosts, alternating between them.
func benchFanout(t *testing.T, f resultTable, c *harness.Cluster) {
	var baseline, ours, status []time.Duration
	var quiet harness.Result
	for range rounds {
		baseline = append(baseline, c.TimeSSHLogins(t))
		quiet = c.Site(t).WantUnchanged(t, len(c.Hosts))
		ours = append(ours, quiet.Took)
		status = append(status, harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0).Took)
	}
	steps := 0
	for _, n := range quiet.Recap(t).Hosts {
		steps += n.Unchanged + n.Skipped
	}
	f.addRow(fmt.Sprintf("ssh host sudo -n true, %d hosts in parallel", len(c.Hosts)), formatSpread(baseline), "baseline")
	f.addRow(fmt.Sprintf("second run, %d hosts, %d steps", len(c.Hosts), steps), formatSpread(ours), "")
	f.checkAtMost(t, "  second run, ratio to the baseline (medians)", "%.2f", durationRatio(median(ours),
		median(baseline)), 4.5)
	f.addRow("status", formatSpread(status), "")
	f.checkAtMost(t, "  status, ratio to the baseline (medians)", "%.2f", durationRatio(median(status), median(baseline)),
		2.5)
}

func durationRatio(a, b time.Duration) float64 { return a.Seconds() / b.Seconds() }

func formatSeconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

func median[T cmp.Ordered](d []T) T { return harness.Median(d) }

func formatSpread(d []time.Duration) string {
	return strings.Join([]string{formatSeconds(slices.Min(d)), formatSeconds(median(d)), formatSeconds(slices.Max(d))},
		", ") +
		" (min, median, max)"
}
