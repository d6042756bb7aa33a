package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// reportLeader makes every member report db1 as the leader, in this state.
func (m *machine) reportLeader(leader string, paused bool) {
	for i, name := range []string{"db1", "db2", "db3"} {
		role, state, senders := "replica", "running", ""
		if name == "db1" {
			role, state, senders = "primary", leader, sendersOf("db1")
		}
		base := fmt.Sprintf("http://10.0.0.1%d:8008", i+1)
		m.Serve("GET", base+"/patroni", 200, fmt.Sprintf(`{"state":%q,"role":%q,"timeline":1,"pause":%t,"replication":[%s]}`, state, role, paused, senders))
		m.Serve("GET", base+"/cluster", 200, fmt.Sprintf(`{"pause":%t,"members":[{"name":"db1","role":"leader","state":%q,"timeline":1},
{"name":"db2","role":"replica","state":"streaming","timeline":1},{"name":"db3","role":"replica","state":"streaming","timeline":1}]}`, paused, leader))
	}
}

// Data is discarded only on the replica that the operator names, and only while there is a leader to clone.
func TestOnlyAReplicaIsReinitialized(t *testing.T) {
	for _, c := range []struct {
		host, named  string
		leftOut      []string
		paused       bool
		due, refused string // "" means not
	}{
		{host: "db2", named: "db2", due: "requested"},
		{host: "db2", named: "db3"},
		{host: "db2", named: "db3", leftOut: []string{"db3"}, refused: "is not in this run (--limit excludes db3)"},
		{host: "db1", named: "db1", due: "requested", refused: "db1 is the leader, so its data is not deleted: switch " +
			"over first"},
		{host: "db2", named: "db2", paused: true, due: "requested", refused: "Patroni is paused"},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		m.reportLeader("running", c.paused)
		in.Given, in.LeftOut = map[string]string{"host": c.named}, c.leftOut
		o, action := in.Observer(t, c.host, "patroni", m), in.Action(t, c.host, "patroni", "reinit")
		why, err := action.Due(t.Context(), o)
		if err == nil && why != "" {
			err = action.Before(t.Context(), o)
		}
		if why != c.due || runner.IsRefused(err) != (c.refused != "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%+v: due %q, %v", c, why, err)
		}
	}
}

// A replica that is being cloned gets no second request, which would start over.
func TestACopyUnderWayIsNotStartedAgain(t *testing.T) {
	for state, asked := range map[string]bool{"running": true, "creating replica": false} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		m.reportLeader("running", false)
		m.Serve("GET", "http://10.0.0.12:8008/patroni", 200, fmt.Sprintf(`{"state":%q,"role":"replica","postmaster_start_time":"before"}`, state))
		m.Handle("POST", "http://10.0.0.12:8008/reinitialize", func(modules.Request) (*modules.Response, error) {
			m.reportLeader("running", false) // it runs again
			return &modules.Response{Status: 200}, nil
		})
		m.ClearLog()
		in.Given, in.Patience = map[string]string{"host": "db2"}, time.Second
		target, steps := in.Target(t, "db2", "patroni", m, false)
		err := in.Action(t, "db2", "patroni", "reinit").Do(t.Context(), target)
		if strings.Contains(m.Log(), "/reinitialize") != asked || asked && err != nil {
			t.Errorf("%s: %v\n%s\n%s", state, err, steps, m.Log())
		}
	}
}

// If the leader is down, Patroni would fail over as soon as it is resumed.
func TestResumeWaitsForTheLeader(t *testing.T) {
	for state, want := range map[string]string{"running": "",
		"stopped": "Patroni would fail over as soon as it is resumed: the leader db1 is stopped"} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		m.reportLeader(state, true)
		o, action := in.Observer(t, "db2", "patroni", m), in.Action(t, "db2", "patroni", "resume")
		why, err := action.Due(t.Context(), o)
		if err != nil || why != "Patroni is paused" {
			t.Fatalf("due %q, %v", why, err)
		}
		err = action.Before(t.Context(), o)
		if runner.IsRefused(err) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", state, err, want)
		}
		in.Given = map[string]string{"force": "true"}
		if err := action.Before(t.Context(), in.Observer(t, "db2", "patroni", m)); err != nil {
			t.Errorf("%s, forced: %v", state, err)
		}
	}
}

// A member whose Patroni is stopped must not keep the cluster paused.
func TestResumeWithoutAMember(t *testing.T) {
	m, in := newMachine(t, "db1"), threeMembers(nil)
	m.reportLeader("running", true)
	m.Serve("GET", "http://10.0.0.13:8008/cluster", 500, "")
	o, action := in.Observer(t, "db3", "patroni", m), in.Action(t, "db3", "patroni", "resume")
	if why, err := action.Due(t.Context(), o); why != "" || err != nil {
		t.Errorf("due %q, %v; want it left to the others", why, err)
	}
	o.LeftOut = []string{"db1", "db2"}
	if _, err := action.Due(t.Context(), o); err == nil {
		t.Error("no error, though no host of the run can resume")
	}
}

func TestReinitOnStandbyClusterAwaitsNoLogicalSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, in := newMachine(t, "db1"), threeMembers(map[string]string{
			"cluster": "standby_of: postgresql://10.9.0.1", "patroni": "slots: {cdc: {database: app}}",
			"postgres": "parameters: {wal_level: logical}",
		})
		m.reportLeader("running", false)
		m.Serve("GET", "http://10.0.0.11:8008/patroni", 200,
			`{"state":"running","role":"standby_leader","timeline":1,"replication":[`+sendersOf("db1")+`]}`)
		m.Serve("GET", "http://10.0.0.11:8008/config", 200, `{"standby_cluster":{}}`)
		m.Serve("POST", "http://10.0.0.12:8008/reinitialize", 200, "")
		in.Given, in.Patience = map[string]string{"host": "db2"}, 2*time.Minute
		target, steps := in.Target(t, "db2", "patroni", m, false)
		if err := in.Action(t, "db2", "patroni", "reinit").Do(t.Context(), target); err != nil {
			t.Fatalf("%v\n%s", err, steps)
		}
		if strings.Contains(steps.String(), "logical slots") {
			t.Errorf("it has waited for them:\n%s", steps)
		}
	})
}
