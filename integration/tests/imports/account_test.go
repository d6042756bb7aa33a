//go:build integration

package imports

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestImportAccount imports what was once lost or changed in silence, from plain servers.
func TestImportAccount(t *testing.T) {
	t.Parallel()
	m := startPlainMigration(t, "import-account")
	for _, h := range []*lab.Host{m.source.Host, m.Host("db1")} {
		harness.Exec(t, h, "sh", "-ec", installExtension)
	}
	runSteps(t,
		step{"named from 15", func(t *testing.T) { m.nameUncarried(t, "15") }}, step{"carried from 15", m.carryAccount},
		step{"rollback to 15", m.rollBackAccount},
		step{"named from 17", func(t *testing.T) { m.nameUncarried(t, "17") }}, step{"carried from 17", m.carryAccount},
		step{"rollback to 17", m.rollBackAccount},
		step{"unencrypted", m.refuseUnencrypted}, step{"late writes", m.findLateWrites},
	)
}

// installExtension installs one whose table no dump has.
const installExtension = `for d in /usr/share/postgresql/*/extension; do
  echo "default_version = '1'" >$d/rates.control
  echo "CREATE TABLE rates AS SELECT n FROM generate_series(1, 3) n; GRANT ALL ON rates TO PUBLIC;" >$d/rates--1.sql
done`

const (
	noTimeout = `SELECT 'SET transaction_timeout = 0' FROM pg_settings WHERE name = 'transaction_timeout' \gexec
`
	lostPassword = "--extra-vars=ignore=passwords" // only a superuser sees those of rds_app and pgbouncer
)

func (m migration) nameUncarried(t *testing.T, major string) {
	m.run(t, "import-undo.yml", consent, "-e", "ignore=rows").Want(t, 0) // of a lab that is resumed
	m.startPlainSource(t, major)
	m.source.load(t, "account", "uncarried")
	rehearsal := []string{m.from(), "-e", "keyless=full", "-e", "rehearse=true", lostPassword}
	refused := m.run(t, "import.yml", rehearsal...).Want(t, harness.ExitRefused).WantMentions(t, "public.jobs",
		"public.no_jobs_yet", "pgbouncer.users", "public.outbox.tx", "public.outbox.old", "public.bookings", "public.hashed",
		"hash of an enum", "public.hosts", "blueprint", "schema replicator", "public.parents",
		"public.events.zoned", "public.watched.relid", "public.poll")
	t.Log(refused.Stdout + refused.Stderr)
	if major == "15" {
		refused.WantMentions(t, "public.who", "public.checkpoints", "public.buffers", "public.to_bin")
	}
	if output := refused.Output(); strings.Contains(output, ".harmless") || strings.Contains(output, "doubled") {
		t.Error("the refusal names what is harmless")
	}
	m.source.run(t, `DROP SCHEMA pgbouncer CASCADE; DROP TABLE hashed;
ALTER EXTENSION hstore DROP TABLE jobs; ALTER EXTENSION hstore DROP TABLE no_jobs_yet`)
	accept := findAccept(t, m.run(t, "import.yml", rehearsal...).Want(t, harness.ExitRefused))
	m.run(t, "import.yml", m.from(), "-e", "keyless=full", lostPassword, consent, accept).Want(t, 0).
		WantMentions(t, "public.snapshot")
}

// insertUntilEnded keeps a session of a role inserting, and returns a function for the acknowledged rows.
func (m migration) insertUntilEnded(t *testing.T, role string, first int) func() int {
	conn, err := pgx.Connect(t.Context(),
		fmt.Sprintf("host=%s user=%s password=%s dbname=app", m.source.Address, role, passwordOf(role)))
	harness.Must(t, err)
	var writer sync.WaitGroup
	count := 0
	writer.Go(func() {
		defer conn.Close(t.Context())
		for ticks := time.Tick(20 * time.Millisecond); ; <-ticks {
			if _, err := conn.Exec(t.Context(), "INSERT INTO acknowledged VALUES ($1)", first+count); err == nil {
				count++
			} else if conn.IsClosed() {
				return
			}
		}
	})
	return func() int {
		writer.Wait()
		return count
	}
}

const selectAccount = noTimeout +
	`TABLE periods; SELECT * FROM pay; TABLE parents; TABLE doubled; TABLE jobs; TABLE rates;
TABLE current; SELECT count(*) FROM large; SELECT count(*) FROM acknowledged;
SELECT has_language_privilege('app', 'sql', 'USAGE'), has_type_privilege('app', 'money', 'USAGE'),
  has_database_privilege('app', 'postgres', 'CONNECT'), has_database_privilege('app', 'template1', 'CONNECT'),
  (SELECT rolcanlogin FROM pg_roles WHERE rolname = 'rds_app');
BEGIN; INSERT INTO orphans VALUES (77); ROLLBACK`

func (m migration) carryAccount(t *testing.T) {
	leader := m.leader(t)
	m.source.wantAnswer(t, "SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_replication USING (pid)", "t")
	m.source.run(t, `DELETE FROM periods WHERE i::text = '30 days';
TRUNCATE parents CASCADE; INSERT INTO parents VALUES (2)`)
	refused := m.run(t, "import-switchover.yml", consent, lostPassword).Want(t, harness.ExitRefused)
	accept := findAccept(t, refused)
	if accept != "--extra-vars=accept=refresh:app:public.snapshot" {
		t.Errorf("the switchover offers %s", accept)
	}
	first, second := m.insertUntilEnded(t, "rds_app", 0), m.insertUntilEnded(t, "pgbouncer", 1_000_000)
	t.Log(m.run(t, "import-switchover.yml", consent, lostPassword, accept).Want(t, 0).
		WantMentions(t, "with all rows").Stdout)
	leader.wantAnswer(t, fmt.Sprintf("SELECT count(*) >= %d FROM acknowledged", first()+second()), "t")
	leader.wantAnswer(t, selectAccount, m.source.run(t, selectAccount))
	leader.wantAnswer(t, "TABLE periods; SELECT * FROM pay; SHOW xmloption", "1 mon|Ann|2.0\n1|100|3\ndocument")
	leader.wantAnswer(t, "SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_replication USING (pid)", "t")
	m.Site(t).Want(t, 0)
	leader.wantAnswer(t, selectAccount, m.source.run(t, selectAccount))
}

func (m migration) rollBackAccount(t *testing.T) {
	leader := m.leader(t)
	leader.run(t, noTimeout+`INSERT INTO periods VALUES ('30 days', 'ann', 2.00);
DELETE FROM periods WHERE i::text = '30 days'; TRUNCATE parents CASCADE; INSERT INTO parents VALUES (3);
DELETE FROM rates WHERE n = 2; INSERT INTO pay VALUES (2, 100, 3);
REFRESH MATERIALIZED VIEW current; DELETE FROM large WHERE n % 4 = 0;
ALTER TABLE base ADD note text; UPDATE base SET note = 'new'`)
	m.source.run(t, "ALTER TABLE base ADD note text CHECK (note = 'old')")
	failed := m.run(t, "import-undo.yml", consent, "-e", "ignore=schema").Want(t, 2).
		WantMentions(t, "keeps failing", "pay")
	if t.Log(failed.Stdout + failed.Stderr); failed.Took > time.Minute {
		t.Error("the run has waited for a subscription that fails")
	}
	m.source.run(t, "ALTER TABLE base DROP CONSTRAINT base_note_check")
	t.Log(m.run(t, "import-undo.yml", consent).Want(t, 0).WantMentions(t, "with all rows").Stdout)
	m.source.wantAnswer(t, selectAccount, leader.run(t, selectAccount))
	m.source.wantAnswer(t, "SELECT count(*) FROM snapshot", "2")
}

func (m migration) refuseUnencrypted(t *testing.T) {
	m.startPlainSource(t, "17")
	m.source.load(t, "small")
	change := func(statements string) { m.source.run(t, statements+"; SELECT pg_reload_conf(), pg_sleep(0.5)") }
	change("ALTER SYSTEM SET ssl = off")
	m.run(t, "import.yml", m.from(), keyless, "--check").Want(t, harness.ExitRefused).WantMentions(t, "sslmode=prefer")
	m.run(t, "import.yml", m.from()+"?sslmode=prefer", keyless, "--check").Want(t, harness.ExitWouldChange)
	harness.Exec(t, m.source.Host, "sed", "-i", "s/scram-sha-256/password/", "/srv/plain/pg_hba.conf")
	change("ALTER SYSTEM RESET ssl")
	m.run(t, "import.yml", m.from()+"?sslmode=require", keyless, "--check").Want(t, harness.ExitRefused).
		WantMentions(t, "channel_binding=disable")
	m.run(t, "import.yml", m.from()+"?channel_binding=disable", keyless, "--check").Want(t, harness.ExitWouldChange)
	harness.Exec(t, m.source.Host, "sed", "-i", "s/password/scram-sha-256/", "/srv/plain/pg_hba.conf")
	change("SELECT")
}

// writeOnceSwitched is a vendor's superuser, which the import can neither end nor keep out. It writes as soon as the
// new cluster has stopped following, and so before the triggers exist.
const writeOnceSwitched = `DO $$ BEGIN
  WHILE EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'pgrun_import_app' AND active) LOOP
    PERFORM pg_sleep(0.005);
  END LOOP;
  INSERT INTO orders DEFAULT VALUES; INSERT INTO sessions DEFAULT VALUES; PERFORM lo_put(5001, 0, 'A');
END $$`

func (m migration) findLateWrites(t *testing.T) {
	m.source.run(t, "CREATE ROLE rdsadmin SUPERUSER LOGIN")
	m.run(t, "import.yml", m.from(), keyless, consent).Want(t, 0)
	var writer sync.WaitGroup
	writer.Go(func() {
		if _, err := (server{m.source.Host, "rdsadmin"}).query(t.Context(), writeOnceSwitched); err != nil {
			t.Error(err)
		}
	})
	failed := m.run(t, "import-switchover.yml", consent).Want(t, 2).
		WantMentions(t, "public.orders", "public.sessions", "large objects")
	writer.Wait()
	if t.Log(failed.Stdout + failed.Stderr); strings.Contains(failed.Output(), "moved, with all rows") {
		t.Error("the run claims all rows")
	}
	t.Log(m.run(t, "status").WantMentions(t, "import-source-written", "public.orders").Stdout)
	m.leader(t).run(t, "INSERT INTO visits VALUES (1, 1)") // which reverse replication writes on the source
	m.source.awaitAnswer(t, "SELECT count(*) FROM visits", "101")
	m.source.run(t, "CREATE TABLE fresh AS SELECT 1 AS n; SELECT lo_create(0)")
	refused := m.run(t, "import-switchover.yml", consent, finish).Want(t, harness.ExitRefused).
		WantMentions(t, "public.orders", "public.fresh", "ignore=writes")
	if strings.Contains(refused.Output(), "visits") {
		t.Errorf("a replicated row counts as a late write:\n%s", refused.Output())
	}
	m.source.run(t, "DROP TABLE fresh; SELECT lo_unlink(oid) FROM pg_largeobject_metadata WHERE oid <> 5001;"+
		"SET session_replication_role = replica; DELETE FROM visits")
	m.run(t, "import-undo.yml", consent).Want(t, harness.ExitRefused).WantMentions(t, "visits (DELETE by postgres)")
	m.run(t, "import-switchover.yml", consent, finish, "-e", "ignore=writes").Want(t, 0)
	m.source.wantNoLeftovers(t)
	m.run(t, "status").Want(t, 0)
}
