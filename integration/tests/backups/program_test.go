//go:build integration

package backups

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// checkMissingProgram removes the binary that archive_command and restore_command call. Failover still works, pgrun
// status reports the cause, and site.yml gets archiving working again.
func checkMissingProgram(t *testing.T, c *harness.Cluster) {
	const program = "/usr/libexec/pgrun/pgrun"
	c.AwaitMembers(t, time.Minute)
	former := c.Leader(t)
	for _, h := range c.Databases() {
		harness.Exec(t, h, "rm", program)
	}
	harness.Run(t, "status", "-i", c.Inventory()).WantOutput(t, program+" cannot be run")
	w := harness.WriteTo(t, c.PrintedEndpoint(t), "without")
	harness.Exec(t, former, "systemctl", "stop", "patroni")
	w.AwaitWrites(t, time.Minute)
	w.AwaitWrites(t, time.Minute)
	harness.Exec(t, former, "systemctl", "start", "patroni")
	c.AwaitMembers(t, 2*time.Minute)
	leader := c.Leader(t)
	if leader == former {
		t.Fatalf("%s is the leader again", former.Name)
	}
	harness.Eventually(t, time.Minute, func(context.Context) error {
		if harness.SQL(t, leader, "SELECT failed_count > 0 FROM pg_stat_archiver") != "t" {
			return errors.New("PostgreSQL counts no archiving failure, so no alert would fire")
		}
		return nil
	})
	c.Site(t).Want(t, 0)
	w.Finish(t, "a failover without the program", time.Minute)
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)
	c.CheckHealthy(t)
}
