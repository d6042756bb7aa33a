//go:build integration

package upgrades

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/brokenlab"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

// TestMajorUpgradeTo19 upgrades a subscriber with the fixture from 18, and then works with the new version.
func TestMajorUpgradeTo19(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, lab.Config{
		Name: "major-19", Release: "forky", Extras: lab.Extras{Stage: "next"}, Hosts: strings.Fields("db1 db2 vote1"),
	})
	u := &upgradelab.Upgrade{Cluster: c, ClusterName: "minimum", From: "18", To: "19"}
	harness.Must(t, c.Describe(t.Context(), harness.Binary(t),
		harness.ReadExample(t, "bare-minimum")+"    backup: {hosts: {vote1: {}}}\n"))
	c.RewriteInventory(t, "    patroni:\n", `    pgbackrest: {encrypt: false, schedule: {full: '', diff: ''}}
    patroni:
      rto: fast
      synchronous_mode: "on"
`)
	u.SetVersion(t, u.From)
	fixturelab.PrepareHosts(t, c.Hosts...)
	c.Site(t).Want(t, 0)
	publisher := fixturelab.StartExternalServer(t, c.Host("vote1"))
	fixturelab.Load(t, u.Leader(t))
	publisher.StartFeed(t, u.Leader(t))
	runSteps(t, u, upgradeStep{"upgrade", upgradeTo19}, upgradeStep{"leaders", changeLeaders},
		upgradeStep{"subscription", func(t *testing.T, _ *upgradelab.Upgrade) {
			publisher.AwaitFeed(t, u.Databases()...)
			u.AppSQL(t, u.Leader(t), "DROP SUBSCRIPTION feed")
		}}, upgradeStep{"restore", restoreDroppedTable})
}

func upgradeTo19(t *testing.T, u *upgradelab.Upgrade) {
	leader := u.Leader(t)
	// pg_upgrade converts multixacts to 64 bits, and the replica needs those too.
	u.AppSQL(t, leader, `CREATE TABLE locked WITH (autovacuum_enabled = off) AS SELECT 1 AS n;
BEGIN; SELECT FROM locked FOR KEY SHARE; SAVEPOINT s; UPDATE locked SET n = 2; COMMIT;
CREATE EXTENSION IF NOT EXISTS btree_gist; CREATE TABLE networks (a inet); CREATE INDEX ON networks USING gist (a);`)
	u.SetVersion(t, u.To)
	u.Run(t, "-e", "rehearse=true").Want(t, harness.ExitRefused).WantOutput(t, "networks_a_idx")
	u.AppSQL(t, leader, "DROP INDEX networks_a_idx; CREATE INDEX ON networks USING gist (a inet_ops)")
	u.LogGap(t, u.Run(t, "-e", "finish=true").Want(t, 0))
	if u.Leader(t) != leader {
		t.Error("the upgrade was followed by a switchover")
	}
	fixturelab.WantAnswerOnEach(t, u.Databases(), "app", "SELECT n, current_setting('server_version_num')::int / 10000, "+
		"current_setting('max_locks_per_transaction') FROM locked", "2|19|256")
	fixturelab.CheckServed(t, u.Databases()...)
	fixturelab.RunAmcheck(t, u.Databases()...)
	u.Site(t).WantUnchanged(t, len(u.Hosts))
	brokenlab.CheckWaitEvents(t, u.Cluster)
}

func changeLeaders(t *testing.T, u *upgradelab.Upgrade) {
	w := harness.WriteTo(t, u.PrintedEndpoint(t), "switched")
	harness.Run(t, "switchover.yml", "-i", u.Inventory()).Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "a switchover", harness.SwitchoverGap)

	u.AwaitSyncReplica(t, "sync_standby")
	e, former, next := u.PrintedEndpoint(t), u.Leader(t), u.Replica(t)
	e.Patience = 5 * time.Second
	w = harness.WriteTo(t, e, "failed_over")
	harness.Must(t, former.Kill(t.Context()))
	harness.AwaitAnswer(t, next, "app", "SELECT pg_is_in_recovery()", "f")
	harness.Must(t, u.Start(t.Context(), former))
	u.AwaitMembers(t, 2*time.Minute)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "a failover", harness.FailoverGap+harness.FailoverGapWithEtcd)
}

func restoreDroppedTable(t *testing.T, u *upgradelab.Upgrade) {
	harness.Run(t, "backup.yml", "-i", u.Inventory()).Want(t, 0)
	u.AppSQL(t, u.Leader(t), "UPDATE locked SET n = 3")
	moment := time.Now()
	u.AppSQL(t, u.Leader(t), "DROP TABLE locked")
	harness.Run(t, u.Args("restore.yml", "-e", harness.TimeTarget(moment))...).Want(t, 0)
	fixturelab.WantAnswerOnEach(t, u.Databases(), "app", "TABLE locked", "3")
	harness.Run(t, "backup-verify.yml", "-i", u.Inventory()).Want(t, 0)
	harness.Run(t, "status", "-v", "-i", u.Inventory()).Want(t, 0)
}
