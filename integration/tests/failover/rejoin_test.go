//go:build integration

package failover

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// crashPatroni returns once the next Patroni listens. By then it has written postgresql.conf.
const crashPatroni = `pid=$(systemctl show --value -p MainPID patroni); kill -KILL $pid
while kill -0 $pid 2>/dev/null; do sleep 0.05; done
until ss -Hltn 'sport = 8008' | grep -q .; do sleep 0.05; done`

// commitsWait also reads the file, since the next reload applies what that has.
const commitsWait = `SELECT EXISTS (SELECT FROM pg_stat_replication WHERE sync_state = 'sync')
  AND EXISTS (SELECT FROM pg_file_settings WHERE name = 'synchronous_standby_names' AND setting <> '')`

// TestPatroniRestartsOnDebian12 shows that commits wait for the replica again after the leader's Patroni has restarted
// beside its running server. Patroni 3.0.2 alone would go on without the replica, and still promote it.
func TestPatroniRestartsOnDebian12(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{Name: "rejoin12", Release: "bookworm", Hosts: []string{"db1", "db2", "vote1"}})
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t), harness.ReadExample(t, "bare-minimum")))
	c.Site(t).Want(t, 0)
	c.AwaitSyncReplica(t, "sync_standby")
	leader, endpoint := c.Leader(t), c.PrintedEndpoint(t)
	w := harness.WriteTo(t, endpoint, "written")

	harness.Exec(t, leader, "timeout", "60", "sh", "-ec", crashPatroni)
	began := time.Now()
	harness.AwaitAnswer(t, leader, "postgres", commitsWait, "t")
	t.Logf("measured: commits wait for the replica again after %.1f s", time.Since(began).Seconds())

	c.AwaitSyncReplica(t, "sync_standby")
	harness.Must(t, leader.Kill(t.Context()))
	w.AwaitWrites(t, harness.LostNorm+harness.FailoverGapWithEtcd)
	w.Finish(t, "a failover after a restart of Patroni", harness.LostNorm+harness.FailoverGapWithEtcd)
}
