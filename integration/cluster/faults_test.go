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

// fault is what happens to a cluster in service, and what site.yml has to say of it.
type fault struct {
	name    string
	replica bool // it happens to one that follows, and not to the leader
	do      func(*testing.T, *trial, *lab.Host)
	idle    bool          // no run while it lasts
	code    int           // of that run; -1 is any but 0
	says    []string      // by that run
	within  time.Duration // for that run; 0 is any time
	undo    func(*testing.T, *trial, *lab.Host)
	bound   time.Duration // for writes
}

// trial is a cluster that faults happen to.
type trial struct {
	*harness.Cluster
	w            *harness.Traffic // that of the fault
	faults, lies int
}

// TestFaults lets clusters suffer what clusters suffer, with the defaults of pgrun init, while a client writes. Nothing that was
// acknowledged may be lost, and no run may say 0 while something is wrong. What is left is whole, and a second run changes nothing.
// Most of the time is spent waiting, so there are two clusters.
func TestFaults(t *testing.T) {
	t.Parallel()
	for name, suffer := range map[string]func(*testing.T, *trial){
		"processes": func(t *testing.T, c *trial) {
			for _, f := range slices.Concat(processFaults(), diskFaults()) {
				t.Run(f.name, func(t *testing.T) { f.run(t, c) })
			}
			for _, a := range actions() {
				t.Run(a.name, func(t *testing.T) { a.run(t, c) })
			}
		},
		"hosts": func(t *testing.T, c *trial) {
			for _, f := range hostFaults() {
				t.Run(f.name, func(t *testing.T) { f.run(t, c) })
			}
			t.Run("changes of the inventory", func(t *testing.T) { changeList(t, c) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := &trial{Cluster: harness.StartLab(t, lab.Config{Name: name, Ready: true})}
			c.site(t).Want(t, 0)
			c.AwaitSyncReplica(t, "quorum_standby")
			suffer(t, c)
			t.Logf("measured: %d faults, %d runs that said 0 while something was wrong", c.faults, c.lies)
			if c.lies > 0 {
				t.Errorf("%d runs said 0 while something was wrong", c.lies)
			}
		})
	}
}

func (f fault) run(t *testing.T, c *trial) {
	c.begin(t)
	h := c.Leader(t)
	if f.replica {
		h = findReplica(t, c.Cluster)
	}
	f.do(t, c, h)
	if !f.idle {
		r := c.site(t)
		if r.Code != f.code && (f.code >= 0 || r.Code == 0) {
			t.Errorf("exit %d, want %d\n%s\n%s", r.Code, f.code, harness.Tail(r.Stdout, 5000), harness.Tail(r.Stderr, 2000))
		}
		if f.within > 0 {
			harness.CheckBudget(t, "the run that finds the fault", r.Took, f.within)
		}
		for _, text := range f.says {
			r.WantOutput(t, text)
		}
		t.Logf("measured: %s: site.yml said %d after %.1f s; %s", f.name, r.Code, r.Took.Seconds(), findLongestStep(r))
	}
	if f.undo != nil {
		f.undo(t, c, h)
		c.site(t).Want(t, 0)
	}
	c.end(t, f.name, f.bound)
}

// begin finds the cluster whole, and begins to write.
func (c *trial) begin(t *testing.T) {
	t.Helper()
	c.AwaitMembers(t, time.Minute)
	c.faults++
	c.w = c.StartWriting(t, fmt.Sprintf("fault_%d", c.faults))
}

// end sees that a second run changes nothing, and what writers saw.
func (c *trial) end(t *testing.T, what string, bound time.Duration, args ...string) {
	t.Helper()
	c.site(t, args...).WantUnchanged(t, len(c.Hosts))
	c.w.AwaitWrites(t, 10*time.Second)
	c.w.Finish(t, what, bound)
	if bound == harness.UndisturbedGap && c.w.Ledger.Errors > 0 {
		t.Errorf("%d attempts failed; the last: %v", c.w.Ledger.Errors, c.w.Ledger.Last)
	}
}

// site runs site.yml, and sees whether what it says is true.
func (c *trial) site(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return c.truth(t, c.Cluster.Site(t, args...))
}

// truth holds a run that says that all is well against the services.
func (c *trial) truth(t *testing.T, r harness.Result) harness.Result {
	t.Helper()
	if r.Code != 0 {
		return r
	}
	if err := c.wrong(t.Context()); err != nil {
		c.lies++
		t.Errorf("the run said 0 while something was wrong: %v\n%s", err, harness.Tail(r.Stdout, 5000))
	}
	return r
}

// wrong asks the services themselves, at this moment: etcd's members, Patroni's, who streams, and the port for writes.
func (c *trial) wrong(ctx context.Context) error {
	var errs []error
	for _, h := range c.Databases() {
		_, err := h.Exec(ctx, "sh", "-c", "systemctl is-active etcd patroni && ETCDCTL_API=3 etcdctl --endpoints=http://"+h.Address.String()+":2379 endpoint health 2>&1")
		errs = append(errs, err)
	}
	members, err := c.Members(ctx)
	errs = append(errs, err)
	if leader := lab.Leader(members); leader == nil {
		errs = append(errs, fmt.Errorf("nobody leads: %+v", members))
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
		err = errors.New("the port for writes leads to a standby")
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
