package objects

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// grantChange returns the change for a grant, given how many objects have and lack each privilege.
func grantChange(t *testing.T, grant string, live []grantCount) (text, before, after string) {
	t.Helper()
	r := parseSection(t, "{roles: [{name: reader}], databases: [{name: app, owner: app, grants: ["+grant+"]}]}")
	h := fake.New()
	answer, err := json.Marshal(live)
	if err != nil {
		t.Fatal(err)
	}
	h.Say(string(answer), "/bin/psql")
	target := &runner.Target{Observer: &runner.Observer{Reader: h}}
	v := &catalogCache{Server: Fixtures.Server, live: &liveCluster{
		Roles: map[string]*liveRole{"reader": {}, "app": {}}, Databases: map[string]*liveDatabase{"app": {}},
	}}
	db := r.Databases[0]
	change, err := db.Grants[0].ensureStep(target, v, db).Check(t.Context(), h)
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
		[]grantCount{{N: 0, Lacks: 1}, {N: 1, Schema: true, Has: 1}, {N: 2, Schema: true, Has: 3, Lacks: 1},
			{N: 3, Schema: true, Lacks: 1}})
	for _, want := range []string{
		`GRANT CONNECT ON DATABASE :"database" TO :"to0";`, `GRANT SELECT ON ALL TABLES IN SCHEMA :"schema2" TO :"to2";`,
		`ALTER DEFAULT PRIVILEGES FOR ROLE :"creator3" IN SCHEMA :"schema3" GRANT SELECT ON TABLES TO :"to3";`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("%s is not in\n%s", want, text)
		}
	}
	if strings.Contains(text, "USAGE") || after != "connect on the database\nselect on all tables in public\nselect on "+
		"future tables of app in public\n" {
		t.Errorf("%s\n%s", text, after)
	}
}

func TestGrantsThatAreThere(t *testing.T) {
	for name, c := range map[string]struct {
		grant string
		live  []grantCount
	}{
		"given":      {"{to: reader, database: [connect]}", []grantCount{{Has: 1}}},
		"taken back": {"{to: public, database: [connect], state: absent}", []grantCount{{Lacks: 1}}},
		"an empty schema": {"{to: reader, tables: [select], created_by: []}", []grantCount{{Schema: true, Has: 1},
			{N: 1, Schema: true}}},
	} {
		if text, _, _ := grantChange(t, c.grant, c.live); text != "" {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestGrantsAreRevoked(t *testing.T) {
	text, before, _ := grantChange(t, "{to: public, schema: own, create: true, functions: [execute], created_by: [], state: absent}",
		[]grantCount{{Schema: true, Has: 1}, {N: 1, Schema: true, Has: 4, Lacks: 2}})
	if !strings.Contains(text, `REVOKE CREATE ON SCHEMA :"schema0" FROM PUBLIC;`) || !strings.Contains(text, `REVOKE EXECUTE ON ALL ROUTINES IN SCHEMA :"schema1" FROM PUBLIC;`) {
		t.Error(text)
	}
	if before != "create on the schema own\nexecute on all functions in own\n" {
		t.Error(before)
	}
}

// dblink_connect_u logs in as the server's OS user, so anyone who may execute it can become the superuser. Its
// extension therefore revokes it from public.
func TestGrantsLeaveOutWhatAnExtensionWithholds(t *testing.T) {
	text, _, _ := grantChange(t, "{to: reader, functions: [execute], created_by: []}", []grantCount{{Schema: true, Has: 1},
		{N: 1, Schema: true, Lacks: 2}})
	if strings.Contains(text, "ALL ROUTINES") || !strings.Contains(text, "pg_catalog.pg_init_privs") || !strings.Contains(text, `pg_catalog.quote_ident(:'to1')`) {
		t.Error(text)
	}
}

// What another role granted stays when the owner revokes.
func TestGrantsOfOthersAreRevoked(t *testing.T) {
	text, _, _ := grantChange(t, "{to: reader, tables: [select], created_by: [], state: absent}",
		[]grantCount{{Schema: true, Has: 1}})
	if !strings.Contains(text, "SET LOCAL ROLE %I") || !strings.Contains(text, "'REVOKE SELECT ON %s FROM %s'") {
		t.Error(text)
	}
}

// PostgreSQL lets public execute a new function. A schema's default privileges can only add to that.
func TestFutureFunctionsAreRevokedFromPublic(t *testing.T) {
	const revoke = `ALTER DEFAULT PRIVILEGES FOR ROLE :"creator2" REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;`
	text, before, _ := grantChange(t, "{to: public, functions: [execute], state: absent}", []grantCount{{Schema: true},
		{N: 1, Schema: true}, {N: 2, Has: 1}})
	if !strings.Contains(text, revoke) || strings.Contains(text, "IN SCHEMA") ||
		before != "execute on future functions of app in all schemas\n" {
		t.Errorf("%s\n%s", text, before)
	}
}
