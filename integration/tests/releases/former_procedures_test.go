//go:build integration

package releases

import (
	"fmt"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/lab"
)

// format3 is the commit of release 0.3.0, which has format version 3.
const format3 = "b5a4fe98"

// format3Upgrade is a cluster that release 0.3.0 upgraded from PostgreSQL 15, and that still has its rollback replica.
type format3Upgrade struct {
	*harness.Cluster
	before fixturelab.Snapshot
}

// TestUpgradeOfFormat3 finishes one major upgrade that release 0.3.0 began, and rolls back another. That release's
// procedure state has no census.
func TestUpgradeOfFormat3(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format3)
	t.Run("finish", func(t *testing.T) { upgradeByFormer(t, "format-3", former).finishUpgrade(t) })
	t.Run("rollback", func(t *testing.T) { upgradeByFormer(t, "format-3", former).rollBack(t) })
}

// TestUpgradeOfFormat7 finishes a procedure that the last release has left open.
func TestUpgradeOfFormat7(t *testing.T) {
	t.Parallel()
	upgradeByFormer(t, "upgrade-7", harness.BuildRelease(t, format7)).finishUpgrade(t)
}

func upgradeByFormer(t *testing.T, name string, former harness.FormerRelease) format3Upgrade {
	c := harness.StartLab(t, lab.Config{Name: name, Extras: lab.Extras{Stage: "former"}})
	c.RewriteInventory(t, "postgres_version: 17", "postgres_version: 15")
	former.Run(t, c, "site.yml")
	fixturelab.PrepareHosts(t, c.Databases()...)
	fixturelab.Load(t, c.Leader(t))
	c.AwaitMembers(t, time.Minute)
	k := format3Upgrade{c, fixturelab.TakeSnapshot(t, c.Leader(t))}
	c.RewriteInventory(t, "postgres_version: 15", "postgres_version: 17")
	former.Run(t, c, "major-upgrade.yml", "-e", "consent="+c.Name)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0).WantOutput(t, "is stopped on PostgreSQL 15")
	return k
}

// addedStatistics matches the extension that site.yml creates since 0.7.0.
const addedStatistics = `^\+ postgres: .*\b(pgrun_monitor|pg_stat_statements)\b`

// finishUpgrade first runs the current site.yml, which must leave the rollback replica alone.
func (k format3Upgrade) finishUpgrade(t *testing.T) {
	upgraded := fixturelab.TakeSnapshot(t, k.Leader(t))
	w := k.StartWriting(t, "by_pgx")
	k.Site(t).Want(t, 0)
	k.Site(t).WantUnchanged(t, len(k.Hosts))
	harness.Run(t, "status", "-i", k.Inventory()).Want(t, 0).WantOutput(t, "is stopped on PostgreSQL 15")
	harness.Run(t, "major-upgrade.yml", "-i", k.Inventory(), "-e", "consent="+k.Name, "-e", "finish=true").Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "finish of a former release's upgrade", harness.SwitchoverNorm)
	k.checkServing(t, 17)
	upgraded.WantUnchanged(t, k.Leader(t), addedStatistics)
}

// rollBack rolls back without an earlier site.yml of the current pgrun.
func (k format3Upgrade) rollBack(t *testing.T) {
	k.RewriteInventory(t, "postgres_version: 17", "postgres_version: 15")
	undo := []string{"major-upgrade-undo.yml", "-i", k.Inventory(), "-e", "consent=" + k.Name}
	harness.Run(t, append(undo, "--check")...).Want(t, harness.ExitWouldChange).WantOutput(t, "everything written since")
	harness.Run(t, undo...).Want(t, 0)
	k.checkServing(t, 15)
	k.before.WantUnchanged(t, k.Leader(t), fixturelab.EmptiedCarts, addedStatistics)
}

func (k format3Upgrade) checkServing(t *testing.T, major int) {
	k.CheckHealthy(t)
	fixturelab.WantAnswerOnEach(t, k.Databases(), "app", harness.MajorVersionQuery, fmt.Sprint(major))
	fixturelab.CheckServed(t, k.Databases()...)
	fixturelab.RunAmcheck(t, k.Databases()...)
	k.Site(t).WantUnchanged(t, len(k.Hosts))
}

// TestStandbyOfFormat3 takes over two regions that release 0.3.0 deployed and switched over. Only etcd records which
// cluster is the primary.
func TestStandbyOfFormat3(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format3)
	r := regionlab.Start(t, lab.Config{Name: "format-3-standby", Extras: lab.Extras{Stage: "former"}},
		"db1 lb1 backup1", "db4 lb2 backup2")
	r.RewriteInventory(t, "application_name_add_host: false", "") // newer than that release
	former.Run(t, r.Cluster, "site.yml")
	stored := storeRows(t, r.Sides["paris"])
	former.Run(t, r.Cluster, "region-switchover.yml", "-e", "to=milan")
	// That release's balancers also accept connections in the standby region, where libpq then fails.
	r.Run(t, "status").Want(t, harness.ExitRefused).WantMentions(t, "pgrun-endpoints.timer is not running",
		"run `pgrun site.yml -i ")

	w := r.StartWriting(t, "meanwhile")
	r.Site(t).Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "first run of a newer pgrun", harness.SwitchoverNorm)
	r.CheckFollows(t, "paris", "milan")
	conn := r.Clients.Connect(t)
	r.CheckClientRouting(t)

	w = conn.WriteByPsql(t, "by_psql")
	r.Run(t, "region-switchover.yml", "-e", "to=paris").Want(t, 0)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "switchover of a former release's clusters", regionlab.SwitchoverGap)
	r.CheckFollows(t, "milan", "paris")
	r.CheckClientRouting(t)
	fixturelab.WantAnswerOnEach(t, r.Databases(), "app", storedChecksum, stored)
}
