//go:build bench

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestBenchServerReset shows why init leaves server_reset_query_always off. Only lb2 has it on.
func TestBenchServerReset(t *testing.T) {
	f := resultTable{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	c := harness.StartLab(t, lab.Config{Name: "bench-reset", Ready: true,
		Hosts: []string{"db1", "db2", "db3", "lb1", "lb2"}})
	useExample(t, c, "reference")
	harness.Must(t, os.Mkdir(filepath.Join(c.Dir, "host_vars"), 0o700))
	harness.WriteFile(t, filepath.Join(c.Dir, "host_vars", "lb2.yml"),
		"pgbouncer: {parameters: {server_reset_query_always: true}}\n")
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	direct := clientPath{host: c.Leader(t), port: 5432}
	plain, reset := clientPath{host: c.Host("lb1"), port: 6432}, clientPath{host: c.Host("lb2"), port: 6432}
	client := newPgbenchClient(t, c, direct.host)

	client.run(t, direct, "psql", "-c", "CREATE TABLE t AS SELECT 1 AS n; CREATE VIEW v AS TABLE t")
	const roundTrip = `pg_dump --clean -f /tmp/dump.sql && echo dumped &&
psql -p 5000 -q1 -v ON_ERROR_STOP=1 -o /dev/null -f /tmp/dump.sql 2>&1 && echo restored; true`
	outcome := client.run(t, reset, "sh", "-c", roundTrip)
	f.addRow("a dump through a pool with server_reset_query_always", strings.Join(strings.Fields(outcome), " "), "")
	if !strings.HasPrefix(outcome, "dumped") || strings.HasSuffix(outcome, "restored") {
		t.Errorf("the manual says that pg_dump succeeds, and that its dump cannot be restored: %s", outcome)
	}

	client.run(t, direct, "pgbench", "--initialize", "--scale=10", "--quiet")
	harness.SQL(t, direct.host, "CHECKPOINT")
	var ofPlain, ofReset []float64
	for range rounds {
		baseline := client.measureRate(t, direct, "--time=3")
		ofPlain = append(ofPlain, client.measureRate(t, plain, "--time=3")/baseline)
		ofReset = append(ofReset, client.measureRate(t, reset, "--time=3")/baseline)
	}
	f.addRow("the pooler's ratio to a direct connection, without and with that setting",
		fmt.Sprintf("%.2f, %.2f", median(ofPlain), median(ofReset)), "")
}
