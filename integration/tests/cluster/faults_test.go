//go:build integration

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// fault is a failure of a live cluster, with the result expected from site.yml.
type fault struct {
	name    string
	replica bool // hit a replica instead of the leader
	do      func(*testing.T, *faultLab, *lab.Host)
	skipRun bool          // do not run site.yml during the fault
	code    int           // expected exit code of that run; -1 means any except 0
	output  []string      // expected in its output
	within  time.Duration // its time budget; 0 means none
	undo    func(*testing.T, *faultLab, *lab.Host)
	bound   time.Duration // longest allowed gap between writes
}

// faultLab is a cluster into which faults are injected.
type faultLab struct {
	*harness.Cluster
	w                      *harness.Traffic // the writer during the current fault
	faults, falseSuccesses int
}

// TestFaults injects common faults into clusters with the defaults of pgrun init, while a client writes. No
// acknowledged write may be lost, and no run may exit with 0 while something is wrong. Afterwards the cluster must be
// healthy, and a second run must change nothing. Most of the time is spent waiting, so two clusters run in parallel.
func TestFaults(t *testing.T) {
	t.Parallel()
	for name, inject := range map[string]func(*testing.T, *faultLab){
		"processes": func(t *testing.T, c *faultLab) {
			for _, f := range slices.Concat(processFaults(), diskFaults()) {
				c.runSubtest(t, f.name, f.runCase)
			}
			for _, a := range liveActions() {
				c.runSubtest(t, a.name, a.runCase)
			}
		},
		"hosts": func(t *testing.T, c *faultLab) {
			for _, f := range hostFaults() {
				c.runSubtest(t, f.name, f.runCase)
			}
			t.Run("changes of the inventory", func(t *testing.T) { applyEdits(t, c) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &faultLab{Cluster: harness.StartLab(t, lab.Config{Name: name, Ready: true})}
			c.runSite(t).Want(t, 0)
			c.AwaitSyncReplica(t, "quorum_standby")
			inject(t, c)
			t.Logf("measured: %d faults, %d runs that exited with 0 while something was wrong", c.faults, c.falseSuccesses)
			if c.falseSuccesses > 0 {
				t.Errorf("%d runs exited with 0 while something was wrong", c.falseSuccesses)
			}
		})
	}
}

// runSubtest ends the test if a failed case has left the cluster unhealthy, for which each later one would wait.
func (c *faultLab) runSubtest(t *testing.T, name string, run func(*testing.T, *faultLab)) {
	t.Helper()
	if !t.Run(name, func(t *testing.T) { run(t, c) }) {
		c.AwaitMembers(t, time.Minute)
	}
}

func (f fault) runCase(t *testing.T, c *faultLab) {
	c.beginFault(t)
	h := c.Leader(t)
	if f.replica {
		h = findReplica(t, c.Cluster)
	}
	f.do(t, c, h)
	if !f.skipRun {
		r := c.runSite(t)
		if r.Code != f.code && (f.code >= 0 || r.Code == 0) {
			t.Errorf("exit %d, want %d\n%s\n%s", r.Code, f.code, harness.Tail(r.Stdout, 5000), harness.Tail(r.Stderr, 2000))
		}
		if f.within > 0 {
			harness.LogIfSlow(t, "the run that finds the fault", r.Took, f.within)
		}
		for _, text := range f.output {
			r.WantOutput(t, text)
		}
		t.Logf("measured: %s: site.yml exited with %d after %.1f s; %s", f.name, r.Code, r.Took.Seconds(), findLongestStep(r))
	}
	if f.undo != nil {
		f.undo(t, c, h)
		c.runSite(t).Want(t, 0)
	}
	c.endFault(t, f.name, f.bound)
}

// beginFault waits for a healthy cluster, and starts the writer.
func (c *faultLab) beginFault(t *testing.T) {
	t.Helper()
	c.LogJournalsOnFailure(t)
	c.AwaitMembers(t, time.Minute)
	c.faults++
	c.w = c.StartWriting(t, fmt.Sprintf("fault_%d", c.faults))
}

// endFault checks that a second run changes nothing, and checks the writer's results.
func (c *faultLab) endFault(t *testing.T, what string, bound time.Duration, args ...string) {
	t.Helper()
	c.runSite(t, args...).WantUnchanged(t, len(c.Hosts))
	c.w.AwaitWrites(t, 10*time.Second)
	c.w.Finish(t, what, bound)
	if bound == harness.UndisturbedGap && c.w.Ledger.Errors > 0 {
		t.Errorf("%d attempts failed; the last: %v", c.w.Ledger.Errors, c.w.Ledger.Last)
	}
}

// runSite runs site.yml and verifies its result.
func (c *faultLab) runSite(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return c.verifySuccess(t, c.Site(t, args...))
}

// verifySuccess checks the services if the run exited with 0.
func (c *faultLab) verifySuccess(t *testing.T, r harness.Result) harness.Result {
	t.Helper()
	if r.Code != 0 {
		return r
	}
	if err := c.checkServices(t.Context()); err != nil {
		c.falseSuccesses++
		t.Errorf("the run exited with 0 while something was wrong: %v\n%s", err, harness.Tail(r.Stdout, 5000))
	}
	return r
}

// checkServices queries the services directly: etcd's members, Patroni's members, streaming replication and the write
// port.
func (c *faultLab) checkServices(ctx context.Context) error {
	var errs []error
	for _, h := range c.Databases() {
		_, err := h.Exec(ctx, "sh", "-c", "systemctl is-active etcd patroni && ETCDCTL_API=3 etcdctl --endpoints=http://"+
			h.Address.String()+":2379 endpoint health 2>&1")
		errs = append(errs, err)
	}
	members, err := c.Members(ctx)
	errs = append(errs, err)
	if leader := lab.Leader(members); leader == nil {
		errs = append(errs, fmt.Errorf("there is no leader: %+v", members))
	} else {
		out, err := c.Host(leader.Name).Exec(ctx, "runuser", "-u", "postgres", "--", "psql", "-XAtqc",
			"select count(*) from pg_stat_replication where state = 'streaming' and application_name like 'db_'")
		if n := strings.TrimSpace(out); err == nil && n != fmt.Sprint(len(c.Databases())-1) {
			err = fmt.Errorf("%s replicas stream", n)
		}
		errs = append(errs, err)
	}
	password, err := c.Secret("app")
	if err != nil {
		return err
	}
	standby, err := c.AppEndpoint(5000, password).Bool(ctx, "select pg_is_in_recovery()")
	if err == nil && standby {
		err = errors.New("the write port routes to a replica")
	}
	return errors.Join(append(errs, err)...)
}

// findLongestStep returns the step that took the longest.
func findLongestStep(r harness.Result) string {
	var longest harness.Event
	for _, e := range r.Events {
		if e.Event == "step" && e.MS >= longest.MS {
			longest = e
		}
	}
	return fmt.Sprintf("%.1f s of it %s %s: %s", float64(longest.MS)/1000, longest.Host, longest.Role, longest.Step)
}
