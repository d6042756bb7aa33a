package patroni_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

func withSlots(section string) roletest.Cluster {
	return threeMembers(map[string]string{"patroni": section, "postgres": "parameters: {wal_level: logical}"})
}

const hasCDC = `{"logical":true,"databases":["app"],"slots":[{"name":"db2","type":"physical"},
{"name":"cdc","type":"logical","database":"app","plugin":"wal2json"}]}`

func TestPlannedWorkRefusesToLoseALogicalSlot(t *testing.T) {
	for _, x := range []struct {
		name, section, inEtcd string
		refused               bool
	}{
		{"not declared", "", "{}", true},
		{"only in the inventory so far", "slots: {cdc: {database: app, plugin: wal2json}}", "{}", true},
		{"permanent", "", `{"slots":{"cdc":{"database":"app","plugin":"wal2json"}}}`, false},
		{"consent", "lose_slots: [cdc]", "{}", false},
		{"consent for another", "lose_slots: [other]", "{}", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, c := newMachine(t, "db1"), withSlots(x.section)
			apply(t, withSlots(""), "db1", m, false)
			m.slots = hasCDC
			if err := json.Unmarshal([]byte(x.inEtcd), &m.settings); err != nil {
				t.Fatal(err)
			}
			target, _ := c.Target(t, "db1", "patroni", m, false)
			for _, action := range []string{"switchover", "restart"} {
				err := c.Action(t, "db1", "patroni", action).Early(t.Context(), target.Observer)
				if runner.IsRefused(err) != x.refused {
					t.Fatalf("%s, %s: %v", x.name, action, err)
				}
				if x.refused && !strings.Contains(err.Error(), "{slots: {cdc: {database: app, plugin: wal2json}}}") {
					t.Errorf("%s: the advice: %v", x.name, err)
				}
			}
		})
	}
}

func TestSlotsThatPatroniCannotKeepAreNotDeclared(t *testing.T) {
	for _, x := range []struct{ section, live, want string }{
		{"slots: {cdc: {database: app}}", hasCDC, "the existing slot is {database: app, plugin: wal2json}"},
		{"slots: {new: {database: shop}}", hasCDC, "names the database shop, which neither"},
		{"slots: {new: {database: app}}", `{"databases":["app"]}`, "run site.yml again after the restarts"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, "db1")
			m.slots = x.live
			steps, err := withSlots(x.section).Apply(t, "db1", "patroni", m, false)
			said := strings.Join(steps.Warnings(), "\n")
			if err != nil {
				said = err.Error()
			}
			if !strings.Contains(said, x.want) || m.settings["slots"] != nil {
				t.Errorf("%s: %s; etcd has %v", x.section, said, m.settings["slots"])
			}
		})
	}
}

func TestASlotThatWaitsForAPreparedTransaction(t *testing.T) {
	for age, wantsFailure := range map[string]bool{"60": false, "0": true} {
		synctest.Test(t, func(t *testing.T) {
			m, c := newMachine(t, "db1"), withSlots("slots: {cdc: {database: app}}")
			m.slots = `{"logical":true,"databases":["app"],"prepared":[{"gid":"x","database":"app","seconds":` + age + `}]}`
			steps, err := c.Apply(t, "db1", "patroni", m, false)
			said := fmt.Sprint(steps.Warnings(), err)
			if (err != nil) != wantsFailure || !strings.Contains(said, "'x' in app") || m.settings["slots"] == nil {
				t.Errorf("prepared %s s ago: %s; etcd has %v", age, said, m.settings["slots"])
			}
			status, _ := c.Action(t, "db1", "patroni", "status").Show(t.Context(), c.Observer(t, "db1", "patroni", m))
			faults := strings.Join(roletest.Faults(status), "\n")
			if !strings.Contains(faults, "lacks the permanent slot cdc") ||
				strings.Contains(faults, "`ROLLBACK PREPARED 'x'`") == wantsFailure {
				t.Errorf("prepared %s s ago, the faults are %q", age, faults)
			}
		})
	}
}

func TestHostNamesAsPostgreSQLUsesThem(t *testing.T) {
	for name, want := range map[string]string{
		strings.Repeat("a", 63): "",
		strings.Repeat("a", 64): "PostgreSQL truncates a replica's application_name at 63",
		"DB.2":                  "db-2 and DB.2 would share the replication slot db_2",
	} {
		c := threeMembers(nil)
		c.Hosts[1].Name, c.Hosts[2].Name = "db-2", name
		got := strings.Join(c.Validate(t, name, "patroni").Lines(), "\n")
		if !strings.Contains(got, want) || strings.HasPrefix(got, "problem") != (want != "") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestSlotsAreAlikeOnAllMembers(t *testing.T) {
	c := threeMembers(nil)
	c.Hosts[1].Sections = map[string]string{"patroni": "slots: {barman: {}}"}
	got := strings.Join(c.Validate(t, "db2", "patroni").Lines(), "\n")
	if !strings.Contains(got, "slots and synchronous mode differ from those of db1") {
		t.Error(got)
	}
}

func TestANewLogicalSlotRestartsTheReplicas(t *testing.T) {
	for name, x := range map[string]struct {
		live                 string
		completes, noRestart bool
		want                 string
	}{
		"restarts are postponed":          {live: hasCDC, noRestart: true, want: "restarts are postponed"},
		"the run creates it later itself": {live: `{"databases":["app"]}`, completes: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, c := newMachine(t, "db1"), withSlots("slots: {new: {database: app}}")
			m.slots, c.Completes, c.NoRestart = x.live, x.completes, x.noRestart
			steps, err := c.Apply(t, "db1", "patroni", m, false)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			said := strings.Join(steps.Warnings(), "\n")
			if !strings.Contains(said, x.want) || strings.Contains(said, "the slot new") != (x.want != "") {
				t.Errorf("%s: the warnings are %q", name, said)
			}
			if m.settings["slots"] != nil {
				t.Errorf("%s: etcd has %v", name, m.settings["slots"])
			}
		})
	}
}

func TestOtherRunsLeaveTheSlotsOfAnImportAlone(t *testing.T) {
	const inEtcd = `{"slots":{"pgrun_import_app":{"database":"app"}},
"ignore_slots":[{"database":"app","pgrun_import":"pgrun_import_app"},{"type":"logical","pgrun_keep_lost":true}]}`
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(t, "db1"), withSlots("unmanaged: remove")
		apply(t, c, "db1", m, false)
		if err := json.Unmarshal([]byte(inEtcd), &m.settings); err != nil {
			t.Fatal(err)
		}
		steps, err := c.Apply(t, "db1", "patroni", m, false)
		if err != nil || len(steps.Changed()) > 0 || strings.Contains(fmt.Sprint(steps.Warnings()), "slots") {
			t.Errorf("changed %q, warned %q: %v", steps.Changed(), steps.Warnings(), err)
		}
		for database, isRefused := range map[string]bool{"app": false, "crm": true} {
			m.slots = `{"slots":[{"name":"pg_1_sync_2_3","type":"logical","database":"` + database + `"}]}`
			err := c.Action(t, "db1", "patroni", "switchover").Early(t.Context(), c.Observer(t, "db1", "patroni", m))
			if runner.IsRefused(err) != isRefused {
				t.Errorf("a table copy in %s: %v", database, err)
			}
		}
	})
}

func TestPatroniMayNotReplaceALostSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "db1")
		m.slots = `{"slots":[{"name":"wal","type":"physical","active":true}]}`
		apply(t, withSlots(""), "db1", m, false)
		m.settings["ignore_slots"] = []any{map[string]any{"name": "theirs"}}
		const always = "[map[name:theirs] map[pgrun_keep_lost:true type:logical]"
		for _, x := range []struct{ section, want string }{
			{"slots: {wal: {}}", always + " map[name:wal pgrun_keep_lost:true]]"},
			{"", always + " map[name:wal pgrun_keep_lost:true]]"},
			{"slots: {wal: {state: absent}}", always + "]"},
		} {
			apply(t, withSlots(x.section), "db1", m, false)
			if got := fmt.Sprint(m.settings["ignore_slots"]); got != x.want {
				t.Errorf("%q: ignore_slots is %s, want %s", x.section, got, x.want)
			}
		}
	})
}

func TestAGapStaysUntilTheOperatorActs(t *testing.T) {
	const (
		declared, absent = "slots: {cdc: {database: app}}", "slots: {cdc: {state: absent}}"
		slot             = `{"name":"cdc","type":"logical","database":"app","plugin":"pgoutput",`
	)
	for _, x := range []struct {
		section, live string
		stays         bool
	}{
		{declared, slot + `"active":true}`, true},
		{declared + "\nlose_slots: [cdc]", slot + `"active":true}`, false},
		{declared + "\nlose_slots: [cdc]", slot + `"ahead":true}`, true},
		{absent, slot + `"active":true}`, true},
		{absent, "", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, "db1")
			apply(t, withSlots(""), "db1", m, false)
			m.slots = `{"slots":[` + x.live + `]}`
			m.settings["pgrun"] = map[string]any{"slot_gaps": map[string]any{"cdc": "the restore"}}
			apply(t, withSlots(x.section), "db1", m, false)
			if got := fmt.Sprint(m.settings["pgrun"]); strings.Contains(got, "the restore") != x.stays {
				t.Errorf("%s with %s: etcd has %s", x.section, x.live, got)
			}
		})
	}
}

func TestASwitchoverRecordsTheGapOfALostSlot(t *testing.T) {
	for _, isLost := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m, in := newMachine(t, "db1"), withSlots("slots: {cdc: {database: app}}")
			apply(t, withSlots(""), "db1", m, false)
			m.slots = fmt.Sprintf(`{"slots":[{"name":"cdc","type":"logical","lost":%t}]}`, isLost)
			target, _ := in.Target(t, "db1", "patroni", m, false)
			target.Controller = answerWith(newRoutes("lb1", "db2", "db3")) // the record precedes the choice of a successor
			if err := in.Action(t, "db1", "patroni", "switchover").Do(t.Context(), target); !runner.IsRefused(err) {
				t.Fatalf("got %v, want a refusal", err)
			}
			if got := fmt.Sprint(m.settings["pgrun"]); strings.Contains(got, "cdc:the loss of its WAL") != isLost {
				t.Errorf("lost is %t, and etcd has %s", isLost, got)
			}
		})
	}
}
