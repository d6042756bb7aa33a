//go:build integration

package backups

import (
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// disableBackupsByHand breaks the backups in ways that no service reports as an error. pgrun status must detect them.
func disableBackupsByHand(t *testing.T, c *harness.Cluster) {
	leader, backup := c.Leader(t), c.Host("backup1")
	harness.SQL(t, leader, "ALTER SYSTEM SET archive_command = '/etc/pgbackrest/wal push %p || true'")
	harness.SQL(t, leader, "SELECT pg_reload_conf()")
	harness.Exec(t, backup, "sh", "-ec", "systemctl stop pgrun-backup-diff.timer; cd /var/lib/pgbackrest; mkdir away; "+
		"mv backup/production/2*F away")
	r := harness.Run(t, "status", "-i", c.Inventory()).Want(t, harness.ExitRefused)
	for _, fault := range []string{"archive_command was set with ALTER SYSTEM", "pgrun-backup-diff.timer is stopped",
		"F are gone from"} {
		r.WantOutput(t, fault)
	}
	harness.SQL(t, leader, "ALTER SYSTEM RESET archive_command")
	harness.SQL(t, leader, "SELECT pg_reload_conf()")
	harness.Exec(t, backup, "sh", "-ec", "systemctl start pgrun-backup-diff.timer; cd /var/lib/pgbackrest; mv away/* "+
		"backup/production; rmdir away")
}
