//go:build integration

package monitoring

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// useUpConnections holds 88 of the leader's 100 connections until leave is called.
func (c *faultLab) useUpConnections(t *testing.T) (x fault, leave func()) {
	password, err := c.Secret("app")
	harness.Must(t, err)
	var open []*pgx.Conn
	x = fault{alert: "ConnectionsNearLimit", label: instanceLabel(c.primary), stated: 5 * time.Minute,
		runbook: "pg_stat_activity"}.causedBy(func() {
		for range 88 {
			conn, err := pgx.Connect(t.Context(), fmt.Sprintf("host=%s user=app password=%s sslmode=require", c.primary.Address,
				password))
			harness.Must(t, err)
			open = append(open, conn)
		}
	})
	return x, func() {
		for _, conn := range open {
			harness.Must(t, conn.Close(t.Context()))
		}
	}
}

// writeWAL writes a commit into each of that many 16 MiB segments.
func (c *faultLab) writeWAL(t *testing.T, segments int) {
	t.Helper()
	harness.SQL(t, c.primary, fmt.Sprintf(`DO $$ BEGIN FOR i IN 1..%d LOOP
		PERFORM pg_logical_emit_message(true, 'test', ''); COMMIT; PERFORM pg_switch_wal(); END LOOP; END $$`, segments))
}

// fallBehind writes WAL that a replica does not replay and that an unused slot retains. Patroni must be paused, or it
// drops the slot.
func (c *faultLab) fallBehind(t *testing.T) (lag, slot fault) {
	harness.SQL(t, c.primary, "CHECKPOINT") // a new slot starts at the last checkpoint
	harness.SQL(t, c.primary, "SELECT pg_create_physical_replication_slot('forgotten', true)")
	harness.SQL(t, c.replica, "SELECT pg_wal_replay_pause()")
	lag = fault{alert: "ReplicationLag", label: fmt.Sprintf("member=%q", c.replica.Name), stated: 5 * time.Minute,
		runbook: "catches up once the cause is gone"}.
		causedBy(func() { c.writeWAL(t, 8) })
	slot = fault{alert: "SlotRetainsWAL", label: `slot_name="forgotten"`, stated: 10 * time.Minute,
		runbook: dropForgotten}.
		causedBy(func() { c.writeWAL(t, 10) })
	return lag, slot
}

const dropForgotten = "SELECT pg_drop_replication_slot('forgotten')"

// loseRepository powers off the backup host while the leader has WAL to archive.
func (c *faultLab) loseRepository(t *testing.T) fault {
	return fault{alert: "ArchiveFailing", label: instanceLabel(c.primary), stated: 5 * time.Minute,
		runbook: "Make sure that the backup host runs"}.causedBy(func() {
		harness.Must(t, c.Host("backup1").Kill(t.Context()))
		c.writeWAL(t, 1)
	})
}

// suspendArchiver keeps a segment waiting, and backdates it to the alert's threshold.
func (c *faultLab) suspendArchiver(t *testing.T) (_ fault, resume func()) {
	pid := harness.SQL(t, c.primary, "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'")
	behind := fault{alert: "ArchiveBehind", label: instanceLabel(c.primary), stated: 5 * time.Minute,
		runbook: "once the archiver has caught up"}.causedBy(func() {
		harness.Exec(t, c.primary, "sh", "-c", "kill -STOP "+pid)
		c.writeWAL(t, 1)
		harness.Exec(t, c.primary, "sh", "-c", `touch -c -d '5 minutes ago' "$0"/pg_wal/archive_status/*.ready`,
			harness.SQL(t, c.primary, "SHOW data_directory"))
	})
	return behind, func() { harness.Exec(t, c.primary, "sh", "-c", "kill -CONT "+pid) }
}

// catchUp starts the backup host, and waits until its repository has every pending segment.
func (c *faultLab) catchUp(t *testing.T) {
	waiting := strings.Fields(harness.SQL(t, c.primary,
		`SELECT left(name, 24) FROM pg_ls_archive_statusdir() WHERE name ~ '^\w{24}\.ready$'`))
	if len(waiting) == 0 {
		t.Error("no WAL is pending for the lost backup host")
	}
	harness.Must(t, c.Start(t.Context(), c.Host("backup1")))
	harness.Eventually(t, 3*time.Minute, func(ctx context.Context) error { // PostgreSQL tries once a minute
		has, err := c.Host("backup1").Exec(ctx, "find", "/var/lib/pgbackrest/archive", "-type", "f")
		for _, segment := range waiting {
			if err == nil && !strings.Contains(has, segment+"-") {
				err = fmt.Errorf("the repository lacks %s", segment)
			}
		}
		return err
	})
	t.Logf("measured: %d segments waited, and are archived", len(waiting))
}

// loseStandbys stops all members but the leader.
func (c *faultLab) loseStandbys(t *testing.T) fault {
	leader := c.Leader(t)
	x := fault{alert: "NoSynchronousStandby", label: wholeCluster, stated: 5 * time.Minute, runbook: "pgrun site.yml"}
	return x.causedBy(func() {
		for _, h := range c.Databases() {
			if h != leader {
				harness.Exec(t, h, "systemctl", "stop", "patroni")
			}
		}
	})
}
