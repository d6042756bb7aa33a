//go:build integration

package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestHandover hands over the leader while links are cut, and while tags and --limit exclude the balancers.
func TestHandover(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "handover", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), c.Named(harness.ReadExample(t, "reference"))))
	c.Site(t).Want(t, 0)
	for _, step := range []struct {
		name string
		do   func(*testing.T, *harness.Cluster)
	}{
		{"one replica is cut off", restartPastCutReplica},
		{"no replica can be reached", refuseWithoutCandidate},
		{"no member could follow", refuseIsolatedCandidate},
		{"--limit excludes the balancers", switchOverWithLimit},
		{"a primary without Patroni", refuseResumeBesidePrimary},
	} {
		t.Run(step.name, func(t *testing.T) {
			c.AwaitMembers(t, time.Minute)
			c.AwaitWritable(t, time.Minute)
			step.do(t, c)
		})
	}
}

func runOn(t *testing.T, c *harness.Cluster, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append(args, "-i", c.Inventory())...)
}

func splitMembers(t *testing.T, c *harness.Cluster) (leader *lab.Host, replicas []*lab.Host) {
	t.Helper()
	leader = c.Leader(t)
	return leader, slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h.Name == leader.Name })
}

// dropPackets makes a member drop a balancer's packets until the test ends.
func dropPackets(t *testing.T, member, balancer *lab.Host, match ...string) {
	t.Helper()
	rule := append([]string{"INPUT", "-s", balancer.Address.String(), "-j", "DROP"}, match...)
	harness.Must(t, member.Iptables(t.Context(), append([]string{"-A"}, rule...)...))
	t.Cleanup(func() { harness.Must(t, member.Iptables(context.Background(), append([]string{"-D"}, rule...)...)) })
}

// runUnderPooledClient runs pgrun while a client of the poolers writes, which must see no error.
func runUnderPooledClient(t *testing.T, c *harness.Cluster, table string, args ...string) harness.Result {
	t.Helper()
	e := c.Endpoint(t, 6432)
	e.Patience = 2 * harness.MaxHold
	w := harness.WriteTo(t, e, table)
	r := runOn(t, c, args...)
	t.Log(r.Stdout)
	w.AwaitWrites(t, 2*harness.MaxHold)
	w.Finish(t, strings.Join(args, " "), harness.HeldGap)
	if w.Ledger.Errors > 0 || strings.Contains(r.Output(), "did not wait") {
		t.Errorf("clients were not held: %d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	return r
}

// refuseIsolatedCandidate needs one member that could follow the candidate, be it only the third.
func refuseIsolatedCandidate(t *testing.T, c *harness.Cluster) {
	leader, replicas := splitMembers(t, c)
	args := []string{"switchover.yml", "-e", "to=" + replicas[0].Name}
	dropPackets(t, replicas[0], leader, "-p", "tcp", "--dport", "5432")
	runOn(t, c, append(args, "--check")...).Want(t, harness.ExitWouldChange)
	dropPackets(t, replicas[0], replicas[1], "-p", "tcp", "--dport", "5432")
	runOn(t, c, args...).Want(t, harness.ExitRefused).WantOutput(t, "cannot be reached from any other member")
	if now := c.Leader(t); now.Name != leader.Name {
		t.Errorf("%s has become the leader", now.Name)
	}
}

func restartPastCutReplica(t *testing.T, c *harness.Cluster) {
	leader, replicas := splitMembers(t, c)
	cut := replicas[0] // among equals it would be the first choice
	harness.AppSQL(t, leader, "CREATE UNLOGGED TABLE carts AS SELECT 1 AS id; CREATE UNLOGGED TABLE unused (id int)")
	harness.SQL(t, leader, "CREATE DATABASE legacy ENCODING 'SQL_ASCII' LOCALE 'C' TEMPLATE template0")
	harness.Exec(t, leader, "runuser", "-u", "postgres", "--", "psql", "-X", "-d", "legacy", "-c",
		`DO $$BEGIN EXECUTE format('CREATE UNLOGGED TABLE %I AS SELECT 1', E'caf\xe9'); END$$`)
	for _, balancer := range c.Balancers() {
		dropPackets(t, cut, balancer)
	}
	unreachable := cut.Name + " cannot be reached from the balancer lb1"
	for _, args := range [][]string{
		{"switchover.yml", "-e", "to=" + cut.Name},
		{"switchover.yml", "-e", "to=" + cut.Name, "-l", "postgres"},
		{"drill", "--kill", "leader", "-e", "consent=" + c.Name},
	} {
		t.Log(runOn(t, c, args...).Want(t, harness.ExitRefused).WantMentions(t, unreachable, "lb2").Stdout)
	}
	runOn(t, c, "switchover.yml", "--check").Want(t, harness.ExitWouldChange).
		WantMentions(t, "switchover to "+replicas[1].Name+";")
	runOn(t, c, "switchover.yml", "-e", "{patroni: {lose_unlogged: []}}").Want(t, harness.ExitRefused).
		WantMentions(t, "would empty these unlogged tables", "carts", "caf")

	r := runUnderPooledClient(t, c, "tagged", "restart.yml", "-t", "postgres", "-e", "force=true")
	r.Want(t, 0).WantMentions(t, "writes were not watched through")
	if now := c.Leader(t); now.Name != replicas[1].Name || strings.Contains(r.Output(), "public.unused") {
		t.Errorf("%s is the leader, want %s and no word of the empty table", now.Name, replicas[1].Name)
	}
	if rows := harness.AppSQL(t, c.Leader(t), "SELECT count(*) FROM carts"); rows != "0" {
		t.Errorf("the expendable table has %s rows", rows)
	}
}

// refuseWithoutCandidate blocks one port of each replica, for one balancer. No health check uses the clients' port.
func refuseWithoutCandidate(t *testing.T, c *harness.Cluster) {
	leader, replicas := splitMembers(t, c)
	dropPackets(t, replicas[0], c.Host("lb1"), "-p", "tcp", "--dport", "8008")
	dropPackets(t, replicas[1], c.Host("lb2"), "-p", "tcp", "--dport", "5432")
	before := c.PostmasterStartTimes(t)
	for _, args := range [][]string{
		{"switchover.yml"},
		{"restart.yml", "-t", "postgres", "-e", "force=true"},
		{"remove-node.yml", "-e", "host=" + leader.Name, "-t", "patroni"},
		{"reboot.yml"},
	} {
		runOn(t, c, args...).Want(t, harness.ExitRefused).
			WantMentions(t, "lb1 (port 8008 does not respond)", "lb2 (port 5432 does not respond)")
	}
	if after := c.PostmasterStartTimes(t); !maps.Equal(before, after) {
		t.Errorf("a server was restarted: %v, then %v", before, after)
	}
}

func switchOverWithLimit(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	runUnderPooledClient(t, c, "limited", "switchover.yml", "-l", "postgres").Want(t, 0)
	if c.Leader(t).Name == leader.Name {
		t.Errorf("%s is still the leader", leader.Name)
	}

	lost := c.Host("lb2")
	harness.Must(t, lost.Pause(t.Context()))
	defer func() { harness.Must(t, lost.Unpause(t.Context())) }()
	t.Log(runOn(t, c, "switchover.yml", "-l", "all,!lb2").Want(t, 0).
		WantMentions(t, "it was not checked whether lb2 can reach the next leader").Stdout)
}

// refuseResumeBesidePrimary stops the leader's Patroni during a pause, which leaves its PostgreSQL running.
func refuseResumeBesidePrimary(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	runOn(t, c, "pause.yml").Want(t, 0)
	harness.Exec(t, leader, "systemctl", "stop", "patroni")
	if recovery := harness.SQL(t, leader, "SELECT pg_is_in_recovery()"); recovery != "f" {
		t.Fatalf("pg_is_in_recovery() is %q", recovery)
	}
	for _, limit := range []string{"all", "all,!" + leader.Name} {
		runOn(t, c, "resume.yml", "-e", "force=true", "-l", limit).Want(t, harness.ExitRefused).
			WantMentions(t, "second primary")
	}
	harness.Exec(t, leader, "sh", "-c", "kill -INT $(head -1 "+harness.SQL(t, leader, "SHOW data_directory")+
		"/postmaster.pid); while [ -S /var/run/postgresql/.s.PGSQL.5432 ]; do sleep 0.1; done")
	runOn(t, c, "resume.yml").Want(t, harness.ExitRefused).WantMentions(t, "-e force=true")
	t.Log(runOn(t, c, "resume.yml", "-e", "force=true").WantMentions(t, "accepted by -e force=true").Stdout)
	c.AwaitWritable(t, 2*time.Minute)
}
