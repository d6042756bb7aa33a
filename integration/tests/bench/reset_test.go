//go:build bench

package bench

import (
	"fmt"
	"os"
	"path/filepath"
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
	c.Site(t, "-e", "{pgbouncer: {pool_mode: transaction}}").Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	direct := clientPath{host: c.Leader(t), port: 5432}
	plain, reset := clientPath{host: c.Host("lb1"), port: 6432}, clientPath{host: c.Host("lb2"), port: 6432}
	client := newPgbenchClient(t, c, direct.host)

	client.run(t, direct, "psql", "-c", `CREATE TABLE t AS SELECT n, 'a row' AS kind FROM generate_series(1, 100) n;
CREATE POLICY half ON t USING (n <= 50); ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`)
	const dump = `if pg_dump -f /tmp/dump.sql 2>/dev/null; then grep -c 'a row' /tmp/dump.sql; else echo refused; fi`
	outcome := client.run(t, direct, "sh", "-c", dump) + ", " + client.run(t, reset, "sh", "-c", dump)
	f.addRow("rows of 100 that a dump has under row security: direct, and with server_reset_query_always", outcome, "")
	if outcome != "refused, 50" {
		t.Errorf("the manual says that only the direct dump notices the hidden rows: %s", outcome)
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
