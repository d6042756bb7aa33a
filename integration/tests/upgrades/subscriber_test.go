//go:build integration

package upgrades

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/integration/internal/fixturelab"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/internal/upgradelab"
)

// TestMajorUpgradeOfSubscriber tests writes to the old data during pg_upgrade, a rollback, and the repair of a
// subscriber that release 0.3.0 damaged.
func TestMajorUpgradeOfSubscriber(t *testing.T) {
	t.Parallel()
	s := upgradelab.NewSubscriber(t, "major-subscriber", "db1", "db2", "db3")
	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"a write causes a rollback", func(t *testing.T) { checkTransactionRollback(t, s) }},
		{"a changed file prevents linking", func(t *testing.T) { checkChangeNotLinked(t, s) }},
		{"rollback", func(t *testing.T) { checkSubscriberRollback(t, s) }},
		{"repair", func(t *testing.T) { repairSubscription(t, s) }},
	} {
		if !t.Run(step.name, step.do) {
			return // later steps depend on this one
		}
	}
}

// runWrapped upgrades with a wrapper script in place of the leader's pg_upgrade. The script calls the real program as
// "$0.real".
func runWrapped(t *testing.T, s upgradelab.Subscriber, script string) harness.Result {
	leader, program := s.Leader(t), "/usr/lib/postgresql/"+s.To+"/bin/pg_upgrade"
	harness.Exec(t, leader, "sh", "-c", `mv $0 $0.real && printf '#!/bin/bash\n%s\n' "$1" >$0 && chmod +x $0`, program,
		`case "$*" in *.upgrade/scratch*) exec "$0.real" "$@";; esac; `+script)
	defer harness.Exec(t, leader, "mv", program+".real", program)
	s.SetVersion(t, s.To)
	return s.Run(t)
}

// checkTransactionRollback lets the apply worker write pending rows in the old server that pg_upgrade starts. The
// upgrade must roll back.
func checkTransactionRollback(t *testing.T, s upgradelab.Subscriber) {
	r := runWrapped(t, s, `sleep 1; exec "$0.real" "$@" "--old-options=-c max_worker_processes=8 `+
		`-c max_logical_replication_workers=4 -c synchronous_standby_names="`)
	r.WantOutput(t, "failed and was rolled back to PostgreSQL "+s.From+" with no data loss").WantOutput(t,
		"has written to the old data after the shutdown checkpoint")
	s.AwaitMembers(t, 2*time.Minute)
	s.CheckIntegrity(t, s.Databases()...)
}

func checkChangeNotLinked(t *testing.T, s upgradelab.Subscriber) {
	file := s.AppSQL(t, s.Leader(t), "SELECT current_setting('data_directory') || '/' || "+
		"pg_relation_filepath('live.feed')")
	runWrapped(t, s, `touch `+file+`; exec "$0.real" "$@"`).Want(t, 0).WantOutput(t,
		"has changed since the shutdown checkpoint")
	s.CheckIntegrity(t, s.RunningVersion(t)...)
}

// resyncSubscription runs the manual's steps for a subscription that lacks rows.
func resyncSubscription(t *testing.T, s upgradelab.Subscriber) {
	s.AppSQL(t, s.Leader(t), harness.FindSQL(t, "major-upgrade.md", "SELECT subconninfo"))
	s.CheckIntegrity(t, s.Databases()...)
}

func checkSubscriberRollback(t *testing.T, s upgradelab.Subscriber) {
	s.AppSQL(t, s.Leader(t), "CREATE ROLE newcomer")
	s.SetVersion(t, s.From)
	const missingRows = "which their publishers do not send again: feed in app"
	harness.Run(t, "major-upgrade-undo.yml", "-i", s.Inventory(), "--check", "--output", "json").Want(t,
		harness.ExitWouldChange).
		WantOutput(t, missingRows).WantOutput(t, "the role newcomer is new").WantOutput(t, "shop.carts in app")
	harness.Run(t, s.Args("major-upgrade-undo.yml", "--output", "json")...).Want(t, 0).WantOutput(t, missingRows)
	s.AwaitMembers(t, 2*time.Minute)
	resyncSubscription(t, s)
}

// repairSubscription follows the repair steps in CHANGELOG.md. Release 0.3.0 let the apply worker run during an
// upgrade, and lost the subscription's list of tables.
func repairSubscription(t *testing.T, s upgradelab.Subscriber) {
	s.SetVersion(t, s.To)
	harness.BuildRelease(t, "b5a4fe98").Run(t, s.Cluster, "major-upgrade.yml", "-e", "consent="+s.ClusterName, "-e",
		"finish=true")
	s.AwaitMembers(t, 2*time.Minute)
	leader := s.Leader(t)
	if got := s.AppSQL(t, leader, harness.FindSQL(t, "../CHANGELOG.md", "SELECT subname")); got != "feed|f|0" {
		t.Errorf("the check shows %q", got)
	}
	for _, h := range s.Databases() {
		_, err := h.Exec(t.Context(), "runuser", "-u", "postgres", "--",
			"/usr/lib/postgresql/"+s.To+"/bin/pg_amcheck", "--heapallindexed", "app")
		t.Logf("pg_amcheck on %s before the repair: %v", h.Name, err) // the damage depends on the rows' timing
	}
	s.AppSQL(t, leader, "VACUUM FULL live.feed")
	s.AwaitMembers(t, time.Minute)
	fixturelab.RunAmcheck(t, s.Databases()...)
	resyncSubscription(t, s)
}
