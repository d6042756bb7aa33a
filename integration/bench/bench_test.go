//go:build bench

package bench

import (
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

// figures are the lines of the table that make bench prints.
type figures struct{ *tabwriter.Writer }

func (f figures) line(what, got, budget string) { fmt.Fprintf(f, "%s\t%s\t%s\n", what, got, budget) }

// atMost prints a figure beside its budget, and fails the test if it is above. The format has one verb, and the unit.
func (f figures) atMost(t *testing.T, what, format string, got, budget float64) {
	t.Helper()
	measured, allowed := fmt.Sprintf(format, got), fmt.Sprintf(format, budget)
	if got > budget {
		t.Errorf("over budget: %s: %s, allowed are %s", strings.TrimSpace(what), measured, allowed)
		allowed += " (missed)"
	}
	f.line(what, measured, allowed)
}

// TestBench prints every budget that applies beside what was measured, and the floor that was measured in the same run.
func TestBench(t *testing.T) {
	f := figures{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	f.line("WHAT", "MEASURED", "BUDGET")
	c := harness.StartLab(t, lab.Config{Name: "bench", Hosts: strings.Fields("db1 db2 db3 lb1 lb2 lb3 lb4 lb5 lb6")})
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	fanout(t, f, c)
	controller(t, f, c)
	f.atMost(t, "round trips of a second run, 100 ms each", "%.1f", c.CountRoundTrips(t), harness.MaxRoundTrips)
	worker(t, f, c)
	size(t, f)
}

// TestBenchDemo builds the cluster of make demo from bare hosts.
func TestBenchDemo(t *testing.T) {
	f := figures{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	c := harness.StartLab(t, lab.Config{Name: "bench-demo", Bare: true, Hosts: []string{"db1", "db2", "db3", "lb1",
		"lb2"}})
	useExample(t, c, "reference")
	r := c.Site(t).Want(t, 0)
	var apt time.Duration // all hosts install at once
	for _, e := range r.Events {
		if e.Event == "step" && e.Step == "packages of all roles" {
			apt = max(apt, time.Duration(e.MS)*time.Millisecond)
		}
	}
	f.atMost(t, "the demo from bare hosts", "%.1f s", r.Took.Seconds(), 180)
	f.atMost(t, "  outside apt", "%.1f s", (r.Took - apt).Seconds(), 35)
	c.AwaitMembers(t, time.Minute)
	fanout(t, f, c)
	totalCPU(t, f, c)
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

// fanout compares a run that has nothing to do with the least that SSH can do on the same hosts, in turns.
func fanout(t *testing.T, f figures, c *harness.Cluster) {
	var floor, ours, status []time.Duration
	var quiet harness.Result
	for range rounds {
		floor = append(floor, timeSSHLogins(t, c))
		quiet = c.Site(t).WantUnchanged(t, len(c.Hosts))
		ours = append(ours, quiet.Took)
		status = append(status, harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0).Took)
	}
	steps := 0
	for _, n := range quiet.Recap(t).Hosts {
		steps += n.Unchanged + n.Skipped
	}
	f.line(fmt.Sprintf("ssh host sudo -n true, %d hosts in parallel", len(c.Hosts)), spread(floor), "the floor")
	f.line(fmt.Sprintf("second run, %d hosts, %d steps", len(c.Hosts), steps), spread(ours), "")
	f.atMost(t, "  second run, so many times the floor (medians)", "%.2f", ratio(median(ours), median(floor)), 4)
	f.line("status", spread(status), "")
	f.atMost(t, "  status, so many times the floor (medians)", "%.2f", ratio(median(status), median(floor)), 2)
}

func ratio(a, b time.Duration) float64 { return a.Seconds() / b.Seconds() }

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

func median(d []time.Duration) time.Duration {
	d = slices.Sorted(slices.Values(d))
	return d[len(d)/2]
}

func spread(d []time.Duration) string {
	return strings.Join([]string{seconds(slices.Min(d)), seconds(median(d)), seconds(slices.Max(d))}, ", ") +
		" (least, median, most)"
}
