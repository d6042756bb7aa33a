package patroni_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

func TestLimitWithoutTheLeader(t *testing.T) {
	for _, c := range []struct {
		leftOut []string
		want    string
	}{
		{[]string{"db1"}, "the leader db1 is not in this run"},
		{[]string{"db3"}, ""},
		{nil, ""},
	} {
		m := newMachine(t, "db1")
		in := threeMembers(map[string]string{"patroni": "watchdog: off"})
		in.LeftOut = c.leftOut
		target, steps := in.Target(t, "db2", "patroni", m, false)
		if err := in.Role(t, "db2", "patroni").Apply(t.Context(), target); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		got := strings.Join(steps.Warnings(), "\n")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%v: %q, want %q", c.leftOut, got, c.want)
		}
	}
}

func TestLimitNamesWhoNeedsARestartToo(t *testing.T) {
	m := newMachine(t, "db1")
	in := threeMembers(nil)
	apply(t, in, "db2", m, false)
	in.LeftOut = []string{"db3"}
	m.Handle("GET", "http://10.0.0.13:8008/patroni", func(modules.Request) (*modules.Response, error) {
		return &modules.Response{Status: 200, Body: []byte(`{"state":"running","role":"replica","pending_restart":true}`)}, nil
	})
	m.Serve("POST", "http://10.0.0.12:8008/restart", 200, "")
	m.Answer(func(modules.Command) (string, error) { return "{}", nil }, "/usr/lib/postgresql/17/bin/psql")
	target, steps := in.Target(t, "db2", "patroni", m, false)
	if err := in.Action(t, "db2", "patroni", "restart").Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	if got := strings.Join(steps.Warnings(), "\n"); !strings.Contains(got, "PostgreSQL on db3 needs a restart too") {
		t.Error(got)
	}
}

// A leader that needs a restart does not switch over to a replica that needs one too, since that would soon be down
// again. With --limit, the leader's restart is skipped.
func TestNoSwitchoverToAReplicaWithARestartDue(t *testing.T) {
	for _, c := range []struct {
		name, due string // the members that need a restart, besides the leader
		leftOut   []string
		left      bool
	}{
		{"nobody else", "", []string{"db2", "db3"}, false},
		{"one of two", "db2", []string{"db2"}, false},
		{"all", "db2 db3", []string{"db2", "db3"}, true},
	} {
		for _, check := range []bool{true, false} {
			m := newMachine(t, "db1")
			in := threeMembers(nil)
			apply(t, in, "db1", m, false)
			in.LeftOut = c.leftOut
			for i, name := range []string{"db2", "db3"} {
				m.Serve("GET", fmt.Sprintf("http://10.0.0.1%d:8008/patroni", i+2), 200,
					fmt.Sprintf(`{"state":"running","role":"replica","timeline":1,"pending_restart":%t}`, strings.Contains(c.due, name)))
			}
			handedOver := ""
			m.Handle("POST", "http://10.0.0.11:8008/switchover", func(r modules.Request) (*modules.Response, error) {
				handedOver = string(r.Body)
				return &modules.Response{Status: 400, Body: []byte("asked")}, nil // the request is all that the test needs
			})
			m.Answer(func(command modules.Command) (string, error) {
				if script := string(command.Stdin); strings.Contains(script, "write probe") || strings.Contains(script, "CHECKPOINT") {
					return "", nil
				}
				return m.psql(command)
			}, "/usr/lib/postgresql/17/bin/psql")
			m.ClearLog()
			target, steps := in.Target(t, "db1", "patroni", m, check)
			if err := in.Action(t, "db1", "patroni", "restart").Do(t.Context(), target); err != nil && !strings.Contains(err.Error(), "asked") {
				t.Fatalf("%s: %v\n%s", c.name, err, steps)
			}
			warned := strings.Join(steps.Warnings(), "\n")
			if strings.Contains(warned, "db1 is the leader and needs a restart, and so does every replica that could take "+
				"over") != c.left {
				t.Errorf("%s, check %t: warns %q", c.name, check, warned)
			}
			if planned := len(steps.Planned()) > 0; planned != (check && !c.left) || (handedOver != "") != (!check && !c.left) {
				t.Errorf("%s, check %t: handed over %q, planned %v\n%s", c.name, check, handedOver, steps.Planned(), steps)
			}
		}
	}
}

// A run that excludes the leader still warns of a pause: its changes on a replica are at most reloaded.
func TestAReplicaWarnsOfAPauseToo(t *testing.T) {
	m, in := newMachine(t, "db1"), threeMembers(nil)
	apply(t, in, "db2", m, false)
	m.Serve("GET", "http://10.0.0.12:8008/cluster", 200, `{"pause":true,"members":[{"name":"db1","role":"leader","state":"running","timeline":1},
{"name":"db2","role":"quorum_standby","state":"streaming","timeline":1}]}`)
	in.LeftOut = []string{"db1"}
	steps, err := in.Apply(t, "db2", "patroni", m, false)
	if warned := strings.Join(steps.Warnings(), "\n"); err != nil ||
		!strings.Contains(warned, "Patroni is paused, so nothing is restarted") {
		t.Errorf("%v, warns %q", err, warned)
	}
}
