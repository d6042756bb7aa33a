//go:build integration

package ordinary

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	poolerPort, writesPort, readsPort, serverPort = 6432, 5000, 5001, 5432

	connectTimeout = 30 * time.Second // the machine may be busy with another lab
)

// writePorts are the three ways to the leader.
var writePorts = []int{poolerPort, writesPort, serverPort}

const schema = `DROP TABLE IF EXISTS stock, sales;
CREATE TABLE stock (id int PRIMARY KEY, amount int NOT NULL CHECK (amount >= 0));
INSERT INTO stock SELECT generate_series(1, 8), 0;
CREATE TABLE sales (item int, note text);
INSERT INTO sales SELECT 1, md5(n::text) FROM generate_series(1, 100000) n;
ALTER TABLE sales ADD FOREIGN KEY (item) REFERENCES stock`

// scripts run beside pgbench's own. The first locks a pair of rows in either order.
var scripts = map[string]string{
	"/tmp/deadlock.sql": `\set id random(1, 8)
BEGIN;
UPDATE stock SET amount = amount + 1 WHERE id = :id;
\sleep 100 ms
UPDATE stock SET amount = amount + 1 WHERE id = 9 - :id;
END;
`,
	"/tmp/conflict.sql": `BEGIN ISOLATION LEVEL REPEATABLE READ;
SELECT bbalance FROM pgbench_branches;
\sleep 50 ms
UPDATE pgbench_branches SET bbalance = bbalance + 1;
END;
`,
}

// mistakes are statements by the SQLSTATE that they fail with.
var mistakes = map[string]string{
	"22012": "SELECT 1 / 0",
	"22P02": "SELECT 'No space left on device'::int",
	"23502": "INSERT INTO stock VALUES (100, NULL)",
	"23503": "INSERT INTO sales VALUES (100)",
	"23505": "INSERT INTO stock VALUES (100, 0), (100, 0)",
	"23514": "INSERT INTO stock VALUES (100, -1)",
	"42501": "SELECT FROM pg_authid",
	"42601": "SELEC 1",
	"42P01": "SELECT FROM no_such_table",
	"57014": "SET LOCAL statement_timeout = 50; SELECT pg_sleep(60)",
	"P0001": "DO $$BEGIN RAISE 'out of stock'; END$$",
}

// application does ordinary work at a low rate, and counts what has happened to it.
type application struct {
	t                 *testing.T
	cluster           *harness.Cluster
	leader            *lab.Host
	machine           *lab.Host // has pgbench, and no server
	password          string
	pgbench, longWork sync.WaitGroup

	mu     sync.Mutex
	counts map[string]int
}

func newApplication(t *testing.T, c *harness.Cluster) *application {
	password, err := c.Secret("app")
	harness.Must(t, err)
	a := &application{
		t: t, cluster: c, leader: c.Leader(t), machine: c.Host("backup1"), password: password, counts: map[string]int{},
	}
	t.Cleanup(a.pgbench.Wait)
	t.Cleanup(a.longWork.Wait)
	harness.Must(t, execute(t.Context(), a.endpoint(writesPort), schema))
	_, err = a.runPgbench(writesPort, "--initialize", "--quiet")
	harness.Must(t, err)
	for path, script := range scripts {
		_, err := a.machine.Feed(t.Context(), strings.NewReader(script), "tee", path)
		harness.Must(t, err)
	}
	return a
}

func (a *application) endpoint(port int) client.Endpoint {
	e := a.cluster.AppEndpoint(port, a.password)
	e.ConnectTimeout = connectTimeout
	if port == serverPort {
		e.Host = a.leader.Address.String()
	}
	return e
}

// execute runs statements on a new connection, for as long as they take.
func execute(ctx context.Context, e client.Endpoint, statements ...string) error {
	conn, err := e.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, statement := range statements {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

func connect(t *testing.T, e client.Endpoint) *pgx.Conn {
	t.Helper()
	conn, err := e.Connect(t.Context())
	harness.Must(t, err)
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

// switchOver changes the leader under clients, so that the logs have the errors of a switchover.
func (a *application) switchOver() {
	for _, port := range []int{poolerPort, writesPort} {
		e := a.endpoint(port)
		for range 10 {
			connect(a.t, e) // an application's idle connections
		}
		stop := repeat(a.t, 200*time.Millisecond, func() {
			if err := execute(a.t.Context(), e, "INSERT INTO sales VALUES (1)"); err != nil {
				a.count("error in the switchover", 1)
			}
		})
		defer stop()
	}
	harness.Run(a.t, "switchover.yml", "-i", a.cluster.Inventory()).Want(a.t, 0)
	if leader := a.cluster.Leader(a.t); leader != a.leader {
		a.leader = leader
		a.count("switchover", 1)
	}
}

func (a *application) runPgbench(port int, args ...string) (string, error) {
	return a.machine.Exec(a.t.Context(), append([]string{"env", "PGHOST=" + a.endpoint(port).Host,
		"PGPORT=" + strconv.Itoa(port), "PGUSER=app", "PGDATABASE=app", "PGPASSWORD=" + a.password, "pgbench"}, args...)...)
}

var pgbenchTotal = regexp.MustCompile(`(?m)^number of (transactions actually processed|\w+ failures): (\d+)`)

func (a *application) startPgbench(length time.Duration) {
	args := []string{"--no-vacuum", "--client=4", "--rate=4", "--failures-detailed", "--builtin=tpcb-like",
		fmt.Sprintf("--time=%.0f", length.Seconds())}
	for path := range scripts {
		args = append(args, "--file="+path)
	}
	for _, port := range writePorts {
		a.pgbench.Go(func() {
			output, err := a.runPgbench(port, args...)
			a.record(onPort("pgbench", port), err)
			for _, found := range pgbenchTotal.FindAllStringSubmatch(output, -1) {
				n, _ := strconv.Atoi(found[2]) // the pattern takes only digits
				a.count(found[1], n)
			}
		})
	}
}

// startMistakes makes each mistake on each port every few seconds, and gives three wrong passwords a minute.
func (a *application) startMistakes() (stop func()) {
	conns := map[int]*pgx.Conn{}
	for _, port := range writePorts {
		conns[port] = connect(a.t, a.endpoint(port))
	}
	stopStatements := repeat(a.t, 3*time.Second, func() {
		for port, conn := range conns {
			for state, statement := range mistakes {
				_, err := conn.Exec(a.t.Context(), statement)
				a.record(onPort(state, port), expectState(err, state))
			}
			if conn.IsClosed() { // reported above; once is enough
				delete(conns, port)
			}
		}
	})
	stopLogins := repeat(a.t, time.Minute, func() {
		for _, port := range writePorts {
			e := a.endpoint(port)
			e.Password = "mistyped"
			// PgBouncer gives all of its errors as 08P01.
			a.record(onPort("wrong password", port), expectState(execute(a.t.Context(), e), "28P01", "08P01"))
		}
	})
	return func() {
		stopStatements()
		stopLogins()
	}
}

func expectState(err error, states ...string) error {
	if failure, ok := errors.AsType[*pgconn.PgError](err); ok && slices.Contains(states, failure.Code) {
		return nil
	}
	return fmt.Errorf("got %v, want the SQLSTATE %s", err, strings.Join(states, " or "))
}

// startReports holds a snapshot and a table's lock on the leader and on a replica. The reports sleep, to spare the CPU.
func (a *application) startReports(length time.Duration) {
	report := fmt.Sprintf("SELECT sum(abalance), pg_sleep(%.0f) FROM pgbench_accounts", length.Seconds())
	a.longWork.Go(func() { a.record("report", execute(a.t.Context(), a.endpoint(poolerPort), report)) })
	a.longWork.Go(func() {
		err := execute(a.t.Context(), a.endpoint(readsPort), report)
		if err != nil { // a replica cancels a query that has held up replay for max_standby_streaming_delay
			a.count("conflict with recovery", 1)
			err = expectState(err, "40001")
		}
		a.record("report on a replica", err)
	})
	harness.AwaitAnswer(a.t, a.leader, "app",
		"SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND query = '"+report+"'", "1")
}

// startMaintenance vacuums, and builds indexes. The concurrent build waits for a lock until the report has ended.
func (a *application) startMaintenance() {
	a.longWork.Go(func() {
		ctx, e := a.t.Context(), a.endpoint(serverPort)
		a.record("vacuum", execute(ctx, e, "UPDATE sales SET note = note WHERE note < '1'",
			"SET vacuum_cost_delay = 100", "SET vacuum_cost_limit = 200", "VACUUM ANALYZE sales"))
		a.record("index build", execute(ctx, e, "CREATE INDEX by_item ON sales (item)",
			"CREATE INDEX CONCURRENTLY by_note ON sales (note)", "DROP INDEX by_item, by_note"))
	})
	harness.AwaitAnswer(a.t, a.leader, "app", "SELECT phase FROM pg_stat_progress_create_index",
		"waiting for old snapshots")
}

func onPort(what string, port int) string { return fmt.Sprintf("%s on port %d", what, port) }

func (a *application) record(what string, err error) {
	if err == nil {
		a.count(what, 1)
	} else if a.t.Context().Err() == nil {
		a.t.Errorf("%s: %v", what, err)
	}
}

func (a *application) count(what string, n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.counts[what] += n
}

// checkCounts checks that all the work has happened, and that status could have read its errors in the leader's log.
func (a *application) checkCounts() {
	a.t.Logf("measured: %v", a.counts)
	states := slices.Sorted(maps.Keys(mistakes))
	want := []string{"switchover", "transactions actually processed", "serialization failures", "deadlock failures",
		"report", "report on a replica", "vacuum", "index build", "backup"}
	for _, port := range writePorts {
		for _, what := range append([]string{"pgbench", "wrong password"}, states...) {
			want = append(want, onPort(what, port))
		}
	}
	for _, what := range want {
		if a.counts[what] == 0 {
			a.t.Errorf("never happened: %s", what)
		}
	}
	logged := harness.Exec(a.t, a.leader, "sh", "-c",
		`grep -aho '"state_code":"[^"]*"' /var/log/postgresql/*.json | sort -u`)
	for _, state := range append(states, "28P01", "40001", "40P01") {
		if !strings.Contains(logged, state) {
			a.t.Errorf("the leader's log lacks the SQLSTATE %s", state)
		}
	}
}
