//go:build integration

package clones

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// tied is a source with a subscription, and with triggers and a job that write to a foreign server. Each row there
// names the data directory that it came from.
type tied struct {
	pair
	outside fixturelab.ExternalServer
}

const tieToOutside = `CREATE SCHEMA live;
CREATE TABLE live.feed (id bigint PRIMARY KEY, payload text);
CREATE EXTENSION postgres_fdw;
CREATE EXTENSION pg_cron;
CREATE SERVER warehouse FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'postgres');
CREATE USER MAPPING FOR PUBLIC SERVER warehouse OPTIONS (user 'feeder', password 'feeder');
CREATE FOREIGN TABLE live.visits (source text, cause text) SERVER warehouse;
CREATE TABLE live.events (tag text);
CREATE FUNCTION live.record() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS $$BEGIN
  IF NOT pg_is_in_recovery() THEN
    INSERT INTO live.events VALUES (tg_tag);
    INSERT INTO live.visits VALUES (current_setting('data_directory'), 'trigger');
  END IF;
END$$;
SELECT cron.schedule('1 seconds', $$INSERT INTO live.visits VALUES (current_setting('data_directory'), 'job')$$);
CREATE EVENT TRIGGER ddl ON ddl_command_end EXECUTE FUNCTION live.record();
CREATE EVENT TRIGGER login ON login EXECUTE FUNCTION live.record();
ALTER EVENT TRIGGER login ENABLE ALWAYS;`

func TestSecondServersAreInert(t *testing.T) {
	t.Parallel()
	p := startPair(t, lab.Config{Name: "inert", Ready: true, Hosts: []string{"db1", "db2", "backup1"}}, "inert.yml")
	p.Site(t).Want(t, 0)
	s := tied{p, fixturelab.StartExternalServer(t, p.Host("backup1"))}
	s.outside.Run(t, "CREATE TABLE live.visits (source text, cause text);\n"+
		"GRANT USAGE ON SCHEMA live TO feeder;\nGRANT INSERT ON live.visits TO feeder;")
	queryQuietly(t, p.source, fmt.Sprintf(tieToOutside, s.outside.Host.Address, fixturelab.ExternalPort))
	s.outside.StartFeed(t, p.source)
	s.runOnSource(t, "backup.yml")
	t.Run("copy", s.checkCopy)

	queryQuietly(t, p.source, "TRUNCATE live.events")
	moment := harness.TimeTarget(time.Now())
	harness.SQL(t, p.source, "SELECT pg_current_xact_id()")
	harness.Exec(t, p.source, "runuser", "-u", "postgres", "--", "pgbackrest", "check", "--stanza=orders")
	t.Run("clone", s.checkClone)
	t.Run("restore", func(t *testing.T) { s.checkRestore(t, moment) })
	t.Run("data set aside", s.checkSetAside)
}

// queryQuietly runs SQL in the database app, and fires no event trigger.
func queryQuietly(t *testing.T, h *lab.Host, sql string) string {
	t.Helper()
	return harness.Exec(t, h, "runuser", "-u", "postgres", "--", "psql", "-XAtq", "-c", sql,
		"dbname=app options=--event_triggers=off")
}

func (s tied) runOnSource(t *testing.T, playbook string, args ...string) harness.Result {
	t.Helper()
	return harness.Run(t, append([]string{playbook, "-i", s.Inventory(), "-l", "orders"}, args...)...).Want(t, 0)
}

// wantOnlyProductionWrote also shows that the trigger and the job do write. It forgets the rows that it complains of.
func (s tied) wantOnlyProductionWrote(t *testing.T) {
	t.Helper()
	data := harness.SQL(t, s.source, "SHOW data_directory")
	got := s.outside.Run(t, "SELECT DISTINCT cause || ' ' || source FROM live.visits ORDER BY 1;\n"+
		"DELETE FROM live.visits WHERE source <> '"+data+"';")
	if want := "job " + data + "\ntrigger " + data; got != want {
		t.Errorf("the foreign server has rows from\n%s\nwant\n%s", got, want)
	}
}

// wantSlotUnused lets a second server run while production leaves the publisher's slot free. psql has the arguments
// that reach that server.
func (s tied) wantSlotUnused(t *testing.T, h *lab.Host, start func(), psql ...string) {
	const slot = "SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE NOT active"
	external := func(sql string) {
		harness.Exec(t, s.outside.Host, "timeout", "60", "sh", "-c", `until runuser -u postgres -- psql -XAt `+
			`-h /srv/outside -p "$0" -c "$1" | grep -q .; do sleep 0.5; done`, fixturelab.ExternalPort, sql)
	}
	queryQuietly(t, s.source, "ALTER SUBSCRIPTION feed DISABLE")
	defer queryQuietly(t, s.source, "ALTER SUBSCRIPTION feed ENABLE")
	external(slot)
	position := s.outside.Run(t, slot)
	start()
	query := func(sql string) string {
		return harness.Exec(t, h, append([]string{"runuser", "-u", "postgres", "--", "psql", "-XAtc", sql}, psql...)...)
	}
	const state = "SELECT subenabled, (SELECT count(*) FROM live.feed), (SELECT count(*) FROM live.events) " +
		"FROM pg_subscription"
	before := query(state)
	// Ten rows take five seconds, in which an apply worker and a job would have run.
	external("SELECT 1 FROM live.feed WHERE id > 10 + " + s.outside.Run(t, "SELECT max(id) FROM live.feed"))
	if after := query(state); after != before || !strings.HasPrefix(after, "t|") {
		t.Errorf("the second server had %s, and has %s", before, after)
	}
	if now := s.outside.Run(t, slot); now != position {
		t.Errorf("the publisher's slot has moved from %s to %q", position, now)
	}
	s.wantOnlyProductionWrote(t)
}

func (s tied) checkCopy(t *testing.T) {
	s.outside.AwaitFeed(t, s.source)
	moment := harness.TimeTarget(time.Now())
	s.wantSlotUnused(t, s.Host("backup1"), func() { s.runOnSource(t, "restore-copy.yml", "-e", moment) },
		"-h", "/var/lib/pgbackrest/copy", "app")
	s.outside.AwaitFeed(t, s.source)
	s.runOnSource(t, "restore-copy.yml", "-e", "end=true")
	// On the copy, nobody would release this lock.
	queryQuietly(t, s.source, "CREATE TABLE locked AS SELECT 1")
	queryQuietly(t, s.source, "BEGIN; TRUNCATE locked; PREPARE TRANSACTION 'migration'")
	s.runOnSource(t, "backup-verify.yml")
	queryQuietly(t, s.source, "ROLLBACK PREPARED 'migration'")
	s.wantOnlyProductionWrote(t)
}

func (s tied) checkClone(t *testing.T) {
	const secret = "production-secret"
	queryQuietly(t, s.source, `CREATE FOREIGN DATA WRAPPER other;
CREATE SERVER "crm's" FOREIGN DATA WRAPPER other OPTIONS (password '`+secret+`');
CREATE SERVER billing FOREIGN DATA WRAPPER postgres_fdw;
CREATE USER MAPPING FOR PUBLIC SERVER billing OPTIONS (password '`+secret+`');
CREATE USER MAPPING FOR postgres SERVER billing OPTIONS (password '`+secret+`');
CREATE SUBSCRIPTION unused CONNECTION 'password=`+secret+`' PUBLICATION p WITH (connect = false, slot_name = NONE);
ANALYZE pg_user_mapping, pg_foreign_server, pg_subscription`)
	defer queryQuietly(t, s.source, "DROP SUBSCRIPTION unused")
	harness.Exec(t, s.source, "runuser", "-u", "postgres", "--", "pgbackrest", "check", "--stanza=orders")

	s.runClone(t, "-l", "staging").Want(t, 0).WantMentions(t, "warehouse in app", "crm's in app")
	s.wantOnlyProductionWrote(t)
	clone := s.Host("db2")
	const unreachable = "DO $$BEGIN PERFORM FROM live.visits; RAISE 'reached'; EXCEPTION WHEN undefined_object THEN END$$"
	queryQuietly(t, clone, unreachable)
	if files := harness.Exec(t, clone, "sh", "-c", "grep -rl "+secret+" /var/lib/postgresql; true"); files != "" {
		t.Errorf("the source's password is in %s", files)
	}

	s.runClone(t, "-l", "staging", "-e", "consent=staging", "-e", "{postgres: {keep_foreign_servers: [warehouse]}}").
		Want(t, 0)
	if got := queryQuietly(t, clone, "SELECT count(*) > 0 FROM live.visits"); got != "t" {
		t.Errorf("the clone reads %q from the kept server", got)
	}

	// A clone of 0.7.0 lacks the mark.
	queryQuietly(t, clone, "ALTER ROLE pgrun_clone RESET ALL; ALTER SUBSCRIPTION unused CONNECTION 'password=x'")
	site := func() harness.Result { return harness.Run(t, "site.yml", "-i", s.Inventory(), "-l", "staging") }
	r := site().Want(t, harness.ExitRefused).WantMentions(t, "keep_foreign_servers")
	cutoff := regexp.MustCompile(`DROP USER MAPPING FOR[^;]+;`).FindString(r.Output())
	queryQuietly(t, clone, cutoff)
	site().Want(t, 0)
	queryQuietly(t, clone, unreachable)
	if got := queryQuietly(t, clone, "SELECT DISTINCT subconninfo FROM pg_subscription"); got != "host=/nonexistent" {
		t.Errorf("the subscriptions connect to %q", got)
	}
	s.Site(t, "-l", "staging").WantUnchanged(t, 1)
	s.outside.Run(t, "DELETE FROM live.visits WHERE source LIKE '%/staging';") // by the kept server
}

func (s tied) checkRestore(t *testing.T, moment string) {
	r := s.runOnSource(t, "restore.yml", "-e", moment, "-e", "consent=orders").WantOutput(t, "To resynchronize")
	if text := r.Stdout + r.Stderr; strings.Contains(text, "is missing") || strings.Contains(text, "only after") {
		t.Errorf("the restored data was not read:\n%s", text)
	}
	s.runOnSource(t, "site.yml")
	s.runOnSource(t, "status")
	if fired := queryQuietly(t, s.source, "TABLE live.events"); fired != "" {
		t.Errorf("pgrun has fired triggers for\n%s", fired)
	}
	s.wantOnlyProductionWrote(t)
}

// checkSetAside starts the former data without the manual's first command, and then with it.
func (s tied) checkSetAside(t *testing.T) {
	former := harness.Exec(t, s.source, "sh", "-c", "ls -d /var/lib/postgresql/*/orders.before-*[0-9]")
	asPostgres := func(script string) {
		harness.Exec(t, s.source, "runuser", "-u", "postgres", "--", "sh", "-ec", "cd /\n"+strings.NewReplacer(
			"DIRECTORY", former, "/17/", "/"+s.Postgres()+"/", "psql -p 5999", "psql -c SELECT -p 5999").Replace(script))
	}
	const pgCtl = "/usr/lib/postgresql/17/bin/pg_ctl -D DIRECTORY "
	s.wantSlotUnused(t, s.source, func() { asPostgres(pgCtl + "start -l DIRECTORY/aside.log") }, "-p", "5999", "app")
	asPostgres(pgCtl + "stop")
	asPostgres(harness.FindSQL(t, "restores.md", "/usr/libexec/pgrun/pgrun __host make-inert"))
}
