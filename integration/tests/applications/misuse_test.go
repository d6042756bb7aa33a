//go:build integration

package applications

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

func (s site) openPooled(t *testing.T) *pgconn.PgConn {
	t.Helper()
	a := s.connect(t, "--ip")
	password := strings.TrimSpace(string(harness.ReadFile(t, a.Password.Name)))
	conn, err := pgconn.Connect(t.Context(), a.Application.URI+"&password="+password)
	harness.Must(t, err)
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

func mustExec(t *testing.T, conn *pgconn.PgConn, statement string) {
	t.Helper()
	harness.Must(t, conn.Exec(t.Context(), statement).Close())
}

// wantPoolNamed also follows the advice.
func (s site) wantPoolNamed(t *testing.T, cause string) {
	t.Helper()
	s.pgrun(t, "status").Want(t, 6).WantMentions(t, cause, "pool", "pgrun reconnect.yml")
	s.pgrun(t, "reconnect.yml").Want(t, 0)
	s.pgrun(t, "status").Want(t, 0)
}

// repeatFailure fails the test unless each attempt fails.
func repeatFailure(t *testing.T, attempt func() error) {
	t.Helper()
	for range 4 {
		if err := attempt(); err == nil {
			t.Fatal("the statement did not fail")
		}
	}
}

// checkMisuse goes through the features that PgBouncer's manual lists as missing in transaction mode. One connection
// stands for all clients: an idle pool always hands out the server connection that was used last.
func (s site) checkMisuse(t *testing.T) {
	harness.SQL(t, s.Leader(t), "GRANT readers TO app")
	conn := s.openPooled(t)
	const insert = "INSERT INTO orders (client) VALUES ('victim')"
	const cursor, table = "DECLARE c CURSOR WITH HOLD FOR SELECT", "CREATE TEMPORARY TABLE scratch ()"
	for _, row := range []struct {
		cause, leave, victim string
	}{
		{"another search_path", "SELECT set_config('search_path', '', false)", insert}, // as pg_dump does
		{"SET ROLE", "SET ROLE readers", insert},
		{"read-only", "SET default_transaction_read_only = on", insert},
		{"WITH HOLD", cursor, cursor},
		{"temporary table", table, table},
		{"that prepared it", "PREPARE p AS SELECT", "PREPARE p AS SELECT"},
	} {
		t.Run(row.cause, func(t *testing.T) {
			mustExec(t, conn, row.leave)
			repeatFailure(t, func() error { return conn.Exec(t.Context(), row.victim).Close() })
			s.wantPoolNamed(t, row.cause)
			mustExec(t, s.openPooled(t), row.victim)
		})
	}
	t.Run("cached plan", func(t *testing.T) {
		_, err := conn.Prepare(t.Context(), "all", "SELECT * FROM orders LIMIT 1", nil)
		harness.Must(t, err)
		mustExec(t, conn, "ALTER TABLE orders ADD COLUMN extra int")
		execute := func() error { return conn.ExecPrepared(t.Context(), "all", nil, nil, nil).Read().Err }
		repeatFailure(t, execute)
		s.wantPoolNamed(t, "keeps plans")
		harness.Must(t, execute())
	})
	t.Run("advisory lock", func(t *testing.T) {
		mustExec(t, conn, "SELECT pg_try_advisory_lock(7)")
		s.wantPoolNamed(t, "advisory lock")
		s.wantAnswer(t, "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'", "0")
	})
	t.Run("LISTEN", func(t *testing.T) {
		mustExec(t, conn, "LISTEN news; SELECT pg_sleep(1)")
		s.runShell(t, `psql "$DIRECT" -c 'NOTIFY news'`)
		s.wantPoolNamed(t, `notifications for role "app"`)
	})
	t.Run("what is not the pool's fault", func(t *testing.T) {
		for _, statement := range []string{"TABLE no_such_table", "LOAD 'auto_explain'", "TABLE pg_authid"} {
			repeatFailure(t, func() error { return conn.Exec(t.Context(), statement).Close() })
		}
		s.pgrun(t, "status").Want(t, 0)
		mustExec(t, conn, "CREATE SCHEMA elsewhere CREATE TABLE no_such_table ()")
		s.pgrun(t, "status").Want(t, 0).WantMentions(t, "outside its search_path")
		mustExec(t, conn, "ALTER ROLE app SET search_path = elsewhere") // the pool's connections are now outdated
		s.wantPoolNamed(t, "another search_path")
	})
}
