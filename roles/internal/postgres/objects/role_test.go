package objects

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// applyStep returns what a step does in a cluster with these memberships.
func applyStep(t *testing.T, live *liveCluster, step func(*catalogCache) modules.Module) string {
	t.Helper()
	h := fake.New()
	h.Say("", "/bin/psql")
	change, err := step(&catalogCache{Server: Fixtures.Server, live: live}).Check(t.Context(), h)
	if err != nil {
		t.Fatal(err)
	}
	if change == nil {
		return ""
	}
	if err := change.Apply(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	return string(h.Log())
}

// PostgreSQL 16 and later can grant a membership that gives nothing.
func TestMemberships(t *testing.T) {
	const full = `GRANT :"group" TO :"member" WITH INHERIT TRUE, SET TRUE;`
	noInherit := map[string]*liveRole{"a": {NoInherit: true}}
	for name, c := range map[string]struct {
		live liveCluster
		want string
	}{
		"none":     {liveCluster{Options: true}, full},
		"complete": {liveCluster{Options: true, Members: []liveMember{{Group: "g", Member: "a"}}}, ""},
		"without its privileges": {liveCluster{Options: true,
			Members: []liveMember{{Group: "g", Member: "a", Partial: true}}}, full},
		"NOINHERIT, after an upgrade from 15": {liveCluster{Options: true, Roles: noInherit,
			Members: []liveMember{{Group: "g", Member: "a", Partial: true}}}, ""},
		"NOINHERIT, no member yet": {liveCluster{Options: true, Roles: noInherit}, `GRANT :"group" TO :"member";`},
		"in PostgreSQL 15":         {liveCluster{}, `GRANT :"group" TO :"member";`},
	} {
		got := applyStep(t, &c.live, func(v *catalogCache) modules.Module { return membershipStep(v, "a", "g") })
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// A membership must be revoked once for each grantor.
func TestMembershipsThatOthersGranted(t *testing.T) {
	live := &liveCluster{Members: []liveMember{{Group: "g", Member: "a", Grantors: []string{"postgres", "boss"}},
		{Group: "g", Member: "b", Grantors: []string{"boss"}}}}
	got := applyStep(t, live, Role{Name: "a"}.exactMembershipStep)
	for _, want := range []string{`REVOKE :"g0" FROM :"member" GRANTED BY :"g0by0";`,
		`REVOKE :"g0" FROM :"member" GRANTED BY :"g0by1";`, `\set g0by1 'boss'`} {
		if !strings.Contains(got, want) || strings.Contains(got, "g1") {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
}

func TestRolePlan(t *testing.T) {
	stored, err := newVerifier("s3cret")
	if err != nil {
		t.Fatal(err)
	}
	plain := liveRole{Name: "app", Login: true, Limit: -1, Password: stored}
	super := plain
	super.Superuser = true
	other := plain
	other.Password = strings.Replace(stored, "$4096:", "$4095:", 1)
	both := super
	both.Password = other.Password
	app := Role{Name: "app", Password: config.NewSecret("s3cret")}
	for _, c := range []struct {
		name    string
		role    Role
		live    *liveRole
		summary string
		sql     []string
	}{
		{"as wanted", app, &plain, "", nil},
		{"not there", app, nil, "does not exist", []string{"CREATE ROLE", "LOGIN NOSUPERUSER", "PASSWORD :'verifier'"}},
		{"group", Role{Name: "g", NoLogin: true}, nil, "does not exist", []string{"CREATE ROLE"}},
		{"too much", app, &super, "different attributes: superuser", []string{"NOSUPERUSER"}},
		{"password", app, &other, "different password", []string{"PASSWORD :'verifier'"}},
		{"both", app, &both, "different attributes: superuser, different password",
			[]string{"NOSUPERUSER", "PASSWORD :'verifier'"}},
		{"several", Role{Name: "app", NoLogin: true, ConnectionLimit: 5}, &plain,
			"different attributes: login, connection limit",
			[]string{"NOLOGIN"}},
		{"no password given", Role{Name: "app"}, &other, "", nil},
	} {
		p := c.role.planSQL(c.live)
		if p.summary != c.summary {
			t.Errorf("%s: summary is %q, want %q", c.name, p.summary, c.summary)
		}
		for _, part := range c.sql {
			if !strings.Contains(p.text, part) {
				t.Errorf("%s: no %s in\n%s", c.name, part, p.text)
			}
		}
		if strings.Contains(p.text+p.before+p.after, "s3cret") || strings.Contains(p.before+p.after, "SCRAM") {
			t.Errorf("%s: the plan shows a secret", c.name)
		}
	}
}

func TestPasswordExpiry(t *testing.T) {
	for _, c := range []struct {
		wanted string
		live   int64
		sql    bool
	}{{"", 1798761600, false}, {"2027-01-01", 1798761600, false}, {"2027-01-01", 0, true}, {"infinity", 1798761600, true},
		{"2027-01-01T01:00:00+01:00", 1798761600, false}} {
		p := Role{Name: "a", ValidUntil: c.wanted}.planSQL(&liveRole{Name: "a", Login: true, Limit: -1, Until: c.live})
		if strings.Contains(p.text, "VALID UNTIL :'until'") != c.sql || (p.summary != "") != c.sql {
			t.Errorf("%q over %d: %+v", c.wanted, c.live, p)
		}
	}
}
