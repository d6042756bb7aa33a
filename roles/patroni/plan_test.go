package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

// restartPlan returns what check mode reports about a restart of the host.
func restartPlan(t *testing.T, host string, m *machine, changed roletest.Cluster) (why string, rank int, planned []roletest.Report, steps *roletest.Steps) {
	t.Helper()
	target, steps := changed.Target(t, host, "patroni", m, true)
	if err := changed.Role(t, host, "patroni").Apply(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	action := changed.Action(t, host, "patroni", "restart")
	why, err := action.Due(t.Context(), target.Observer)
	if err != nil || why == "" {
		return why, 0, nil, steps
	}
	if rank, err = action.Rank(t.Context(), target.Observer); err != nil {
		t.Fatal(err)
	}
	if err := action.Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	return why, rank, steps.Planned(), steps
}

// Check mode reports the restarts that typical changes cause.
func TestCheckReportsRestarts(t *testing.T) {
	for _, c := range []struct {
		name, postgres, patroni string
		restart                 string
		rank                    int
		plan                    string
	}{
		{"nothing", "", "", "", 0, ""},
		{"work_mem", "parameters: {work_mem: 64MB}", "", "", 0, ""},
		{"ttl", "", "ttl: 40", "", 0, ""},
		{"hba", "hba: [{type: host, database: all, user: all, address: 10.9.0.0/16, method: scram-sha-256}]", "", "", 0, ""},
		{"max_connections up", "parameters: {max_connections: 300}", "", "max_connections", 2, "PostgreSQL restarted, after a switchover to db2"},
		{"max_connections down", "parameters: {max_connections: 150}", "", "max_connections", -1,
			"PostgreSQL restarted: to apply max_connections"},
		{"shared_buffers", "parameters: {shared_buffers: 1GB}", "", "shared_buffers", 2, "after a switchover to db2"},
		{"port", "port: 5433", "", "port", 2, "after a switchover to db2"},
	} {
		for _, host := range []string{"db1", "db2"} {
			m, before := newMachine(t, "db1"), threeMembers(nil)
			apply(t, before, host, m, false)
			m.Answer(func(command modules.Command) (string, error) {
				script := string(command.Stdin)
				switch {
				case strings.Contains(script, "'postmaster'"):
					var restart []string
					for _, name := range []string{"max_connections", "port", "shared_buffers"} {
						if strings.Contains(script, fmt.Sprintf("%q", name)) {
							restart = append(restart, fmt.Sprintf("%q", name))
						}
					}
					return "[" + strings.Join(restart, ",") + "]", nil
				}
				return m.psql(command)
			}, "/usr/lib/postgresql/17/bin/psql")
			m.ClearLog()
			changed := threeMembers(map[string]string{"postgres": c.postgres, "patroni": c.patroni})
			why, rank, plan, steps := restartPlan(t, host, m, changed)
			if log := m.Log(); log != "" {
				t.Errorf("%s: the check changed:\n%s", c.name, log)
			}
			if !strings.Contains(why, c.restart) || (why == "") != (c.restart == "") {
				t.Errorf("%s on %s: due %q, want %q\n%s", c.name, host, why, c.restart, steps)
				continue
			}
			if c.restart == "" {
				continue
			}
			if host == "db2" && (rank != 1 || len(plan) != 1 || plan[0].Gap != 0 ||
				!strings.Contains(plan[0].Done, "client sessions to be terminated: 12, the oldest transaction open for 640 s")) {
				t.Errorf("%s: a synchronous replica has rank %d and plan %v", c.name, rank, plan)
			}
			if host == "db1" && (rank != c.rank || len(plan) != 1 || plan[0].Gap == 0 || !strings.Contains(plan[0].Done, c.plan) || !strings.Contains(plan[0].Done, "640 s (app, \"batch\", active)")) {
				t.Errorf("%s: the leader has rank %d and plan %v", c.name, rank, plan)
			}
		}
	}
}

// Removing a setting from the inventory restarts the replicas too. Check mode reports that on each of them, based on
// the record in etcd, or because all unmanaged settings are removed.
func TestCheckReportsRestartsForARemovedSetting(t *testing.T) {
	for _, c := range []struct{ name, unmanaged, record string }{
		{"recorded", "report", " max_files_per_process"}, {"made by somebody else", "remove", ""},
	} {
		for _, host := range []string{"db1", "db2"} {
			m, cluster := newMachine(t, "db1"), threeMembers(map[string]string{"patroni": "unmanaged: " + c.unmanaged})
			apply(t, cluster, host, m, false)
			m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)["max_files_per_process"] = 2000
			m.server.runLoop()
			record := m.settings["pgrun"].(map[string]any)
			record["parameters"] = record["parameters"].(string) + c.record
			m.Answer(func(command modules.Command) (string, error) {
				switch script := string(command.Stdin); {
				case strings.Contains(script, "'postmaster'") && strings.Contains(script, `"max_files_per_process"`):
					return `["max_files_per_process"]`, nil
				case strings.Contains(script, "'sessions'"):
					return `{"sessions":0}`, nil
				}
				return m.psql(command)
			}, "/usr/lib/postgresql/17/bin/psql")
			why, _, _, steps := restartPlan(t, host, m, cluster)
			if why != "PostgreSQL needs a restart for max_files_per_process" {
				t.Errorf("%s, on %s: due %q\n%s", c.name, host, why, steps)
			}
			if list := steps.Warnings(); len(list) > 0 {
				t.Errorf("%s, on %s: warns %q", c.name, host, list)
			}
		}
	}
}

// If the leader must restart first and its Patroni needs a restart too, only PostgreSQL restarts now, in place. Patroni
// follows when the replicas are done: until then, none may become the leader with higher settings.
func TestLowerSettingsComeBeforePatronisRestart(t *testing.T) {
	m, before := newMachine(t, "db1"), threeMembers(nil)
	apply(t, before, "db1", m, false)
	m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)["max_connections"] = 100
	m.Put("/etc/systemd/system/patroni.service.d/pgrun.conf", "# another\n")
	m.Handle("POST", "http://10.0.0.11:8008/restart", func(modules.Request) (*modules.Response, error) {
		return &modules.Response{Status: 200}, nil
	})
	m.Answer(func(command modules.Command) (string, error) {
		if script := string(command.Stdin); script == "" || strings.Contains(script, "write probe") || strings.Contains(script, "CHECKPOINT") {
			return "", nil // the probe's writes too
		}
		return m.psql(command)
	}, "/usr/lib/postgresql/17/bin/psql")
	m.ClearLog()
	target, steps := before.Target(t, "db1", "patroni", m, false)
	if err := before.Action(t, "db1", "patroni", "restart").Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	log := m.Log()
	if !strings.Contains(log, "send POST http://10.0.0.11:8008/restart") || strings.Contains(log, "/switchover") || strings.Contains(log, "job restart") || !steps.WantsAgain() {
		t.Errorf("again %v, did:\n%s", steps.WantsAgain(), log)
	}
}

// If no other member may become the leader, the leader restarts in place: a switchover would always be refused.
func TestALeaderWithoutSuccessorsRestartsInPlace(t *testing.T) {
	for _, nofailover := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			m, c := newMachine(t, "db1"), threeMembers(nil)
			apply(t, c, "db1", m, false)
			m.Serve("GET", "http://10.0.0.11:8008/cluster", 200, fmt.Sprintf(`{"members":[{"name":"db1","role":"leader","state":"running","timeline":1},
{"name":"db2","role":"replica","state":"streaming","timeline":1,"lag":0,"tags":{"nofailover":true}},
{"name":"db3","role":"replica","state":"streaming","timeline":1,"lag":0,"tags":{"nofailover":%t}}]}`, nofailover))
			for _, path := range []string{"restart", "switchover"} {
				m.Serve("POST", "http://10.0.0.11:8008/"+path, 200, "")
			}
			m.Answer(func(command modules.Command) (string, error) {
				if script := string(command.Stdin); script == "" || strings.Contains(script, "write probe") || strings.Contains(script, "CHECKPOINT") {
					return "", nil
				}
				return m.psql(command)
			}, "/usr/lib/postgresql/17/bin/psql")
			m.ClearLog()
			c.Given = map[string]string{"force": "true"}
			target, _ := c.Target(t, "db1", "patroni", m, false)
			err := c.Action(t, "db1", "patroni", "restart").Do(t.Context(), target)
			log := m.Log()
			if strings.Contains(log, "/restart") != nofailover || strings.Contains(log, "/switchover") == nofailover || nofailover && err != nil {
				t.Errorf("all are tagged nofailover: %t: %v\n%s", nofailover, err, log)
			}
		})
	}
}

// While the only synchronous replica restarts, Patroni may make another one synchronous, and only that one can take
// over. The plan therefore must not name a single successor.
func TestThePlanDoesNotPromiseWhoIsSynchronousThen(t *testing.T) {
	for _, c := range []struct {
		action, third string // the role of db3
		leftOut       []string
		want          string
	}{
		{"restart", "replica", nil, "after a switchover to db2, or to whichever is synchronous by then:"},
		{"upgrade", "replica", nil, "after a switchover to db2, or to whichever is synchronous by then:"},
		{"restart", "quorum_standby", nil, "after a switchover to db2 or db3:"},
		{"restart", "replica", []string{"db2", "db3"}, "after a switchover to db2:"},
		{"switchover", "replica", nil, "switchover to db2;"},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, "db1", m, false)
		m.Offer(fake.Package{Name: "patroni", Version: "4.1.5-2", Units: []string{"patroni.service"}})
		m.Serve("GET", "http://10.0.0.11:8008/cluster", 200, `{"members":[{"name":"db1","role":"leader","state":"running","timeline":1},
{"name":"db2","role":"sync_standby","state":"streaming","timeline":1},{"name":"db3","role":"`+c.third+`","state":"streaming","timeline":1}]}`)
		in.LeftOut, in.Given = c.leftOut, map[string]string{"force": "true"}
		target, steps := in.Target(t, "db1", "patroni", m, true)
		err := in.Action(t, "db1", "patroni", c.action).Do(t.Context(), target)
		if plan := steps.Planned(); err != nil || len(plan) != 1 || !strings.Contains(plan[0].Done, c.want) {
			t.Errorf("%+v: %v, planned %v\n%s", c, err, plan, steps)
		}
	}
}
