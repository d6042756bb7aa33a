//go:build integration

package clients

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// checkSlowStatements follows docs/monitoring.md#slow-queries on every member of a cluster without a monitor host.
func checkSlowStatements(t *testing.T, c *harness.Cluster) {
	const running = " FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND now() - query_start > '1 s'"
	var queries []string
	for _, h := range c.Databases() {
		harness.SQL(t, h, "SELECT pgrun_monitor.pg_stat_statements_reset()")
		harness.Exec(t, h, "systemd-run", "--collect", "--uid=postgres", "psql", "-Xd", "app",
			"-c", "SET pg_stat_statements.track_utility = on", // or DO is not counted
			"-c", "SELECT pg_sleep(0.5) AS costly_"+h.Name, "-c", "DO 'BEGIN PERFORM pg_sleep(0.5), ''hush''; END'",
			"-c", "SELECT md5('hush'), pg_sleep(120) AS running_"+h.Name)
		queries = append(queries, "pg_sleep($1) AS costly_"+h.Name, "md5('...'), pg_sleep(120) AS running_"+h.Name)
	}
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "postgres", "SELECT count(*)"+running+" AND query ~ 'md5'", "1")
	}
	for _, format := range []string{"text", "json"} {
		args := []string{"status", "-i", c.Inventory(), "--output", format}
		verbose := harness.Run(t, append(args, "-v")...).Want(t, 0).WantMentions(t, append(queries, "DO '...'")...).Stdout
		if strings.Contains(verbose, "hush") || strings.Contains(verbose, "pg_catalog") {
			t.Errorf("status -v shows a string constant, or a query of pgrun or Patroni:\n%s", verbose)
		}
		if plain := harness.Run(t, args...).Want(t, 0).Stdout; strings.Contains(plain, "pg_sleep") {
			t.Errorf("status shows statements without -v:\n%s", plain)
		}
	}
	for _, h := range c.Databases() {
		harness.SQL(t, h, "SELECT pg_cancel_backend(pid)"+running)
	}
}
