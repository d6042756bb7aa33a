//go:build integration

package failover

import (
	"cmp"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestBusyLeaderStays loads the leader's CPU and disk, takes backups, and cuts it off for a second now and then. It
// uses rto: fast, whose limit is the shortest.
func TestBusyLeaderStays(t *testing.T) {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("PGRUN_FAILOVER_LOAD"), "5m"))
	harness.Must(t, err)
	c := &cluster{Cluster: harness.StartLab(t, lab.Config{
		Name: "busy", Ready: true, Hosts: []string{"db1", "db2", "db3", "lb1", "lb2", "backup1"},
	})}
	inventory := harness.PostponeBackups(c.WithBackupHost(c.Named(harness.ReadExample(t, "reference"))))
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), inventory))
	// A backup from a replica waits for a restartpoint that is under way, which is spread over checkpoint_timeout.
	c.RewriteInventory(t, "rto: norm", "rto: fast", "max_connections: 200", "checkpoint_timeout: 1min")
	c.Site(t).Want(t, 0)
	leader, _ := c.settle(t)
	const readTimeline = "select substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8)"
	timeline := harness.SQL(t, leader, readTimeline)
	shell(t, leader, "runuser -u postgres -- pgbench --quiet --initialize --scale=10 app")
	for name, load := range map[string]string{
		"pgbench": "while :; do runuser -u postgres -- pgbench --no-vacuum --client=8 --rate=200 --time=60 app; done",
		"cpu":     "while :; do :; done",
		"disk":    "while :; do dd if=/dev/zero of=/var/lib/postgresql/load bs=1M count=512 conv=fsync; sleep 2; done",
	} {
		harness.Exec(t, leader, "systemd-run", "--quiet", "--unit=load-"+name,
			fmt.Sprintf("--property=RuntimeMaxSec=%.0f", duration.Seconds()), "sh", "-c", load)
	}
	backups, cuts := 0, 0
	for end := time.Now().Add(duration); time.Now().Before(end); backups++ {
		c.run(t, "backup.yml", "-e", "type=full").Want(t, 0)
		for range 4 {
			c.cutForASecond(t, leader)
			hold(t, 30*time.Second)
			cuts++
			if c.Leader(t) != leader {
				t.Fatalf("%s is no longer the leader", leader.Name)
			}
		}
		load, _ := os.ReadFile("/proc/loadavg")
		t.Logf("%d backups, %d cuts, load %s", backups+1, cuts, load)
	}
	if now := harness.SQL(t, leader, readTimeline); now != timeline {
		t.Errorf("the timeline changed from %s to %s", timeline, now)
	}
}
