package majorupgrade_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/runner"
)

func TestARehearsalChangesNoData(t *testing.T) {
	w := newWorld(t, 3)
	w.runUpgrade("rehearse").expectSuccess().expectOutput("passed, and predicts")
	w.expectRolledBack()
}

func TestThePredictionIncludesASlowRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		w.runUpgrade("rehearse").expectSuccess().expectOutput("a write outage of 2s")
		w.relayDelay = 20 * time.Second // for each of two parts, to the one replica that is not kept
		w.runUpgrade("rehearse").expectSuccess().expectOutput("a write outage of 42s")
	})
}

func TestTheRehearsalReportsAllProblemsInOneRound(t *testing.T) {
	w := newWorld(t, 3)
	w.setVersion(17, "parameters: {shared_preload_libraries: [absent, gone], removed: 1}")
	w.section.Strict = 2
	w.source = `, "transaction": 90, "unarchived": 120`
	w.schema = `{"columns": ["hooks.callback"], "nullable": ["child.n"]}`
	w.member("db1").editCatalog(oldData, func(c *census.Census) {
		c.Databases[0].Subscriptions[0].Syncing = []string{"big"}
		c.Databases[0].Extensions = []census.Extension{{Name: "adminpack"}}
		c.Databases = append(c.Databases, census.Database{Name: "closed"}, census.Database{Name: "half", ConnectionLimit: -2})
		c.Slots = []census.Slot{{Name: "cdc", Plugin: "wal2json"}}
		c.Prepared = census.PreparedList{{GID: "pay", Database: "app"}}
	})
	w.member("db2").Install(fake.Package{Name: "patroni", Version: "3.0.2-1"})
	w.member("db3").Delete("/usr/share/postgresql/17/tsearch_data/shop.stop")
	w.beforeProgram("db1", func(*machine) error {
		return fake.Exit(1, `LOG:  unrecognized configuration parameter "removed"`)
	}, "postgres -C", "removed = ")
	w.beforeProgram("db2", func(*machine) error { return fake.Exit(1, "LOG:  promote_trigger_file") },
		"postgresql.base.conf")
	w.failOnce("db1", "psql", "schema.sql")
	r := w.runUpgrade().expectOutput("initial copy of big", "closed allows no connections", "half is invalid",
		"'pay' in app",
		"hooks.callback", "SET NOT NULL for child.n", "extension adminpack", "slot cdc would lose", "wal2json.so",
		"open for 90 s", "to be archived for 120 s", "commits wait for 2 synchronous replicas",
		"no absent.so or gone.so", `parameter "removed"`, "rejects: promote_trigger_file", "patroni is at version 3.0.2",
		"tsearch_data/shop.stop", "the schema cannot be restored")
	if len(r.failed) != 3 {
		t.Errorf("only %q are refused", r.failed)
	}
	w.expectRolledBack()
}

func TestAFileThatOneReplicaLacksKeepsTheUpgradeFromBeginning(t *testing.T) {
	w := newWorld(t, 3)
	w.member("db3").Delete("/usr/share/postgresql/17/tsearch_data/shop.stop")
	w.runUpgrade().expectOutput("db3 fails at major-rehearse", "tsearch_data/shop.stop", "the upgrade has not begun")
	w.expectRolledBack()
}

func TestTheRehearsalFindsWhatTheCensusWouldStopAt(t *testing.T) {
	w := newWorld(t, 2)
	w.afterUpgrade = func(m *machine, data string) {
		m.editCatalog(data, func(c *census.Census) { c.Roles[0].MemberOf = nil })
	}
	w.runUpgrade().expectOutput("db1 fails at major-rehearse", "the role auditor differs in its memberships")
	w.expectRolledBack()
}

func TestScratchDataOutlivesItsServer(t *testing.T) {
	w := newWorld(t, 1)
	for range 3 {
		w.failOnce("db1", "pg_ctl stop", "/copy")
	}
	w.runUpgrade("rehearse").expectOutput("broken")
	if !w.member("db1").hasFile(newData + ".upgrade/copy" + pgControl) {
		t.Error("the data of a running server was deleted")
	}
	w.runUpgrade("rehearse").expectSuccess()
	w.expectRolledBack()
}

func TestTheBootstrapSuperuserMayHaveAnyName(t *testing.T) {
	w := newWorld(t, 2)
	w.source = `, "bootstrap": {"name": "shop", "usable": false}`
	w.runUpgrade().expectOutput(`ALTER ROLE "shop" LOGIN`)
	w.source = `, "bootstrap": {"name": "shop", "usable": true}`
	w.beforeProgram("db1", func(*machine) error { return nil }, "pg_upgrade", realUpgrade, "--username=shop")
	w.runUpgrade().expectSuccess()
	w.expectFinished()
}

func TestALibraryThatTheInventoryDropsIsNotPreloaded(t *testing.T) {
	w := newWorld(t, 1)
	w.source = `, "settings": {"shared_preload_libraries": "pg_stat_statements, old_only"}`
	w.beforeProgram("db1", func(m *machine) error {
		got := m.Content(newData + "/postgresql.auto.conf")
		if got != "shared_preload_libraries = '\"pg_stat_statements\"'\n" {
			t.Errorf("the new server would start with %q", got)
		}
		return nil
	}, "pg_upgrade", realUpgrade)
	w.runUpgrade().expectSuccess()
}

func TestThePlanNamesWhatChanges(t *testing.T) {
	w := newWorld(t, 3)
	w.section.LoseSlots = []string{"cdc"}
	w.member("db1").editCatalog(oldData, func(c *census.Census) {
		c.Slots = []census.Slot{{Name: "cdc", Plugin: "pg_stat_statements"}}
		c.Roles[0].Attributes = []string{"CREATEROLE"}
	})
	w.runPlaybook("major-upgrade.yml", &run{check: true}).expectSuccess().expectOutput(
		"db3: stays stopped on PostgreSQL 15",
		"slots lose their position", "keep their tables, position and state: feed in app",
		"managed roles with that option to auditor")
	for _, m := range w.members {
		if strings.TrimSpace(m.Log()) != "" {
			t.Errorf("%s was changed:\n%s", m.name, m.Log())
		}
	}
	w.runUpgrade().expectSuccess().expectOutput("db1 warns: these logical slots lose their position")
}

func TestThePredictionIsHeldAgainstTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const excess = "for about 42s, but --max-outage allows 20s"
		w, limit := newWorld(t, 3), runner.LimitOutage(20*time.Second)
		w.relayDelay = 20 * time.Second
		w.runPlaybook("major-upgrade.yml", &run{limit: limit, given: map[string]string{"rehearse": "true"}}).
			expectSuccess().expectOutput(excess)
		w.runPlaybook("major-upgrade.yml", &run{limit: limit}).expectOutput("db1 fails at major-rehearse", excess)
		w.expectRolledBack()
		w.relayDelay = 0
		w.runPlaybook("major-upgrade.yml", &run{limit: limit}).expectSuccess().expectOutput("upgraded PostgreSQL")
	})
}

func TestADryRunLeavesTheLimitToThePrediction(t *testing.T) {
	for _, c := range []struct {
		limit     time.Duration
		rehearse  string
		isRefused bool
	}{{limit: 5 * time.Second}, {limit: 0, isRefused: true}, {limit: 0, rehearse: "true"}} {
		r := &run{check: true, limit: runner.LimitOutage(c.limit), given: map[string]string{"rehearse": c.rehearse}}
		newWorld(t, 3).runPlaybook("major-upgrade.yml", r).expectSuccess()
		if (r.outage > c.limit) != c.isRefused {
			t.Errorf("%+v: the plan has an outage of %s", c, r.outage)
		}
	}
}
