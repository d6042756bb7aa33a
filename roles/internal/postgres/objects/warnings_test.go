package objects

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
)

// A setting of a role or database overrides the server's. One that was set by hand can break the inventory's
// guarantees.
func TestSettingsThatTheInventoryDoesNotDescribe(t *testing.T) {
	one := func(role, database string, list ...string) liveSettings {
		return liveSettings{Role: role, Database: database, List: list}
	}
	const plain = "{roles: [{name: app}], databases: [{name: app, owner: boss}]}"
	for _, c := range []struct {
		name, section string
		live          liveCluster
		want          string // "" is no warning
	}{
		{"none", plain, liveCluster{}, ""},
		{"of a database", plain, liveCluster{Settings: []liveSettings{one("", "app", "work_mem=5GB",
			"synchronous_commit=off")}}, "database app: synchronous_commit, work_mem"},
		{"of a role", plain, liveCluster{Settings: []liveSettings{one("app", "", "statement_timeout=1s")}},
			"role app: statement_timeout"},
		{"of all, and of a role in a database", plain,
			liveCluster{Settings: []liveSettings{one("app", "app", "jit=off"), one("", "", "TimeZone=UTC")}},
			"all roles: TimeZone; role app in database app: jit"},
		{"what takes a promise away comes first", plain,
			liveCluster{Settings: []liveSettings{one("", "", "jit=off"), one("app", "", "synchronous_commit=off")}},
			"role app: synchronous_commit; all roles: jit"},
		{"of a role of pgrun's", plain, liveCluster{Settings: []liveSettings{one("postgres", "", "jit=off")}},
			"role postgres: jit"},
		{"described", "{roles: [{name: app, settings: {jit: off}, settings_in: {app: {}}}], databases: [{name: app, " +
			"settings: {}}]}",
			liveCluster{Settings: []liveSettings{one("app", "", "jit=off"), one("app", "app", "jit=off"),
				one("", "app", "synchronous_commit=off")}}, ""},
		{"in another database than described",
			"{roles: [{name: app, settings_in: {app: {}}}], databases: [{name: app}, {name: b}]}",
			liveCluster{Settings: []liveSettings{one("app", "b", "jit=off")}}, "role app in database b: jit"},
		{"of what goes", "{roles: [{name: app, state: absent}], databases: [{name: app, state: absent}]}",
			liveCluster{Settings: []liveSettings{one("app", "", "jit=off"), one("", "app", "jit=off")}}, ""},
		{"of a role that the inventory only names", plain, liveCluster{Settings: []liveSettings{one("boss", "", "jit=off",
			"default_transaction_read_only=on")}}, "role boss: default_transaction_read_only"},
		{"of others", plain, liveCluster{Promises: []liveSettings{one("old", "app", "synchronous_commit")}, MorePromises: 4},
			"role old in database app: synchronous_commit; and 3 more"},
		{"an odd name", plain, liveCluster{Settings: []liveSettings{one("", "app", "a b=c")}}, `database app: "a b"`},
	} {
		got := parseSection(t, c.section).unmanagedSettingsWarning(&c.live, patronisRoles())
		want := ""
		if c.want != "" {
			want = "settings that the inventory does not describe: " + c.want +
				". Add them to the `settings` of the database or role (`settings: {}` resets all), " +
				"or reset them with ALTER ROLE or ALTER DATABASE ... RESET (the patroni.unmanaged option controls this warning)"
			if strings.Contains(c.want, "synchronous_commit") {
				want += ". Without synchronous_commit, a failover can lose commits that were acknowledged"
			}
		}
		if got != want {
			t.Errorf("%s:\n%s, want\n%s", c.name, got, want)
		}
	}
}

func TestTwentyUndescribedSettingsAreNamed(t *testing.T) {
	var list []string
	for i := range 25 {
		list = append(list, fmt.Sprintf("x.s%02d=secret", i))
	}
	live := &liveCluster{Settings: []liveSettings{{Database: "app", List: list}},
		Promises: []liveSettings{{Role: "old", List: []string{"synchronous_commit"}}}, MorePromises: 2}
	got := parseSection(t, "databases: [{name: app}]").unmanagedSettingsWarning(live, nil)
	if !strings.Contains(got, ": role old: synchronous_commit; database app: x.s00, ") ||
		!strings.Contains(got, "x.s18; and 7 more. Add them") || strings.Contains(got, "secret") {
		t.Error(got)
	}
}

// The objects match the inventory but cannot be used.
func TestUnusableObjectsAreReported(t *testing.T) {
	limit := func(n int) *int { return &n }
	const plain = "{roles: [{name: app}], databases: [{name: app, owner: app}]}"
	for _, c := range []struct {
		name, section string
		database      liveDatabase
		role          liveRole
		want          string
	}{
		{"of use", plain, liveDatabase{Owner: "app", Limit: limit(-1)}, liveRole{Login: true}, ""},
		{"limited", plain, liveDatabase{Owner: "app", Limit: limit(1)}, liveRole{Login: true}, ""},
		{"limit 0", plain, liveDatabase{Owner: "app", Limit: limit(0)}, liveRole{}, "only superusers can connect to the " +
			`database app: its connection limit is 0. ALTER DATABASE "app" CONNECTION LIMIT -1 removes the limit`},
		{"half dropped", plain, liveDatabase{Owner: "app", Limit: limit(-2)}, liveRole{}, "nobody can connect to the " +
			"database app: DROP DATABASE was interrupted. Drop it again, then run site.yml to create an empty one"},
		{"closed", plain, liveDatabase{Owner: "app", Closed: true}, liveRole{}, "nobody can connect to the database app: " +
			`it allows no connections. ALTER DATABASE "app" ALLOW_CONNECTIONS true allows them again`},
		{"without its owner", plain, liveDatabase{Owner: "app", Barred: true}, liveRole{}, "app owns the database app but " +
			`cannot connect to it: run GRANT CONNECT ON DATABASE "app" TO "app", or add the connect privilege ` +
			"to the database's grants in the inventory"},
		{"another owner is due", plain, liveDatabase{Owner: "old", Barred: true}, liveRole{}, ""},
		{"the grant is due", "databases: [{name: app, grants: [{to: public, database: [CONNECT]}]}]",
			liveDatabase{Owner: "app", Barred: true}, liveRole{}, ""},
		{"taken from the owner", "databases: [{name: app, grants: [{to: app, database: [connect], state: absent}]}]",
			liveDatabase{Owner: "app", Barred: true}, liveRole{}, ""},
		{"ended", plain, liveDatabase{}, liveRole{Login: true, Ended: true},
			"the password of the role app has expired: set its valid_until (\"infinity\" means no expiry), " +
				"or set `nologin: true`"},
		{"ended as asked", "roles: [{name: app, valid_until: 2020-01-01}]", liveDatabase{},
			liveRole{Login: true, Ended: true}, ""},
		{"ended, of a group", "roles: [{name: app, nologin: true}]", liveDatabase{}, liveRole{Ended: true}, ""},
		{"what goes", "{roles: [{name: app, state: absent}], databases: [{name: app, state: absent}]}",
			liveDatabase{Closed: true}, liveRole{Ended: true}, ""},
	} {
		live := &liveCluster{Roles: map[string]*liveRole{"app": &c.role},
			Databases: map[string]*liveDatabase{"app": &c.database}}
		got := strings.Join(parseSection(t, c.section).unusableWarnings(live, nil), "\n")
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// With an expired password, no replica can stream.
func TestExpiredOwnPasswordsAreReported(t *testing.T) {
	live := &liveCluster{Roles: map[string]*liveRole{pgusers.Replicator: {Ended: true}}}
	got := parseSection(t, "{}").unusableWarnings(live, patronisRoles())
	if len(got) != 1 || got[0] != "the password of the role replicator, which Patroni or pgrun uses, has expired: "+
		`run ALTER ROLE "replicator" VALID UNTIL 'infinity'` {
		t.Errorf("%q", got)
	}
}

// pgrun connects as a superuser, and ALLOW_CONNECTIONS false blocks superusers too.
func TestClosedDatabasesAreNotQueried(t *testing.T) {
	invalid := -2
	live := liveCluster{Databases: map[string]*liveDatabase{
		"open": {}, "closed": {Closed: true}, "half dropped": {Limit: &invalid},
	}}
	s := lockAwareServer{locked: &lockedDatabases{}}
	live.markClosed(s.locked)
	for _, name := range []string{"closed", "half dropped"} {
		err := s.Query(t.Context(), nil, name, "", nil, nil)
		if _, is := errors.AsType[*lockedError](err); !is {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := s.locked.check("open"); err != nil {
		t.Error(err)
	}
}

func TestUnmanagedRoles(t *testing.T) {
	live := &liveCluster{Others: []otherRole{{"evil", true}, {"old", false}}, More: 5}
	if got := unmanagedRolesWarning(live); !strings.HasPrefix(got,
		"roles that the inventory does not have: evil (superuser), old (login), and 3 more.") {
		t.Error(got)
	}
	if got := unmanagedRolesWarning(&liveCluster{}); got != "" {
		t.Error(got)
	}
}
