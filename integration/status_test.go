//go:build integration

package integration

import (
	"context"
	"errors"
	"testing"
	"time"
)

// status says who leads, and what is not well, whether or not another run has the locks.
func status(t *testing.T, c *cluster) {
	look := func() result { return pgrun(t, "status", "-i", c.Inventory()) }
	r := look().want(t, 0)
	t.Logf("measured: pgrun status took %.2f s\n%s", r.took.Seconds(), r.stdout)
	r.says(t, ": well")
	r.says(t, "leader")
	balancer := c.Balancers()[0]
	on(t, balancer, "systemctl", "stop", "haproxy")
	defer on(t, balancer, "systemctl", "start", "haproxy")
	// As another run does.
	on(t, c.Databases()[0], "sh", "-c", "flock --no-fork /run/pgrun/lock sleep 600 >/dev/null 2>&1 &")
	defer on(t, c.Databases()[0], "pkill", "-f", "^sleep 600$")
	look().want(t, 6).says(t, "HAProxy is inactive")
	on(t, balancer, "systemctl", "start", "haproxy")
	eventually(t, 30*time.Second, func(context.Context) error {
		if r := look(); r.code != 0 {
			return errors.New(r.stdout)
		}
		return nil
	})
}

// neglected has somebody end the backups by hand, in ways that no service takes for an error.
func neglected(t *testing.T, c *cluster) {
	leader, backup := c.leader(t), c.Host("backup1")
	sql(t, leader, "ALTER SYSTEM SET archive_command = '/etc/pgbackrest/wal push %p || true'")
	sql(t, leader, "SELECT pg_reload_conf()")
	on(t, backup, "sh", "-ec", "systemctl stop pgrun-backup-diff.timer; cd /var/lib/pgbackrest; mkdir away; mv backup/production/2*F away")
	r := pgrun(t, "status", "-i", c.Inventory()).want(t, gateRefused)
	for _, fault := range []string{"has set archive_command by ALTER SYSTEM", "pgrun-backup-diff.timer is stopped", "F are gone from"} {
		r.says(t, fault)
	}
	sql(t, leader, "ALTER SYSTEM RESET archive_command")
	sql(t, leader, "SELECT pg_reload_conf()")
	on(t, backup, "sh", "-ec", "systemctl start pgrun-backup-diff.timer; cd /var/lib/pgbackrest; mv away/* backup/production; rmdir away")
}
