//go:build integration

package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// runAnnounced runs site.yml after a check of it, and holds the plan that the check tells against what the run then
// does to PostgreSQL: the same hosts, in the same order, and a host that takes over which the plan names. What it tells
// of steps is held as well. It returns the plan.
func runAnnounced(t *testing.T, c *harness.Cluster, args ...string) (plan []string, run harness.Result) {
	t.Helper()
	check := c.Site(t, append(args, "--check")...).Want(t, harness.ExitWouldChange)
	run = c.Site(t, args...).Want(t, 0)
	planned, done := listInterruptions(check, "plan", "patroni"), listInterruptions(run, "report", "patroni")
	if !slices.EqualFunc(planned, done, fulfils) {
		t.Errorf("the check told\n%s\nand the run did\n%s", strings.Join(planned, "\n"), strings.Join(done, "\n"))
	}
	told, made := slices.Sorted(slices.Values(check.Changes())), slices.Sorted(slices.Values(run.Changes()))
	if !slices.Equal(told, made) {
		t.Errorf("the check told of the steps\n%s\nand the run changed\n%s", strings.Join(told, "\n"), strings.Join(made, "\n"))
	}
	t.Logf("planned and done: %s", strings.Join(done, "; "))
	for _, e := range check.Events {
		if e.Event == "plan" {
			plan = append(plan, e.Role+" on "+e.Host)
		}
	}
	return plan, run
}

// fulfils reports whether what was done is what was planned. A plan names all replicas of which Patroni may take any.
func fulfils(planned, done string) bool {
	const hands = " after a switchover to "
	work, heirs, _ := strings.Cut(planned, hands)
	did, heir, _ := strings.Cut(done, hands)
	return work == did && slices.Contains(strings.Split(heirs, " or "), heir)
}

// listInterruptions returns the lines of a plan or of a report, as "db1 PostgreSQL restarted, after a switchover to
// db2".
func listInterruptions(r harness.Result, kind, role string) (list []string) {
	for _, e := range r.Events {
		if e.Event == kind && e.Role == role {
			what, _, _ := strings.Cut(e.Why, ":")
			list = append(list, e.Host+" "+what)
		}
	}
	return list
}
