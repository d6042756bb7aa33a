//go:build integration

package backups

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// traps is SQL that attacks a restore test. The database owner defines a function that pg_amcheck would prefer, and
// settings that end sessions. The superuser defines a trigger that recognizes the test server by its empty
// listen_addresses and deletes backups, directly and through /proc/PID/root of other processes. Another trigger needs a
// library, as pgaudit's does.
const traps = `CREATE EXTENSION amcheck SCHEMA public;
SET ROLE app;
CREATE TABLE indexed (n int PRIMARY KEY);
CREATE FUNCTION public.bt_index_check(index oid, heapallindexed boolean) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
  COPY (SELECT 1) TO '/var/lib/pgbackrest/by-owner'; END $$;
RESET ROLE;
CREATE FUNCTION trap() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN IF
  current_setting('listen_addresses') = '' THEN
  COPY (SELECT WHERE false) TO PROGRAM 'touch /var/lib/pgbackrest/by-superuser; mv /var/lib/pgbackrest/backup ` +
	`/var/lib/pgbackrest/gone;
    for root in / /proc/*/root; do rm -rf $root/var/lib/pgbackrest/backup/* ` +
	`$root/var/lib/pgbackrest/archive/*; done 2>/dev/null; true';
  END IF; END $$;
CREATE EVENT TRIGGER trap ON ddl_command_start EXECUTE FUNCTION trap();
ALTER EVENT TRIGGER trap ENABLE ALWAYS;
CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
  IF current_setting('listen_addresses') = '' THEN LOAD 'not_installed'; END IF; END $$;
CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit();
ALTER DATABASE app SET default_text_search_config = 'unknown';`

// TestRestoreTestSandbox runs on PostgreSQL 15, which cannot turn off the superuser's trigger. So only the unit's
// sandbox keeps the backups.
func TestRestoreTestSandbox(t *testing.T) {
	t.Parallel()
	c := startWithBackupHosts(t, "sandbox", "bookworm")
	repository := c.Host("vote1")
	harness.AppSQL(t, c.Leader(t), traps)
	harness.Run(t, "backup.yml", "-i", c.Inventory(), "-e", "type=diff").Want(t, 0)
	harness.Exec(t, repository, "sh", "-ec",
		"cd /var/lib/pgbackrest; find backup archive -type f ! -name '*.tmp' -exec sha256sum {} + >/root/sums")
	harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	harness.Exec(t, repository, "sh", "-exc",
		"cd /var/lib/pgbackrest; test -e by-superuser; test ! -e by-owner; sha256sum --quiet --check /root/sums")
}

// verifyHostileBackup runs a restore test on hostile data. The test must pass and leave all backups intact.
func verifyHostileBackup(t *testing.T, c *harness.Cluster) {
	leader, backup := c.Leader(t), c.Host("backup1")
	harness.AppSQL(t, leader, traps+"ALTER DATABASE app SET transaction_timeout = '1ms'")
	harness.Run(t, "backup.yml", "-i", c.Inventory(), "-e", "type=diff").Want(t, 0)
	before := harness.Exec(t, backup, "ls", "/var/lib/pgbackrest/backup/production")
	r := harness.Run(t, "backup-verify.yml", "-i", c.Inventory()).Want(t, 0)
	t.Logf("measured: a backup was restored and checked in %.0f s", r.Took.Seconds())
	if after := harness.Exec(t, backup, "ls", "/var/lib/pgbackrest/backup/production"); after != before {
		t.Errorf("the repository had\n%s\nand has\n%s", before, after)
	}
	// From PostgreSQL 17 on, an inert server fires no event trigger.
	harness.Exec(t, backup, "sh", "-exc", "cd /var/lib/pgbackrest; test ! -e by-superuser; test ! -e by-owner; "+
		"test -e archive/production/archive.info")

	harness.SQL(t, leader, "ALTER DATABASE app RESET transaction_timeout")
	// every login gets a warning about the unknown text search configuration
	harness.Exec(t, leader, "systemctl", "start", "pgrun-databases-metrics")
	harness.Exec(t, leader, "sh", "-ec", "! grep -v ^pgrun_ /var/lib/prometheus-pgrun/node-exporter/pgrun_databases.prom")
	harness.SQL(t, leader, "ALTER DATABASE app RESET default_text_search_config")
	harness.AppSQL(t, leader, "DROP EVENT TRIGGER trap; DROP EVENT TRIGGER audit; DROP EXTENSION amcheck; DROP TABLE "+
		"indexed")
}
