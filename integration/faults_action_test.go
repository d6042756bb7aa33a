//go:build integration

package integration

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

	"github.com/pgrun/pgrun/integration/lab"
)

// action is a playbook that is played on a cluster in service.
type action struct {
	name  string
	do    func(*testing.T, *trial)
	bound time.Duration
}

func actions() []action {
	return []action{
		{"long transaction", longTransaction, quiet},
		{"forced restart", forcedRestart, switchover},
		{"pause and resume", pauseAndResume, quiet},
		{"reinit", reinit, switchover},
		{"switchover to a host by name", switchoverTo, switchover},
	}
}

func (a action) run(t *testing.T, c *trial) {
	c.begin(t)
	a.do(t, c)
	c.end(t, a.name, a.bound)
}

func (c *trial) play(t *testing.T, name string, args ...string) result {
	t.Helper()
	return pgrun(t, append([]string{name, "-i", c.Inventory(), "--output", "json"}, args...)...)
}

// longTransaction is in the way of what would end it: nothing is touched anywhere.
func longTransaction(t *testing.T, c *trial) {
	conn, err := c.endpoint(t, 5000).Connect(t.Context())
	must(t, err)
	defer conn.Close(context.WithoutCancel(t.Context()))
	var pid int
	_, err = conn.Exec(t.Context(), "begin")
	must(t, err)
	must(t, conn.QueryRow(t.Context(), "select pg_backend_pid()").Scan(&pid))
	open(t, conn, 2*time.Second)
	before := c.postmasters(t)
	shorter := []string{"-e", "{patroni: {longest_transaction: 1}}"}
	for _, args := range [][]string{{"restart.yml", "-t", "postgres", "-e", "force=true"}, {"rolling-upgrade.yml"}, {"switchover.yml"}} {
		r := c.play(t, args[0], append(args[1:], shorter...)...).want(t, gateRefused)
		r.says(t, fmt.Sprintf("a transaction of app in app (pid %d, ", pid)).says(t, "wait for it, end it, or let this run end it")
		if changes := r.changes(); len(changes) > 0 {
			t.Errorf("%s changed %q", args[0], changes)
		}
	}
	if now := c.postmasters(t); !maps.Equal(now, before) {
		t.Errorf("restarted: before %v, now %v", before, now)
	}
	var answer int
	if err := conn.QueryRow(t.Context(), "select 1").Scan(&answer); err != nil {
		t.Errorf("the transaction did not survive: %v", err)
	}
}

// open waits until the transaction has been open for so long.
func open(t *testing.T, conn *pgx.Conn, wanted time.Duration) {
	t.Helper()
	eventually(t, time.Minute, func(ctx context.Context) error {
		var seconds float64
		err := conn.QueryRow(ctx, "select extract(epoch from clock_timestamp() - now())::float8").Scan(&seconds)
		if err == nil && seconds < wanted.Seconds() {
			err = errors.New("not open for long")
		}
		return err
	})
}

func forcedRestart(t *testing.T, c *trial) {
	former, before := c.leader(t), c.postmasters(t)
	r := c.play(t, "restart.yml", "-t", "postgres", "-e", "force=true").want(t, 0)
	done := r.interruptions("report", "patroni")
	if len(done) != len(c.Databases()) || !strings.HasPrefix(done[len(done)-1], former.Name+" PostgreSQL restarted, after a switchover to ") {
		t.Errorf("reported: %q", done)
	}
	for host, time := range c.postmasters(t) {
		if before[host] == time {
			t.Errorf("%s was not restarted", host)
		}
	}
	if changes := c.play(t, "restart.yml").want(t, 0).changes(); len(changes) > 0 {
		t.Errorf("without force nothing is due, and it changed %q", changes)
	}
}

func pauseAndResume(t *testing.T, c *trial) {
	c.play(t, "pause.yml").want(t, 0)
	c.play(t, "pause.yml").unchanged(t, len(c.Databases()))
	c.site(t).unchanged(t, len(c.Hosts)).says(t, "Patroni is paused")
	for _, name := range []string{"switchover.yml", "rolling-upgrade.yml"} {
		c.play(t, name).want(t, gateRefused).says(t, "Patroni is paused")
	}
	c.play(t, "resume.yml").want(t, 0)
	c.play(t, "resume.yml").unchanged(t, len(c.Databases()))
	if r := c.site(t); strings.Contains(r.stdout, "Patroni is paused") {
		t.Errorf("it is still paused:\n%s", last(r.stdout, 3000))
	}
}

// reinit throws a replica's data away, and never the leader's.
func reinit(t *testing.T, c *trial) {
	c.play(t, "reinit.yml", "-e", "host="+c.leader(t).Name).want(t, gateRefused).says(t, "so its data is not deleted")
	h := c.follower(t)
	mark := dataFolder + "/of-the-former-data"
	on(t, h, "sh", "-c", "touch "+mark)
	r := c.play(t, "reinit.yml", "-e", "host="+h.Name).want(t, 0)
	if acted := slices.ContainsFunc(r.changes(), func(change string) bool { return !strings.HasPrefix(change, h.Name+" ") }); acted {
		t.Errorf("others than %s were changed: %q", h.Name, r.changes())
	}
	t.Logf("measured: reinit of a replica: %.1f s", r.took.Seconds())
	if left := on(t, h, "sh", "-c", "ls "+mark+" 2>/dev/null; true"); left != "" {
		t.Errorf("the data is still the former: %s", left)
	}
	c.whole(t, time.Minute)
}

func switchoverTo(t *testing.T, c *trial) {
	to := c.others(c.leader(t))[1]
	c.counts(t, to.Name)
	c.play(t, "switchover.yml", "-e", "to="+to.Name).want(t, 0).says(t, "handed over to "+to.Name)
	if leader := lab.Leader(c.whole(t, time.Minute)); leader.Name != to.Name {
		t.Errorf("%s leads, and not %s", leader.Name, to.Name)
	}
	c.play(t, "switchover.yml", "-e", "to="+to.Name).unchanged(t, len(c.Databases()))
	c.play(t, "switchover.yml", "-e", "to=nobody").want(t, wrongInput).says(t, "(known: db1, db2, db3)")
}
