//go:build integration

package regions

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/regionlab"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
	"github.com/pgrun/pgrun/integration/lab"
)

type journeyStep struct {
	name string
	do   func(*journey, *testing.T)
}

func journeySteps() []journeyStep {
	return []journeyStep{
		{"source", (*journey).startSource}, {"copy", (*journey).copySource}, {"adoption", (*journey).adoptSource},
		{"upgrade and rollback", (*journey).upgradeAndRollBack}, {"final upgrade", (*journey).upgradeAndFinish},
		{"standby", (*journey).addStandby}, {"region switchover", (*journey).switchRegions},
		{"restore", (*journey).restoreDroppedDatabase},
	}
}

// TestFixtureThroughAllProcedures takes one database through adoption, a major upgrade, its rollback, a second upgrade,
// a region switchover and a restore, while psql writes. Each must leave the database unchanged, except for what its
// plan announced.
func TestFixtureThroughAllProcedures(t *testing.T) {
	t.Parallel()
	c := harness.StartLab(t, journeyConfig())
	j := newJourney(c, c.StartClients(t))
	for _, step := range journeySteps() {
		if !step.run(t, j) {
			return // the next step depends on this one
		}
	}
}

// run runs the step and reports whether it reached its end, even with a failed check.
func (s journeyStep) run(t *testing.T, j *journey) (ended bool) {
	t.Run(s.name, func(t *testing.T) {
		s.do(j, t)
		ended = true
	})
	return ended
}

func (j *journey) connectAsApp(t *testing.T) harness.Connection {
	return j.clients.Connect(t, "--role", "app", "--database", "app")
}

// beginStep refills the unlogged table, which an earlier step may have emptied, takes a snapshot and starts the writer.
func (j *journey) beginStep(t *testing.T, primary *lab.Host, conn harness.Connection) (fixturelab.Snapshot,
	*harness.Traffic) {
	fixturelab.MustRunSQL(t, primary, "app", `TRUNCATE public.by_psql, public.by_pgx;
INSERT INTO shop.carts SELECT n, jsonb_build_array(n) FROM generate_series(1, 500) n ON CONFLICT DO NOTHING`)
	return fixturelab.TakeSnapshot(t, primary), conn.WriteByPsql(t, "by_psql")
}

// checkServing checks that the cluster is healthy, that each member has the whole fixture, and that every client can
// write on its first attempt.
func (j *journey) checkServing(t *testing.T, side, major string) {
	t.Helper()
	conn := j.connectAsApp(t)
	conn.WantWriteFromAll(t)
	primary, members := j.Sides[side].Leader(t), j.Sides[side].Databases()
	if j.hasRollbackReplica(t) {
		members = (&upgradelab.Upgrade{Cluster: j.Sides[side]}).RunningVersion(t)
	} else {
		j.Sides[side].AwaitMembers(t, 2*time.Minute)
	}
	fixturelab.WantAnswerOnEach(t, members, "app", harness.MajorVersionQuery, major)
	fixturelab.CheckServed(t, members...)
	checkFixtureExtensions(t, primary, members...)
	j.external.AwaitFeed(t, members...)
	fixturelab.RunAmcheck(t, members...)
	awaitOutbox(t, j.external, primary)
	j.Run(t, "status").Want(t, 0)
}

func (j *journey) hasRollbackReplica(t *testing.T) bool {
	return len((&upgradelab.Upgrade{Cluster: j.Sides["paris"]}).RunningVersion(t)) < len(j.Sides["paris"].Databases())
}

// checkPlan runs a playbook with --check, and checks that the plan mentions all names.
func (j *journey) checkPlan(t *testing.T, args []string, names ...string) {
	t.Helper()
	plan := harness.Run(t, append(slices.Clone(args), "--check")...).Want(t, harness.ExitWouldChange)
	t.Logf("the plan:\n%s", plan.Stdout)
	plan.WantMentions(t, names...)
}

// runPlaybook runs a playbook that must succeed, and logs its reports and warnings.
func (j *journey) runPlaybook(t *testing.T, args []string) {
	t.Helper()
	r := harness.Run(t, append(slices.Clone(args), "--output", "json")...).Want(t, 0)
	for _, e := range r.Events {
		if e.Event == "report" || e.Event == "warning" && !harness.LabWarnings.MatchString(e.Why) {
			t.Logf("%s of %s: %s", e.Event, e.Host, e.Why)
		}
	}
}

func (j *journey) copySource(t *testing.T) {
	j.describeSource(t).WantOutput(t, "shop.carts").WantOutput(t, "legacy")
	source := *j.Lab
	source.Release = "bookworm" // the source runs this release's PostgreSQL
	admitStandby(t, &harness.Cluster{Lab: &source}, j.Host("old"), j.Run(t, "site.yml").Want(t, harness.ExitRefused))
	j.Run(t, "site.yml").Want(t, harness.ExitRefused).WantMentions(t, "GRANT CONNECT", "shop.stop")
	harness.SQL(t, j.Host("old"), "GRANT CONNECT ON DATABASE swedish TO replicator")
	fixturelab.PlaceDictionary(t, j.Hosts...)
	j.Site(t).Want(t, 0)
}

// ownObjects matches what pgrun creates for itself in an adopted database.
const ownObjects = `^[-+] cluster: ALTER ROLE (postgres|replicator) |` +
	`^\+ .*\b(pgbouncer|pgrun\w*|rewind_user|pg_stat_statements)\b`

func (j *journey) adoptSource(t *testing.T) {
	old, paris := j.Host("old"), j.Sides["paris"]
	// Until the switchover, the clients' URI lists the source and the new pooler.
	uri := fmt.Sprintf("postgresql://app@%s:5432,%s:6432/app?target_session_attrs=read-write&connect_timeout=3",
		old.Address, paris.Entry())
	before, w := j.beginStep(t, old, harness.Connection{
		Machine: j.clients.Machine, Printed: client.Printed{Psql: "psql '" + uri + "'", URI: uri},
	})
	switchover := j.Args("region-switchover.yml", "-e", "to=paris", "-e", "consent=paris")
	harness.Run(t, switchover...).Want(t, harness.ExitRefused).WantOutput(t, "is still running")
	switchover = append(switchover, "-e", "checkpoint="+harness.Exec(t, old, "sh", "-ec", `pg_ctlcluster 15 main stop
/usr/lib/postgresql/15/bin/pg_controldata /var/lib/postgresql/15/main | sed -n 's/Latest checkpoint location: *//p'`))
	j.checkPlan(t, switchover, "shop.carts", "legacy")
	j.runPlaybook(t, switchover)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "adoption, with its plan", time.Minute)
	j.RewriteInventory(t, regexp.MustCompile(` +standby_of:.*\n`).FindString(string(harness.ReadFile(t, j.Inventory()))),
		"")
	j.Site(t).Want(t, 0)
	before.WantUnchanged(t, paris.Leader(t), fixturelab.EmptiedCarts, ownObjects)
	j.checkServing(t, "paris", "15")
}

func (j *journey) upgradeMajor(t *testing.T, flags ...string) (fixturelab.Snapshot, *harness.Traffic, time.Time) {
	paris := j.Sides["paris"]
	before, w := j.beginStep(t, paris.Leader(t), j.connectAsApp(t))
	j.setMajor(t, "17")
	upgrade := j.Args("major-upgrade.yml", append(flags, "-e", "consent=paris", "-e", loseOutbox)...)
	j.checkPlan(t, upgrade, "outbox")
	begun := time.Now()
	j.runPlaybook(t, upgrade)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "major upgrade of the fixture", time.Minute)
	before.WantUnchanged(t, paris.Leader(t))
	resubscribeToOutbox(t, j.external, paris.Databases()...)
	j.checkServing(t, "paris", "17")
	return before, w, begun
}

func (j *journey) upgradeAndRollBack(t *testing.T) {
	paris := j.Sides["paris"]
	before, upgraded, begun := j.upgradeMajor(t)
	j.setMajor(t, "15")
	undo := j.Args("major-upgrade-undo.yml", "-e", "consent=paris")
	j.checkPlan(t, undo, "everything written since", "shop.carts", "feed")
	w := j.connectAsApp(t).WriteByPsql(t, "by_pgx")
	j.runPlaybook(t, undo)
	w.AwaitWrites(t, time.Minute)
	w.Stop()
	checkOneRangeLost(t, w, 0)
	checkOneRangeLost(t, upgraded, upgraded.Ledger.LastBefore(begun))
	before.WantUnchanged(t, paris.Leader(t), fixturelab.EmptiedCarts)
	recopyFeed(t, paris.Leader(t))
	j.recreateOutboxSlot(t, "paris")
	resubscribeToOutbox(t, j.external, paris.Databases()...)
	j.checkServing(t, "paris", "15")
}

// recopyFeed runs the manual's SQL for a subscription that was rewound while its publisher was not.
func recopyFeed(t *testing.T, primary *lab.Host) {
	fixturelab.MustRunSQL(t, primary, "app", harness.FindSQL(t, "major-upgrade.md", "SELECT subconninfo"))
}

// checkOneRangeLost checks that the writer's rows exist up to the id kept, and that exactly one contiguous range of
// later rows is lost: those between the point that the cluster was rewound to and its restart.
func checkOneRangeLost(t *testing.T, w *harness.Traffic, kept int64) {
	t.Helper()
	verdict, err := w.Verify(t.Context())
	harness.Must(t, err)
	lost := verdict.Lost
	if len(lost) == 0 || lost[0] <= kept || lost[len(lost)-1]-lost[0] != int64(len(lost)-1) {
		t.Errorf("%s should have lost one range of rows after %d, and has lost %v", w.Table, kept, lost)
	}
	if len(verdict.Duplicates)+len(verdict.Foreign) > 0 {
		t.Errorf("%s: duplicates %v, foreign %v", w.Table, verdict.Duplicates, verdict.Foreign)
	}
}

func (j *journey) upgradeAndFinish(t *testing.T) { j.upgradeMajor(t, "-e", "finish=true") }

func (j *journey) addStandby(t *testing.T) {
	j.describeMilan(t)
	j.Site(t).Want(t, 0)
	j.AwaitStandbyLeader(t, "milan")
}

func (j *journey) switchRegions(t *testing.T) {
	before, w := j.beginStep(t, j.Sides["paris"].Leader(t), j.connectAsApp(t))
	switchover := j.Args("region-switchover.yml", "-e", "to=milan", "-e", "consent=milan", "-e", loseOutbox)
	j.checkPlan(t, switchover, "shop.carts", "outbox")
	j.runPlaybook(t, switchover)
	w.AwaitWrites(t, time.Minute)
	w.Finish(t, "region switchover of the fixture", regionlab.SwitchoverGap)
	before.WantUnchanged(t, j.Host("db4"), fixturelab.EmptiedCarts)
	resubscribeToOutbox(t, j.external, j.Host("db4"))
	j.checkServing(t, "milan", "17")
	j.AwaitStandbyLeader(t, "paris")
	j.external.AwaitFeed(t, j.Sides["paris"].Databases()...)
	fixturelab.RunAmcheck(t, j.Sides["paris"].Databases()...)
}

// restoreDroppedDatabase restores to just before a DROP DATABASE.
func (j *journey) restoreDroppedDatabase(t *testing.T) {
	primary := j.Host("db4")
	before, w := j.beginStep(t, primary, j.connectAsApp(t))
	moment := time.Now()
	fixturelab.MustRunSQL(t, primary, "app", "DROP DATABASE swedish; DELETE FROM shop.invoices")
	w.AwaitWrites(t, 10*time.Second)
	j.Sides["milan"].AwaitArchived(t, harness.SwitchWAL(t, primary))
	restore := j.Args("restore.yml", "-l", "milan", "-e", "consent=milan", "-e", harness.TimeTarget(moment))
	j.checkPlan(t, restore, "shop.carts", "feed", "outbox")
	j.runPlaybook(t, restore)
	w.AwaitWrites(t, time.Minute)
	w.Stop()
	checkOneRangeLost(t, w, w.Ledger.LastBefore(moment))
	before.WantUnchanged(t, primary, fixturelab.EmptiedCarts)
	recopyFeed(t, primary)
	j.Run(t, "region-rejoin.yml", "-e", "consent=paris").Want(t, 0)
	j.recreateOutboxSlot(t, "milan")
	resubscribeToOutbox(t, j.external, primary)
	j.checkServing(t, "milan", "17")
	j.AwaitStandbyLeader(t, "paris")
	fixturelab.RunAmcheck(t, j.Sides["paris"].Databases()...)
}
