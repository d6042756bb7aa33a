//go:build integration

package brokenlab

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
)

// errorRows make statements or logins fail.
var errorRows = []Row{
	{
		name: "pooled_connection_read_only", source: "https://github.com/pgbouncer/pgbouncer/issues/176",
		code: "read-only-sessions", facts: []string{"LEADER", `\bapp\b`, "25006"}, onlyWarns: true,
		impact: impact{writes: states{"partly"}},
		inject: func(s *scene) {
			harness.Must(s.t, tryStatement(s.t.Context(), s.endpoint, "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY"))
			for range 6 {
				s.awaitWriteFailure()
			}
		},
		undo: func(s *scene) {
			harness.SQL(s.t, s.leader, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'")
		},
	},
	{
		name: "stale_password_at_pooler",
		code: "logins-refused", facts: []string{"lb1", `role "app"`, "authentication failed"}, onlyWarns: true,
		impact:    impact{writes: states{"partly"}},
		inject:    func(s *scene) { s.retryStalePassword(s.endpoint) },
		actAdvice: "or stop the client", act: (*scene).endSessions,
	},
	{
		name: "stale_password_at_server",
		code: "logins-refused", facts: []string{"LEADER", `role "app"`, "28P01"}, onlyWarns: true,
		impact:    impact{writes: states{"partly"}},
		inject:    func(s *scene) { s.retryStalePassword(s.writesPort) },
		actAdvice: "or stop the client", act: (*scene).endSessions,
	},
	{
		name: "server_cannot_fork", source: "https://github.com/bitnami/bitnami-docker-postgresql-repmgr/issues/102",
		code: "insufficient-resources", facts: []string{"LEADER", "new connections", "could not fork", "TasksMax"},
		impact: impact{writes: states{"partly"}},
		inject: func(s *scene) {
			s.shell(s.leader, processLimit+"=1:")
			s.retryLogin(s.writesPort)
		},
		actAdvice: "raise the limit of processes",
		act: func(s *scene) {
			s.shell(s.leader, processLimit+"=$("+processLimit+" --output HARD --noheadings --raw):")
			s.endSessions()
		},
	},
	{
		name: "shared_memory_deleted", source: "https://github.com/autobase-tech/autobase/pull/1200",
		code: "insufficient-resources", facts: []string{"LEADER", "new connections", "shared memory segment", "RemoveIPC"},
		impact: impact{writes: states{"partly"}},
		inject: func(s *scene) {
			s.shell(s.leader, "rm /dev/shm/PostgreSQL.*")
			s.retryLogin(s.writesPort)
		},
		undo: func(s *scene) { s.shell(s.leader, "systemctl restart patroni") },
	},
	{
		name: "damaged_page_read",
		code: "data-corrupted", facts: []string{"REPLICA", "XX001", `base/\d+/\d+`, `table \w+\.unreadable`}, never: "forged",
		impact: impact{reads: states{"partly"}},
		inject: func(s *scene) {
			const forge = "DO $$BEGIN RAISE 'forged' USING ERRCODE = 'XX001'; END$$"
			if err := tryStatement(s.t.Context(), s.endpoint, forge); err == nil {
				s.t.Fatal("RAISE did not fail")
			}
			file := harness.SQL(s.t, s.leader, `DROP TABLE IF EXISTS unreadable;
CREATE TABLE unreadable WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 1000);
SELECT pg_relation_filepath('unreadable')`)
			harness.SQL(s.t, s.leader, "CHECKPOINT")
			lsn := harness.SQL(s.t, s.leader, "SELECT pg_current_wal_flush_lsn()")
			harness.AwaitAnswer(s.t, s.replica, "postgres", "SELECT pg_last_wal_replay_lsn() >= '"+lsn+"'", "t")
			// The restart empties the cache.
			s.shell(s.replica, "sql CHECKPOINT; systemctl stop patroni; damage $data/"+file+" 6000; systemctl start patroni")
			s.awaitHealthy()
			s.awaitShell(s.replica, "sql 'TABLE unreadable' 2>&1 | grep 'invalid page'")
		},
		undo: (*scene).recloneReplica,
	},
	{
		name: "backends_killed", source: "https://github.com/patroni/patroni/issues/3027",
		code: "repeated-crashes", facts: []string{"LEADER", "crashed 3 times", "OOM killer"},
		impact:    impact{writes: states{"partly"}},
		inject:    (*scene).crashLeaderThrice,
		actAdvice: "stop the client", act: (*scene).awaitEndOfCrashes,
	},
}

const processLimit = "as_postgres prlimit --pid $(head -1 $data/postmaster.pid) --nproc"

func tryStatement(ctx context.Context, e client.Endpoint, statement string) error {
	return e.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, statement)
		return err
	})
}

// retryStalePassword starts a client that keeps logging in with a wrong password.
func (s *scene) retryStalePassword(e client.Endpoint) {
	e.Password = "stale"
	s.retryLogin(e)
}

func (s *scene) retryLogin(e client.Endpoint) {
	ctx, stop := context.WithCancel(s.t.Context())
	s.sessions.stop = stop
	s.sessions.waiting.Go(func() {
		for ctx.Err() == nil {
			_ = tryStatement(ctx, e, "SELECT") // its errors are the fault itself
			time.Sleep(300 * time.Millisecond) // paces the client
		}
	})
	time.Sleep(10 * time.Second) // errors in fewer than 8 seconds are no fault
}

// crashLeaderThrice kills sessions as the OOM killer does, and checks that history lists it.
func (s *scene) crashLeaderThrice() {
	since := time.Now().UTC().Format(time.RFC3339)
	for range 3 {
		s.provokeLog(s.leader, `sql 'SELECT pg_sleep(29)' >/dev/null 2>&1 &
until sql "SELECT pid FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(29)'" | xargs kill -KILL; do :; done`,
			"database system is ready to accept connections")
	}
	harness.AwaitAnswer(s.t, s.leader, "postgres",
		"SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'", "2")
	harness.Eventually(s.t, time.Minute, func(context.Context) error {
		if status := s.observe("status"); len(status.problems) != 1 || status.impact.Failover.State != "yes" {
			return fmt.Errorf("the cluster has not recovered:\n%s", status.Stdout)
		}
		if r := s.run("history", "--since", since); !strings.Contains(r.Stdout, s.leader.Name+" crashed 3 times") {
			return fmt.Errorf("history lacks the crashes:\n%s", r.Stdout)
		}
		return nil
	})
}

// CheckErrorCodes fails for an SQLSTATE of the server that is not in the list against which pgcodes is tested.
func CheckErrorCodes(t *testing.T, c *harness.Cluster) {
	const list = "internal/status/pgcodes/testdata/errcodes.txt"
	known, err := os.ReadFile(harness.RepoPath(t, list))
	harness.Must(t, err)
	states := harness.Exec(t, c.Leader(t), "sh", "-c", "grep -ohE '^[0-9A-Z]{5} ' /usr/share/postgresql/*/errcodes.txt")
	for state := range strings.FieldsSeq(states) {
		if !strings.Contains(string(known), state) {
			t.Errorf("%s lacks %s: add it, and judge it in the table", list, state)
		}
	}
}
