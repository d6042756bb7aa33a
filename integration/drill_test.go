//go:build integration

package integration

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// drill kills a part of the cluster as an operator does. A client beside it sees no more than the drill says.
func drill(what string, bound time.Duration) func(*testing.T, *cluster) {
	return func(t *testing.T, c *cluster) {
		before := c.whole(t, time.Minute)
		w := c.write(t, "drill")
		r := pgrun(t, "drill", "-i", c.Inventory(), "--kill", what, "--yes", c.Name, "--output", "json")
		w.flows(t, 10*time.Second)
		figures := r.figures()
		outage, promised := figures["outage_ms"], figures["promised_ms"]
		kept := 0
		if outage > promised { // on a machine that is too busy, which the budget of the client's writes judges
			kept = 2
		}
		r.want(t, kept)
		if figures["acknowledged"] < 10 || figures["lost"] != 0 {
			t.Errorf("figures: %v", figures)
		}
		told := time.Duration(outage) * time.Millisecond
		budget(t, "a client's gap beyond what the drill says", w.Ledger.Longest().Length()-told, 2*time.Second)
		t.Logf("measured: drill --kill %s: %v, all of it %.1f s", what, figures, r.took.Seconds())
		w.end(t, "drill --kill "+what, bound)
		if after := c.whole(t, time.Second); what == "leader" && after[0].Timeline == before[0].Timeline {
			t.Errorf("nobody took over: %+v", after)
		}
		if left := sql(t, c.leader(t), "select count(*) from pg_namespace where nspname = 'pgrun_drill'"); left != "0" {
			t.Error("the table of the drill is still there")
		}
	}
}

// figures are those of all reports.
func (r result) figures() map[string]int64 {
	all := map[string]int64{}
	for _, e := range r.events {
		for name, value := range e.Figures {
			all[name] = value
		}
	}
	return all
}

// drillRefused asks for a drill while a balancer is down: nothing is killed.
func drillRefused(t *testing.T, c *cluster) {
	leader, balancer := c.leader(t), c.Balancers()[0]
	on(t, balancer, "systemctl", "stop", "haproxy")
	defer eventually(t, 30*time.Second, func(context.Context) error {
		if r := pgrun(t, "status", "-i", c.Inventory()); r.code != 0 {
			return fmt.Errorf("%s", r.stdout)
		}
		return nil
	})
	defer on(t, balancer, "systemctl", "start", "haproxy")
	pgrun(t, "drill", "-i", c.Inventory(), "--kill", "leader", "-e", "consent="+c.Name).want(t, gateRefused).says(t, "HAProxy is inactive")
	if now := c.leader(t); now.Name != leader.Name {
		t.Errorf("%s led, and now %s", leader.Name, now.Name)
	}
}
