//go:build integration

package integration

import (
	"context"
	"errors"
	"testing"
	"time"
)

// TestMissingProgram removes the binary that archive_command and restore_command call. A replica still takes over,
// the status names the cause, and site.yml has the archive go on.
func TestMissingProgram(t *testing.T) {
	t.Parallel()
	const program = "/usr/libexec/pgrun/pgrun"
	c := withBackups(t, "no-program")
	c.whole(t, time.Minute)
	former := c.leader(t)
	for _, h := range c.Databases() {
		on(t, h, "rm", program)
	}
	pgrun(t, "status", "-i", c.Inventory()).says(t, program+" cannot be run")
	w := writeTo(t, c.shown(t), "without")
	on(t, former, "systemctl", "stop", "patroni")
	w.flows(t, time.Minute)
	w.flows(t, time.Minute)
	on(t, former, "systemctl", "start", "patroni")
	c.whole(t, 2*time.Minute)
	leader := c.leader(t)
	if leader == former {
		t.Fatalf("%s leads again", former.Name)
	}
	eventually(t, time.Minute, func(context.Context) error {
		if sql(t, leader, "SELECT failed_count > 0 FROM pg_stat_archiver") != "t" {
			return errors.New("PostgreSQL counts no failure of its archive, so no alert would fire")
		}
		return nil
	})
	c.site(t).want(t, 0)
	w.end(t, "a failover without the program", time.Minute)
	pgrun(t, "backup.yml", "-i", c.Inventory()).want(t, 0)
	c.well(t)
}
