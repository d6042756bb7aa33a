package majorupgrade_test

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
)

const (
	partialFile = newData + "/partial"
	afterLead   = 11 // the number of the action after major-lead
)

// interruptLink makes db2 leave the run with the bundle and incomplete new data.
func (w *world) interruptLink() {
	w.beforeProgram("db2", func(m *machine) error {
		m.Put(partialFile, "")
		w.failOnce("db2", "upgrade-discard 17")
		return fake.Exit(1, "broken")
	}, "upgrade-unbundle")
}

func TestAReplicaThatPausesLateStillLinks(t *testing.T) {
	w := newWorld(t, 2)
	w.cluster.Patience = time.Minute
	replica := w.member("db2")
	replica.busyFor = 10
	w.beforeProgram("db1", func(*machine) error {
		if replica.listenPort(oldData) == "" {
			t.Error("db2 has stopped before the leader, so it misses the last WAL")
		}
		return nil
	}, "pg_ctl stop", "--pgdata="+oldData)
	w.runUpgrade().expectSuccess()
	w.expectFinished()
	if got := replica.Content(newData + table); got != "rows of db2" {
		t.Errorf("db2 has not linked its own files, and has %q", got)
	}
}

func TestAReplicaFinishesAnInterruptedLink(t *testing.T) {
	w := newWorld(t, 2)
	w.interruptLink()
	w.runPlaybook("major-upgrade.yml", &run{stopAt: afterLead}).expectOutput("db2 fails at major-lead")
	if phase := w.readPlan().Phase; phase != upgradestate.Committed {
		t.Fatalf("the run was killed in the phase %s", phase)
	}
	w.runUpgrade().expectSuccess()
	w.expectFinished()
	if m := w.member("db2"); m.Content(newData+table) != "rows of db2" || m.hasFile(partialFile) {
		t.Errorf("db2 has not linked its own files: %q", m.Tree(newData))
	}
}

func TestAReplicaThatMissedTheUpgradeDropsItsPartialData(t *testing.T) {
	for size := 2; size <= 3; size++ {
		w := newWorld(t, size)
		w.interruptLink()
		w.runUpgrade().expectOutput("db2 fails at major-lead")
		w.runUpgrade("finish").expectSuccess().expectOutput("db2 will be reinitialized")
		w.expectFinished()
		if w.member("db2").hasFile(partialFile) {
			t.Errorf("of %d members, db2 still has partial data, so Patroni cannot clone the leader", size)
		}
	}
}

func TestDataClonedAfterAnInterruptedLinkStays(t *testing.T) {
	w := newWorld(t, 3)
	w.interruptLink()
	w.runUpgrade().expectOutput("db2 fails at major-lead")
	leader, clone := w.member("db1"), w.member("db2")
	for _, file := range []string{pgControl, catalogFile, "/postgresql.conf"} {
		clone.Put(newData+file, leader.Content(newData+file))
	}
	clone.Put(newData+table, "cloned rows")
	w.runUpgrade("finish").expectSuccess()
	if got := clone.Content(newData + table); got != "cloned rows" {
		t.Errorf("db2 has %q", got)
	}
}

func TestDataThatAServerHasUsedIsNotLinkedAgain(t *testing.T) {
	w := newWorld(t, 2)
	w.interruptLink()
	w.runPlaybook("major-upgrade.yml", &run{stopAt: afterLead}).expectOutput("db2 fails at major-lead")
	replica := w.member("db2")
	replica.cloneFrom(w.member("db1"), newData)
	replica.Put(newData+"/postgresql.conf", "")
	replica.Put(newData+table, "newer rows")
	w.runUpgrade().expectSuccess()
	if got := replica.Content(newData + table); got != "newer rows" {
		t.Errorf("db2 has %q", got)
	}
}
