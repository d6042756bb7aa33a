package patroni_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// No replica can restart with a lower shared-memory setting before the leader has. The gates refuse that, so no replica
// waits in vain.
func TestAnUpgradeWaitsForNoLoweredSetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for host, action := range map[string]string{"db1": "ready", "db2": "restart"} {
			m, c := newMachine(t, "db1"), threeMembers(nil)
			apply(t, c, host, m, false)
			m.Handle("GET", "http://10.0.0.11:8008/patroni", func(modules.Request) (*modules.Response, error) {
				return &modules.Response{Status: 200, Body: []byte(`{"state":"running","role":"primary","pending_restart":true,"patroni":{"version":"4.0.7"}}`)}, nil
			})
			m.settings["postgresql"].(map[string]any)["parameters"].(map[string]any)["max_connections"] = 100
			target, steps := c.Target(t, host, "patroni", m, false)
			began := time.Now()
			err := c.Action(t, host, "patroni", action).Do(t.Context(), target)
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), "the leader db1 still runs with a higher value") ||
				!strings.Contains(err.Error(), "restart.yml") || time.Since(began) > 10*time.Second {
				t.Errorf("%s on %s after %s: %v\n%s", action, host, time.Since(began), err, steps)
			}
		}
	})
}

// In check mode no member is upgraded before the leader. That must not look as if
// the leader could not hand over.
func TestUpgradeOfTheLeaderInCheckMode(t *testing.T) {
	m, c := newMachine(t, "db1"), threeMembers(nil)
	apply(t, c, "db1", m, false)
	m.Offer(fake.Package{Name: "patroni", Version: "4.1.5-2", Units: []string{"patroni.service"}})
	upgrade := c.Action(t, "db1", "patroni", "upgrade")
	target, steps := c.Target(t, "db1", "patroni", m, true)
	if why, err := upgrade.Due(t.Context(), target.Observer); err != nil || !strings.Contains(why, "4.1.5") {
		t.Fatalf("due: %q, %v", why, err)
	}
	if err := upgrade.Do(t.Context(), target); err != nil {
		t.Fatalf("%v\n%s", err, steps)
	}
	changed := strings.Join(steps.Changed(), "\n")
	for _, want := range []string{"switchover", "packages"} {
		if !strings.Contains(changed, want) {
			t.Errorf("it does not say %q:\n%s", want, changed)
		}
	}
	target, steps = c.Target(t, "db1", "patroni", m, false)
	if err := upgrade.Do(t.Context(), target); err == nil || !strings.Contains(err.Error(), "no replica that could take over") {
		t.Errorf("a leader handed over to a replica with the older version: %v\n%s", err, steps)
	}
}

// Debian's package would restart Patroni in the middle of its installation, and PostgreSQL with it.
func TestPackagesOfAnUpgradeRestartNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newMachine(t, "db1"), threeMembers(nil)
		apply(t, c, "db2", m, false)
		m.Offer(fake.Package{Name: "patroni", Version: "4.1.5-2", Units: []string{"patroni.service"}})
		m.Say("", "/usr/lib/postgresql/17/bin/psql")
		m.ClearLog()
		target, _ := c.Target(t, "db2", "patroni", m, false)
		err := c.Action(t, "db2", "patroni", "upgrade").Do(t.Context(), target)
		if !strings.Contains(m.Log(), "in patroni|patroni.service|patroni@*|postgresql|postgresql.service|postgresql@*) exit 101") {
			t.Errorf("%v\n%s", err, m.Log())
		}
	})
}

// Restarting a replica terminates its readers' sessions, as restarting the leader does the writers'. The plan shows how
// many, and the age of the oldest transaction.
func TestThePlanShowsTerminatedSessions(t *testing.T) {
	const ended = "client sessions to be terminated: 12, the oldest transaction open for 640 s (app, \"batch\", active)"
	for _, c := range []struct {
		host, action, pack string
		state              string // of PostgreSQL here; "" is running
		want               string // "": no plan
		outage             bool
	}{
		{host: "db1", action: "upgrade", pack: "patroni", want: "upgraded, after a switchover to db2 or db3: patroni 4.0.7-3~deb13u1 -> 4.1.5-2; " + ended, outage: true},
		{host: "db2", action: "upgrade", pack: "patroni", want: "upgraded: patroni 4.0.7-3~deb13u1 -> 4.1.5-2; " + ended},
		{host: "db2", action: "upgrade", pack: "python3-etcd"},
		{host: "db1", action: "switchover", pack: "patroni", want: "switchover to db2 or db3; " + ended, outage: true},
		{host: "db2", action: "restart", pack: "patroni", state: "start failed",
			want: "PostgreSQL restarted: requested (force); no sessions: PostgreSQL is start failed"},
	} {
		m, in := newMachine(t, "db1"), threeMembers(nil)
		apply(t, in, c.host, m, false)
		m.Offer(fake.Package{Name: c.pack, Version: "4.1.5-2"})
		if c.state != "" {
			m.Serve("GET", "http://10.0.0.12:8008/patroni", 200, `{"state":"`+c.state+`","role":"replica","patroni":{"version":"4.0.7"}}`)
			in.Given = map[string]string{"force": "true"}
		}
		target, steps := in.Target(t, c.host, "patroni", m, true)
		if err := in.Action(t, c.host, "patroni", c.action).Do(t.Context(), target); err != nil {
			t.Errorf("%s on %s: %v\n%s", c.action, c.host, err, steps)
		}
		plan := steps.Planned()
		if c.want == "" && len(plan) > 0 || c.want != "" && (len(plan) != 1 || plan[0].Done != c.want || (plan[0].Gap > 0) != c.outage) {
			t.Errorf("%s on %s: plan %v, want %q", c.action, c.host, plan, c.want)
		}
	}
}
