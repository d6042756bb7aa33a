package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// fastLoopCluster is a cluster whose members read the settings every second.
func fastLoopCluster(sections map[string]string) roletest.Cluster {
	all := map[string]string{"patroni": "loop_wait: 1\nretry_timeout: 3\nsynchronous_mode: \"off\""}
	for role, text := range sections {
		all[role] = strings.TrimPrefix(all[role]+"\n"+text, "\n")
	}
	return threeMembers(all)
}

// Drift outside pgrun's files is detected in the running configuration, and reverted.
func TestDriftInRunningConfiguration(t *testing.T) {
	const data = "/var/lib/postgresql/17/orders/"
	for _, c := range []struct {
		name string
		do   func(*machine)
		step string // the step that changes, with its reason
		warn string
		gone func(*machine) bool
	}{
		{
			"ALTER SYSTEM of what the inventory has", func(m *machine) { m.server.system["wal_compression"] = "off" },
			"changed: settings that bypass Patroni (reverted: wal_compression = off in postgresql.auto.conf)", "",
			func(m *machine) bool { return len(m.server.system) == 0 },
		},
		{
			"ALTER SYSTEM of what it has not", func(m *machine) { m.server.system["enable_seqscan"] = "off" }, "",
			"PostgreSQL has enable_seqscan = off in postgresql.auto.conf, which the inventory does not describe",
			func(m *machine) bool { return m.server.system["enable_seqscan"] == "off" },
		},
		{
			"postgresql.conf by hand", func(m *machine) { m.server.edited = "enable_seqscan = off" }, "",
			"PostgreSQL has enable_seqscan = off in postgresql.conf, which the inventory does not describe", nil,
		},
		{
			"postgresql.conf by hand, of what the inventory has", func(m *machine) { m.server.edited = "max_wal_size = 1GB" },
			"changed: running configuration matches the inventory (max_wal_size is 1GB, and should be 4096MB)", "",
			func(m *machine) bool { return m.server.edited == "" },
		},
		{"the same value in other words", func(m *machine) { m.server.edited = "max_wal_size = 4GB" }, "", "", nil},
		{
			"pg_hba.conf by hand", func(m *machine) {
				m.Put(data+"pg_hba.conf", m.Content(data+"pg_hba.conf")+"host all all 0.0.0.0/0 trust\n")
			},
			"changed: running configuration matches the inventory (pg_hba.conf differs from the inventory)", "",
			func(m *machine) bool { return !strings.Contains(m.Content(data+"pg_hba.conf"), "trust") },
		},
		{
			"pg_hba.conf that was loaded and put back", func(m *machine) {
				m.server.newer = map[string]string{data + "pg_hba.conf": "1763752000.260000"}
			},
			"changed: running configuration matches the inventory (pg_hba.conf was changed after PostgreSQL last loaded it)", "",
			func(m *machine) bool { return len(m.server.newer) == 0 },
		},
		{
			"a tag that Patroni still has", func(m *machine) { m.server.config.Tags = map[string]any{"nofailover": true} },
			"changed: running configuration matches the inventory (the tag nofailover is on in Patroni, and should be off)", "",
			func(m *machine) bool { return m.server.config.Tags == nil },
		},
		{
			"edit-config of what the inventory has not", func(m *machine) {
				m.settings["slots"] = map[string]any{"x": map[string]any{"type": "physical"}}
			}, "", "the settings in etcd have slots.x, which the inventory does not describe. Add it to patroni.slots", nil,
		},
		{
			"edit-config of a setting of the server", func(m *machine) {
				m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)["autovacuum"] = "off"
			}, "", "the settings in etcd have postgresql.parameters.autovacuum, which the inventory does not describe. Add " +
				"it to postgres.parameters", nil,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, cluster := newMachine(t, "db1"), fastLoopCluster(nil)
				apply(t, cluster, "db1", m, false)
				c.do(m)
				checked, err := cluster.Apply(t, "db1", "patroni", m, true)
				if err != nil || !strings.Contains(checked.String(), c.step) {
					t.Errorf("--check does not say it: %v\n%s", err, checked)
				}
				steps, err := cluster.Apply(t, "db1", "patroni", m, false)
				if err != nil || !strings.Contains(steps.String(), c.step) || c.step == "" && len(steps.Changed()) > 0 {
					t.Errorf("want %q: %v\n%s", c.step, err, steps)
				}
				if warned := strings.Join(steps.Warnings(), "\n"); !strings.Contains(warned, c.warn) || c.warn == "" && warned != "" {
					t.Errorf("want the warning %q, got %q", c.warn, warned)
				}
				if c.gone != nil && !c.gone(m) {
					t.Error("it is not as it should be")
				}
				if steps, err = cluster.Apply(t, "db1", "patroni", m, false); err != nil || len(steps.Changed()) > 0 {
					t.Errorf("a second run changes something: %v\n%s", err, steps)
				}
			})
		})
	}
}

func TestUnmanagedSettingsAreRemovedOrIgnored(t *testing.T) {
	synctest.Test(t, unmanagedSettingsAreRemovedOrIgnored)
}

func unmanagedSettingsAreRemovedOrIgnored(t *testing.T) {
	for _, mode := range []string{"remove", "ignore"} {
		m, c := newMachine(t, "db1"), fastLoopCluster(map[string]string{"patroni": "unmanaged: " + mode})
		apply(t, c, "db1", m, false)
		m.server.system["enable_seqscan"] = "off"
		m.settings["maximum_lag_on_syncnode"] = 5
		m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)["autovacuum"] = "off"
		m.settings["slots"], m.settings["pause"] = map[string]any{"x": 1}, true
		steps, err := c.Apply(t, "db1", "patroni", m, false)
		if err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		parameters := m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)
		left := strings.TrimSpace(fmt.Sprintln(m.server.system["enable_seqscan"], m.settings["maximum_lag_on_syncnode"], parameters["autovacuum"]))
		want, warnings := "<nil> <nil>", 1 // slots are never removed
		if mode == "ignore" {
			want, warnings = "off 5 off", 0
		}
		if left != want || m.settings["slots"] == nil || m.settings["pause"] == nil {
			t.Errorf("%s: %s is left, want %s", mode, left, want)
		}
		if list := steps.Warnings(); len(list) != warnings {
			t.Errorf("%s: %q", mode, list)
		}
	}
}

// Anyone who can reach etcd can write any number of keys, and a host that sends endless warnings is disconnected as
// hostile.
func TestWarningsOfManyUnmanagedSettingsAreFew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "db1")
		apply(t, fastLoopCluster(nil), "db1", m, false)
		for i := range 2000 {
			m.settings[fmt.Sprintf("invented%d", i)], m.server.system[fmt.Sprintf("my.setting%d", i)] = 1, "x"
		}
		steps, err := fastLoopCluster(nil).Apply(t, "db1", "patroni", m, false)
		list := steps.Warnings()
		if err != nil || len(list) != 42 || !strings.Contains(list[20], "1980 more") || !strings.Contains(list[len(list)-1], "1980 more") {
			t.Errorf("%v, %d warnings: %.1000q", err, len(list), list)
		}
	})
}

// Patroni writes its own postgresql.conf: pgrun makes it do so, and never edits
// the file.
func TestALineWrittenByHandIsTakenOutByPatroni(t *testing.T) {
	synctest.Test(t, aLineWrittenByHandIsTakenOutByPatroni)
}

func aLineWrittenByHandIsTakenOutByPatroni(t *testing.T) {
	m, c := newMachine(t, "db1"), fastLoopCluster(map[string]string{"patroni": "unmanaged: remove"})
	apply(t, c, "db2", m, false)
	before := m.Content("/etc/patroni/config.yml")
	m.server.edited = "enable_seqscan = off"
	m.ClearLog()
	text := apply(t, c, "db2", m, false)
	if m.server.edited != "" || !strings.Contains(text, "changed: settings that bypass Patroni (reverted: "+
		"enable_seqscan = off in postgresql.conf)") {
		t.Errorf("it is still there:\n%s", text)
	}
	if log := m.Log(); strings.Contains(log, "postgresql.conf") || m.Content("/etc/patroni/config.yml") != before {
		t.Errorf("the file was edited, or the mark stays:\n%s", log)
	}
	if steps, err := c.Apply(t, "db2", "patroni", m, false); err != nil || len(steps.Changed()) > 0 || len(steps.Warnings()) > 0 {
		t.Errorf("a second run: %v\n%s", err, steps)
	}
}

// Until the next HA loop, postgresql.conf still has a setting that was just removed. It must not count as a manual
// edit.
func TestWhatWasJustRemovedIsNotUnmanaged(t *testing.T) {
	synctest.Test(t, whatWasJustRemovedIsNotUnmanaged)
}

func whatWasJustRemovedIsNotUnmanaged(t *testing.T) {
	for _, mode := range []string{"report", "remove"} {
		for _, what := range []string{"of all", "of the member"} {
			m, c := newMachine(t, "db1"), fastLoopCluster(map[string]string{"patroni": "unmanaged: " + mode})
			apply(t, c, "db2", m, false)
			parameters := m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)
			if what == "of all" {
				parameters["seq_page_cost"] = "2"
				m.server.runLoop()
				delete(parameters, "seq_page_cost") // by the leader
				m.server.slow = 3
			} else {
				c = fastLoopCluster(map[string]string{"patroni": "unmanaged: " + mode,
					"postgres": "parameters: {max_wal_size: null}"})
				m.server.lag = 3
			}
			m.ClearLog()
			steps, err := c.Apply(t, "db2", "patroni", m, false)
			if list := steps.Warnings(); err != nil || len(list) > 0 || strings.Contains(steps.String(), "reverted") {
				t.Errorf("%s, %s: %v, warns %q\n%s", mode, what, err, list, steps)
			}
			if _, left := m.server.postgresqlConf()["seq_page_cost"]; left || m.server.slow > 0 || m.server.lag > 0 {
				t.Errorf("%s, %s: was not waited for", mode, what)
			}
		}
	}
}

// A setting removed from the inventory is removed from the cluster. Settings made by others stay.
func TestRemovedSettingIsReverted(t *testing.T) {
	synctest.Test(t, removedSettingIsReverted)
}

func removedSettingIsReverted(t *testing.T) {
	m := newMachine(t, "db1")
	with := fastLoopCluster(map[string]string{"postgres": "parameters: {work_mem: 64MB, pgaudit.log: ddl}"})
	apply(t, with, "db1", m, false)
	parameters := func() map[string]any {
		return m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)
	}
	parameters()["autovacuum"] = "off"
	text := apply(t, fastLoopCluster(nil), "db1", m, false)
	if parameters()["work_mem"] != nil || parameters()["pgaudit.log"] != nil || parameters()["autovacuum"] != "off" {
		t.Errorf("settings are %v\n%s", parameters(), text)
	}
	if again := apply(t, fastLoopCluster(nil), "db1", m, false); strings.Contains("\n"+again, "\nchanged: ") {
		t.Errorf("a second run changes something:\n%s", again)
	}
}

// A command, a connection or a setting of an extension may contain a key: neither
// the running value nor the wanted one is shown.
func TestDriftShowsNoSecrets(t *testing.T) { synctest.Test(t, driftShowsNoSecrets) }

func driftShowsNoSecrets(t *testing.T) {
	m := newMachine(t, "db1")
	in := fastLoopCluster(
		map[string]string{
			"postgres": `parameters: {archive_command: "KEY=s3cret aws", some.password: s3cret, search_path: app}`,
		})
	apply(t, in, "db1", m, false)
	m.server.edited = "archive_command = KEY=s3cret2 aws\nsome.password = s3cret2\nsearch_path = evil"
	steps, err := in.Apply(t, "db1", "patroni", m, false)
	if err != nil || strings.Contains(steps.String(), "s3cret") {
		t.Errorf("%v\n%s", err, steps)
	}
	for _, want := range []string{"archive_command differs from the inventory", "some.password differs from",
		"search_path is evil, and should be app"} {
		if !strings.Contains(steps.String(), want) {
			t.Errorf("it does not say %q:\n%s", want, steps)
		}
	}
}

// A cluster built by an earlier pgrun has no record. A setting that was cluster-wide then, and is now derived from each
// host's disk, is removed if it still has the old value.
func TestLegacyParametersAreRemoved(t *testing.T) {
	synctest.Test(t, legacyParametersAreRemoved)
}

func legacyParametersAreRemoved(t *testing.T) {
	for _, record := range []bool{false, true} {
		m := newMachine(t, "db1")
		apply(t, fastLoopCluster(nil), "db1", m, false)
		parameters := m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)
		mergeInto(parameters, map[string]any{"max_wal_size": "4GB", "min_wal_size": "1GB", "max_slot_wal_keep_size": "16GB"})
		m.server.runLoop()
		if !record {
			delete(m.settings, "pgrun")
			delete(parameters, "temp_file_limit") // no cluster of that age has it
		}
		var warnings []string
		for range 2 {
			steps, err := fastLoopCluster(nil).Apply(t, "db1", "patroni", m, false)
			if err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			warnings = steps.Warnings()
		}
		want := map[string]any{"max_wal_size": nil, "min_wal_size": "1GB", "max_slot_wal_keep_size": nil}
		if record {
			want["max_wal_size"], want["max_slot_wal_keep_size"] = "4GB", "16GB"
		}
		kept := 0
		for name, value := range want {
			if value != nil {
				kept++
			}
			if parameters[name] != value {
				t.Errorf("with a record (%t): %s is %v, want %v", record, name, parameters[name], value)
			}
		}
		if len(warnings) != kept {
			t.Errorf("with a record (%t): warns %q", record, warnings)
		}
	}
}

// Patroni skips a value that it cannot parse, with only a log message.
func TestASettingThatPatroniDropsIsAFailure(t *testing.T) {
	synctest.Test(t, aSettingThatPatroniDropsIsAFailure)
}

func aSettingThatPatroniDropsIsAFailure(t *testing.T) {
	m := newMachine(t, "db1")
	apply(t, fastLoopCluster(nil), "db1", m, false)
	m.Say("INFO: no action\nWARNING: Removing integer parameter=maintenance_work_mem from the config due to the invalid value=1PB\n", "journalctl")
	m.server.drops = "maintenance_work_mem"
	changed := fastLoopCluster(map[string]string{"postgres": "parameters: {maintenance_work_mem: 1PB}"})
	_, err := changed.Apply(t, "db1", "patroni", m, false)
	if err == nil || !strings.Contains(err.Error(), "maintenance_work_mem is its default, and should be 1PB") || !strings.Contains(err.Error(), "Removing integer parameter") {
		t.Errorf("not a failure with the last words: %v", err)
	}
}

// A check may take at most a minute, so the wait for a longer HA loop is a separate step.
func TestALongLoopIsWaitedFor(t *testing.T) { synctest.Test(t, aLongLoopIsWaitedFor) }

func aLongLoopIsWaitedFor(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(map[string]string{"patroni": "loop_wait: 100\nttl: " +
		"300\nsynchronous_mode: \"off\""})
	apply(t, c, "db2", m, false)
	m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)["seq_page_cost"] = "2" // by the leader
	m.server.slow = -1
	// A query runs the loop, because a timer would change the server while the run reads it.
	nextLoop := time.Now().Add(90 * time.Second)
	m.Answer(func(query modules.Command) (string, error) {
		if time.Now().After(nextLoop) {
			m.server.slow = 0
			m.server.runLoop()
		}
		return m.psql(query)
	}, "/usr/lib/postgresql/17/bin/psql")
	steps, err := c.Apply(t, "db2", "patroni", m, false)
	if err != nil || len(steps.Changed()) > 0 {
		t.Errorf("%v\n%s", err, steps)
	}
	if time.Now().Before(nextLoop) {
		t.Error("the run ended before Patroni's loop")
	}
}

// The member's own port or address may need a restart. The run waits until Patroni
// reports that, so that the next play sees it.
func TestARestartThatIsDueIsWaitedFor(t *testing.T) { synctest.Test(t, aRestartThatIsDueIsWaitedFor) }

func aRestartThatIsDueIsWaitedFor(t *testing.T) {
	m := newMachine(t, "db1")
	apply(t, fastLoopCluster(nil), "db1", m, false)
	asked := 0
	m.Handle("GET", "http://10.0.0.11:8008/patroni", func(modules.Request) (*modules.Response, error) {
		asked++
		return &modules.Response{Status: 200, Body: fmt.Appendf(nil, `{"state":"running","role":"primary","pending_restart":%t}`, asked > 3)}, nil
	})
	m.server.waits = "cluster_name"
	steps, err := fastLoopCluster(nil).Apply(t, "db1", "patroni", m, false)
	if err != nil || asked < 4 || len(steps.Changed()) > 0 {
		t.Errorf("asked %d times: %v\n%s", asked, err, steps)
	}
}

// Patroni writes its files and then has them loaded, usually in the same second.
// That is no drift, whether the file changed before the load or after it.
func TestFilesThatPatroniWritesAreLoaded(t *testing.T) { synctest.Test(t, filesThatPatroniWrites) }

func filesThatPatroniWrites(t *testing.T) {
	const hba = "/var/lib/postgresql/17/orders/pg_hba.conf"
	for at, brief := range map[string]int{"1763752000.240000": 0, "1763752000.260000": 3} {
		m := newMachine(t, "db1")
		apply(t, fastLoopCluster(nil), "db1", m, false)
		m.server.newer, m.server.brief = map[string]string{hba: at}, brief
		m.ClearLog()
		steps, err := fastLoopCluster(nil).Apply(t, "db1", "patroni", m, false)
		if err != nil || len(steps.Changed()) > 0 {
			t.Errorf("changed at %s: %v\n%s", at, err, steps)
		}
	}
}

// A setting made with ALTER SYSTEM but not yet loaded may be meant for later.
func TestAnUnmanagedSettingIsNotLoaded(t *testing.T) { synctest.Test(t, anUnmanagedSettingIsNotLoaded) }

func anUnmanagedSettingIsNotLoaded(t *testing.T) {
	m := newMachine(t, "db1")
	apply(t, fastLoopCluster(nil), "db1", m, false)
	m.server.system["enable_seqscan"] = "off"
	m.server.newer = map[string]string{"/var/lib/postgresql/17/orders/postgresql.auto.conf": "1763752009.000000"}
	steps, err := fastLoopCluster(nil).Apply(t, "db1", "patroni", m, false)
	if err != nil || len(steps.Changed()) > 0 || len(steps.Warnings()) != 1 {
		t.Errorf("%v\n%s\n%q", err, steps, steps.Warnings())
	}
}

// Check mode reports a manually added rule, even if other changes keep it from predicting the running configuration.
func TestCheckReportsAnAddedRuleDespiteOtherDrift(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "/var/lib/postgresql/17/orders/pg_hba.conf"
		m, cluster := newMachine(t, "db1"), fastLoopCluster(nil)
		apply(t, cluster, "db1", m, false)
		m.settings["maximum_lag_on_failover"] = 1
		for _, added := range []string{"", "host all all 0.0.0.0/0 trust\n"} {
			m.Put(path, m.Content(path)+added)
			steps, err := cluster.Apply(t, "db1", "patroni", m, true)
			if told := strings.Contains(steps.String(), "changed: pg_hba.conf (is not what Patroni wrote)"); err != nil || told != (added != "") {
				t.Errorf("added %q: told %t, %v\n%s", added, told, err, steps)
			}
		}
	})
}

// Someone deleted Patroni's configuration directory while Patroni runs.
func TestConfigDirectoryIsRecreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "db1")
		if steps, err := fastLoopCluster(nil).Apply(t, "db1", "patroni", m, false); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		for _, name := range m.Tree("/etc/patroni") {
			if err := m.Remove(t.Context(), name); err != nil {
				t.Fatal(err)
			}
		}
		if err := m.Remove(t.Context(), "/etc/patroni"); err != nil {
			t.Fatal(err)
		}
		for _, check := range []bool{true, false} {
			steps, err := fastLoopCluster(nil).Apply(t, "db1", "patroni", m, check)
			if err != nil || !strings.Contains(steps.String(), "changed: directory /etc/patroni (absent)") {
				t.Errorf("check %t: %v\n%s", check, err, steps)
			}
		}
	})
}

// Patroni restarts a replica by itself to copy a logical slot.
func TestApplyWaitsForRestartByPatroni(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, cluster := newMachine(t, "db1"), fastLoopCluster(nil)
		apply(t, cluster, "db2", m, false)
		back, refused := time.Now().Add(8*time.Second), 0
		m.Answer(func(c modules.Command) (string, error) {
			if strings.Contains(string(c.Stdin), "pg_hba_file_rules") && time.Now().Before(back) {
				refused++
				return "", fake.Exit(2, "psql: error: connection to server failed: No such file or directory")
			}
			return m.psql(c)
		}, "/usr/lib/postgresql/17/bin/psql")
		cluster.Patience = time.Minute
		steps, err := cluster.Apply(t, "db2", "patroni", m, false)
		if err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if refused == 0 || len(steps.Changed()) > 0 {
			t.Errorf("%d connections were refused:\n%s", refused, steps)
		}
	})
}
