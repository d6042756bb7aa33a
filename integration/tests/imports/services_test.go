//go:build integration

package imports

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// The code blocks of docs/import.md#prepare-the-source-of-an-import.
const (
	createImporter = "CREATE ROLE importer"
	grantOwner     = "GRANT app TO"
	createShared   = `\set shared`
	shareTables    = "SET lock_timeout"
)

// TestImportFromServices follows docs/import.md#prepare-the-source-of-an-import and the steps of init --from, for each
// kind of source.
func TestImportFromServices(t *testing.T) {
	t.Parallel()
	c := startOrResumeLab(t, lab.Config{Name: "import-services", Extras: lab.Extras{Stage: "fixture"},
		Hosts: []string{"db1", "source"}})
	migration{Cluster: c, source: server{Host: c.Host("source")}}.importServices(t)
}

func (m migration) importServices(t *testing.T) {
	runSteps(t, step{"settings", m.readServerSettings}, step{"stock", m.importStock}, step{"aurora", m.importAurora},
		step{"cloudsql", m.importCloudSQL}, step{"azure", m.importAzure}, step{"neon", m.importNeon},
		step{"supabase", m.importSupabase})
}

func (m migration) readServerSettings(t *testing.T) {
	s := m.startService(t, "stock", "postgres")
	s.followManual(t, "app", createImporter)
	s.runAs(t, "postgres", `ALTER SYSTEM SET timezone = 'America/New_York'; ALTER SYSTEM SET lock_timeout = '7s';
ALTER SYSTEM SET DateStyle = 'SQL, DMY'; ALTER SYSTEM SET random_page_cost = 2;
ALTER SYSTEM SET wal_level = replica; ALTER SYSTEM SET max_logical_replication_workers = 0;
ALTER DATABASE app SET timezone = 'Asia/Tokyo'; ALTER ROLE importer IN DATABASE app SET lock_timeout = 999;
ALTER ROLE importer SET idle_in_transaction_session_timeout = 999; ALTER ROLE importer SET random_page_cost = 999;
ALTER ROLE importer SET statement_timeout = 50; ALTER ROLE importer SET search_path = tokyo`)
	harness.Exec(t, s.source.Host, "systemctl", "restart", "standin")
	r, inventory := s.runInit(t)
	r.Want(t, 0).WantMentions(t, "restart it once: max_logical_replication_workers = 1 wal_level = logical",
		"them: idle_in_transaction_session_timeout, random_page_cost, search_path, statement_timeout.")
	wantInventory(t, inventory, true, "America/New_York", "lock_timeout: 7000ms", "SQL, DMY", `session_timeout: "0"`)
	wantInventory(t, inventory, false, "999", "okyo", "statement_timeout", "random_page_cost")

	s.runAs(t, "postgres", "ALTER ROLE importer SUPERUSER")
	r, inventory = s.runInit(t)
	r.Want(t, 0)
	wantInventory(t, inventory, true, "America/New_York", "lock_timeout: 7s", `random_page_cost: "2"`)
	wantInventory(t, inventory, false, "999", "okyo", "statement_timeout")

	harness.Exec(t, s.source.Host, "sh", "-ec",
		"sed -i s/scram-sha-256/password/ /srv/service/data/pg_hba.conf; systemctl restart standin")
	s.options = "channel_binding=require"
	r, _ = s.runInit(t)
	r.Want(t, harness.ExitUnreachable).WantMentions(t, "log in by scram-sha-256")
}

func wantInventory(t *testing.T, inventory string, isWanted bool, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(findGroup(t, inventory, `(?s)(\n    postgres:.*)`), part) != isWanted {
			t.Errorf("%q: want %t in\n%s", part, isWanted, inventory)
		}
	}
}

// importStock has a migration before the switchover, and another after it.
func (m migration) importStock(t *testing.T) {
	const writable = "SET default_transaction_read_only = off; "
	s := m.startService(t, "stock", "postgres")
	s.followManual(t, "app", createImporter, createShared, shareTables)
	s.buildCluster(t, "app")
	s.run(t, "import.yml", append([]string{"-e", "rehearse=true"}, s.variables...)...).Want(t, 0)
	s.copyDatabase(t)

	const coupons = "CREATE TABLE coupons (id serial PRIMARY KEY); "
	s.runAs(t, "app", coupons+"INSERT INTO coupons DEFAULT VALUES")
	s.followAdvice(t)
	s.leader(t).run(t, coupons+"ALTER TABLE coupons OWNER TO app_tables")
	s.copyDatabase(t)
	s.moveApplication(t)

	const refunds = "CREATE TABLE refunds (id integer PRIMARY KEY); ALTER TABLE refunds OWNER TO app_tables; "
	s.runInCluster(t, refunds+"INSERT INTO coupons DEFAULT VALUES; INSERT INTO refunds TABLE coupons")
	s.runAs(t, "importer", writable+refunds)
	s.moveApplicationBack(t)
	wantOutput(t, s.runAs(t, "app", "REASSIGN OWNED BY app_tables TO app; SELECT sum(id) FROM refunds"), "3")
}

func (m migration) importAurora(t *testing.T) {
	s := m.startService(t, "aurora", "rdsadmin")
	s.followRow(t, "postgres", "Amazon RDS")
	s.followManual(t, "postgres", grantOwner)
	r, _ := s.runInit(t)
	r.Want(t, harness.ExitUnreachable).WantMentions(t, "member of rds_iam")
	s.runAs(t, "postgres", "REVOKE app FROM importer")
	s.buildCluster(t, "app", "source_postgres")
	s.followAdvice(t, "--check")
	s.buildCluster(t, "app", "source_postgres")
	s.copyDatabase(t)
	s.moveApplication(t)
}

func (m migration) importCloudSQL(t *testing.T) {
	s := m.startService(t, "cloudsql", "cloudsqladmin")
	s.followRow(t, "postgres", "Google Cloud SQL")
	s.buildCluster(t, "app", "source_postgres")
	s.followAdvice(t, "--check")
	s.copyDatabase(t)
	s.moveApplication(t)
}

func (m migration) importAzure(t *testing.T) {
	s := m.startService(t, "azure", "azuresu")
	s.followManual(t, "dba", createImporter, grantOwner)
	s.followRow(t, "dba", "Azure")
	wantInventory(t, s.buildCluster(t, "app", "dba"), false, "temptblspace")
	s.copyDatabase(t)
	s.moveApplication(t)
}

func (m migration) importNeon(t *testing.T) {
	s := m.startService(t, "neon", "cloud_admin")
	s.options += "&channel_binding=require&options=endpoint%3Dep-shop"
	s.followManual(t, "app", createShared, shareTables)
	s.buildCluster(t, "app")
	s.copyDatabase(t)
	s.leader(t).wantAnswer(t, "SELECT subconninfo ~ 'channel_binding=.require' FROM pg_subscription", "t")
	s.moveApplication(t)
}

func (m migration) importSupabase(t *testing.T) {
	s := m.startService(t, "supabase", "supabase_admin")
	s.followManual(t, "postgres", createImporter, createShared, shareTables)
	s.followRow(t, "postgres", "Supabase")
	s.buildCluster(t, "source_postgres")
	r := s.run(t, "import.yml", s.from(), "--check").Want(t, harness.ExitRefused).
		WantMentions(t, "exclude_schemas=realtime,storage")
	if strings.Contains(r.Output(), "GRANT supabase") {
		t.Errorf("no customer can follow this advice: %s", r.Output())
	}
	s.copyDatabase(t)
	s.runAs(t, "supabase_auth_admin", "INSERT INTO auth.users DEFAULT VALUES")
	s.runAs(t, "postgres", "INSERT INTO profiles VALUES (3)")
	s.moveApplication(t)
	wantOutput(t, s.runInCluster(t, `SELECT length(gen_random_bytes(4)); SET request.jwt.claim.sub = 3;
SET ROLE anon; SELECT count(*) FROM profiles; SET ROLE authenticated; SELECT id, count_users() FROM profiles;
SET ROLE service_role; SELECT count(*) FROM profiles`), "4\n0\n3|3\n3")
	s.moveApplicationBack(t)
}
