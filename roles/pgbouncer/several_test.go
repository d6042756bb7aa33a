package pgbouncer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner/roletest"
)

const (
	psql  = "/usr/lib/postgresql/17/bin/psql"
	timer = "pgrun-release-clients.timer"
)

// All processes are paused. If someone else has paused one, that pause stays, and the other processes are resumed.
func TestClientsWaitAtAllProcesses(t *testing.T) {
	const one = "exec systemctl kill --signal=USR2 pgbouncer.service"
	const both = one + " pgbouncer-process@2.service\n"
	for name, x := range map[string]struct {
		second      error  // the answer of the second process's console
		at, release string // the processes resumed at once, and by the release
	}{
		"all wait":            {release: both},
		"one does not answer": {second: fake.Exit(2, "connection refused"), release: both},
		"another pause":       {second: fake.Exit(1, "ERROR:  already suspended/paused"), at: one + "\n"},
		"another one in 1.26": {second: fake.Exit(1, "ERROR:  already paused"), at: one + "\n"},
	} {
		c, h := inFront(t, password), fake.New()
		h.PutDir("/run/pgbouncer-process-2", modules.Attributes{})
		h.SetUnit(modules.Unit{Name: timer})
		h.Answer(func(modules.Command) (string, error) {
			h.SetUnit(modules.Unit{Name: timer, ActiveState: "active"})
			return "", nil
		}, "systemd-run")
		h.Answer(func(command modules.Command) (string, error) {
			if command.Argv[3] == "/run/pgbouncer-process-2" {
				return "", x.second
			}
			return "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state\n3 writes 1 db1 10.0.0.11 2 0\n", nil
		}, "/usr/bin/pgrun")
		h.Say("", "systemctl")
		h.Serve("GET", "http://10.0.0.11:8008/primary", 200, `{"state":"running","role":"primary"}`)
		act := func(action string) (string, error) {
			h.ClearLog()
			target, _ := c.Target(t, "lb1", "pgbouncer", h, false)
			err := c.Action(t, "lb1", "pgbouncer", action).Do(t.Context(), target)
			return h.Log() + "\n", err
		}
		goes := func(log, who string) bool {
			return strings.Contains(log, who) && (who != "" || !strings.Contains(log, "exec systemctl kill"))
		}
		if log, err := act(platform.ActionHold); (err == nil) != (x.second == nil) ||
			strings.Count(log, "pooler-pause") != 2 || !goes(log, x.at) {
			t.Errorf("%s: %v\n%s", name, err, log)
		}
		if log, err := act(platform.ActionRelease); err != nil || !goes(log, x.release) {
			t.Errorf("%s, release: %v\n%s", name, err, log)
		}
	}
}

// The status counts the clients of all processes, and finds what is wrong with any.
func TestStatusOfSeveralProcesses(t *testing.T) {
	c, h := withProcesses(t, 2, ""), newBalancer()
	runSite(t, c, h, false)
	paused := "no"
	h.Answer(func(command modules.Command) (string, error) {
		if command.Argv[6] == "/run/pgbouncer-process-2" {
			return "database,user,cl_active,cl_waiting\na,app,4,1\nkey,value\npaused," + paused + "\n", nil
		}
		return "database,user,cl_active,cl_waiting\na,app,3,2\npgbouncer,postgres,1,0\n", nil
	}, psql)
	look := func() string {
		s, err := c.Action(t, "lb1", "pgbouncer", "status").Show(t.Context(), c.Observer(t, "lb1", "pgbouncer", h))
		return fmt.Sprint(roletest.Facts(s), append(roletest.Causes(s), roletest.Faults(s)...), err)
	}
	if got := look(); got != "[{clients 10} {waiting 3} {version 1.24.1}] [] <nil>" {
		t.Error(got)
	}
	paused = "yes"
	if got := look(); !strings.Contains(got, "`sudo systemctl kill --signal=USR2 pgbouncer-process@2.service`") {
		t.Error(got)
	}
	h.Delete("/run/pgbouncer-process-2")
	h.SetUnit(modules.Unit{Name: sibling(2), UnitFileState: "static", ActiveState: "failed"})
	if got := look(); !strings.Contains(got, "service pgbouncer-process@2.service is not as configured (it is failed)") {
		t.Error(got)
	}
	if changed, due := runSite(t, c, h, false); changed != 1 || due != "" || countRunning(h) != 2 {
		t.Errorf("%d steps, due because of %q, %d run", changed, due, countRunning(h))
	}
}
