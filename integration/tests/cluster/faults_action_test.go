//go:build integration

package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// action is a playbook that runs on a live cluster.
type action struct {
	name  string
	do    func(*testing.T, *faultLab)
	bound time.Duration
}

func liveActions() []action {
	return []action{
		{"long transaction", longTransaction, harness.UndisturbedGap},
		{"forced restart", forcedRestart, harness.SwitchoverGap},
		{"pause and resume", pauseAndResume, harness.UndisturbedGap},
		{"reinit", reinitReplica, harness.SwitchoverGap},
		{"switchover to a host by name", switchoverTo, harness.SwitchoverGap},
	}
}

func (a action) runCase(t *testing.T, c *faultLab) {
	c.beginFault(t)
	a.do(t, c)
	c.endFault(t, a.name, a.bound)
}

func (c *faultLab) runPlaybook(t *testing.T, name string, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append([]string{name, "-i", c.Inventory(), "--output", "json"}, args...)...)
}

// longTransaction checks that a long transaction blocks the playbooks that would terminate it, before they change
// anything.
func longTransaction(t *testing.T, c *faultLab) {
	conn, err := c.Endpoint(t, 5000).Connect(t.Context())
	harness.Must(t, err)
	defer conn.Close(context.WithoutCancel(t.Context()))
	var pid int
	_, err = conn.Exec(t.Context(), "begin")
	harness.Must(t, err)
	harness.Must(t, conn.QueryRow(t.Context(), "select pg_backend_pid()").Scan(&pid))
	awaitTransactionAge(t, conn, 2*time.Second)
	before := c.PostmasterStartTimes(t)
	shorter := []string{"-e", "{patroni: {longest_transaction: 1}}"}
	for _, args := range [][]string{{"restart.yml", "-t", "postgres", "-e", "force=true"}, {"rolling-upgrade.yml"},
		{"switchover.yml"}} {
		r := c.runPlaybook(t, args[0], append(args[1:], shorter...)...).Want(t, harness.ExitRefused)
		r.WantOutput(t, fmt.Sprintf(`role "app" in database "app" (pid %d, `, pid)).WantOutput(t,
			"let this run terminate it")
		if changes := r.Changes(); len(changes) > 0 {
			t.Errorf("%s changed %q", args[0], changes)
		}
	}
	if now := c.PostmasterStartTimes(t); !maps.Equal(now, before) {
		t.Errorf("restarted: before %v, now %v", before, now)
	}
	var answer int
	if err := conn.QueryRow(t.Context(), "select 1").Scan(&answer); err != nil {
		t.Errorf("the transaction did not survive: %v", err)
	}
}

// awaitTransactionAge waits until the transaction has been open for the given time.
func awaitTransactionAge(t *testing.T, conn *pgx.Conn, wanted time.Duration) {
	t.Helper()
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		var seconds float64
		err := conn.QueryRow(ctx, "select extract(epoch from clock_timestamp() - now())::float8").Scan(&seconds)
		if err == nil && seconds < wanted.Seconds() {
			err = errors.New("the transaction is still too young")
		}
		return err
	})
}

func forcedRestart(t *testing.T, c *faultLab) {
	former, before := c.Leader(t), c.PostmasterStartTimes(t)
	r := c.runPlaybook(t, "restart.yml", "-t", "postgres", "-e", "force=true").Want(t, 0)
	done := listInterruptions(r, "report", "patroni")
	if len(done) != len(c.Databases()) || !strings.HasPrefix(done[len(done)-1], former.Name+" PostgreSQL restarted, "+
		"after a switchover to ") {
		t.Errorf("reported: %q", done)
	}
	for host, time := range c.PostmasterStartTimes(t) {
		if before[host] == time {
			t.Errorf("%s was not restarted", host)
		}
	}
	if changes := c.runPlaybook(t, "restart.yml").Want(t, 0).Changes(); len(changes) > 0 {
		t.Errorf("without force nothing is due, and it changed %q", changes)
	}
}

func pauseAndResume(t *testing.T, c *faultLab) {
	c.runPlaybook(t, "pause.yml").Want(t, 0)
	c.runPlaybook(t, "pause.yml").WantUnchanged(t, len(c.Databases()))
	c.runSite(t).WantUnchanged(t, len(c.Hosts)).WantOutput(t, "Patroni is paused")
	for _, name := range []string{"switchover.yml", "rolling-upgrade.yml"} {
		c.runPlaybook(t, name).Want(t, harness.ExitRefused).WantOutput(t, "Patroni is paused")
	}
	c.runPlaybook(t, "resume.yml").Want(t, 0)
	c.runPlaybook(t, "resume.yml").WantUnchanged(t, len(c.Databases()))
	if r := c.runSite(t); strings.Contains(r.Stdout, "Patroni is paused") {
		t.Errorf("it is still paused:\n%s", harness.Tail(r.Stdout, 3000))
	}
}

// reinitReplica checks that reinit.yml deletes a replica's data, and never the leader's.
func reinitReplica(t *testing.T, c *faultLab) {
	c.runPlaybook(t, "reinit.yml", "-e", "host="+c.Leader(t).Name).Want(t, harness.ExitRefused).WantOutput(t,
		"so its data is not deleted")
	h := findReplica(t, c.Cluster)
	mark := dataDir + "/of-the-former-data"
	harness.Exec(t, h, "sh", "-c", "touch "+mark)
	r := c.runPlaybook(t, "reinit.yml", "-e", "host="+h.Name).Want(t, 0)
	if acted := slices.ContainsFunc(r.Changes(), func(change string) bool {
		return !strings.HasPrefix(change,
			h.Name+" ")
	}); acted {
		t.Errorf("hosts other than %s were changed: %q", h.Name, r.Changes())
	}
	t.Logf("measured: reinit of a replica: %.1f s", r.Took.Seconds())
	if left := harness.Exec(t, h, "sh", "-c", "ls "+mark+" 2>/dev/null; true"); left != "" {
		t.Errorf("the old data is still there: %s", left)
	}
	c.AwaitMembers(t, time.Minute)
}

func switchoverTo(t *testing.T, c *faultLab) {
	to := c.otherDatabases(c.Leader(t))[1]
	c.AwaitSyncReplicaNamed(t, to.Name)
	c.runPlaybook(t, "switchover.yml", "-e", "to="+to.Name).Want(t, 0).WantOutput(t, "handed over to "+to.Name)
	if leader := lab.Leader(c.AwaitMembers(t, time.Minute)); leader.Name != to.Name {
		t.Errorf("the leader is %s, want %s", leader.Name, to.Name)
	}
	c.runPlaybook(t, "switchover.yml", "-e", "to="+to.Name).WantUnchanged(t, len(c.Databases()))
	c.runPlaybook(t, "switchover.yml", "-e", "to=nobody").Want(t, harness.ExitBadInput).WantOutput(t,
		"(known: db1, db2, db3)")
}
