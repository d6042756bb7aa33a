package patroni_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pgrun/pgrun/modules"
)

func TestWhereASwitchoverIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		host, leader, to string
		leftOut          []string
		isDue            bool
		refusal          string
	}{
		"on the leader":               {host: "db1", leader: "db1", to: "db2", isDue: true},
		"on a replica":                {host: "db2", leader: "db1", to: "db2"},
		"the named one leads already": {host: "db1", leader: "db1", to: "db1"},
		"no leader":                   {host: "db1", leader: "db9", refusal: "there is no leader"},
		"the leader is left out": {host: "db2", leader: "db1", leftOut: []string{"db1"},
			refusal: "a switchover must run on the leader"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, in := newMachine(t, c.leader), threeMembers(nil)
				m.serve(c.leader)
				in.Given, in.LeftOut = map[string]string{"to": c.to}, c.leftOut
				why, err := in.Action(t, c.host, "patroni", "switchover").Due(t.Context(), in.Observer(t, c.host, "patroni", m))
				if (err != nil) != (c.refusal != "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
					t.Errorf("%v, want the refusal %q", err, c.refusal)
				}
				if (why != "") != c.isDue {
					t.Errorf("it is due: %q", why)
				}
			})
		})
	}
}

// The cluster acts on a departing member's new tags only in a later HA loop.
func TestAMemberKeepsRunningWhileTheClusterNeedsIt(t *testing.T) {
	for state, want := range map[string]string{
		`"role":"sync_standby","tags":{"nofailover":true,"nosync":true}`: "it is still a synchronous replica",
		`"role":"replica"`: "it may still become the leader",
	} {
		synctest.Test(t, func(t *testing.T) {
			m, in := newMachine(t, "db1"), threeMembers(nil)
			newStore().serve(m)
			m.serve("db1")
			m.SetUnit(modules.Unit{Name: "patroni.service", ActiveState: "active", UnitFileState: "enabled", InvocationID: "1"})
			m.Serve("PATCH", "http://10.0.0.1*", 200, "{}")
			m.Put("/etc/patroni/config.yml", "scope: orders\nname: db3\n")
			listMembers := func(modules.Request) (*modules.Response, error) {
				now := `"role":"replica"`
				if strings.Contains(m.Log(), "job reload patroni.service") {
					now = state
				}
				body := `{"members":[{"name":"db1","role":"leader","state":"running","timeline":1},` +
					`{"name":"db3","state":"streaming",` + now + `}]}`
				return &modules.Response{Status: 200, Body: []byte(body)}, nil
			}
			m.Handle("GET", "http://10.0.0.11:8008/cluster", listMembers)
			m.Handle("GET", "http://10.0.0.12:8008/cluster", listMembers)
			in.Given = map[string]string{"host": "db3"}
			target, _ := in.Target(t, "db3", "patroni", m, false)
			err := in.Action(t, "db3", "patroni", "leave").Do(t.Context(), target)
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%v, want %q", err, want)
			}
			if strings.Contains(m.Log(), "job stop") {
				t.Errorf("it was stopped although %s:\n%s", want, m.Log())
			}
		})
	}
}
