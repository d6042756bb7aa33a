//go:build integration

package monitoring

import (
	"context"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// promoteRogue makes a second leader of a replica whose Patroni hangs.
func (c *troubled) promoteRogue(t *testing.T) trouble {
	harness.Exec(t, c.rogue, "systemctl", "kill", "--kill-whom=main", "--signal=STOP", "patroni")
	return trouble{alert: "TwoLeaders", label: wholeCluster, stated: time.Minute, runbook: "pgrun reinit.yml"}.by(func() {
		harness.SQL(t, c.rogue, "SELECT pg_promote()")
	})
}

// stopRogue is the first half of the runbook.
func (c *troubled) stopRogue(t *testing.T) {
	harness.Exec(t, c.rogue, "systemctl", "stop", "patroni")
	harness.Exec(t, c.rogue, "sh", "-c", "! pgrep -x postgres || pkill -INT -o -x postgres")
}

// rebuildRogue is the second half.
func (c *troubled) rebuildRogue(t *testing.T) {
	harness.Exec(t, c.rogue, "systemctl", "start", "patroni")
	harness.Eventually(t, time.Minute, func(ctx context.Context) error {
		_, err := c.rogue.Exec(ctx, "sh", "-c", "patronictl -c /etc/patroni/config.yml list | grep -w "+c.rogue.Name)
		return err
	})
	c.playbook(t, "reinit.yml", "-e", "host="+c.rogue.Name)()
	c.AwaitMembers(t, 3*time.Minute)
}

// skipsIDs has a slot hold vacuum back, and moves the next transaction ID on to 1.1 billion, the first of a file of pg_xact.
// Autovacuum is slowed down, since it would try in vain without a break.
const skipsIDs = `export PGDATA=$(psql -XAtc 'SHOW data_directory') PATH=$PATH:/usr/lib/postgresql/$0/bin
start() { pg_ctl start -l /tmp/rogue.log -o '-c wal_level=logical -c archive_mode=off -c synchronous_standby_names='; }
psql -Xc 'ALTER SYSTEM SET autovacuum_vacuum_cost_limit = 1' -c 'ALTER SYSTEM SET autovacuum_vacuum_cost_delay = 100'
pg_ctl stop -t 180
start
psql -Xc "SELECT pg_create_logical_replication_slot('stale', 'pgoutput')"
pg_ctl stop -t 180
pg_resetwal -x $((1050 * 1048576)) "$PGDATA"
start`

// useUpIDs does so on the second leader, whose data is given up anyway: no replica can follow across pg_resetwal, and a billion
// transactions would take hours.
func (c *troubled) useUpIDs(t *testing.T) trouble {
	return trouble{alert: "TransactionIDsRunOut", label: `datname="app"`, stated: 10 * time.Minute, runbook: "`VACUUM (FREEZE)` in app"}.by(func() {
		harness.Exec(t, c.rogue, "runuser", "-u", "postgres", "--", "sh", "-ec", skipsIDs, c.Postgres())
	})
}

// vacuumRogue ends what holds vacuum back, and runs it in one database.
func (c *troubled) vacuumRogue(t *testing.T) {
	harness.SQL(t, c.rogue, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE age(xmin) > "+
		"1e9 OR age(catalog_xmin) > 1e9")
	harness.SQL(t, c.rogue, "ALTER SYSTEM RESET ALL")
	harness.SQL(t, c.rogue, "SELECT pg_reload_conf()")
	harness.Exec(t, c.rogue, "runuser", "-u", "postgres", "--", "psql", "-Xqd", "app", "-c", "VACUUM (FREEZE)")
}
