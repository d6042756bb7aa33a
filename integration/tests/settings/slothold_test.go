//go:build integration

package settings

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestSubscriberIsNeverAhead has a PostgreSQL and a Patroni that can hold a subscriber back.
func TestSubscriberIsNeverAhead(t *testing.T) {
	t.Parallel()
	c := startSmallCluster(t, lab.Config{Name: "slot-hold"}, "parameters: {wal_level: logical}")
	c.Site(t).WantUnchanged(t, len(c.Hosts))
	harness.InApp(t, c.Leader(t), "SET ROLE app; CREATE TABLE published (n serial PRIMARY KEY)")
	p := publisher{c, startSubscriber(t, c, "published")}
	t.Run("undeclared slots stay", p.keepUndeclaredSlots)
	t.Run("stalled replica", p.failOverBehindStalledReplica)
	t.Run("switchover", func(t *testing.T) {
		harness.InApp(t, p.Leader(t), "SELECT pg_create_logical_replication_slot('cache', 'pgoutput')")
		p.awaitHold(t)
		p.run(t, "switchover.yml", "-e", "{patroni: {lose_slots: [cache]}}").Want(t, 0)
		awaitSlots(t, c, "cdc", time.Minute)
		p.wantReplication(t)
		p.awaitHold(t)
		p.run(t, "status").Want(t, 0)
		p.Site(t).WantUnchanged(t, len(p.Hosts))
	})
	t.Run("no replica", func(t *testing.T) {
		harness.Must(t, p.findReplica(t).Kill(t.Context()))
		p.wantReplication(t)
	})
}

func (p publisher) keepUndeclaredSlots(t *testing.T) {
	harness.InApp(t, p.Leader(t), "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')")
	p.RewriteInventory(t, "rto: fast", "rto: fast\n      slots: {cdc: {database: app}}")
	p.Site(t).Want(t, 0).WantOutput(t, "the logical slot feed is not permanent")
	const names = "SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots WHERE plugin > ''"
	harness.AwaitAnswer(t, p.Leader(t), "postgres", names, "cdc,feed")
	const drop = "{patroni: {slots: {feed: {state: absent}}}}"
	p.run(t, "status").Want(t, harness.ExitRefused).WantMentions(t, "feed: {database: app, plugin: pgoutput}", drop)
	p.Site(t, "-e", drop).Want(t, 0)
	awaitSlots(t, p.Cluster, "cdc", time.Minute)
	p.run(t, "status").Want(t, 0)
}

// awaitHold waits until the leader has recorded that the subscriber waits for the replica.
func (p publisher) awaitHold(t *testing.T) {
	t.Helper()
	want := "held_slots: slots: cdc standbys: " + p.findReplica(t).Name
	harness.Eventually(t, time.Minute, func(context.Context) error {
		config := harness.Exec(t, p.Leader(t), "patronictl", "-c", "/etc/patroni/config.yml", "show-config")
		if !strings.Contains(strings.Join(strings.Fields(config), " "), want) {
			return fmt.Errorf("the settings lack %q:\n%s", want, config)
		}
		return nil
	})
}

func (p publisher) failOverBehindStalledReplica(t *testing.T) {
	p.awaitHold(t)
	p.wantReplication(t)
	leader, replica, before := p.Leader(t), p.findReplica(t), p.subscriber(publishedRows)
	harness.Exec(t, leader, "kill", "-STOP",
		harness.SQL(t, leader, "SELECT pid FROM pg_stat_replication WHERE application_name = '"+replica.Name+"'"))
	harness.InApp(t, leader, "SET synchronous_commit = local; INSERT INTO published SELECT generate_series(1000, 1999)")
	harness.AwaitAnswer(t, leader, "postgres",
		"SELECT wait_event FROM pg_stat_activity WHERE application_name = 'cdc'", "WaitForStandbyConfirmation")
	harness.Must(t, leader.Kill(t.Context()))
	harness.AwaitAnswer(t, replica, "postgres", "SELECT pg_is_in_recovery()", "f")
	if after := p.subscriber(publishedRows); after != before {
		t.Errorf("the subscriber has rows that the cluster has lost: %.60s", after)
	}
	p.wantReplication(t)
	harness.Must(t, p.Start(t.Context(), leader))
	awaitSlots(t, p.Cluster, "cdc", 3*time.Minute)
	p.AwaitMembers(t, 2*time.Minute)
	if out := p.run(t, "status").Stdout; strings.Contains(out, "may have missed changes") {
		t.Errorf("status reports a gap:\n%s", out)
	}
}
