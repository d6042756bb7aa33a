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

// format3 is the release of that format version.
const format3 = "b5a4fe98"

// keptByFormat3 is a cluster that this release has upgraded from 15, and whose old replica is still kept.
type keptByFormat3 struct {
	*harness.Cluster
	before fixturelab.Snapshot
}

// TestUpgradeOfFormat3 ends a major upgrade that b5a4fe98 began, in both ways. Its journal has no census.
func TestUpgradeOfFormat3(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format3)
	t.Run("finish", func(t *testing.T) { upgradeByFormat3(t, former).finish(t) })
	t.Run("rollback", func(t *testing.T) { upgradeByFormat3(t, former).rollBack(t) })
}

func upgradeByFormat3(t *testing.T, former harness.FormerRelease) keptByFormat3 {
	c := harness.StartLab(t, lab.Config{Name: "format-3", Extras: lab.Extras{Stage: "former"}})
	c.RewriteInventory(t, "postgres_version: 17", "postgres_version: 15")
	former.Run(t, c, "site.yml")
	fixturelab.PrepareHosts(t, c.Databases()...)
	fixturelab.Load(t, c.Leader(t))
	c.AwaitMembers(t, time.Minute)
	k := keptByFormat3{c, fixturelab.TakeSnapshot(t, c.Leader(t))}
	c.RewriteInventory(t, "postgres_version: 15", "postgres_version: 17")
	former.Run(t, c, "major-upgrade.yml", "-e", "consent="+c.Name)
	harness.Run(t, "status", "-i", c.Inventory()).Want(t, 0).WantOutput(t, "is stopped on PostgreSQL 15")
	return k
}

// finish follows a first site.yml of today's pgrun, which must leave the kept replica alone.
func (k keptByFormat3) finish(t *testing.T) {
	upgraded := fixturelab.TakeSnapshot(t, k.Leader(t))
	w := k.StartWriting(t, "by_pgx")
	k.Site(t).Want(t, 0)
	k.Site(t).WantUnchanged(t, len(k.Hosts))
	harness.Run(t, "status", "-i", k.Inventory()).Want(t, 0).WantOutput(t, "is stopped on PostgreSQL 15")
	harness.Run(t, "major-upgrade.yml", "-i", k.Inventory(), "-e", "consent="+k.Name, "-e", "finish=true").Want(t, 0)
	w.AwaitWrites(t, 10*time.Second)
	w.Finish(t, "finish of a former release's upgrade", harness.SwitchoverNorm)
	k.serves(t, 17)
	upgraded.WantUnchanged(t, k.Leader(t))
}

// rollBack is the first run of today's pgrun that changes anything.
func (k keptByFormat3) rollBack(t *testing.T) {
	k.RewriteInventory(t, "postgres_version: 17", "postgres_version: 15")
	undo := []string{"major-upgrade-undo.yml", "-i", k.Inventory(), "-e", "consent=" + k.Name}
	harness.Run(t, append(undo, "--check")...).Want(t, harness.ExitWouldChange).WantOutput(t, "everything written since")
	harness.Run(t, undo...).Want(t, 0)
	k.serves(t, 15)
	k.before.WantUnchanged(t, k.Leader(t), fixturelab.EmptiedCarts)
}

func (k keptByFormat3) serves(t *testing.T, major int) {
	k.CheckHealthy(t)
	fixturelab.WantAnswerOnEach(t, k.Databases(), "app", harness.MajorVersionQuery, fmt.Sprint(major))
	fixturelab.CheckServed(t, k.Databases()...)
	fixturelab.RunAmcheck(t, k.Databases()...)
	k.Site(t).WantUnchanged(t, len(k.Hosts))
}

// TestStandbyOfFormat3 takes over two sides that b5a4fe98 built and switched over, so that only etcd has which of them
// accepts writes.
func TestStandbyOfFormat3(t *testing.T) {
	t.Parallel()
	former := harness.BuildRelease(t, format3)
	r := regionlab.Start(t, lab.Config{Name: "format-3-standby", Extras: lab.Extras{Stage: "former"}},
		"db1 lb1 backup1", "db4 lb2 backup2")
	former.Run(t, r.Cluster, "site.yml")
	stored := storeRows(t, r.Sides["paris"])
	former.Run(t, r.Cluster, "region-switchover.yml", "-e", "to=milan")
	// That release's balancers accept connections on the standby's side too, where libpq then gives up.
	r.Run(t, "status").Want(t, harness.ExitRefused).WantMentions(t, "pgrun-endpoints.timer is not running", "run site.yml")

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
	w.Finish(t, "switchover of a former release's sides", regionlab.SwitchoverGap)
	r.CheckFollows(t, "milan", "paris")
	r.CheckClientRouting(t)
	fixturelab.WantAnswerOnEach(t, r.Databases(), "app", storedChecksum, stored)
}
