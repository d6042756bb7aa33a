package patroni_test

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// A port on which the members do not listen yet is refused before the configuration is written: the balancers would
// route to a closed port.
func TestAnotherPortIsRefusedWhileTheClusterRuns(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	m.ClearLog()
	moved := threeMembers(map[string]string{"postgres": "port: 5433"})
	running := `{"members":[{"name":"db1","role":"leader","state":"running","timeline":1,"port":5432},
{"name":"db2","role":"replica","state":"streaming","timeline":1,"port":5432}]}`
	for _, where := range []string{"10.0.0.11", "10.0.0.12"} {
		m.Serve("GET", "http://"+where+":8008/cluster", 200, running)
		_, err := moved.Apply(t, "db1", "patroni", m, false)
		if !runner.IsRefused(err) || !strings.Contains(err.Error(), "listens on port 5432, but postgres.port is 5433") {
			t.Errorf("not refused: %v", err)
		}
		// site.yml checks this before it changes anything, even etcd.
		target, _ := moved.Target(t, "db1", "patroni", m, false)
		if err := moved.Action(t, "db1", "patroni", "check").Do(t.Context(), target); !runner.IsRefused(err) || !strings.Contains(err.Error(), "postgres.port is 5433") {
			t.Errorf("the check passes: %v", err)
		}
		// This host's own Patroni is stopped; the others run.
		m.Serve("GET", "http://10.0.0.11:8008/cluster", 503, "down")
	}
	if log := m.Log(); log != "" {
		t.Errorf("something was changed before that:\n%s", log)
	}
}

// A new replica or a balancer must use the same protocol as the members; otherwise the balancer would reach no server.
func TestProtocolMismatchIsDetected(t *testing.T) {
	h := fake.New()
	h.Serve("GET", "https://10.0.0.12:8008/cluster", 200, `{"members":[{"name":"db2","role":"leader"}]}`)
	view, _ := threeMembers(nil).View(t, "db1", "patroni")
	err := rest.RefuseMoved(t.Context(), h, view)
	if !runner.IsRefused(err) || !strings.Contains(err.Error(), "Patroni of db2 listens at "+
		"https://10.0.0.12:8008, which does not match pki.members") {
		t.Error(err)
	}
}

// A wrong address in the inventory is refused on every member before anything is
// changed, since pgrun cannot connect to the host itself.
func TestAnotherAddressIsRefusedWhileTheMemberRuns(t *testing.T) {
	at := func(address, name string) func(*machine) {
		return func(m *machine) {
			m.Serve("GET", "http://"+address+":8008/patroni", 200, `{"state":"running","patroni":{"scope":"orders","name":"`+name+`"}}`)
		}
	}
	for name, x := range map[string]struct {
		running []func(*machine)
		want    string
	}{
		"it runs at the old one": {[]func(*machine){at("10.0.0.99", "db2")},
			"Patroni of db2 runs at 10.0.0.99, but the inventory specifies 10.0.0.12"},
		"it answers at both":      {[]func(*machine){at("10.0.0.99", "db2"), at("10.0.0.12", "db2")}, ""},
		"another has the old one": {[]func(*machine){at("10.0.0.99", "db7")}, ""},
		"it was stopped":          {nil, ""},
	} {
		s, m := newStore(), newMachine(t, "db1")
		s.serve(m)
		s.put(membersKey+"db2", `{"role":"primary","state":"running","api_url":"http://10.0.0.99:8008/patroni"}`, s.grant("30"))
		for _, serve := range x.running {
			serve(m)
		}
		in := threeMembers(nil)
		target, _ := in.Target(t, "db1", "patroni", m, false)
		err := in.Action(t, "db1", "patroni", "check").Do(t.Context(), target)
		if x.want == "" && err != nil || x.want != "" && (!runner.IsRefused(err) || !strings.Contains(err.Error(), x.want)) {
			t.Errorf("%s: %v, want %q", name, err, x.want)
		}
	}
}
