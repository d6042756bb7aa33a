package objects

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// grantChange is what a grant does in a cluster that answers how many objects
// have each privilege and how many lack it.
func grantChange(t *testing.T, grant string, live []held) (text, before, after string) {
	t.Helper()
	r := section(t, "{roles: [{name: reader}], databases: [{name: app, owner: app, grants: ["+grant+"]}]}")
	h := fake.New()
	answer, err := json.Marshal(live)
	if err != nil {
		t.Fatal(err)
	}
	h.Say(string(answer), "/bin/psql")
	target := &runner.Target{Observer: &runner.Observer{Reader: h}}
	v := &survey{Server: Fixtures.Server, live: &liveCluster{
		Roles: map[string]*liveRole{"reader": {}, "app": {}}, Databases: map[string]*liveDatabase{"app": {}},
	}}
	db := r.Databases[0]
	change, err := db.Grants[0].step(target, v, db).Check(t.Context(), h)
	if err != nil {
		t.Fatal(err)
	}
	if change == nil {
		return "", "", ""
	}
	h.Say("", "/bin/psql")
	if err := change.Apply(t.Context(), h); err != nil {
		t.Fatal(err)
	}
	return string(h.Log()), string(change.Before), string(change.After)
}

func TestGrants(t *testing.T) {
	text, _, after := grantChange(t, "{to: reader, database: [connect], tables: [select]}",
		[]held{{N: 0, Lacks: 1}, {N: 1, Schema: true, Has: 1}, {N: 2, Schema: true, Has: 3, Lacks: 1}, {N: 3, Schema: true, Lacks: 1}})
	for _, want := range []string{
		`GRANT CONNECT ON DATABASE :"database" TO :"to0";`, `GRANT SELECT ON ALL TABLES IN SCHEMA :"schema2" TO :"to2";`,
		`ALTER DEFAULT PRIVILEGES FOR ROLE :"creator3" IN SCHEMA :"schema3" GRANT SELECT ON TABLES TO :"to3";`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%s is not in\n%s", want, text)
		}
	}
	if strings.Contains(text, "USAGE") || after != "connect on the database\nselect on all tables in public\nselect on later tables of app in public\n" {
		t.Errorf("%s\n%s", text, after)
	}
}

func TestGrantsThatAreThere(t *testing.T) {
	for name, c := range map[string]struct {
		grant string
		live  []held
	}{
		"given":           {"{to: reader, database: [connect]}", []held{{Has: 1}}},
		"taken back":      {"{to: public, database: [connect], state: absent}", []held{{Lacks: 1}}},
		"an empty schema": {"{to: reader, tables: [select], created_by: []}", []held{{Schema: true, Has: 1}, {N: 1, Schema: true}}},
	} {
		if text, _, _ := grantChange(t, c.grant, c.live); text != "" {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestGrantsAreTakenBack(t *testing.T) {
	text, before, _ := grantChange(t, "{to: public, schema: own, create: true, functions: [execute], created_by: [], state: absent}",
		[]held{{Schema: true, Has: 1}, {N: 1, Schema: true, Has: 4, Lacks: 2}})
	if !strings.Contains(text, `REVOKE CREATE ON SCHEMA :"schema0" FROM PUBLIC;`) || !strings.Contains(text, `REVOKE EXECUTE ON ALL ROUTINES IN SCHEMA :"schema1" FROM PUBLIC;`) {
		t.Error(text)
	}
	if before != "create on the schema own\nexecute on all functions in own\n" {
		t.Error(before)
	}
}

// dblink_connect_u logs in as the server's own system user: whoever may execute
// it is the superuser. So its extension keeps it from everybody.
func TestGrantsLeaveOutWhatAnExtensionWithholds(t *testing.T) {
	text, _, _ := grantChange(t, "{to: reader, functions: [execute], created_by: []}", []held{{Schema: true, Has: 1}, {N: 1, Schema: true, Lacks: 2}})
	if strings.Contains(text, "ALL ROUTINES") || !strings.Contains(text, "pg_catalog.pg_init_privs") || !strings.Contains(text, `pg_catalog.quote_ident(:'to1')`) {
		t.Error(text)
	}
}

// What another role granted stays when the owner revokes.
func TestGrantsOfOthersAreTakenBack(t *testing.T) {
	text, _, _ := grantChange(t, "{to: reader, tables: [select], created_by: [], state: absent}", []held{{Schema: true, Has: 1}})
	if !strings.Contains(text, "SET LOCAL ROLE %I") || !strings.Contains(text, "'REVOKE SELECT ON %s FROM %s'") {
		t.Error(text)
	}
}

// PostgreSQL lets everybody execute a new function. The default of a schema can only add
// to that.
func TestLaterFunctionsAreTakenFromPublic(t *testing.T) {
	const revoke = `ALTER DEFAULT PRIVILEGES FOR ROLE :"creator2" REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;`
	text, before, _ := grantChange(t, "{to: public, functions: [execute], state: absent}", []held{{Schema: true}, {N: 1, Schema: true}, {N: 2, Has: 1}})
	if !strings.Contains(text, revoke) || strings.Contains(text, "IN SCHEMA") || before != "execute on later functions of app in all schemas\n" {
		t.Errorf("%s\n%s", text, before)
	}
}
