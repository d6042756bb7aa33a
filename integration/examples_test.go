//go:build integration

package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestExamples builds the example inventories as they are, and connects by the way that pgrun connect shows. Then
// each is upgraded, and loses its leader.
func TestExamples(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]lab.Config{
		"simple":       {Hosts: []string{"etcd1", "db1", "db2", "db3", "lb1"}},
		"bare-minimum": {Release: "bookworm", Hosts: []string{"db1", "db2", "vote1"}},
		"nine-node":    {Release: "bookworm", Hosts: strings.Fields("etcd1 etcd2 etcd3 db1 db2 db3 lb1 lb2 lb3")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config.Older = true
			c := example(t, name, config)
			c.upgrades(t, 3*switchover)
			c.losesItsLeader(t)
		})
	}
}

// TestReference builds the example with poolers on its balancers.
func TestReference(t *testing.T) {
	t.Parallel()
	c := example(t, "reference", lab.Config{Older: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2"}})
	if w := c.upgrades(t, held); w.Ledger.Errors > 0 {
		t.Errorf("clients of the poolers saw %d errors, the last %v", w.Ledger.Errors, w.Ledger.Last)
	}
	clientsWait(t, c)
	c.losesItsLeader(t)
}

func example(t *testing.T, name string, config lab.Config) *cluster {
	t.Helper()
	config.Name, config.Ready = name, !config.Older
	c := hosts(t, config)
	must(t, c.Describe(t.Context(), binary(t), laterBackups(string(read(t, "../playbooks/examples/"+name+".yml")))))
	c.site(t).want(t, 0)
	c.site(t).unchanged(t, len(c.Hosts))
	c.connects(t, 10*time.Second)
	return c
}

// laterBackups moves the timers of an inventory twelve hours away from now. The backup at 01:00 would
// otherwise disturb a test that runs at that time.
func laterBackups(inventory string) string {
	at := time.Now().UTC().Add(12 * time.Hour).Format("15:04")
	schedule := fmt.Sprintf(`schedule: {full: "Sun %[1]s", diff: "Mon..Sat %[1]s", trial: "Sun %[1]s"}`, at)
	return strings.ReplaceAll(inventory, "pgbackrest: {cipher_pass:", "pgbackrest: {"+schedule+", cipher_pass:")
}

func (c *cluster) losesItsLeader(t *testing.T) {
	t.Helper()
	must(t, c.leader(t).Kill(t.Context()))
	c.connects(t, 2*time.Minute)
}

// upgrades brings all packages to their newest versions while a client writes.
func (c *cluster) upgrades(t *testing.T, bound time.Duration) *traffic {
	t.Helper()
	must(t, c.Publish(t.Context()))
	w := writeTo(t, c.shown(t), "upgrade")
	r := c.upgrade(t).want(t, 0)
	w.flows(t, 10*time.Second)
	w.end(t, "rolling upgrade of "+c.Name, bound)
	t.Logf("measured: rolling upgrade of %s, %d hosts: %.1f s", c.Name, len(c.Hosts), r.took.Seconds())
	c.upgrade(t).unchanged(t, len(c.Hosts))
	return w
}

// shown is the way into the cluster that pgrun connect shows.
func (c *cluster) shown(t *testing.T) client.Endpoint {
	t.Helper()
	shown := pgrun(t, "connect", "-i", c.Inventory()).want(t, 0).stdout
	_, line, _ := strings.Cut(shown, "libpq, pgx, psycopg ")
	uri, _, _ := strings.Cut(strings.TrimSpace(line), "\n")
	password, err := c.Secret("app")
	must(t, err)
	return client.Endpoint{
		URI: uri, Password: password, Patience: 2 * longestHold,
	}
}

// connects writes a row within that time.
func (c *cluster) connects(t *testing.T, within time.Duration) {
	t.Helper()
	e := c.shown(t)
	eventually(t, within, func(ctx context.Context) error {
		return e.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "CREATE TABLE IF NOT EXISTS came (at timestamptz); INSERT INTO came VALUES (now())")
			return err
		})
	})
}
