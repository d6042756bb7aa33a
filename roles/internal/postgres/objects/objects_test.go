package objects

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// An impossible drop is refused before the first change, and the refusal lists the dependencies.
func TestUnsafeDropsAreRefused(t *testing.T) {
	const role, database = "roles: [{name: bob, state: absent}]", "databases: [{name: old, state: absent}]"
	for _, c := range []struct{ name, section, held, refused string }{
		{"nothing there", "{" + role + ", " + database + "}", "", ""},
		{"owns", role, `[{"role":"bob","database":"app","kind":"o","count":3},
			{"role":"bob","database":"","kind":"o","count":1}]`,
			"bob owns 3 objects in the database app (table a, table b, 1 more); " +
				"bob owns 1 object that all databases share (table a, table b)"},
		{"has privileges", role, `[{"role":"bob","database":"app","kind":"a","count":2}]`,
			"bob has privileges on 2 objects in the database app (table a, table b)"},
		{"nothing held", role, `[]`, ""},
		{"the data was not named", database, "[]", "also set drop_data: old"},
		{"the data was named", "databases: [{name: old, state: absent, drop_data: old}]", "[]", ""},
	} {
		live := &liveCluster{Roles: map[string]*liveRole{"bob": {Name: "bob"}},
			Databases: map[string]*liveDatabase{"old": {}}}
		if c.held == "" {
			live = &liveCluster{}
		}
		h := fake.New()
		h.Answer(func(asked modules.Command) (string, error) {
			if strings.Contains(string(asked.Stdin), "pg_describe_object") {
				return `["table a","table b"]`, nil
			}
			return c.held, nil
		}, "/bin/psql")
		r := parseSection(t, c.section)
		v := r.newCatalogCache(Fixtures.Server, nil)
		err := r.refuseUnsafeDrops(t.Context(), h, v, live)
		if runner.IsRefused(err) != (c.refused != "") || c.refused != "" && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	live := &liveCluster{Roles: map[string]*liveRole{"bob": {Sessions: 2}},
		Databases: map[string]*liveDatabase{"old": {Sessions: 1}}}
	for _, text := range []string{role, "databases: [{name: old, state: absent, drop_data: old}]"} {
		if err := parseSection(t, text).refuseUnsafeDrops(t.Context(), fake.New(), &catalogCache{},
			live); !runner.IsRefused(err) ||
			!strings.Contains(err.Error(), "open sessions") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestMissingRolesAreRefused(t *testing.T) {
	live := &liveCluster{Roles: map[string]*liveRole{"there": {}, "pg_monitor": {}}}
	for text, want := range map[string]string{
		"databases: [{name: a, owner: there}, {name: b, owner: postgres}]": "",
		"{roles: [{name: x}], databases: [{name: a, owner: x}]}":           "",
		"databases: [{name: a, owner: nobody}]":                            "the database a should be owned by nobody",
		"roles: [{name: x, member_of: [pg_monitor, there]}]":               "",
		"roles: [{name: x, member_of: [nobody]}]":                          "the role x should be a member of nobody",
		"roles: [{name: x, member_of: [pg_monitr]}]":                       "the role x should be a member of pg_monitr",
		"databases: [{name: a, grants: [{to: nobody, create: " +
			"true}]}]": "the grants of the database a name the role nobody",
	} {
		err := parseSection(t, text).refuseMissing(live, patronisRoles())
		if runner.IsRefused(err) != (want != "") || want != "" && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestSettingsOfRolesAndDatabases(t *testing.T) {
	for _, c := range []struct {
		name  string
		scope scope
		live  map[string]string
		want  string
	}{
		{"as wanted", scope{role: "a", wanted: map[string]any{"TimeZone": "UTC", "jit": false}},
			map[string]string{"timezone": "UTC", "jit": "off"}, ""},
		{"new", scope{role: "a", database: "d", wanted: map[string]any{"work_mem": "64MB"}}, nil,
			`ALTER ROLE :"role" IN DATABASE :"database" SET :"n0_0" TO :'v0_0';`},
		{"of an extension", scope{database: "d", wanted: map[string]any{"app.tenant": 5}}, nil,
			`ALTER DATABASE :"database" SET :"n0_0".:"n0_1" TO :'v0_0';`},
		{"a list", scope{role: "a", wanted: map[string]any{"search_path": `"$user", app`}},
			map[string]string{"search_path": "app"}, `ALTER ROLE :"role" SET :"n0_0" TO :'v0_0', :'v0_1';`},
		{"the same list", scope{role: "a", wanted: map[string]any{"search_path": `"$user",app`}},
			map[string]string{"search_path": `"$user", app`}, ""},
		{"not named any more", scope{role: "a", wanted: map[string]any{}}, map[string]string{`a.b; DROP`: "x"},
			`ALTER ROLE :"role" RESET :"r0_0".:"r0_1";`},
	} {
		got, values := c.scope.planSQL(c.live)
		got = strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(got, "BEGIN;\n"), "COMMIT;\n"))
		if got != c.want {
			t.Errorf("%s: %s %v", c.name, got, values)
		}
		if c.name == "a list" && (values["v0_0"] != "$user" || values["v0_1"] != "app") {
			t.Errorf("%s: %v", c.name, values)
		}
	}
}

// Only the names of differing settings are shown, since a value may be a secret.
func TestSettingsThatDifferAreNamed(t *testing.T) {
	v := &catalogCache{Server: Fixtures.Server, live: &liveCluster{Settings: []liveSettings{{Database: "app",
		List: []string{"jit=on", "work_mem=4MB", "app.key=S3"}}}}}
	change, err := scope{database: "app",
		wanted: map[string]any{"work_mem": "4MB", "jit": "off"}}.ensureStep(v).Check(t.Context(), fake.New())
	if err != nil || change == nil || change.Summary != "differ: app.key, jit" {
		t.Fatalf("%+v, %v", change, err)
	}
	if got := string(change.Before); got != "app.key: (not shown)\njit: on\nwork_mem: 4MB\n" {
		t.Error(got)
	}
}

// One query serves all steps until something changes.
func TestTheClusterIsReadOnceUntilItChanges(t *testing.T) {
	h, asked := fake.New(), 0
	h.Answer(func(modules.Command) (string, error) {
		asked++
		text, err := json.Marshal(map[string]any{"members": []map[string]string{{"group": "g", "member": "a"},
			{"group": "other", "member": "a"}}})
		return string(text), err
	}, "/bin/psql")
	r := parseSection(t, "roles: [{name: a, member_of: [g], member_of_exact: true}]")
	v := r.newCatalogCache(Fixtures.Server, nil)
	check := func(m modules.Module) *modules.Change {
		change, err := m.Check(t.Context(), h)
		if err != nil {
			t.Fatal(err)
		}
		return change
	}
	if check(membershipStep(v, "a", "g")) != nil {
		t.Error("a is a member of g already")
	}
	change := check(r.Roles[0].exactMembershipStep(v))
	if change == nil || string(change.Before) != "a in other\n" || asked != 1 {
		t.Fatalf("asked %d times: %+v", asked, change)
	}
	if err := change.Apply(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	if check(membershipStep(v, "a", "new")) == nil || asked != 3 {
		t.Errorf("asked %d times, with the change", asked)
	}
	if log := fmt.Sprint(h.Log()); !strings.Contains(log, `REVOKE :"g1" FROM :"member"`) {
		t.Error(log)
	}
}

// Fixtures come from package postgres, which only the external tests can import.
var Fixtures struct {
	Section func(t *testing.T, text string) *Wanted
	Server  Server
}

func parseSection(t *testing.T, text string) *Wanted { return Fixtures.Section(t, text) }

func patronisRoles() []Role {
	return []Role{{Name: pgusers.Superuser}, {Name: pgusers.Replicator}, {Name: pgusers.RewindUser}}
}
