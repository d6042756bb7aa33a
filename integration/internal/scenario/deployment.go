//go:build integration

package scenario

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

func CheckFirstRun(t *testing.T, c *harness.Cluster) {
	secrets := c.Secrets(t)
	stop := harness.Eavesdrop(t, secrets)
	r := c.Site(t, "--diff")
	if leaks := stop(); len(leaks) > 0 {
		t.Errorf("secrets in argv:\n%s", strings.Join(leaks, "\n"))
	}
	r.Want(t, 0).WantNoSecrets(t, secrets)
	c.AwaitMembers(t, time.Minute)
	t.Logf("measured: from bare hosts to a running cluster: %.1f s, %d changes",
		r.Took.Seconds(), len(r.Changes()))
}

func CheckSecondRun(t *testing.T, c *harness.Cluster) {
	before := c.Invocations(t)
	r := c.Site(t).WantUnchanged(t, len(c.Hosts))
	c.WantNoRestarts(t, before)
	t.Logf("measured: second run, nothing to do: %.2f s", r.Took.Seconds())
}

func CheckDryRun(t *testing.T, c *harness.Cluster) {
	r := c.Site(t, "--check").Want(t, 0)
	if !r.Recap(t).Check {
		t.Error("the recap does not report check mode")
	}
}

// CheckEndpoints checks that port 5000 routes to the primary and 5001 to a replica. It does not retry, because a run
// from a controller starts the balancer after the members.
func CheckEndpoints(t *testing.T, c *harness.Cluster) {
	for port, want := range map[int]bool{5000: false, 5001: true} {
		standby, err := c.Endpoint(t, port).Bool(t.Context(), "select pg_is_in_recovery()")
		if err != nil {
			t.Fatalf("port %d: %v", port, err)
		}
		if standby != want {
			t.Errorf("port %d: pg_is_in_recovery is %v", port, standby)
		}
	}
}
