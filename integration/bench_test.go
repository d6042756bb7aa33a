//go:build bench

package integration

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/pgrun/pgrun/integration/lab"
)

// figures are the lines of the table that make bench prints.
type figures struct{ *tabwriter.Writer }

func (f figures) line(what, got, budget string) { fmt.Fprintf(f, "%s\t%s\t%s\n", what, got, budget) }

// TestBench prints every budget that applies beside what was measured, and the floor that was measured in the same run.
func TestBench(t *testing.T) {
	f := figures{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	f.line("WHAT", "MEASURED", "BUDGET")
	c := hosts(t, lab.Config{Name: "bench", Hosts: strings.Fields("db1 db2 db3 lb1 lb2 lb3 lb4 lb5 lb6")})
	c.site(t).want(t, 0)
	c.whole(t, time.Minute)
	fanout(t, f, c, "1.5")
	controller(t, f, c)
	f.line("round trips of a second run, 100 ms each", fmt.Sprintf("%.1f", c.trips(t)), fmt.Sprint(tripsAllowed))
	worker(t, f, c)
	size(t, f)
}

// TestBenchDemo builds the cluster of make demo from bare hosts.
func TestBenchDemo(t *testing.T) {
	f := figures{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	c := hosts(t, lab.Config{Name: "bench-demo", Bare: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2"}})
	c.describe(t, "reference")
	r := c.site(t).want(t, 0)
	var apt time.Duration // all hosts install at once
	for _, e := range r.events {
		if e.Event == "step" && e.Step == "packages of all roles" {
			apt = max(apt, time.Duration(e.MS)*time.Millisecond)
		}
	}
	f.line("the demo from bare hosts", seconds(r.took), "180 s")
	f.line("  outside apt", seconds(r.took-apt), "20 s")
	c.whole(t, time.Minute)
	fanout(t, f, c, "2")
}

// describe gives the hosts the inventory of an example.
func (c *cluster) describe(t *testing.T, example string) {
	t.Helper()
	text, err := os.ReadFile("../playbooks/examples/" + example + ".yml")
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Describe(t.Context(), binary(t), string(text)); err != nil {
		t.Fatal(err)
	}
}

const rounds = 7

// fanout compares a run that has nothing to do with the least that SSH can do on the same hosts, in turns.
func fanout(t *testing.T, f figures, c *cluster, budget string) {
	var floor, ours, status []time.Duration
	var quiet result
	for range rounds {
		floor = append(floor, c.ssh(t))
		quiet = c.site(t).unchanged(t, len(c.Hosts))
		ours = append(ours, quiet.took)
		status = append(status, pgrun(t, "status", "-i", c.Inventory()).want(t, 0).took)
	}
	steps := 0
	for _, n := range quiet.recap(t).Hosts {
		steps += n.Unchanged + n.Skipped
	}
	least, middle := slices.Min(floor), median(floor)
	f.line(fmt.Sprintf("ssh host sudo -n true, %d hosts in parallel", len(c.Hosts)), spread(floor), "the floor")
	f.line(fmt.Sprintf("second run, %d hosts, %d steps", len(c.Hosts), steps), spread(ours), "")
	times := func(d []time.Duration) string {
		return fmt.Sprintf("%.2f, %.2f", ratio(slices.Min(d), least), ratio(median(d), middle))
	}
	f.line("  so many times the floor (least, median)", times(ours), budget)
	f.line("status", spread(status), "")
	f.line("  so many times the floor (least, median)", times(status), "1.3")
}

func ratio(a, b time.Duration) float64 { return a.Seconds() / b.Seconds() }

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

func median(d []time.Duration) time.Duration {
	d = slices.Sorted(slices.Values(d))
	return d[len(d)/2]
}

func spread(d []time.Duration) string {
	return strings.Join([]string{seconds(slices.Min(d)), seconds(median(d)), seconds(slices.Max(d))}, ", ") + " (least, median, most)"
}
