package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// newEtcdClient returns db1, whose Patroni is configured with these hosts of etcd. The members are db1, db2 and old.
func newEtcdClient(t *testing.T, hosts string) (*machine, *store) {
	s, m := newStore(), newMachine(t, "db1")
	s.list("db1", "db2", "old")
	for i, member := range s.Members {
		member.ClientURLs = []string{fmt.Sprintf("http://10.0.0.1%d:2379", i+1)}
	}
	s.put(membersKey+"bogus", "{}", "")
	s.serve(m)
	m.Put("/etc/patroni/config.yml", "etcd3: {hosts: ["+hosts+"]}\n")
	m.serve("db1")
	return m, s
}

func TestRemovalIsCheckedFirst(t *testing.T) {
	const both, onlyOld = "'10.0.0.11:2379', '10.0.0.13:2379'", "'10.0.0.13:2379'"
	for _, c := range []struct{ host, etcd, recorded, want string }{
		{"db3", both, "[db1, db2, db3]", ""},
		{"db44", both, "[db1, db2, db3]", "orders has no host db44"},
		{"db4", both, "[db1, db2, db3, db4]", ""},
		{"db44", both, "", ""},
		{"bogus", both, "[db1]", ""},
		{"old", both, "[db1]", ""},
		{"old", onlyOld, "[db1]", "Patroni on db1 would lose etcd together with old"},
	} {
		m, _ := newEtcdClient(t, c.etcd)
		in := threeMembers(nil)
		state := revision.State{Latest: revision.Origin{ID: "1"},
			Values: map[string]revision.Value{"groups.postgres": {Text: c.recorded}}}
		if err := revision.Write(t.Context(), m, "orders", revision.Record{State: state}); err != nil {
			t.Fatal(err)
		}
		in.Given = map[string]string{"host": c.host}
		target, _ := in.Target(t, "db1", "patroni", m, false)
		check := in.Action(t, "db1", "patroni", "check-name")
		why, err := check.Due(t.Context(), target.Observer)
		if err != nil {
			t.Fatal(err)
		}
		if why == "" || why == platform.NamesUnrecorded {
			check = in.Action(t, "db1", "patroni", "check-removal")
		}
		err = check.Do(t.Context(), target)
		isRefused := runner.IsRefused(err) && strings.Contains(err.Error(), c.want)
		if c.want == "" && err != nil || c.want != "" && !isRefused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestPatroniRestartsOnlyIfItMayLackEtcd(t *testing.T) {
	const one, two, old, gone = `"10.0.0.11:2379"`, `"10.0.0.12:2379"`, `"10.0.0.13:2379"`, `"10.0.0.9:2379"`
	for name, c := range map[string]struct {
		action, host, started string
		isFresh, isDue        bool
	}{
		"its start is unknown":            {action: "reread-etcd", host: "old", isDue: true},
		"it has read its configuration":   {action: "reread-etcd", host: "old", isFresh: true},
		"the member has another name":     {action: "reread-etcd", host: "db3", isDue: true},
		"no member leaves":                {action: "reread-etcd", host: "lb1"},
		"it knows a member of any quorum": {action: "reread-etcd", host: "old", started: one + "," + old},
		"it knows only the departing one": {action: "reread-etcd", host: "old", started: old, isDue: true},
		"etcd has grown":                  {action: "replace", started: one},
		"one of three has moved":          {action: "replace", started: one + "," + two + "," + gone},
		"two of three have moved":         {action: "replace", started: one + "," + gone, isDue: true},
		"site.yml does not guess":         {action: "replace"},
	} {
		m, _ := newEtcdClient(t, one+","+two+","+old)
		unit := modules.Unit{Name: "patroni.service", ActiveState: "active", InvocationID: "1"}
		if unit.Started = m.Now().Add(-time.Hour); c.isFresh {
			unit.Started = m.Now().Add(time.Hour)
		}
		m.SetUnit(unit)
		if c.started != "" {
			m.Put("/run/pgrun/patroni-etcd.json", `{"invocation":"1","hosts":[`+c.started+`]}`)
		}
		in := threeMembers(nil)
		in.Given = map[string]string{"host": c.host}
		why, err := in.Action(t, "db1", "patroni", c.action).Due(t.Context(), in.Observer(t, "db1", "patroni", m))
		if err != nil || (why != "") != c.isDue {
			t.Errorf("%s: %q, %v", name, why, err)
		}
	}
}

func TestPatroniIsNotKilledWhileItIsNeeded(t *testing.T) {
	prefix := strings.TrimSuffix(membersKey, "members/")
	for name, c := range map[string]struct{ leader, config, state, want string }{
		"healthy":          {leader: "db2"},
		"no leader":        {want: "there is no leader"},
		"a promotion":      {leader: "db3", want: "db3 does not run as the leader yet"},
		"a crash recovery": {leader: "db2", state: "stopped", want: "its PostgreSQL is not running (stopped)"},
		"a restore":        {config: `{"pause":true}`, state: "stopped"},
		"a paused copy":    {config: `{"pause":true}`, state: "creating replica", want: "is not running"},
	} {
		m, s := newEtcdClient(t, "")
		m.serve("db2")
		if s.put(prefix+"config", c.config, ""); c.leader != "" {
			s.put(prefix+"leader", c.leader, "")
		}
		if c.state != "" {
			m.Serve("GET", "http://10.0.0.11:8008/patroni", 200, `{"role":"replica","state":"`+c.state+`"}`)
		}
		in := threeMembers(nil)
		err := in.Action(t, "db1", "patroni", "reread-etcd").Gate(t.Context(), in.Observer(t, "db1", "patroni", m))
		isRefused := runner.IsRefused(err) && strings.Contains(err.Error(), c.want)
		if c.want == "" && err != nil || c.want != "" && !isRefused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
