//go:build integration

package settings

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/brokenlab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// publisher is a cluster with one subscriber.
type publisher struct {
	*harness.Cluster
	subscriber func(query string) string
}

// TestSlotGapsNewest has a Patroni that would replace a lost slot, and that cannot hold a subscriber back.
func TestSlotGapsNewest(t *testing.T) {
	t.Parallel()
	c := startSmallCluster(t, lab.Config{Name: "slot-gaps", Release: "forky"},
		"parameters: {wal_level: logical, max_slot_wal_keep_size: 160MB, wal_keep_size: 32MB}")
	t.Log(harness.Exec(t, c.Leader(t), "patroni", "--version"))
	harness.InApp(t, c.Leader(t), "SET ROLE app; CREATE TABLE published (n serial PRIMARY KEY)")
	p := publisher{c, startSubscriber(t, c, "published")}
	c.RewriteInventory(t, "rto: fast", "rto: fast\n      slots: {cdc: {database: app}}")
	c.Site(t).Want(t, 0)
	p.wantReplication(t)
	t.Run("failover", p.failOver)
	t.Run("lost", p.loseSlot)
	t.Run("restore", p.restore)
	t.Run("nofailover", func(t *testing.T) {
		replica := p.findReplica(t)
		c.Site(t, "-l", replica.Name, "-e", "{patroni: {tags: {nofailover: true}}}").Want(t, 0)
		harness.AwaitAnswer(t, replica, "postgres", "SELECT count(plugin) FROM pg_replication_slots", "0")
	})
}

func (p publisher) run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append(args, "-i", p.Inventory())...)
}

func (p publisher) findReplica(t *testing.T) *lab.Host {
	t.Helper()
	return p.Databases()[1-slices.Index(p.Databases(), p.Leader(t))]
}

func (p publisher) insertRow(t *testing.T) {
	t.Helper()
	harness.InApp(t, p.Leader(t), "INSERT INTO published DEFAULT VALUES")
}

const publishedRows = "SELECT array_agg(n ORDER BY n) FROM published"

func (p publisher) wantReplication(t *testing.T) {
	t.Helper()
	p.insertRow(t)
	awaitSubscriber(t, p.Cluster, p.subscriber)
	if got, want := p.subscriber(publishedRows), harness.InApp(t, p.Leader(t), publishedRows); got != want {
		t.Errorf("the subscriber has %s, the cluster %s", got, want)
	}
}

// failOver kills the leader while the slot has an unread row.
func (p publisher) failOver(t *testing.T) {
	p.subscriber("ALTER SUBSCRIPTION cdc DISABLE")
	p.insertRow(t)
	leader, replica := p.Leader(t), p.findReplica(t)
	harness.AwaitAnswer(t, replica, "app", "SELECT count(*) FROM published", "2")
	harness.Must(t, leader.Kill(t.Context()))
	harness.AwaitAnswer(t, replica, "postgres", "SELECT pg_is_in_recovery()", "f")
	harness.Must(t, p.Start(t.Context(), leader))
	awaitSlots(t, p.Cluster, "cdc", 3*time.Minute)
	p.AwaitMembers(t, 2*time.Minute)
	p.subscriber("ALTER SUBSCRIPTION cdc ENABLE")
	p.wantReplication(t)
	p.run(t, "status").Want(t, harness.ExitRefused).WantMentions(t, "After the failover to "+replica.Name)
	p.Site(t, "-e", "{patroni: {lose_slots: [cdc]}}").Want(t, 0)
	p.run(t, "switchover.yml").Want(t, 0)
	p.run(t, "status").Want(t, 0)
}

func (p publisher) loseSlot(t *testing.T) {
	p.subscriber("ALTER SUBSCRIPTION cdc DISABLE")
	before := p.subscriber(publishedRows)
	harness.Eventually(t, 3*time.Minute, func(context.Context) error {
		p.insertRow(t)
		harness.SQL(t, p.Leader(t), "SELECT pg_switch_wal(); CHECKPOINT")
		if state := harness.SQL(t, p.Leader(t), slotState); state != "lost" {
			return fmt.Errorf("the slot is %s", state)
		}
		return nil
	})
	harness.SQL(t, p.findReplica(t), "CHECKPOINT")
	p.subscriber("ALTER SUBSCRIPTION cdc ENABLE")
	p.Site(t).Want(t, 0).WantOutput(t, "has lost its WAL")
	p.run(t, "switchover.yml").Want(t, 0)
	p.insertRow(t)
	state, now := harness.SQL(t, p.Leader(t), slotState), p.subscriber(publishedRows)
	if state != "lost" || now != before {
		t.Errorf("the slot is %s, and the subscriber went from %s to %s", state, before, now)
	}
	p.followAdvice(t, "has lost its WAL")
}

const slotState = "SELECT wal_status FROM pg_replication_slots WHERE slot_name = 'cdc'"

func (p publisher) restore(t *testing.T) {
	moment := time.Now()
	p.wantReplication(t)
	p.run(t, "restore.yml", "-e", harness.TimeTarget(moment), "-e", "consent=small").Want(t, 0)
	awaitSlots(t, p.Cluster, "cdc", 2*time.Minute)
	for range 4 { // past the subscriber's position
		harness.SQL(t, p.Leader(t), "CHECKPOINT; SELECT pg_switch_wal()")
	}
	p.Site(t).Want(t, 0).WantOutput(t, "may have missed changes")
	p.followAdvice(t, "After the restore at")
}

// followAdvice recreates the slot by the commands of the fault, and the subscription by the manual.
func (p publisher) followAdvice(t *testing.T, fault string) {
	t.Helper()
	t.Log(p.run(t, "status").WantMentions(t, "unhealthy", fault).Stdout)
	p.subscriber("ALTER SUBSCRIPTION cdc DISABLE")
	p.runAdvice(t, fault)
	connection := p.subscriber("SELECT quote_literal(subconninfo) FROM pg_subscription")
	p.subscriber("ALTER SUBSCRIPTION cdc SET (slot_name = NONE); DROP SUBSCRIPTION cdc; TRUNCATE published")
	p.subscriber("CREATE SUBSCRIPTION cdc CONNECTION " + connection + " PUBLICATION cdc WITH (create_slot = false)")
	awaitSubscriber(t, p.Cluster, p.subscriber)
	p.wantReplication(t)
	p.Site(t).WantUnchanged(t, len(p.Hosts))
	p.run(t, "status").Want(t, 0)
}

func (p publisher) runAdvice(t *testing.T, fault string) {
	t.Helper()
	for _, e := range p.run(t, "status", "--output", "json").Want(t, harness.ExitRefused).Events {
		if strings.Contains(e.Why, fault) {
			for _, step := range brokenlab.ParseAdvice(e.Why, e.Host) {
				harness.Must(t, step.Run(t, p.Cluster))
			}
		}
	}
}

// TestLostCopyOfASlot builds a cluster with a slot and poolers in one run. Then only the replica loses the slot.
func TestLostCopyOfASlot(t *testing.T) {
	t.Parallel()
	p := publisher{Cluster: startSmallCluster(t, lab.Config{Name: "slot-copy"},
		"parameters: {wal_level: logical, wal_keep_size: 32MB}",
		"rto: fast", "rto: fast\n      slots: {cdc: {database: app}}",
		"    balancers:", "    poolers: {hosts: {db1: {}, db2: {}}}\n    balancers:")}
	replica := p.findReplica(t)
	harness.SQL(t, replica, "ALTER SYSTEM SET max_slot_wal_keep_size = '32MB'")
	harness.Eventually(t, 2*time.Minute, func(context.Context) error {
		harness.SQL(t, p.Leader(t), "SELECT pg_switch_wal(); CHECKPOINT")
		harness.SQL(t, replica, "SELECT pg_reload_conf(); CHECKPOINT")
		if state := harness.SQL(t, replica, slotState); state != "lost" {
			return fmt.Errorf("the copy is %s", state)
		}
		return nil
	})
	harness.SQL(t, replica, "ALTER SYSTEM RESET max_slot_wal_keep_size")
	p.run(t, "status").Want(t, harness.ExitRefused).WantMentions(t, "the copy of the slot cdc on "+replica.Name)
	harness.InApp(t, p.Leader(t), "SELECT pg_replication_slot_advance('cdc', pg_current_wal_lsn())")
	awaitSlots(t, p.Cluster, "cdc", time.Minute)
}
