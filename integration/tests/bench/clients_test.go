//go:build bench

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// clientPath is one way from a client to the leader.
type clientPath struct {
	name     string
	host     *lab.Host
	port     int
	addsHost bool    // the server sees the client's address in application_name
	minRatio float64 // to a direct connection; 0: no budget
}

// TestBenchClients compares pgbench -S through HAProxy and through the pooler with a direct connection, on the topology
// that init writes by default. Only lb2 has application_name_add_host on, so that both settings can take turns.
func TestBenchClients(t *testing.T) {
	f := resultTable{tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)}
	defer f.Flush()
	c := harness.StartLab(t, lab.Config{Name: "bench-clients", Ready: true,
		Hosts: []string{"db1", "db2", "db3", "lb1", "lb2"}})
	useExample(t, c, "reference")
	harness.Must(t, os.Mkdir(filepath.Join(c.Dir, "host_vars"), 0o700))
	harness.WriteFile(t, filepath.Join(c.Dir, "host_vars", "lb2.yml"), "pgbouncer: {application_name_add_host: true}\n")
	c.Site(t).Want(t, 0)
	c.AwaitMembers(t, time.Minute)
	leader := c.Leader(t)
	paths := []clientPath{
		{name: "pgbench -S, 16 clients, direct", host: leader, port: 5432},
		{name: "the first address, through HAProxy", host: c.Host("lb1"), port: 5000, minRatio: 0.65},
		{name: "through the pooler, in session mode", host: c.Host("lb1"), port: 6432, minRatio: 0.55},
		{name: "the same with application_name_add_host", host: c.Host("lb2"), port: 6432, addsHost: true},
	}
	client := newPgbenchClient(t, c, leader)
	client.run(t, paths[0], "pgbench", "--initialize", "--scale=10", "--quiet")
	harness.SQL(t, leader, "CHECKPOINT")
	for _, p := range paths {
		client.checkSession(t, p)
		client.measureRate(t, p, "--transactions=300") // fills the caches and the pools
	}
	rates, ratios := make([][]float64, len(paths)), make([][]float64, len(paths))
	for round := range rounds {
		for i, p := range paths {
			rates[i] = append(rates[i], client.measureRate(t, p, "--time=3"))
			ratios[i] = append(ratios[i], rates[i][round]/rates[0][round])
		}
	}
	for i, p := range paths {
		rate := fmt.Sprintf("%.0f, %.0f, %.0f a second (min, median, max)",
			slices.Min(rates[i]), median(rates[i]), slices.Max(rates[i]))
		if i == 0 {
			f.addRow(p.name, rate, "baseline")
			continue
		}
		f.addRow(p.name, rate, "")
		f.checkAtLeast(t, "  "+p.name+", median ratio to the baseline", median(ratios[i]), p.minRatio)
	}
}

// checkAtLeast prints a ratio next to its budget, and fails the test if it is below. A budget of 0 is none.
func (f resultTable) checkAtLeast(t *testing.T, what string, got, budget float64) {
	t.Helper()
	allowed := ""
	if budget > 0 {
		allowed = fmt.Sprintf("at least %.2f", budget)
	}
	if got < budget {
		t.Errorf("under budget: %s: %.3f, and it must be %s", what, got, allowed)
		allowed += " (missed)"
	}
	f.addRow(what, fmt.Sprintf("%.2f", got), allowed)
}

// pgbenchClient logs in as the example's role app. It runs on a replica, where pgbench is installed.
type pgbenchClient struct {
	host     *lab.Host
	password string
}

func newPgbenchClient(t *testing.T, c *harness.Cluster, leader *lab.Host) pgbenchClient {
	t.Helper()
	password, err := c.Secret("app")
	harness.Must(t, err)
	replicas := slices.DeleteFunc(c.Databases(), func(h *lab.Host) bool { return h.Name == leader.Name })
	return pgbenchClient{replicas[0], password}
}

func (c pgbenchClient) run(t *testing.T, p clientPath, argv ...string) string {
	t.Helper()
	env := []string{"env", "PGHOST=" + p.host.Address.String(), "PGPORT=" + strconv.Itoa(p.port), "PGUSER=app",
		"PGDATABASE=app", "PGPASSWORD=" + c.password, "PGSSLMODE=require"}
	return harness.Exec(t, c.host, append(env, argv...)...)
}

// checkSession makes sure that a path is what its name says: it ends at the leader, with TLS to there.
func (c pgbenchClient) checkSession(t *testing.T, p clientPath) {
	t.Helper()
	const query = `SELECT format('%s %s %s', ssl::text, pg_is_in_recovery()::text,
  (current_setting('application_name') <> 'psql')::text) FROM pg_stat_ssl WHERE pid = pg_backend_pid()`
	if got, want := c.run(t, p, "psql", "-XAtc", query), fmt.Sprint(true, false, p.addsHost); got != want {
		t.Fatalf("%s: TLS, in recovery and the client's address are %s, not %s", p.name, got, want)
	}
}

var pgbenchRate = regexp.MustCompile(`(?m)^tps = ([0-9.]+) `)

// measureRate returns the transactions a second, without the time to connect. pgbench fails if a client gets an error.
func (c pgbenchClient) measureRate(t *testing.T, p clientPath, length string) float64 {
	t.Helper()
	out := c.run(t, p, "pgbench", "--select-only", "--no-vacuum", "--client=16", "--jobs=2", length)
	found := pgbenchRate.FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("%s: pgbench printed no rate:\n%s", p.name, out)
	}
	rate, err := strconv.ParseFloat(found[1], 64)
	harness.Must(t, err)
	return rate
}
