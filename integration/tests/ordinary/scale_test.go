//go:build integration

package ordinary

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

const (
	manyDatabases = 100
	manySessions  = 5000
	logPerMinute  = 1_000_000_000
)

// largeCluster is a cluster whose leader gets many databases, lines of log and sessions.
type largeCluster struct {
	*harness.Cluster
	leader *lab.Host
	direct client.Endpoint
}

// TestStatusAtScale starts 5,000 processes of PostgreSQL, so it needs the machine's memory for itself.
func TestStatusAtScale(t *testing.T) {
	c := startLargeCluster(t)
	c.measureHealthy(t, "an empty cluster")
	t.Run("databases", c.checkDatabases)
	t.Run("log", c.checkLog)
	t.Run("sessions", c.checkSessions) // last, since the end of so many processes keeps the machine busy
}

func startLargeCluster(t *testing.T) largeCluster {
	c := harness.StartLab(t, lab.Config{Name: "status-scale", Ready: true, Hosts: []string{"db1", "db2", "vote1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	const databases = "databases: [{name: app, owner: app}]"
	c.RewriteInventory(t, "required: true", "required: false", databases, databases+
		"\n      parameters: {max_connections: 6500, max_locks_per_transaction: 32, shared_buffers: 64MB, work_mem: 1MB}")
	c.Site(t).Want(t, 0)
	leader := c.Leader(t)
	// Without TLS and SCRAM's iterations, the logins take a fraction of the time.
	harness.SQL(t, leader, "SET scram_iterations = 1; ALTER ROLE app PASSWORD 'quick'")
	// Each waiter's search for a deadlock walks the whole queue.
	harness.SQL(t, leader, "ALTER ROLE app SET deadlock_timeout = '1h'")
	return largeCluster{c, leader, client.Endpoint{
		URI:      fmt.Sprintf("postgres://app@%s/app?sslmode=disable", leader.Address),
		Password: "quick", ConnectTimeout: connectTimeout,
	}}
}

// measure runs status in turns with plain SSH, checks each result, and returns the medians.
func (c largeCluster) measure(t *testing.T, what string, check func(harness.Result)) (took, floor time.Duration) {
	const rounds = 5
	var floors, times []time.Duration
	for range rounds {
		floors = append(floors, c.TimeSSHLogins(t))
		r := runStatus(t, c.Cluster)
		check(r)
		times = append(times, r.Took)
	}
	floor, took = harness.Median(floors), harness.Median(times)
	t.Logf("measured: status with %s: %.2f s, SSH %.2f s, ratio %.1f", what, took.Seconds(), floor.Seconds(),
		took.Seconds()/floor.Seconds())
	return took, floor
}

func (c largeCluster) measureHealthy(t *testing.T, what string) {
	took, floor := c.measure(t, what, func(r harness.Result) { checkNoAlarm(t, "status with "+what, r) })
	harness.CheckBudget(t, "status with "+what, took, floor*5/2)
}

// checkFirstFault checks the code of the first fault, and that its text matches the pattern.
func checkFirstFault(r harness.Result, code, pattern string) error {
	faults := listFaults(r)
	if r.Code != harness.ExitRefused || len(faults) == 0 || faults[0].Code != code ||
		!regexp.MustCompile(pattern).MatchString(faults[0].Why) {
		return fmt.Errorf("status exits with %d, want the fault %s with %q: %+v", r.Code, code, pattern, faults)
	}
	return nil
}

// measureFault waits until the fault has passed its threshold. From then on, every run must name it.
func (c largeCluster) measureFault(t *testing.T, what, code, pattern string) {
	harness.Eventually(t, 30*time.Second, func(context.Context) error {
		return checkFirstFault(runStatus(t, c.Cluster), code, pattern)
	})
	took, _ := c.measure(t, what, func(r harness.Result) {
		if err := checkFirstFault(r, code, pattern); err != nil {
			t.Error(err)
		}
	})
	harness.CheckBudget(t, "status with "+what, took, 5*time.Second)
}

func (c largeCluster) checkDatabases(t *testing.T) {
	argv := []string{"runuser", "-u", "postgres", "--", "psql", "-Xq", "-v", "ON_ERROR_STOP=1"}
	for i := range manyDatabases {
		argv = append(argv, "-c", fmt.Sprintf("CREATE DATABASE tenant%d OWNER app STRATEGY file_copy", i))
	}
	harness.Exec(t, c.leader, argv...)
	for _, h := range c.Databases() {
		harness.AwaitAnswer(t, h, "postgres", "SELECT count(*) FROM pg_database WHERE datname LIKE 'tenant%'",
			strconv.Itoa(manyDatabases))
	}
	c.measureHealthy(t, "100 databases")
}

func (c largeCluster) checkSessions(t *testing.T) {
	// Not the test's context: after a failure, its end would send 5,000 cancel requests at once.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 10*time.Minute)
	t.Cleanup(cancel)
	harness.Must(t, execute(ctx, c.direct, "CREATE TABLE orders (id int)"))
	crowd := c.openSessions(t)
	c.awaitSessions(t, "state = 'idle'", manySessions)
	c.measureHealthy(t, "5,000 idle sessions")

	head := connect(t, c.direct)
	defer head.Close(ctx) // ends the queue after a failure too
	_, err := head.Exec(ctx, "BEGIN; SELECT FROM orders")
	harness.Must(t, err)
	var queue errgroup.Group
	t.Cleanup(func() { queue.Wait() }) // a connection must not be closed while it is in use
	queue.Go(func() error { return execute(ctx, c.direct, "ALTER TABLE orders ADD note text") })
	c.awaitSessions(t, "wait_event_type = 'Lock'", 1)
	// Thousands of runnable processes would starve etcd on two cores, and Patroni would demote the leader.
	harness.Exec(t, c.leader, "sh", "-c", "renice -n 19 -p $(pgrep -f '^postgres: .* app app ') >/dev/null")
	waiters := 1
	for batch := range slices.Chunk(crowd, 100) {
		for _, conn := range batch {
			queue.Go(func() error {
				_, err := conn.Exec(ctx, "LOCK orders IN ACCESS SHARE MODE; SELECT")
				return err
			})
		}
		waiters += len(batch)
		c.awaitSessions(t, "wait_event_type = 'Lock'", waiters)
	}
	pid := fmt.Sprintf(`\b%d\b`, head.PgConn().PID())
	c.measureFault(t, "5,000 sessions behind a lock", "lock-queue", pid+`.*\b5,?001\b|\b5,?001\b.*`+pid)

	harness.Must(t, head.Close(ctx))
	harness.Must(t, queue.Wait())
}

func (c largeCluster) openSessions(t *testing.T) []*pgx.Conn {
	conns := make([]*pgx.Conn, manySessions)
	t.Cleanup(func() {
		for i, conn := range conns {
			if conn != nil {
				conn.Close(context.Background())
			}
			if i%50 == 0 {
				// Thousands of processes that exit at once would stall the machine for minutes.
				time.Sleep(300 * time.Millisecond)
			}
		}
	})
	logins, ctx := errgroup.WithContext(t.Context())
	logins.SetLimit(4)
	for i := range conns {
		logins.Go(func() (err error) {
			conns[i], err = c.direct.Connect(ctx)
			return err
		})
	}
	harness.Must(t, logins.Wait())
	return conns
}

func (c largeCluster) awaitSessions(t *testing.T, condition string, want int) {
	t.Helper()
	harness.AwaitAnswer(t, c.leader, "postgres",
		"SELECT count(*) FROM pg_stat_activity WHERE usename = 'app' AND "+condition, strconv.Itoa(want))
}

// checkLog gives the server a minute's log, and has it go on at that minute's rate.
func (c largeCluster) checkLog(t *testing.T) {
	file := harness.SQL(t, c.leader, "SELECT pg_current_logfile('jsonlog')")
	defer harness.Exec(t, c.leader, "truncate", "--size=0", file) // its errors would still be a fault
	conn := connect(t, c.direct)
	writeLines := func(n int) error {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		_, err := conn.Exec(ctx,
			fmt.Sprintf("DO $$BEGIN FOR i IN 1..%d LOOP RAISE LOG '%%', repeat('a query ', 100); END LOOP; END$$", n))
		return err
	}
	const batch = 10_000
	before := c.readLogSize(t)
	harness.Must(t, writeLines(batch))
	batches := logPerMinute/(c.readLogSize(t)-before) + 1
	// Copies of these lines take a fraction of the time that the server needs for them.
	harness.Exec(t, c.leader, "sh", "-ec",
		`tail -n "$1" "$0" >/tmp/log; for i in $(seq "$2"); do cat /tmp/log; done >>"$0"`,
		file, strconv.Itoa(batch), strconv.Itoa(batches))
	size, began, written := c.readLogSize(t), time.Now(), 0
	stop := repeat(t, 50*time.Millisecond, func() {
		// Without a limit, each statement of a server that cannot keep up would take longer than the one before.
		lines := min(int(time.Since(began).Minutes()*float64(batches*batch))-written, batch)
		if err := writeLines(lines); err != nil {
			t.Error(err)
		}
		written += lines
	})
	defer stop()
	c.measureHealthy(t, "1 GB of log a minute")
	t.Logf("measured: the log grew by %.2f GB a minute", float64(c.readLogSize(t)-size)/1e9/time.Since(began).Minutes())

	stopErrors := repeat(t, 100*time.Millisecond, func() {
		err := execute(t.Context(), c.direct, "SET default_transaction_read_only = on", "CREATE TABLE refused ()")
		if err := expectState(err, "25006"); err != nil {
			t.Error(err)
		}
	})
	defer stopErrors()
	c.measureFault(t, "errors within 1 GB of log a minute", "read-only-sessions", `\bapp\b`)
}

func (c largeCluster) readLogSize(t *testing.T) int {
	size, err := strconv.Atoi(harness.SQL(t, c.leader, "SELECT sum(size) FROM pg_ls_logdir()"))
	harness.Must(t, err)
	return size
}
