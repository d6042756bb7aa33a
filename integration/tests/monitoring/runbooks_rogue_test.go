//go:build integration

package monitoring

import (
	"context"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// promoteRogue suspends a replica's Patroni and promotes the replica, which creates a second primary.
func (c *faultLab) promoteRogue(t *testing.T) fault {
	harness.Exec(t, c.rogue, "systemctl", "kill", "--kill-whom=main", "--signal=STOP", "patroni")
	return fault{alert: "TwoLeaders", label: wholeCluster, stated: time.Minute,
		runbook: "pgrun reinit.yml"}.causedBy(func() {
		harness.SQL(t, c.rogue, "SELECT pg_promote()")
	})
}

// stopRogue is the first half of the runbook.
func (c *faultLab) stopRogue(t *testing.T) {
	harness.Exec(t, c.rogue, "systemctl", "stop", "patroni")
	harness.Exec(t, c.rogue, "sh", "-c", "! pgrep -x postgres || pkill -INT -o -x postgres")
}

// rebuildRogue is the second half.
func (c *faultLab) rebuildRogue(t *testing.T) {
	harness.Exec(t, c.rogue, "systemctl", "start", "patroni")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		// An operator is slower than Patroni, which has by then been refused its rewind.
		_, err := c.rogue.Exec(ctx, "sh", "-c", "patronictl -c /etc/patroni/config.yml list | grep -w "+c.rogue.Name+
			" && ls /var/lib/postgresql/*/*.discarded-wal/*/COMMITS-LOST")
		return err
	})
	c.playbookFunc(t, "reinit.yml", "-e", "host="+c.rogue.Name, "-e", "consent=troubled")()
	c.AwaitMembers(t, 3*time.Minute)
	record := harness.Exec(t, c.rogue, "sh", "-c", "ls -d /var/lib/postgresql/*/*.discarded-wal/*")
	harness.Run(t, "status", "-i", c.Inventory()).WantMentions(t, "[commits-lost]", "rm -r "+record)
	harness.Exec(t, c.rogue, "rm", "-r", record)
}

// skipXIDsScript creates a slot that holds vacuum back, and advances the next transaction ID to 1.1 billion, the start
// of a pg_xact file. It throttles autovacuum, which would otherwise retry nonstop.
const skipXIDsScript = `export PGDATA=$(psql -XAtc 'SHOW data_directory') PATH=$PATH:/usr/lib/postgresql/$0/bin
start() { pg_ctl start -l /tmp/rogue.log -o '-c wal_level=logical -c archive_mode=off -c synchronous_standby_names='; }
psql -Xc 'ALTER SYSTEM SET autovacuum_vacuum_cost_limit = 1' -c 'ALTER SYSTEM SET autovacuum_vacuum_cost_delay = 100'
pg_ctl stop -t 180
start
psql -Xc "SELECT pg_create_logical_replication_slot('stale', 'pgoutput')"
pg_ctl stop -t 180
pg_resetwal -x $((1050 * 1048576)) "$PGDATA"
start`

// useUpIDs runs skipXIDsScript, because a billion transactions would take hours. No replica can follow across
// pg_resetwal, so it uses the second primary, whose data is discarded anyway.
func (c *faultLab) useUpIDs(t *testing.T) fault {
	return fault{alert: "TransactionIDsRunOut", label: `datname="app"`, stated: 10 * time.Minute,
		runbook: "`VACUUM (FREEZE)` in app"}.causedBy(func() {
		harness.Exec(t, c.rogue, "runuser", "-u", "postgres", "--", "sh", "-ec", skipXIDsScript, c.Postgres())
	})
}

// vacuumRogue drops the slots that hold vacuum back, and vacuums one database.
func (c *faultLab) vacuumRogue(t *testing.T) {
	harness.SQL(t, c.rogue, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE age(xmin) > "+
		"1e9 OR age(catalog_xmin) > 1e9")
	harness.SQL(t, c.rogue, "ALTER SYSTEM RESET ALL")
	harness.SQL(t, c.rogue, "SELECT pg_reload_conf()")
	harness.Exec(t, c.rogue, "runuser", "-u", "postgres", "--", "psql", "-Xqd", "app", "-c", "VACUUM (FREEZE)")
}
