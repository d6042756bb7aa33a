//go:build integration

package scenario

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// FailoverUnderLoad cuts the leader's power. A replica must take over without losing an acknowledged row.
func FailoverUnderLoad(t *testing.T, c *harness.Cluster) {
	c.AwaitSyncReplica(t, "quorum_standby")
	former := c.Leader(t)
	w := c.StartWriting(t, "failover")
	harness.Must(t, former.Kill(t.Context()))
	w.AwaitWrites(t, harness.LostNorm+harness.FailoverGapWithEtcd)
	harness.Must(t, c.Start(t.Context(), former))
	if now := lab.Leader(c.AwaitMembers(t, 2*time.Minute)); now.Name == former.Name {
		t.Errorf("%s is the leader again", former.Name)
	}
	w.Finish(t, "leader killed", harness.LostNorm+harness.FailoverGapWithEtcd)
}

// BackupAndRestore takes a backup while a client writes, and restores the cluster to a later point in time.
func BackupAndRestore(t *testing.T, c *harness.Cluster) {
	w := c.StartWriting(t, "moment")
	harness.Run(t, "backup.yml", "-i", c.Inventory()).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	moment := time.Now()
	for range 10 {
		w.AwaitWrites(t, 10*time.Second) // rows that the restore must discard
	}
	w.Stop()
	r := harness.Run(t, append(c.RestoreArgs(harness.TimeTarget(moment)), "--output", "json")...).Want(t, 0)
	t.Logf("measured: restored in %.0f s, with %d changes", r.Took.Seconds(), len(r.Changes()))
	c.CheckRowsUntil(t, w, moment)
	c.AwaitMembers(t, 2*time.Minute)
	c.AwaitWritable(t, time.Minute)
}
