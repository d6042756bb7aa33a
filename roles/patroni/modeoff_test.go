package patroni_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/roletest"
)

// asyncCluster returns a cluster as the first release built it: its inventory does not set synchronous_mode, and the
// mode is off.
func asyncCluster(t *testing.T, host string) (*machine, roletest.Cluster) {
	t.Helper()
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, host, m, false)
	m.settings["synchronous_mode"] = false
	for i := range 3 {
		m.Serve("GET", fmt.Sprintf("http://10.0.0.1%d:8008/cluster", i+1), 200, `{"members":[
			{"name":"db1","role":"leader","state":"running","timeline":1},
			{"name":"db2","role":"replica","state":"streaming","timeline":1,"lag":0},
			{"name":"db3","role":"replica","state":"streaming","timeline":1,"lag":0}]}`)
	}
	return m, c
}

const modeIsOff = "synchronous_mode is off, but the inventory enables it: run `pgrun site.yml`"

// Waiting for a synchronous replica helps only if the mode is on.
func TestStatusWithoutASynchronousStandby(t *testing.T) {
	for mode, want := range map[string]string{"off": modeIsOff, "quorum": "there is no synchronous replica"} {
		m, c := asyncCluster(t, "db1")
		m.settings["synchronous_mode"] = mode
		s, err := c.Action(t, "db1", "patroni", "status").Show(t.Context(), c.Observer(t, "db1", "patroni", m))
		if err != nil {
			t.Fatal(err)
		}
		if len(roletest.Faults(s)) != 1 || !strings.HasPrefix(roletest.Faults(s)[0], want) {
			t.Errorf("%s: %q, want %q", mode, roletest.Faults(s), want)
		}
	}
}

// site.yml turns the mode on before it restarts. restart.yml does not.
func TestCheckModeForeseesASynchronousStandby(t *testing.T) {
	for _, host := range []string{"db1", "db2"} {
		m, c := asyncCluster(t, host)
		target, steps := c.Target(t, host, "patroni", m, true)
		gate := c.Action(t, host, "patroni", "restart").Before
		if err := gate(t.Context(), target.Observer); err == nil || err.Error() != modeIsOff {
			t.Errorf("%s, restart.yml: %v, want %q", host, err, modeIsOff)
		}
		if err := c.Role(t, host, "patroni").Apply(t.Context(), target); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if err := gate(t.Context(), target.Observer); err != nil {
			t.Errorf("%s, site.yml: %v", host, err)
		}
	}
}

// Under Patroni 3 auto meant on. Now that all members run Patroni 4, it means quorum.
func TestAnUpgradeReportsThatSiteIsDue(t *testing.T) {
	const due = "run site.yml next: it would change synchronous_mode in Patroni's dynamic configuration"
	for _, c := range []struct{ host, mode, want string }{
		{"db1", "on", due}, {"db1", "quorum", ""}, {"db2", "on", ""},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		in.Hosts = in.Hosts[:3] // no balancer to write through
		apply(t, in, c.host, m, false)
		m.settings["synchronous_mode"] = c.mode
		m.Answer(func(command modules.Command) (string, error) {
			if strings.Contains(string(command.Stdin), "write probe") {
				return "", nil
			}
			return m.psql(command)
		}, "/usr/lib/postgresql/17/bin/psql")
		target, steps := in.Target(t, c.host, "patroni", m, false)
		if err := in.Action(t, c.host, "patroni", "close").Do(t.Context(), target); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		got := ""
		for _, report := range steps.Reports() {
			got += report.Done
		}
		if got != c.want {
			t.Errorf("%s, %s: %q, want %q", c.host, c.mode, got, c.want)
		}
	}
}

// Unless it is woken, the leader takes several loop_wait to choose a synchronous replica.
func TestTheLeaderIsWokenToChooseAStandby(t *testing.T) {
	m, c := asyncCluster(t, "db2")
	m.Handle("PATCH", "http://10.0.0.11:8008/config", func(r modules.Request) (*modules.Response, error) {
		if r.Password != "rest-secret" || string(r.Body) != `{"pgrun_absent":null}` {
			t.Errorf("sent %s", r.Body)
		}
		m.serve("db1")
		return &modules.Response{Status: 200, Body: []byte("{}")}, nil
	})
	m.ClearLog()
	apply(t, c, "db2", m, false)
	if n := strings.Count(m.Log(), "PATCH"); n != 1 {
		t.Errorf("woken %d times:\n%s", n, m.Log())
	}
}
