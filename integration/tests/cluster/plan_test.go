//go:build integration

package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// runAnnounced runs site.yml with --check and then without, and returns the plan. The run must interrupt PostgreSQL on
// the planned hosts in the planned order, switch over to a host that the plan names, and change exactly the announced
// steps.
func runAnnounced(t *testing.T, c *harness.Cluster, args ...string) (plan []string, run harness.Result) {
	t.Helper()
	check := c.Site(t, append(args, "--check")...).Want(t, harness.ExitWouldChange)
	run = c.Site(t, args...).Want(t, 0)
	planned, done := listInterruptions(check, "plan", "patroni"), listInterruptions(run, "report", "patroni")
	if !slices.EqualFunc(planned, done, matchesPlan) {
		t.Errorf("the check planned\n%s\nand the run did\n%s", strings.Join(planned, "\n"), strings.Join(done, "\n"))
	}
	announced, made := slices.Sorted(slices.Values(check.Changes())), slices.Sorted(slices.Values(run.Changes()))
	if !slices.Equal(announced, made) {
		t.Errorf("the check announced the steps\n%s\nand the run changed\n%s", strings.Join(announced, "\n"),
			strings.Join(made, "\n"))
	}
	t.Logf("planned and done: %s", strings.Join(done, "; "))
	for _, e := range check.Events {
		if e.Event == "plan" {
			plan = append(plan, e.Role+" on "+e.Host)
		}
	}
	return plan, run
}

// matchesPlan reports whether a report line matches a plan line. A plan lists all replicas that Patroni may promote.
func matchesPlan(planned, done string) bool {
	const separator = " after a switchover to "
	work, candidates, _ := strings.Cut(planned, separator)
	did, newLeader, _ := strings.Cut(done, separator)
	return work == did && slices.Contains(strings.Split(candidates, " or "), newLeader)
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
