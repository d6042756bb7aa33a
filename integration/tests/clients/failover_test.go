//go:build integration

package clients

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// resumeBudget is the time from the promotion to the first commit: HAProxy's check, a retry, and the logins.
const resumeBudget = 1500 * time.Millisecond

// pooledLab is the example reference with rto: fast, and a host for psql.
type pooledLab struct {
	*harness.Cluster
	app      *lab.Host
	conninfo string // of port 6432 at the virtual IP
}

func startPooledLab(t *testing.T, config lab.Config) pooledLab {
	config.Hosts = []string{"db1", "db2", "db3", "lb1", "lb2", "app1"}
	c := harness.StartLab(t, config)
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "reference")))
	c.RewriteInventory(t, "rto: norm", "rto: fast")
	c.Site(t).Want(t, 0)
	secret, err := c.Secret("app")
	harness.Must(t, err)
	return pooledLab{c, c.Host("app1"),
		fmt.Sprintf("host=%s port=6432 dbname=app user=app password=%s connect_timeout=60", c.Entry(), secret)}
}

// TestPooledFailover checks that clients of a pooler on the balancers wait for a new leader, and for how long.
func TestPooledFailover(t *testing.T) {
	t.Parallel()
	startPooledLab(t, lab.Config{Name: "pooled", Extras: lab.Extras{Stage: "former"}}).checkClientsWait(t)
}

// TestPooledFailoverOnDebian12 has the HAProxy that is nearest to Ubuntu 24.04's.
func TestPooledFailoverOnDebian12(t *testing.T) {
	t.Parallel()
	config := lab.Config{Name: "pooled12", Release: "bookworm", Extras: lab.Extras{Stage: "pooler"}}
	startPooledLab(t, config).checkClientsWait(t)
}

func (c pooledLab) checkClientsWait(t *testing.T) {
	harness.Exec(t, c.app, "psql", c.conninfo, "-c",
		"CREATE TABLE writes (client text, at timestamptz DEFAULT clock_timestamp())")
	t.Run("cancel", func(t *testing.T) {
		_, err := c.app.Exec(t.Context(), "timeout", "--signal=INT", "3", "psql", c.conninfo, "-Xwc", "SELECT pg_sleep(30)")
		if !strings.Contains(fmt.Sprint(err), "due to user request") {
			t.Errorf("the query ended otherwise: %v", err)
		}
	})
	t.Run("slow statements", func(t *testing.T) { checkSlowStatements(t, c.Cluster) })
	t.Run("switchover", func(t *testing.T) {
		gap := c.writeDuring(t, 0, func() { harness.Run(t, "switchover.yml", "-i", c.Inventory()).Want(t, 0) })
		harness.CheckGap(t, "pooled switchover", gap, harness.HeldGap)
	})
	t.Run("the leader's host is killed", c.checkLostLeader)
	t.Run("reload", func(t *testing.T) {
		c.writeDuring(t, 0, func() {
			for _, h := range c.Balancers() {
				harness.Exec(t, h, "systemctl", "reload", "haproxy")
			}
			harness.Exec(t, c.app, "psql", c.conninfo, "-Xwc", "SELECT pg_sleep(3)")
		})
	})
	t.Run("the wait ends", c.checkWaitEnds)
}

// Each script writes until /tmp/stop exists. It prints psql's command tags, and "failed" for each failure.
const (
	insertRow = `"INSERT INTO writes VALUES ('$2');"`
	// One connection, which is opened again if it fails. $3 is the pause between transactions.
	sessionScript = `until yes ` + insertRow + `"
\\! sleep $3
\\set stop ` + "\\`test -e /tmp/stop && echo 1 || echo 0\\`" + `
\\if :stop \\q \\endif" | psql -Xw -v ON_ERROR_STOP=1 "$1"; do echo failed; test -e /tmp/stop && break; done`
	// A new connection for each transaction.
	loginScript = `until test -e /tmp/stop; do psql -Xw "$1" -c ` + insertRow + ` || echo failed; sleep $3; done`
)

// writeDuring runs clients of each kind around an event, and returns the longest time without a commit.
func (c pooledLab) writeDuring(t *testing.T, maxFailures int, event func()) time.Duration {
	clients := []struct{ name, script, pause, output string }{
		{name: "busy1", script: sessionScript, pause: "0.1"}, {name: "busy2", script: sessionScript, pause: "0.1"},
		{name: "idle", script: sessionScript, pause: "8"},
		{name: "login1", script: loginScript, pause: "0.2"}, {name: "login2", script: loginScript, pause: "2"},
	}
	harness.InApp(t, c.Leader(t), "TRUNCATE writes")
	harness.Exec(t, c.app, "rm", "-f", "/tmp/stop")
	var running sync.WaitGroup
	for i, client := range clients {
		running.Go(func() { // the output has the errors
			clients[i].output, _ = c.app.Exec(t.Context(), "timeout", "300", "sh", "-c", "exec 2>&1; "+client.script,
				"sh", c.conninfo, client.name, client.pause)
		})
	}
	c.awaitWriters(t, len(clients))
	event()
	c.awaitWriters(t, len(clients))
	harness.Exec(t, c.app, "touch", "/tmp/stop")
	running.Wait()
	for _, client := range clients {
		const tag = "INSERT 0 1\n"
		acked, failed := strings.Count(client.output, tag), strings.Count(client.output, "\nfailed")
		rows := int(c.queryNumber(t, "SELECT count(*) FROM writes WHERE client = '"+client.name+"'"))
		t.Logf("measured: %s: %d commits, %d failed", client.name, acked, failed)
		if failed > maxFailures || rows < acked || rows > acked+failed {
			t.Errorf("%s has %d rows:\n%.2000s", client.name, rows, strings.ReplaceAll(client.output, tag, ""))
		}
	}
	gap := c.queryNumber(t, "SELECT extract(epoch FROM max(gap)) FROM "+gaps)
	t.Logf("measured: longest write gap %.2f s", gap)
	return time.Duration(gap * float64(time.Second))
}

const gaps = "(SELECT at, at - lag(at) OVER (ORDER BY at) AS gap FROM writes) gaps"

func (c pooledLab) queryNumber(t *testing.T, query string) float64 {
	t.Helper()
	n, err := strconv.ParseFloat(strings.TrimSpace(harness.Exec(t, c.app, "psql", c.conninfo, "-XAtwc", query)), 64)
	harness.Must(t, err)
	return n
}

func (c pooledLab) awaitWriters(t *testing.T, count int) {
	t.Helper()
	harness.AwaitAnswer(t, c.Leader(t), "app", "SELECT count(DISTINCT client) FROM writes WHERE at > '"+
		time.Now().Format(time.RFC3339Nano)+"'", strconv.Itoa(count))
}

func (c pooledLab) checkLostLeader(t *testing.T) {
	role := "quorum_standby"
	if c.Release == "bookworm" { // Patroni 3 has no quorum commit
		role = "sync_standby"
	}
	c.AwaitSyncReplica(t, role)
	lost, budget := c.Leader(t), harness.FailoverGap
	if c.IsEtcdLeader(t, lost) {
		budget += 5 * time.Second
	}
	gap := c.writeDuring(t, 1, func() {
		// A killed container still closes its connections, which a host without power does not.
		harness.Must(t, lost.Iptables(t.Context(), "-I", "OUTPUT", "-j", "DROP"))
		harness.Must(t, lost.Kill(t.Context()))
		// A client that arrives now has nothing in flight, so it must not fail.
		time.Sleep(3 * time.Second)
		if _, err := c.app.Exec(t.Context(), "psql", c.conninfo, "-Xwc", "SELECT pg_current_xact_id()"); err != nil {
			t.Errorf("a new client did not wait: %v", err)
		}
	})
	harness.CheckGap(t, "pooled failover", gap, budget)
	promoted := findLogEntry(t, c.Leader(t), "database system is ready to accept connections").Timestamp
	late := c.queryNumber(t, "SELECT extract(epoch FROM min(at) - '"+promoted+"') FROM writes WHERE at > '"+promoted+"'")
	t.Logf("measured: first commit %.2f s after the promotion", late)
	harness.CheckGap(t, "first commit after the promotion", time.Duration(late*float64(time.Second)), resumeBudget)
	harness.Must(t, c.Start(t.Context(), lost))
	c.AwaitMembers(t, 2*time.Minute)
}

// checkWaitEnds turns the wait off on lb2, and then hides the leader from both balancers.
func (c pooledLab) checkWaitEnds(t *testing.T) {
	c.RewriteInventory(t, "lb2: {ansible_host:", "lb2: {pgbouncer: {wait_for_failover: false}, ansible_host:")
	c.Site(t, "--limit", "lb2").Want(t, 0)
	for _, h := range c.Balancers() {
		harness.Exec(t, h, "systemctl", "restart", "haproxy") // processes from before a reload keep their sessions
		harness.Must(t, h.Iptables(t.Context(), "-I", "OUTPUT", "-p", "tcp", "--dport", "8008", "-j", "REJECT"))
	}
	connect := func(host, options string) string {
		_, err := c.app.Exec(t.Context(), "psql", "-Xwc", "SELECT",
			fmt.Sprintf("%s host=%s %s", c.conninfo, c.Host(host).Address, options))
		return fmt.Sprint(err)
	}
	await := func(host, options, want string) {
		harness.Eventually(t, 15*time.Second, func(context.Context) error {
			if got := connect(host, options+" connect_timeout=2"); !strings.Contains(got, want) {
				return fmt.Errorf("%s %s: %s, want %s", host, options, got, want)
			}
			return nil
		})
	}
	await("lb1", "port=5000", "closed the connection")
	await("lb2", "", "server login has been failing")
	time.Sleep(3 * time.Second) // until each server has been checked
	await("lb1", "", "timeout expired")
	if got := connect("lb1", "connect_timeout=45"); !strings.Contains(got, "query_wait_timeout") {
		t.Errorf("the wait ended with %s", got)
	}
	await("lb1", "", "server login has been failing")
	// The pooler's next login is pending now, in a process that the reload leaves without health checks.
	harness.Exec(t, c.Host("lb1"), "systemctl", "reload", "haproxy")
	harness.Must(t, c.Host("lb1").Iptables(t.Context(), "-D", "OUTPUT", "1"))
	await("lb1", "", "<nil>")
}
