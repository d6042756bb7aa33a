//go:build integration

package settings

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestPooledSettings changes settings behind a pooler, which runs first on the balancer and then on the database host.
func TestPooledSettings(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "pooled-settings", Ready: true, Hosts: []string{"db1", "lb1"}})
	dir := t.TempDir()
	harness.Run(t, "init", filepath.Join(dir, "inventory.yml")).Want(t, 0)
	// inventory returns the flags for a cluster whose role app is read-only or not.
	inventory := func(pooler, readOnly, zone string) []string {
		path := filepath.Join(dir, pooler+readOnly+filepath.Base(zone)+".yml")
		harness.WriteFile(t, path, fmt.Sprintf(`all:
  vars:
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}
    pgbouncer: {password: !file secrets/pooler, pool_size: 12}
poolers: {hosts: {%s: {}}}
postgres:
  vars:
    postgres:
      parameters: {timezone: %s}
      roles: [{name: app, password: !file %s, settings: {default_transaction_read_only: "%s"}}]
      databases: [{name: app, owner: app}, {name: Shop-DB, owner: app}, {name: my shop, owner: app}]
`, pooler, zone, filepath.Join(c.Dir, "secrets", "app"), readOnly))
		return []string{"-i", path}
	}
	for _, place := range []struct {
		host string
		port int
	}{{"lb1", 6432}, {"db1", 5000}} {
		e := c.Endpoint(t, place.port)
		c.Site(t, inventory(place.host, "off", "UTC")...).Want(t, 0)
		harness.Must(t, harness.WriteThroughPool(t, e))

		readOnly := inventory(place.host, "on", "UTC")
		wantReconnected(t, c.Site(t, readOnly...), place.host)
		if err := harness.WriteThroughPool(t, e); !strings.Contains(fmt.Sprint(err), "read-only transaction") {
			t.Errorf("%s: the write of a read-only role: %v", place.host, err)
		}
		again := c.Site(t, readOnly...).WantUnchanged(t, len(c.Hosts))
		if strings.Contains(again.Stdout, "settings may have changed") {
			t.Errorf("%s: the second run reconnects:\n%s", place.host, harness.Tail(again.Stdout, 3000))
		}
		for _, database := range []string{"Shop-DB", "my shop"} {
			fillPool(t, e, database, 12)
		}
		if place.host == "lb1" {
			// Change a setting in a run that excludes the pooler's host.
			tokyo := inventory(place.host, "on", "Asia/Tokyo")
			c.Site(t, append(tokyo, "--limit", "db1")...).Want(t, 0)
			wantReconnected(t, c.Site(t, tokyo...), place.host)
			is, err := e.Bool(t.Context(), "select current_setting('TimeZone') = 'Asia/Tokyo'")
			harness.Must(t, err)
			if !is {
				t.Error("a pooled client has the former time zone")
			}
			// otherwise removing it from the inventory is refused
			harness.Exec(t, c.Host("lb1"), "systemctl", "disable", "--now", "pgbouncer")
		}
	}
}

func wantReconnected(t *testing.T, r harness.Result, host string) {
	t.Helper()
	if !slices.Contains(r.Want(t, 0).Changes(), host+" pgbouncer: PgBouncer's server connections") {
		t.Errorf("%s has not reconnected:\n%s", host, harness.Tail(r.Stdout, 4000))
	}
}

// fillPool opens size transactions at once. If the pool is smaller, one of them blocks.
func fillPool(t *testing.T, e client.Endpoint, database string, size int) {
	t.Helper()
	e.Database = strings.ReplaceAll(database, " ", "%20")
	var open func(ctx context.Context, n int) error
	open = func(ctx context.Context, n int) error {
		return e.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
			if _, err := conn.Exec(ctx, "BEGIN"); err != nil {
				return fmt.Errorf("transaction %d in %s: %w", n, database, err)
			}
			if n == size {
				return nil
			}
			return open(ctx, n+1)
		})
	}
	harness.Must(t, open(t.Context(), 1))
}
