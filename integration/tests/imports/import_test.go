//go:build integration

package imports

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/fixture"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestImport moves the fixture with all pitfalls from the stand-in for RDS to PostgreSQL 17, and back.
func TestImport(t *testing.T) {
	t.Parallel()
	m := startMigration(t, "import", "fixture", "db1", "db2", "lb1")
	runSteps(t,
		step{"source", m.loadFixture}, step{"cluster", m.buildFromSource}, step{"keywords", m.loadKeywords},
		step{"restart", m.restartSourceOnce}, step{"obstacles", m.refuseObstacles},
		step{"rehearsal", m.rehearse}, step{"abandoned", m.undoBeforeSwitchover}, step{"copy", m.copyUnderWrites},
		step{"closed", m.checkFollowing}, step{"tampered", m.tamperWithCopy}, step{"schema", m.changeSchema},
		step{"switchover", m.switchOver}, step{"open", m.checkSwitched}, step{"rollback", m.rollBack},
	)
}

func (m migration) loadFixture(t *testing.T) {
	fixturelab.PrepareHosts(t, m.source.Host)
	m.startSource(t, "shared_preload_libraries = 'rdsutils, pg_cron'", "cron.database_name = app",
		"cron.use_background_workers = on", sourceTimeZone, "max_wal_senders = 2", "max_logical_replication_workers = 1")
	m.source.run(t, fixture.Core)
	m.source.run(t, fixture.Extensions)
	m.source.load(t, "fixture", "small", "clients", "pitfalls", "rights", "vectors")
}

func (m migration) loadKeywords(t *testing.T) {
	words := m.leader(t).run(t, "SELECT array_agg(word) FROM pg_get_keywords()")
	m.source.run(t, `\set keywords '`+words+"'\n"+readScript(t, "keywords"))
}

// buildFromSource adds a balancer and a pooler to the inventory of init --from.
func (m migration) buildFromSource(t *testing.T) {
	var hosts []string
	for _, h := range m.Hosts[:3] {
		hosts = append(hosts, h.Name+"="+h.Address.String())
	}
	text, done := m.initFrom(t, harness.Binary(t), strings.Join(hosts, ","))
	done.WantMentions(t, "pgrun import.yml", "secrets/role_app", "secrets/role_legacy",
		"idle_in_transaction_session_timeout", "timezone")
	if strings.Contains(text, "61s") || strings.Contains(text, "Tokyo") {
		t.Errorf("the inventory has the settings of the import's role:\n%s", text)
	}
	text = strings.Replace(text, "    patroni:\n",
		`    haproxy: {statistics_password: !file secrets/statistics}
    pgbouncer: {password: !file secrets/pooler}
    patroni:
      rto: fast
`, 1) + "    balancers: {hosts: {lb1: {}}}\n    poolers: {hosts: {lb1: {}}}\n"
	harness.Must(t, m.Describe(t.Context(), harness.Binary(t), text))
	m.setHiddenSettings(t)
	m.Site(t).Want(t, 0)
}

func (m migration) refuseObstacles(t *testing.T) {
	harness.Exec(t, m.source.Host, "sh", "-ec", `install -d -o postgres /srv/spaces/elsewhere
cp -rT /usr/lib/locale/sv_SE.utf8 /usr/lib/locale/fi_FI.utf8`)
	m.source.load(t, "obstacles")
	m.source.run(t, `CREATE TABLESPACE elsewhere OWNER app LOCATION '/srv/spaces/elsewhere';
ALTER TABLE obstacles.always_fires SET TABLESPACE elsewhere;
CREATE COLLATION obstacles.finnish (locale = 'fi_FI.UTF-8');
ALTER ROLE importer NOBYPASSRLS`)
	before := m.source.dump(t)
	refused := wantExit(t, m.run(t, "import.yml", m.from(), "--check"), harness.ExitRefused)
	t.Log(refused.Stdout + refused.Stderr)
	for _, name := range strings.Fields(`public.visits odd.events odd.deferred keyless=
forgotten unreadable cron.job forced_policy always_fires replica_fires timescaledb homemade elsewhere fi_FI
shop.stop`) {
		if !strings.Contains(refused.Output(), name) {
			t.Errorf("the refusal does not name %s", name)
		}
	}
	refused.WantMentions(t, "GRANT stranger TO")
	if strings.Contains(refused.Output(), "odd.codes") || strings.Contains(refused.Output(), "odd.tenants") {
		t.Error("the refusal names a table that is no obstacle")
	}
	wantEqual(t, before, m.source.dump(t))

	m.source.run(t, readScript(t, "remedies")+"DROP TABLESPACE elsewhere; ALTER ROLE importer BYPASSRLS")
	fixturelab.PlaceDictionary(t, m.Databases()...)
	m.run(t, "import.yml", m.from(), "-e", "keyless=full").Want(t, harness.ExitRefused).WantMentions(t, "odd.events")
	accept := findAccept(t, m.run(t, "import.yml", m.from(), keyless, "--check").Want(t, harness.ExitRefused).
		WantMentions(t, "pg_authid (readable by importer, operator, rds_superuser, source_postgres)"))
	t.Log(accept)
	plan := m.run(t, "import.yml", m.from(), keyless, accept, "--check").Want(t, harness.ExitWouldChange).
		WantMentions(t, "swedish", "aws_commons", "rds_superuser", "rdsadmin", "odd.anonymous", "public.tokens")
	t.Log(plan.Stdout + plan.Stderr)
	m.source.wantNoLeftovers(t)
}

// undoBeforeSwitchover leaves the copies of two imports, which must not be in the way of a third.
func (m migration) undoBeforeSwitchover(t *testing.T) {
	before := m.source.dump(t)
	m.run(t, "import.yml", m.choices()...).Want(t, 0)
	m.source.wantAnswer(t, selectTokensIdentity, "i")
	m.run(t, "import-undo.yml", consent).Want(t, 0)
	m.run(t, "import.yml", m.from(), "-e", "databases=swedish", accepted, consent).Want(t, 0)
	m.run(t, "import-undo.yml", consent).Want(t, 0)
	wantEqual(t, before, m.source.dump(t))
	m.source.wantNoLeftovers(t)
	wantExit(t, m.run(t, "import.yml", m.choices()...), harness.ExitRefused).WantMentions(t, "consent=shop")
}

const changePitfalls = `UPDATE odd.events SET body = json_build_array(random()); UPDATE odd.anonymous SET id = id + 2;
UPDATE odd.deferred SET id = 3 - id; UPDATE odd.codes SET code = code || 'x';
UPDATE odd."Price ""list"" o'mine" SET net = net + 1; INSERT INTO odd.birds SELECT max(id) + 1 FROM odd.birds;
DELETE FROM shop.carts WHERE customer = (SELECT min(customer) FROM shop.carts);
SELECT nextval('odd.nearly_full'), nextval('odd.countdown'); INSERT INTO odd.tenants VALUES (random());
INSERT INTO shop.invoices (day, customer, amount) VALUES ('2024-05-05', 1, 1);
UPDATE "system_user".keywords SET "json" = random(); UPDATE "system_user"."json_object" SET kind = 'b';
INSERT INTO "system_user"."json" DEFAULT VALUES; INSERT INTO "system_user"."merge_action" DEFAULT VALUES;
INSERT INTO odd.places VALUES (random());`

func (m migration) copyUnderWrites(t *testing.T) {
	w := startWorkload(t, m.routes())
	done := m.run(t, "import.yml", m.choices(consent)...).Want(t, 0)
	t.Log(done.Stdout + done.Stderr)
	m.routes().write(t, changePitfalls)
	m.wantNoChange(t, "import.yml")
	m.Site(t).Want(t, 0) // the pooler reconnects, since the databases have new settings
	m.wantNoChange(t, "site.yml")
	w.finish(t, "the copy", harness.SwitchoverGap, atSource)
	w.wantRows(t, m.source, m.leader(t))
}

// tryLogin returns the name of the role, or the error.
func tryLogin(t *testing.T, from *lab.Host, address, role, password string) string {
	t.Helper()
	got, err := client.Machine{Container: from.Container(), Password: password}.Psql(t.Context(),
		client.Printed{Psql: fmt.Sprintf("psql postgresql://%s@%s/app", role, address)}, "SELECT current_user")
	if err != nil {
		return err.Error()
	}
	return got
}

func (m migration) checkClosed(t *testing.T) {
	leader, app, balancer := m.leader(t), m.Host("app"), m.Host("lb1")
	for _, c := range []struct {
		from, to *lab.Host
		port     int
		want     string
	}{
		{app, balancer, 5000, "Connection refused"}, {app, balancer, 5001, "Connection refused"},
		{app, balancer, 6432, "Connection refused"}, {app, leader.Host, 5432, "CONNECT privilege"},
	} {
		if got := tryLogin(t, c.from, joinAddresses(c.port, c.to), "app", appPassword); !strings.Contains(got, c.want) {
			t.Errorf("from %s to %s:%d: %s, want %s", c.from.Name, c.to.Name, c.port, got, c.want)
		}
	}
	leader.wantAnswer(t, "SELECT count(*) FROM cron.job WHERE active", "0")
}

func (m migration) checkFollowing(t *testing.T) {
	m.checkClosed(t)
	m.leader(t).wantAnswer(t, "SELECT count(*) FROM live.ticks WHERE server_start = pg_postmaster_start_time()", "0")
	t.Log(wantExit(t, m.run(t, "status"), 0).WantMentions(t, m.source.Address.String(), "import-switchover.yml").Stdout)
}

func (m migration) tamperWithCopy(t *testing.T) {
	leader := m.leader(t)
	leader.run(t, `UPDATE shop.customers SET name = 'tampered' WHERE id = 7; DELETE FROM shop.articles WHERE id = 7;
DELETE FROM odd.offers; DELETE FROM public.documents WHERE id = 7`)
	failed := m.run(t, "import.yml").WantMentions(t, "shop.customers", "shop.articles", "odd.offers", "-e recopy=true")
	if failed.Code == 0 {
		t.Error("the run has not failed")
	}
	m.run(t, "import.yml", "-e", "recopy=true").Want(t, 0)
	query := selectDigests("shop.customers", "shop.articles", "shop.invoices", "odd.offers", "public.documents")
	leader.wantAnswer(t, query, m.source.run(t, query))
}

func (m migration) changeSchema(t *testing.T) {
	const change = `ALTER TABLE shop.articles ADD note text;
CREATE TABLE odd.readings_2026 PARTITION OF odd.readings FOR VALUES IN (2026);`
	m.routes().write(t,
		change+"UPDATE shop.articles SET note = 'new' WHERE id < 9; INSERT INTO odd.readings VALUES (2026)")
	m.source.run(t, `CREATE SUBSCRIPTION upstream CONNECTION 'host=/nonexistent' PUBLICATION feed WITH (connect = false);
ALTER SUBSCRIPTION upstream ENABLE; CREATE DATABASE latecomer; REVOKE ALL ON DATABASE latecomer FROM PUBLIC`)
	refused := m.run(t, "import-switchover.yml", consent).Want(t, harness.ExitRefused).
		WantMentions(t, "articles", "note", "readings_2026", "upstream", "latecomer", "import.yml")
	t.Log(refused.Stdout + refused.Stderr)
	t.Log(wantExit(t, m.run(t, "status"), harness.ExitRefused).WantMentions(t, "import-subscription-failing").Stdout)

	m.source.run(t, `ALTER SUBSCRIPTION upstream DISABLE; ALTER SUBSCRIPTION upstream SET (slot_name = NONE);
DROP SUBSCRIPTION upstream; DROP DATABASE latecomer`)
	leader := m.leader(t)
	leader.run(t, "SET ROLE app;"+change)
	m.run(t, "import.yml").Want(t, 0)
	leader.wantAnswer(t, "SELECT count(note), (TABLE odd.readings_2026) FROM shop.articles", "8|2026")
}

// ofWorkload matches the sequence that only the writable side advances.
const ofWorkload = `setval\('public\.orders_id_seq'`

func (m migration) switchOver(t *testing.T) {
	plan := wantExit(t, m.run(t, "import-switchover.yml", "--check"), harness.ExitWouldChange).WantMentions(t, "debezium")
	t.Log(plan.Stdout + plan.Stderr)
	m.run(t, "import-switchover.yml").Want(t, harness.ExitBadInput).WantMentions(t, "consent=")
	m.source.run(t, "REVOKE pg_read_all_data FROM rds_superuser")
	m.source.load(t, "access_changes")
	m.changeAccessInInventory(t)
	m.RewriteInventory(t, "pg_read_all_data, pg_signal_backend", "pg_signal_backend")
	m.routes().write(t, changePitfalls+refreshViews)
	moved, _ := m.moveClients(t, "import-switchover.yml", m.source, m.leader(t), m.source)
	moved.want(t, goodRecall,
		`app: CREATE TABLE public.forbidden \(\): error P0001`, `app: UPDATE odd.offers .*: error 23514`,
		`report: SELECT .* system_user.keywords .*: \(1,`, `operator: CREATE TABLE odd.created \(\): 0`,
		`auditor: login to app: error 42501`, `analyst: login to app: .*work_mem=16384`)
}

// refreshViews gives the sending side the rows that a switchover must compute on the other.
const refreshViews = `REFRESH MATERIALIZED VIEW shop.sales; REFRESH MATERIALIZED VIEW odd.zoo;
REFRESH MATERIALIZED VIEW odd.census;`

// selectAccess shows what a bar changes.
const selectAccess = `SELECT datname, has_database_privilege('app', oid, 'CONNECT'),
  has_database_privilege('public', oid, 'CONNECT'), datacl::text ~ 'importer' IS TRUE,
  (SELECT string_agg(c, ' ' ORDER BY c) FROM pg_db_role_setting, unnest(setconfig) c
    WHERE setdatabase = oid AND setrole = 0)
FROM pg_database WHERE datname IN ('app', 'swedish') ORDER BY 1`

// checkWritable checks what a dump does not show on the side that has been opened.
func checkWritable(t *testing.T, s server) {
	t.Helper()
	s.wantAnswer(t, selectAccess, `app|t|f|f|default_statistics_target=150 search_path="$user", public, topology
swedish|t|f|f|`)
	s.wantAnswer(t, "SELECT count(*) FROM cron.job WHERE active", "2")
	s.wantAnswer(t, "SELECT count(*) - (TABLE odd.census) FROM odd.animals", "0")
}

func (m migration) checkSwitched(t *testing.T) {
	leader := m.leader(t)
	wantCopied(t, m.source, leader, ofWorkload, ofExtensions)
	checkWritable(t, leader)
	leader.wantAnswer(t, "SELECT has_database_privilege('pgrun_import', 'swedish', 'CONNECT')", "t")
	leader.wantAnswer(t, selectDigests("live.outbox"), m.source.run(t, selectDigests("live.outbox")))
	leader.wantAnswer(t, "SELECT count(*) FROM pg_stats WHERE tablename = 'invoices'", "4")
	fixturelab.CheckServed(t, m.Databases()...)
	fixturelab.RunAmcheck(t, leader.Host)
	for _, role := range []string{"analyst", "legacy"} {
		if got := tryLogin(t, m.Host("app"), joinAddresses(6432, m.Host("lb1")), role, role+"-password"); got != role {
			t.Errorf("%s cannot log in: %s", role, got)
		}
	}
	m.wantNoChange(t, "import-switchover.yml", consent)
	m.Site(t).Want(t, 0) // the pooler reconnects, since the databases have new settings
	m.wantNoChange(t, "site.yml")
	t.Log(wantExit(t, m.run(t, "status"), 0).WantMentions(t, "finish=true").Stdout)
}

func (m migration) rollBack(t *testing.T) {
	m.routes().write(t, changePitfalls+refreshViews+"SELECT lo_unlink(oid) FROM pg_largeobject_metadata WHERE oid = 4712")
	m.moveClients(t, "import-undo.yml", m.leader(t), m.source)
	wantCopied(t, m.source, m.leader(t), ofWorkload, ofExtensions, ofStaleCopy, `COPY cron\.job `)
	checkWritable(t, m.source)
	m.source.wantNoLeftovers(t)
	m.checkClosed(t)
	m.wantNoChange(t, "import-undo.yml", consent)
}

// ofStaleCopy matches the rows that the workload has changed since the replication ended.
const ofStaleCopy = `COPY public\.(orders|visits|pinned) `
