package majorupgrade_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
)

// failOnce fails the first program on the host whose command line or script contains all the phrases.
func (w *world) failOnce(host string, phrases ...string) {
	w.beforeProgram(host, func(*machine) error { return fake.Exit(1, "broken") }, phrases...)
}

// beforeProgram calls do once, before the first such program.
func (w *world) beforeProgram(host string, do func(*machine) error, phrases ...string) {
	next, done := w.intercept, false
	w.intercept = func(m *machine, line string) error {
		matches := m.name == host && !done
		for _, phrase := range phrases {
			matches = matches && strings.Contains(line, phrase)
		}
		if matches {
			done = true
			return do(m)
		}
		if next != nil {
			return next(m, line)
		}
		return nil
	}
	w.t.Cleanup(func() {
		if !done {
			w.t.Errorf("%s has run nothing with %q", host, phrases)
		}
	})
}

const realUpgrade = "--new-datadir=" + newData + " "

func TestAnUpgradeLinksOneReplicaAndKeepsTheOther(t *testing.T) {
	w := newWorld(t, 3)
	w.runUpgrade().expectSuccess().expectOutput("passed, and predicts", "upgraded PostgreSQL from 15 to 17",
		"db3 stays stopped")
	w.expectServing(17, "db1")
	if plan := w.readPlan(); plan.Phase != upgradestate.Upgraded || plan.Kept != "db3" || !plan.Analyzed {
		t.Errorf("the procedure state has %+v", plan)
	}
	linked, kept := w.member("db2"), w.member("db3")
	linked.hasSubscription(newData)
	if linked.Content(newData+table) != "rows of db2" || linked.Content(newData+"/postgresql.conf") != "# of db2" {
		t.Errorf("db2 has not linked its own files: %q", linked.Tree(newData))
	}
	if linked.hasFile(oldData+pgControl) || kept.patroni || kept.listenPort(oldData) != "" ||
		!kept.hasFile(oldData+pgControl) {
		t.Error("only db3 may have old data that can start, and it must be stopped")
	}
	for _, statement := range []string{"'ANALYZE %s'", `\set position '1/AB'`} {
		if !strings.Contains(w.member("db1").Log(), statement) {
			t.Errorf("the leader has not run %s", statement)
		}
	}

	before := w.store.Value(journalKey)
	w.runUpgrade().expectSuccess()
	if after := w.store.Value(journalKey); after != before {
		t.Errorf("a second run has changed the procedure state to %s", after)
	}
	w.runUpgrade("finish").expectSuccess()
	w.expectFinished()
}

func (w *world) expectFinished() {
	w.t.Helper()
	w.expectServing(17, "db1")
	if plan := w.readPlan(); plan.Phase != "" {
		w.t.Errorf("the procedure state is still open: %+v", plan)
	}
	for _, m := range w.members {
		m.hasNoLeftovers("/var/lib/postgresql/15")
	}
}

func TestFewerThanThreeMembersHaveNoRollbackReplica(t *testing.T) {
	for size := 1; size <= 2; size++ {
		w := newWorld(t, size)
		w.runUpgrade().expectSuccess()
		w.expectFinished()
		w.runUpgrade().expectSuccess().expectOutput("has PostgreSQL 17 already")
	}
}

func TestAStrictLeaderCommitsSynchronouslyFromItsStart(t *testing.T) {
	w := newWorld(t, 2)
	w.section.Strict = 1
	w.beforeProgram("db1", func(m *machine) error {
		if !strings.Contains(m.Content(newData+"/postgresql.auto.conf"), "synchronous_standby_names = '*'") {
			t.Error("the server starts without waiting for a standby")
		}
		m.Put(newData+"/postgresql.conf", "\nsynchronous_standby_names = db2")
		return nil
	}, "POST restart")
	w.runUpgrade().expectSuccess()
	if got := w.member("db1").Content(newData + "/postgresql.auto.conf"); got != "" {
		t.Errorf("Patroni's choice is overruled by %q", got)
	}
}

func TestAFailureBeforeTheCommitRollsBack(t *testing.T) {
	for _, x := range [][]string{
		{"db1", "initdb", "--pgdata=" + newData + " "}, {"db1", "tar --create"}, {"db1", "PATCH config"},
		{"db1", "CHECKPOINT"}, {"db2", "tar --create"}, {"db3", "CHECKPOINT"},
		{"db1", "pg_ctl start", oldData}, {"db1", "'skip', subskiplsn"}, {"db1", "'external_id', roname"},
		{"db1", "pg_upgrade", realUpgrade}, {"db1", "pg_controldata", ".upgrade"},
		{"db1", "pg_ctl start", "--pgdata=" + newData + " "}, {"db1", "INSERT INTO"}, {"db1", "origin_create"},
		{"db1", "pg_ctl stop", "--pgdata=" + newData + " "}, {"db1", "upgrade-last-change"},
		{"db1", "upgrade-bundle " + oldData}, {"db1", "pg_controldata " + newData + " "},
		{"db1", "initdb --sync-only", "--pgdata=" + newData + " "}, {"db3", "pg_ctl stop"}, {"db1", "POST restart"},
	} {
		t.Run(strings.Join(x, " "), func(t *testing.T) {
			w := newWorld(t, 3)
			w.failOnce(x[0], x[1:]...)
			w.runUpgrade().expectOutput("rolled back to PostgreSQL 15 with no data loss: "+x[0], "broken")
			w.expectRolledBack()
			w.runUpgrade("finish").expectSuccess()
			w.expectFinished()
		})
	}
}

func TestAFailureAfterTheCommitIsContinued(t *testing.T) {
	for _, x := range [][]string{
		{"db2", "mv --no-target-directory"}, {"db1", "/17/bin/", "-p 5432 ", "json_agg(datname"},
		{"db2", "upgrade-discard 15"},
	} {
		w := newWorld(t, 3)
		w.failOnce(x[0], x[1:]...)
		w.runUpgrade("finish").expectOutput(x[0]+" fails", "broken")
		if plan := w.readPlan(); plan.Phase == "" || plan.Returns() {
			t.Errorf("%q: the procedure state has %+v", x, plan)
		}
		w.expectServing(17, "db1")
		w.runUpgrade("finish").expectSuccess()
		w.expectFinished()
	}
}

func TestTheNextRunCompletesAKilledUpgrade(t *testing.T) {
	actions := newWorld(t, 1).runUpgrade().actions
	for stopAt := 1; stopAt <= actions; stopAt++ {
		t.Run(fmt.Sprint(stopAt), func(t *testing.T) {
			w := newWorld(t, 3)
			w.runPlaybook("major-upgrade.yml", &run{given: map[string]string{"finish": "true"},
				stopAt: stopAt}).expectSuccess()
			w.runUpgrade("finish").expectSuccess()
			w.expectFinished()
			w.member("db2").hasSubscription(newData)
		})
	}
}

func TestATransactionAfterTheShutdownRollsBack(t *testing.T) {
	w := newWorld(t, 3)
	w.beforeProgram("db1", func(m *machine) error { m.commitRow(oldData); return nil }, "pg_upgrade", realUpgrade)
	w.runUpgrade().expectOutput("has written to the old data after the shutdown checkpoint")
	w.expectRolledBack()
	if strings.Contains(w.member("db2").Log(), "upgrade-unbundle") {
		t.Error("db2 has linked its files")
	}
}

func TestNoReplicaLinksAfterAFileHasChanged(t *testing.T) {
	w := newWorld(t, 3)
	w.beforeProgram("db1", func(m *machine) error { m.Put(oldData+table, "vacuumed"); return nil }, "pg_upgrade",
		realUpgrade)
	w.runUpgrade("finish").expectSuccess().expectOutput("db2 will be reinitialized",
		"base/5/16400 has changed since the shutdown checkpoint")
	w.expectFinished()
	for _, m := range w.members {
		if got := m.Content(newData + table); got != "vacuumed" {
			t.Errorf("%s has %q", m.name, got)
		}
	}
}

func TestOldDataThatTheNewVersionWroteToNeverStarts(t *testing.T) {
	w := newWorld(t, 2)
	w.beforeProgram("db1", func(m *machine) error {
		m.Put(oldData+table, "rows of the new version")
		return fake.Exit(1, "broken")
	}, "INSERT INTO")
	w.runUpgrade().expectOutput("PostgreSQL 17 has written to " + oldData + table)
	w.expectServing(15, "db2")
	leader := w.member("db1")
	if leader.hasFile(oldData+pgControl) || !leader.hasFile(newData+pgControl) {
		t.Errorf("db1 has %q", leader.Tree("/var/lib/postgresql"))
	}
	leader.removeAll(oldData) // as the error advises
	leader.removeAll(newData)
	w.rollBack().expectSuccess()
	if got := leader.Content(oldData + table); got != "rows of db2" || w.readPlan().Phase != "" {
		t.Errorf("db1 has %q, and the procedure state %+v", got, w.readPlan())
	}
}

func TestAnUnannouncedDifferenceRollsBack(t *testing.T) {
	for want, edit := range map[string]func(*census.Census){
		"the role auditor differs in its memberships": func(c *census.Census) {
			c.Roles[0].MemberOf = []string{"readers (INHERIT)"}
		},
		"unlogged table carts in app": func(c *census.Census) { c.Databases[0].Unlogged[0].HasData = false },
	} {
		w := newWorld(t, 2)
		w.afterUpgrade = func(m *machine, data string) {
			if data == newData {
				m.editCatalog(data, edit)
			}
		}
		w.runUpgrade().expectOutput("the result differs from the plan", want)
		w.expectRolledBack()
	}
}

func TestWhatClientsChangeAfterTheRehearsalCounts(t *testing.T) {
	for want, edit := range map[string]func(*census.Census){
		"upgraded PostgreSQL":              func(c *census.Census) { c.Roles = nil },
		"the logical slot late is missing": func(c *census.Census) { c.Slots = []census.Slot{{Name: "late"}} },
		"has not finished its initial copy": func(c *census.Census) {
			c.Databases[0].Subscriptions[0].Syncing = []string{"t"}
		},
	} {
		w := newWorld(t, 2)
		w.beforeProgram("db1", func(m *machine) error { m.editCatalog(oldData, edit); return nil }, "CHECKPOINT")
		w.runUpgrade().expectOutput(want)
		if want != "upgraded PostgreSQL" {
			w.expectRolledBack()
		}
	}
}

func TestAChangedSettingIsReported(t *testing.T) {
	w := newWorld(t, 1)
	w.afterUpgrade = func(m *machine, data string) {
		m.editCatalog(data, func(c *census.Census) { c.Settings["TimeZone"] = "CET" })
	}
	w.runUpgrade().expectSuccess().expectOutput("warns: the setting TimeZone differs in its value: before UTC, now CET")
}

func TestWALThatIsNotArchivedRollsBack(t *testing.T) {
	w := newWorld(t, 2)
	w.beforeProgram("db1", func(m *machine) error {
		m.Put(oldData+"/pg_wal/archive_status/000000010000000000000009.ready", "")
		return nil
	}, "CHECKPOINT")
	w.runUpgrade().expectOutput("000000010000000000000009 is not archived")
	w.expectRolledBack()
}

// The data of a running server is not deleted, and the old version is not started next to it.
func TestARollbackEndsAtAServerThatDoesNotStop(t *testing.T) {
	w := newWorld(t, 1)
	for range 2 {
		w.failOnce("db1", "pg_ctl stop", "--pgdata="+newData+" ")
	}
	w.runUpgrade().expectOutput("db1 fails at major-return")
	m := w.member("db1")
	if !m.hasFile(newData+pgControl) || m.hasFile(oldData+pgControl) || w.readPlan().Phase != upgradestate.Returning {
		t.Errorf("db1 has %q, and the procedure state %+v", m.Tree("/var/lib/postgresql"), w.readPlan())
	}
	w.rollBack().expectSuccess()
	w.expectRolledBack()
}
