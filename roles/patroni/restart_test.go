package patroni_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
)

// An interrupted forced restart continues with the members that have not restarted. Nothing else is due.
func TestAForcedRestartResumes(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db2", m, false)
	m.SetUnit(modules.Unit{Name: "patroni.service", LoadState: "loaded", ActiveState: "active", UnitFileState: "enabled"})
	for _, x := range []struct{ force, since, started, want string }{
		{"", "", "2026-11-21 13:00:00.123456+00:00", ""},
		{"true", "", "2026-11-21 15:00:00.123456+00:00", "requested (force)"},
		{"", "2026-11-21T14:05Z", "2026-11-21 14:04:59.999999+00:00",
			"PostgreSQL has been running since 2026-11-21 14:04:59"},
		{"", "2026-11-21T14:05Z", "2026-11-21 14:05:00.1+00:00", ""},
		{"", "2026-11-21T14:05:30Z", "2026-11-21 15:05:29.1+01:00", "requested (since)"},
		{"", "2026-11-21T15:05+01:00", "2026-11-21 14:05:29.1+00:00", ""},
		{"", "2026-11-21T14:05Z", "", "PostgreSQL is not running"},
	} {
		m.Serve("GET", "http://10.0.0.12:8008/patroni", 200, fmt.Sprintf(`{"state":"running","role":"replica","postmaster_start_time":%q}`, x.started))
		c.Given = map[string]string{"force": x.force, "since": x.since}
		restart := c.Action(t, "db2", "patroni", "restart")
		why, err := restart.Due(t.Context(), c.Observer(t, "db2", "patroni", m))
		if err != nil || !strings.Contains(why, x.want) || (why == "") != (x.want == "") {
			t.Errorf("%+v: due %q, %v", x, why, err)
		}
	}
}

func TestATimeHasItsZone(t *testing.T) {
	c := threeMembers(nil)
	for value, valid := range map[string]bool{
		"2026-11-21T14:05Z": true, "2026-11-21T14:05:07+01:00": true,
		"14:05": false, "2026-11-21T14:05": false, "2026-11-21 14:05": false, "true": false, "": false,
	} {
		view, _ := c.View(t, "db1", "patroni")
		for _, v := range c.Action(t, "db1", "patroni", "restart").Takes {
			if v.Name != "since" {
				continue
			}
			if err := v.Valid(view, value); (err == nil) != valid {
				t.Errorf("%q: %v", value, err)
			}
		}
	}
}
