//go:build integration

package imports

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// createTables gives each table a sequence too, since a switchover must set those.
func (m migration) createTables(t *testing.T, tables, rows int) {
	t.Helper()
	m.source.run(t, fmt.Sprintf(`SET ROLE app; SET synchronous_commit = off; CREATE SCHEMA bulk;
SELECT format('CREATE TABLE bulk.t%%s (id serial PRIMARY KEY, filler varchar(100))', n),
  format('INSERT INTO bulk.t%%s (filler) SELECT repeat(md5(i::text), 3) FROM generate_series(1, %d) i', n)
FROM generate_series(1, %d) n \gexec
RESET ROLE; VACUUM (FREEZE, ANALYZE); CHECKPOINT`, rows, tables))
}

func findDuration(t *testing.T, r harness.Result, figure string) time.Duration {
	t.Helper()
	for _, e := range r.Events {
		if ms := e.Figures[figure]; e.Event == "report" && ms > 0 {
			return time.Duration(ms) * time.Millisecond
		}
	}
	t.Fatalf("no report has the figure %s:\n%s", figure, harness.Tail(r.Stdout, 3000))
	return 0
}

// TestImportOutage measures how long clients cannot write in a switchover, with few tables and with many.
func TestImportOutage(t *testing.T) {
	t.Run("200", func(t *testing.T) {
		var gaps []time.Duration
		harness.Repeat(t, func(t *testing.T) { gaps = append(gaps, measureOutage(t, 200)) })
		harness.CheckBudget(t, "a switchover with 200 tables", harness.Median(gaps), maxOutage)
	})
	t.Run("10000", func(t *testing.T) { // once, since it takes over five minutes
		harness.CheckBudget(t, "a switchover with 10,000 tables", measureOutage(t, 10_000), maxOutage)
	})
}

func measureOutage(t *testing.T, tables int) (longest time.Duration) {
	m := startMigration(t, "import-outage", "former", "db1", "db2", "db3")
	m.buildSmall(t)
	m.createTables(t, tables, 10)
	copied := m.run(t, "import.yml", m.from(), keyless).Want(t, 0)
	w := startWorkload(t, m.routes())
	done := m.run(t, "import-switchover.yml", consent).Want(t, 0)
	w.finish(t, fmt.Sprintf("an import's switchover with %d tables", tables), maxOutage, atSource, atCluster)
	w.wantRows(t, m.leader(t), m.source)
	m.leader(t).wantAnswer(t, "SELECT count(*) FROM pg_sequences WHERE schemaname = 'bulk' AND last_value = 10",
		strconv.Itoa(tables))
	t.Log(done.WantMentions(t, "longest gap between two writes").Stdout)
	t.Logf("measured: import.yml %.0f s, import-switchover.yml %.0f s", copied.Took.Seconds(), done.Took.Seconds())
	for _, writer := range w.writers {
		longest = max(longest, writer.Ledger.Longest().Length())
	}
	return longest
}

// TestImportCopySpeed compares the first copy with a subscription made by hand, between the same two servers.
// Each table has four indexes, and both times end when all of them can be used.
func TestImportCopySpeed(t *testing.T) {
	var ours, baseline []time.Duration
	harness.Repeat(t, func(t *testing.T) {
		copied, bare := measureCopies(t)
		ours, baseline = append(ours, copied), append(baseline, bare)
	})
	harness.CheckBudget(t, "the first copy", harness.Median(ours), harness.Median(baseline))
}

func measureCopies(t *testing.T) (copied, bare time.Duration) {
	m := startMigration(t, "import-speed", "former", "db1", "db2", "db3")
	m.buildSmall(t)
	m.createTables(t, 8, 500_000)
	m.source.run(t, `SELECT format('CREATE INDEX ON bulk.t%s (%s)', n, key)
FROM generate_series(1, 8) n, unnest(ARRAY['filler', 'hashint4(id)', '(id % 1000), id']) key \gexec`)
	const showWorkers = "SHOW max_sync_workers_per_subscription"
	workers, bare := harness.SQL(t, m.Leader(t), showWorkers), m.timeBareSubscription(t)
	done := m.run(t, "import.yml", m.from(), keyless, "--output=json").Want(t, 0)
	m.leader(t).wantAnswer(t, showWorkers, workers)
	m.leader(t).wantAnswer(t,
		"SELECT count(*) FROM pg_index WHERE indisvalid AND indrelid::regclass::text ~ '^bulk'", "32")
	copied = findDuration(t, done, "copy_ms")
	t.Logf("measured: first copy %.1f s, bare subscription %.1f s (%.2f times), %s workers; the whole run %.1f s",
		copied.Seconds(), bare.Seconds(), copied.Seconds()/bare.Seconds(), workers, done.Took.Seconds())
	return copied, bare
}

func (m migration) timeBareSubscription(t *testing.T) time.Duration {
	leader := m.leader(t)
	m.source.run(t, `CREATE ROLE bare LOGIN REPLICATION PASSWORD 'bare' IN ROLE app;
CREATE PUBLICATION bare FOR TABLES IN SCHEMA bulk, public`)
	harness.SQL(t, leader.Host, "CREATE DATABASE app")
	conninfo := fmt.Sprintf("host=%s dbname=app user=bare password=bare", m.source.Address)
	leader.run(t, "CREATE SCHEMA bulk AUTHORIZATION app;\n"+
		harness.Exec(t, leader.Host, "pg_dump", "--schema-only", "-t", "bulk.*", "-t", "public.*", conninfo))
	began := time.Now()
	leader.run(t, "CREATE SUBSCRIPTION bare CONNECTION '"+conninfo+`' PUBLICATION bare;
SET statement_timeout = '10min';
DO 'BEGIN WHILE EXISTS (SELECT FROM pg_subscription_rel WHERE srsubstate NOT IN (''s'', ''r'')) LOOP
  PERFORM pg_sleep(0.1);
END LOOP; END'`)
	took := time.Since(began)
	leader.run(t, "DROP SUBSCRIPTION bare;\n\\connect postgres\n"+
		"SET synchronous_commit = remote_apply; DROP DATABASE app (FORCE); CHECKPOINT")
	m.source.run(t, "DROP PUBLICATION bare; DROP ROLE bare")
	return took
}
