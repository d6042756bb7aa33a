//go:build integration

package brokenlab

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// waitRows make sessions wait.
var waitRows = []Row{
	{
		name: "lock_queue", source: "https://monpg.app/blog/postgresql-lock-queues-ddl-migrations", code: "lock-queue",
		facts:  []string{"LEADER", `public\.acknowledged`, `PID \d+ \(role app, application forgetful, idle in transaction`},
		impact: impact{writes: states{"partly"}, reads: states{"yes", "partly"}}, onlyWarns: true,
		inject: func(s *scene) {
			s.startMigration()
			s.startClients(s.endpoint, 40, "SELECT FROM acknowledged")
			s.awaitShell(s.balancer, poolerConsole+`'SHOW POOLS' --expanded | grep -E '^maxwait +\| ([3-9]|[0-9]{2})'`)
		},
		undo: (*scene).endSessions,
	},
	{
		name: "lock_queue_takes_reserved_connections", code: "lock-queue",
		facts:  []string{"LEADER", `public\.acknowledged`, "application forgetful"},
		impact: impact{writes: impaired, reads: states{"yes", "partly"}},
		inject: func(s *scene) {
			s.startMigration()
			s.shell(s.leader, "systemd-run --collect --uid=postgres /usr/bin/python3 -c '"+takeAllConnections+"'")
			s.awaitShell(s.leader, "sql SELECT 2>&1 | grep 'too many clients'")
		},
		undo: (*scene).endSessions,
	},
	{
		name: "advisory_lock_left_in_pool", source: "https://github.com/goauthentik/authentik/issues/23876",
		code: "lock-queue", facts: []string{"LEADER", "4 sessions", "advisory lock", "pooled connection"},
		never: "elected", impact: impact{writes: states{"partly"}}, onlyWarns: true,
		inject: (*scene).strandAdvisoryLock,
		undo: func(s *scene) {
			harness.SQL(s.t, s.leader, "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE objid = 1000 AND granted")
			s.endSessions()
		},
	},
	{
		name: "catalog_locked_by_owner", code: "lock-queue", onlyWarns: true, unchecked: "extension plpgsql in app",
		facts:  []string{"LEADER", "pg_class", "application forgetful"},
		impact: impact{writes: impaired, reads: states{"yes", "partly"}},
		inject: func(s *scene) {
			s.wantExtension()
			harness.Must(s.t, s.openSession(s.writesPort, "SET application_name = forgetful; BEGIN; SELECT FROM pg_class"))
			s.startClients(s.writesPort, 1, "VACUUM FULL pg_class")
			s.awaitShell(s.leader, `sql "SELECT 1 FROM pg_locks WHERE waitstart < now() - interval '5 s'" | grep 1`)
		},
		undo: (*scene).endSessions,
	},
	{
		name: "catalog_locked", code: "catalog-locked",
		facts:  []string{"LEADER", "system catalog", `PID \d+ holds`},
		impact: impact{writes: impaired, reads: states{"yes", "partly"}},
		inject: func(s *scene) {
			s.shell(s.leader, `systemd-run --collect --unit=lab-lock --uid=postgres psql -c 'BEGIN; LOCK pg_db_role_setting' \
  -c '\! sleep 600'`)
			s.t.Cleanup(func() { s.stopUnit(s.leader, "lab-lock") })
			s.awaitShell(s.leader, "grep -qa 'idle in transactio[n]' /proc/[0-9]*/cmdline")
		},
		undo: func(s *scene) { s.stopUnit(s.leader, "lab-lock") },
	},
	{
		name: "wal_receivers_stopped", code: "wal-receiver-stalled", facts: []string{"WAL receiver on REPLICA"},
		second: &Row{code: "wal-receiver-stalled", facts: []string{"WAL receiver on"}},
		impact: impact{writes: no, failover: no}, failsRun: true,
		inject: func(s *scene) { s.shellOnReplicas("kill -STOP " + receiverPID) },
		undo:   func(s *scene) { s.shellOnReplicas("kill -CONT " + receiverPID) },
	},
	{
		name: "synchronous_replicas_slow", code: "commits-waiting", facts: []string{"commits on LEADER", "REPLICA.*flush"},
		impact: impact{writes: no, failover: states{"yes", "no"}},
		inject: func(s *scene) {
			s.t.Cleanup(s.endSlowCommits)
			s.shellOnReplicas("systemd-run --collect --unit=lab-slow /usr/bin/python3 -c '" + slowDown + "' " + receiverPID)
			s.shell(s.leader, `systemd-run --collect --unit=lab-slow --uid=postgres \
  sh -c "while sleep 0.2; do psql -c \"SELECT pg_logical_emit_message(true, 'lab', 'x')\"; done"`)
		},
		actAdvice: "find what slows", act: (*scene).repairSlowReplicas, undo: (*scene).endSlowCommits,
	},
}

// slowDown lets a process run only for a moment every 25 s. It attaches and detaches like a debugger, since pgrun would
// recognize a SIGSTOP.
const slowDown = `import ctypes, sys, time
trace, pid, seize, interrupt, detach = ctypes.CDLL(None).ptrace, int(sys.argv[1]), 0x4206, 0x4207, 17
while trace(seize, pid, None, None) == 0:
    trace(interrupt, pid, None, None)
    time.sleep(25)
    trace(detach, pid, None, None)
    time.sleep(0.2)
`

// repairSlowReplicas first checks that the advice lets a client write while they are still slow.
func (s *scene) repairSlowReplicas() {
	causes := s.observe("status").listCauses()
	if len(causes) == 0 {
		s.t.Fatal("status misses the slow replicas at times")
	}
	fault := causes[0].Event
	harness.Must(s.t, ParseAdvice(fault.Why, fault.Host)[0].Run(s.t, s.Cluster))
	harness.AwaitAnswer(s.t, s.leader, "postgres", "SELECT current_setting('synchronous_standby_names') = ''", "t")
	harness.Must(s.t, s.writeRow(s.t.Context()))
	s.endSlowCommits()
}

func (s *scene) endSlowCommits() {
	for _, h := range s.Databases() {
		s.stopUnit(h, "lab-slow")
	}
}

const receiverPID = `$(sql 'SELECT pid FROM pg_stat_wal_receiver')`

// takeAllConnections queues sessions of the superuser until the first of them gets its answer.
const takeAllConnections = `import psycopg2, psycopg2.extras, select
held = []
while not select.select(held[:1], [], [], 0.2 * (len(held) > 190))[0]:
    try:
        c = psycopg2.connect("dbname=app", async_=True)
        psycopg2.extras.wait_select(c)
        c.cursor().execute("SELECT FROM acknowledged")
        held.append(c)
    except psycopg2.OperationalError:
        pass
`

func (s *scene) shellOnReplicas(script string) {
	s.shell(s.replica, script)
	s.shell(s.otherReplica, script)
}

// stopUnit also works in a cleanup, and for a unit that has ended.
func (s *scene) stopUnit(h *lab.Host, unit string) {
	_, _ = h.Exec(context.WithoutCancel(s.t.Context()), "systemctl", "stop", unit)
}

// startMigration queues a change of a table behind a forgotten transaction.
func (s *scene) startMigration() {
	harness.Must(s.t, s.openSession(s.writesPort, "SET application_name = forgetful; BEGIN; SELECT FROM acknowledged"))
	s.startClients(s.writesPort, 1, "ALTER TABLE acknowledged ALTER id DROP DEFAULT")
	harness.AwaitAnswer(s.t, s.leader, "postgres", "SELECT count(*) FROM pg_locks WHERE NOT granted", "1")
}

// strandAdvisoryLock also elects a leader among direct clients, which is no fault.
func (s *scene) strandAdvisoryLock() {
	harness.Must(s.t, s.openSession(s.writesPort, "SET application_name = elected; SELECT pg_advisory_lock(2000)"))
	s.startClients(s.writesPort, 2, "SELECT pg_advisory_xact_lock(2000)")
	// The transaction keeps the others from getting the holder's connection.
	harness.Must(s.t, s.openSession(s.endpoint, "BEGIN; SELECT pg_advisory_lock(1000)"))
	s.startClients(s.endpoint, 4, "SELECT pg_advisory_xact_lock(1000)")
	s.awaitShell(s.leader, `sql "SELECT count(*) FROM pg_locks WHERE waitstart < now() - interval '5 s'" | grep -x 6`)
	_, err := s.sessions.open[1].Exec(s.t.Context(), "COMMIT")
	harness.Must(s.t, err)
}

// startClients runs a statement that waits. The cure must let each of these clients finish.
func (s *scene) startClients(e client.Endpoint, count int, statement string) {
	t := s.t
	t.Cleanup(s.endSessions)
	for range count {
		s.sessions.waiting.Go(func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 5*time.Minute)
			defer cancel()
			if err := e.Do(ctx, func(_ context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, statement) // Do's own minute is too short for a run
				return err
			}); err != nil {
				t.Errorf("a client in the queue failed: %v", err)
			}
		})
	}
}

// CheckWaitEvents compares the server's wait events with the list against which their table is tested.
func CheckWaitEvents(t *testing.T, c *harness.Cluster) {
	const list = "internal/status/pgcodes/testdata/wait_events.txt"
	text, err := os.ReadFile(harness.RepoPath(t, list))
	harness.Must(t, err)
	known := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		waitType, events, _ := strings.Cut(line, " ")
		known[waitType] = append(known[waitType], strings.Fields(events)...)
	}
	for _, name := range strings.Fields(harness.SQL(t, c.Leader(t), "SELECT type || ':' || name FROM pg_wait_events")) {
		if waitType, event, _ := strings.Cut(name, ":"); !slices.Contains(known[waitType], event) {
			t.Errorf("%s lacks %s", list, name)
		}
	}
}

// wantExtension gives site.yml something to check in the application's database.
func (s *scene) wantExtension() {
	const plain, extended = "owner: app}", "owner: app, extensions: [plpgsql]}"
	s.RewriteInventory(s.t, plain, extended)
	s.t.Cleanup(func() { s.RewriteInventory(s.t, extended, plain) })
}
