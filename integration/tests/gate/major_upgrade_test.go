//go:build integration

package gate

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
)

// renameBootstrap renames the bootstrap superuser, as POSTGRES_USER does in the Docker image.
const renameBootstrap = `CREATE ROLE second SUPERUSER LOGIN CREATEDB CREATEROLE REPLICATION BYPASSRLS;
BEGIN;
UPDATE pg_authid SET rolname = 'first' WHERE oid = 10;
UPDATE pg_authid SET rolname = 'postgres', rolpassword = (SELECT rolpassword FROM pg_authid WHERE oid = 10)
  WHERE rolname = 'second';
COMMIT;
`

// TestMajorUpgradeSmall upgrades a two-member logical subscriber whose bootstrap superuser is not named postgres.
func TestMajorUpgradeSmall(t *testing.T) {
	t.Parallel()
	s := upgradelab.NewSubscriber(t, "major-small", "db1", "db2")
	leader := s.Leader(t)
	s.AppSQL(t, leader, renameBootstrap+`SELECT pg_replication_origin_create('loader');
SELECT pg_replication_origin_advance('loader', '1/AB');
CREATE DATABASE archive;
\connect archive
CREATE EXTENSION pg_trgm; CREATE TABLE kept AS SELECT 1 AS n; GRANT SELECT ON kept TO app;
ALTER DATABASE archive SET default_transaction_read_only = on; ALTER DATABASE archive SET role = app;`)
	s.SetVersion(t, s.To)
	checkAllProblemsReported(t, s)
	harness.Run(t, "major-upgrade.yml", "-i", s.Inventory(), "--check").Want(t, harness.ExitWouldChange)

	e := s.PrintedEndpoint(t)
	e.Patience = 0
	w := harness.WriteTo(t, e, "by_pgx")
	r := harness.Run(t, s.Args("major-upgrade.yml")...).Want(t, 0).Show(t, "major-upgrade-end")
	t.Logf("the upgrade ended with:\n%s", harness.Tail(r.Stdout, 4000))
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "major upgrade of a subscriber", upgradelab.MaxGap)
	if strings.Contains(r.Stdout, "reinitialized") {
		t.Error("the replica has not linked its files")
	}
	s.CheckIntegrity(t, s.Databases()...)
	fixturelab.WantAnswerOnEach(t, s.Databases(), "app", `SELECT current_setting('server_version_num')::int / 10000,
  pg_get_userbyid(10), EXISTS (SELECT FROM pg_stats WHERE tablename = 'invoices' AND inherited),
  (SELECT remote_lsn FROM pg_replication_origin_status WHERE external_id = 'loader')`, s.To+"|first|t|1/AB")
	fixturelab.WantAnswerOnEach(t, s.Databases(), "archive", "SELECT current_user, n FROM kept", "app|1")
}

// checkAllProblemsReported checks that a single rehearsal reports several problems, so that none hides another.
func checkAllProblemsReported(t *testing.T, s upgradelab.Subscriber) {
	leader, replica := s.Leader(t), s.Replica(t)
	s.Publisher.Run(t, "CREATE TABLE stuck AS SELECT 1 AS n; CREATE PUBLICATION stuck FOR TABLE stuck")
	s.AppSQL(t, leader, `CREATE DATABASE closed ALLOW_CONNECTIONS false;
CREATE DOMAIN callback AS regproc; CREATE TABLE hooks (callbacks callback[]);
CREATE TABLE parent (n int NOT NULL); CREATE TABLE child () INHERITS (parent); ALTER TABLE child ALTER n DROP NOT NULL;
CREATE VIEW removed AS SELECT buffers_backend FROM pg_stat_bgwriter;
CREATE TABLE stuck (n int CHECK (n = 0));
SELECT subconninfo FROM pg_subscription \gset
CREATE SUBSCRIPTION stuck CONNECTION :'subconninfo' PUBLICATION stuck;`)
	harness.Exec(t, replica, "rm", "/usr/share/postgresql/"+s.To+"/tsearch_data/shop.stop")
	settings := "{postgres: {parameters: {shared_preload_libraries: [absent], vacuum_defer_cleanup_age: 1}}}"
	r := s.Run(t, "-e", "rehearse=true", "-e", settings).Want(t, harness.ExitRefused)
	for _, problem := range []string{
		"closed allows no connections", "public.hooks.callbacks", "SET NOT NULL for public.child.n", "buffers_backend",
		"initial copy of public.stuck", "tsearch_data/shop.stop", "no absent.so", "vacuum_defer_cleanup_age",
	} {
		if !strings.Contains(r.Stdout, problem) {
			t.Errorf("the rehearsal does not report %q:\n%s", problem, harness.Tail(r.Stdout, 6000))
		}
	}
	fixturelab.PlaceDictionary(t, replica)
	s.AppSQL(t, leader, `DROP DATABASE closed; DROP VIEW removed; DROP SUBSCRIPTION stuck; DROP TABLE hooks, stuck;
ALTER TABLE child ALTER n SET NOT NULL;`)
	s.AwaitMembers(t, time.Minute)
}
