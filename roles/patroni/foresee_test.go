package patroni_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Check mode assumes that a departing leader has been switched over, if a possible successor is in the run.
func TestCheckPredictsLeaderRemoval(t *testing.T) {
	synctest.Test(t, checkPredictsLeaderRemoval)
}

func checkPredictsLeaderRemoval(t *testing.T) {
	for name, leftOut := range map[string][]string{"in the run": {"db1"}, "left out": {"db1", "db2"}} {
		s, m := newStore(), newMachine(t, "db3")
		s.serve(m)
		m.serve("db3")
		m.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled"})
		m.Put("/etc/patroni/config.yml", "scope: orders\nname: db3\npostgresql: {data_dir: /var/lib/postgresql/17/orders}\n")
		s.put(membersKey+"db3", "", s.grant("30"))
		in := threeMembers(nil)
		in.Given, in.LeftOut = map[string]string{"host": "db3"}, leftOut
		target, steps := in.Target(t, "db3", "patroni", m, true)
		err := in.Action(t, "db3", "patroni", "leave").Do(t.Context(), target)
		refused := len(leftOut) == 2
		if runner.IsRefused(err) != refused || strings.Contains(steps.String(), "service patroni.service") == refused {
			t.Errorf("%s: %v\n%s", name, err, steps)
		}
		in.LeftOut = nil
		target, steps = in.Target(t, "db1", "patroni", m, true)
		if err := in.Action(t, "db1", "patroni", "forget").Do(t.Context(), target); err != nil || len(steps.Changed()) > 0 {
			t.Errorf("%s: forget: %v\n%s", name, err, steps)
		}
	}
}

// The leader restarts first if a setting gets lower. Check mode plans the restarts
// of the replicas too, unless the leader is not in the run.
func TestCheckPredictsReplicaRestarts(t *testing.T) {
	synctest.Test(t, checkPredictsReplicaRestarts)
}

func checkPredictsReplicaRestarts(t *testing.T) {
	const waits = `{"state":"running","role":"%","server_version":170011,"timeline":1,"pending_restart":true,"pending_restart_reason":{"max_connections":{}}}`
	m, c := newMachine(t, "db1"), fastLoopCluster(nil)
	apply(t, c, "db2", m, false)
	m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)["max_connections"] = 150
	m.Serve("GET", "http://10.0.0.11:8008/patroni", http.StatusOK, strings.Replace(waits, "%", "primary", 1))
	m.Serve("GET", "http://10.0.0.12:8008/patroni", http.StatusOK, strings.Replace(waits, "%", "replica", 1))
	for _, leftOut := range [][]string{nil, {"db1"}} {
		c.LeftOut = leftOut
		target, steps := c.Target(t, "db2", "patroni", m, true)
		err := c.Action(t, "db2", "patroni", "restart").Do(t.Context(), target)
		if refused := leftOut != nil; runner.IsRefused(err) != refused || (len(steps.Planned()) == 1) == refused {
			t.Errorf("without %v: %v, plans %v\n%s", leftOut, err, steps.Planned(), steps)
		}
	}
}
