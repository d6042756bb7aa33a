package importer

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/quote"
)

// rolesWith returns roles, each given as its name and its flags. The name serves as the OID.
func rolesWith(more rights, roles ...string) rights {
	all := rights{}
	for _, text := range roles {
		words := strings.Fields(text)
		all[roleRight(words[0])] = words[0]
		for _, flag := range words[1:] {
			all[flagRight(words[0], flag)] = ""
		}
	}
	maps.Copy(all, more)
	return all
}

func memberIn(member, group string) right {
	return right{Kind: kindMembership, Role: member, Group: group}
}

func passwordOf(name string) right { return right{Kind: kindPassword, Role: name} }

func newRightsComparison(source, local rights) *rightsComparison {
	return &rightsComparison{task: &task{Request: Request{Source: Source{User: "importer"}}}, source: source,
		local: local, sourceMajor: 17, localMajor: 17, databases: []string{"d", "postgres"}}
}

func wantSameItems(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func wantPlanned(t *testing.T, plan rightsPlan, want ...string) {
	t.Helper()
	var got []string
	for _, c := range diffRights(plan.wanted, plan.present) {
		got = append(got, abbreviateChange(c))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func abbreviateChange(c rightChange) string {
	if c.Kind == kindMembership {
		return strings.TrimSpace(c.String() + " " + c.value)
	}
	return strings.ReplaceAll(strings.Join((&rightsServer{isSource: true}).formatChange(c), "; "), `"`, "")
}

func TestReservedNamesAreMapped(t *testing.T) {
	for roles, want := range map[string]roleMap{
		"rdsadmin SUPERUSER,postgres,rds_superuser":            {"rdsadmin": "postgres", "postgres": "source_postgres"},
		"postgres,source_postgres":                             {"postgres": "source_postgres_"},
		"postgres SUPERUSER,replicator SUPERUSER,pgrun_import": {"replicator": "source_replicator"},
		"postgres SUPERUSER,replicator,pgbouncer,pgrun_probe":  {},
	} {
		if got := (&task{}).mapRoles(rolesWith(nil, strings.Split(roles, ",")...).listRoles()); !maps.Equal(got, want) {
			t.Errorf("%s: %v", roles, got)
		}
	}
}

func TestTheSourceChangesNoRoleOfTheCluster(t *testing.T) {
	c := newRightsComparison(rolesWith(rights{
		memberIn("app", "postgres"): "SET", memberIn("app", "rdsadmin"): "SET", memberIn("postgres", "rds_x"): "SET",
		passwordOf("postgres"): "md5x", settingRight("app", "", "role"): "'postgres'",
		settingRight("rdsadmin", "", "TimeZone"): "'UTC'", settingRight("", "other", "TimeZone"): "'UTC'",
	}, "rdsadmin SUPERUSER", "postgres LOGIN", "rds_x LOGIN REPLICATION", "app"),
		rolesWith(nil, "postgres SUPERUSER", "replicator LOGIN", "app"))
	wantPlanned(t, c.planForward(), "CREATE ROLE rds_x", "CREATE ROLE source_postgres",
		"ALTER ROLE source_postgres LOGIN",
		"add membership of app in source_postgres SET", "add membership of source_postgres in rds_x SET",
		"ALTER ROLE app SET role TO 'source_postgres'")
	wantSameItems(t, c.planForward().leftOut, "membership of app in rdsadmin")
}

func TestRevokedRightsGoAndTheInventorysAdditionsStay(t *testing.T) {
	revoked := rights{memberIn("app", "g"): "INHERIT SET", databasePrivilege("", "d", "CONNECT"): "",
		settingRight("app", "d", "a.b"): "'1'"}
	local := rolesWith(revoked, "app LOGIN NOINHERIT", "g", "gone LOGIN", "ops LOGIN", "stranger LOGIN")
	local[memberIn("app", "ops")] = "INHERIT SET"
	c := newRightsComparison(rolesWith(nil, "app", "g"), local)
	c.history.Seen = rolesWith(revoked, "app", "g", "gone")
	c.Inventory.Roles = []InventoryRole{{Name: "app", Attributes: []string{"LOGIN"}, MemberOf: []string{"g", "ops"}},
		{Name: "gone"}, {Name: "ops", Attributes: []string{"LOGIN"}}}
	wantPlanned(t, c.planForward(), "ALTER ROLE app NOLOGIN", "ALTER ROLE app INHERIT", "ALTER ROLE gone NOLOGIN",
		"ALTER ROLE stranger NOLOGIN", "REVOKE CONNECT ON DATABASE d FROM PUBLIC", "remove membership of app in g",
		"ALTER ROLE app IN DATABASE d RESET a.b", "DROP ROLE gone")
	additions, conflicts, widened := c.compareInventory(c.planForward())
	wantSameItems(t, additions, "role ops")
	wantSameItems(t, conflicts)
	wantSameItems(t, widened.listNames(), "LOGIN of app", "membership of app in g", "membership of app in ops",
		"role gone")
}

func TestWithoutAHistoryTheSourceDecidesOnItsOwnRoles(t *testing.T) {
	c := newRightsComparison(rolesWith(nil, "app", "g"),
		rolesWith(rights{memberIn("app", "g"): "INHERIT SET", memberIn("ops", "g"): "INHERIT SET"}, "app", "g", "ops"))
	c.Inventory.Roles = []InventoryRole{{Name: "app", MemberOf: []string{"g"}}, {Name: "ops", MemberOf: []string{"g"}}}
	c.IsCopied = true
	c.assumeHistory()
	wantPlanned(t, c.planForward(), "remove membership of app in g")
}

func TestARenamedRoleKeepsItsPassword(t *testing.T) {
	c := newRightsComparison(rights{roleRight("new"): "old", passwordOf("new"): hiddenPassword},
		rolesWith(rights{passwordOf("old"): "SCRAM"}, "old"))
	c.history.Seen = rolesWith(nil, "old")
	wantPlanned(t, c.planForward())
	wantSameItems(t, c.planForward().renames.describe(), "old to new")
}

func TestWhichPasswordsAreCopied(t *testing.T) {
	names := []string{"listed", "changed", "md5", "manual", "removed"}
	c := newRightsComparison(rolesWith(rights{passwordOf("listed"): "SCRAM2", passwordOf("changed"): "SCRAM2",
		passwordOf("md5"): "md5x"}, names...), rolesWith(nil, names...))
	for _, name := range names {
		c.local[passwordOf(name)] = "SCRAM1"
	}
	c.HasPassword, c.history.Seen = names[:1], rights{passwordOf("removed"): "digest"}
	wantPlanned(t, c.planForward(), "ALTER ROLE removed PASSWORD NULL", "ALTER ROLE changed PASSWORD 'SCRAM2'")
}

func TestCreateRoleKeepsItsPowerWithoutACycle(t *testing.T) {
	both := rolesWith(rights{memberIn("dba", "a"): "SET", memberIn("a", "app"): "INHERIT SET"},
		"a CREATEROLE", "b CREATEROLE", "dba", "app", "root SUPERUSER", "rds_superuser")
	c := newRightsComparison(both, both)
	wantPlanned(t, c.planForward())
	c.sourceMajor = 15
	wantPlanned(t, c.planForward(), "change membership of a in app ADMIN INHERIT SET", "add membership of b in app ADMIN")
}

func TestSettingsOfTheDatabasePostgresSpareItsServices(t *testing.T) {
	local := rolesWith(rights{settingRight("b", "", "jit"): "'on'"}, "a LOGIN", "b LOGIN", "pgrun_probe LOGIN")
	source := maps.Clone(local)
	source[settingRight("", "postgres", "jit")] = "'off'"
	source[right{Kind: kindOwner, Class: classDatabase, Object: "postgres"}] = "a"
	plan := newRightsComparison(source, local).planForward()
	wantPlanned(t, plan, "ALTER ROLE a IN DATABASE postgres SET jit TO 'off'")
	wantSameItems(t, plan.leftOut, "owner of database postgres")
}

func TestARollbackRepeatsOnlyWhatChangedSinceTheSwitchover(t *testing.T) {
	c := newRightsComparison(rolesWith(nil, "postgres CREATEROLE", "app LOGIN", "later LOGIN", "importer LOGIN"),
		rolesWith(rights{
			databasePrivilege("source_postgres", "d", "CREATE"): "", passwordOf("source_postgres"): "SCRAM",
			memberIn("source_postgres", "fresh"): "ADMIN", memberIn("app", "fresh"): "INHERIT",
		}, "postgres SUPERUSER", "source_postgres CREATEROLE", "app", "ops LOGIN", "fresh", "importer"))
	c.sourceMajor = 15
	c.history.Switched = rolesWith(nil, "source_postgres CREATEROLE", "app LOGIN", "ops", "importer LOGIN")
	plan := c.planReverse()
	wantPlanned(t, plan, "CREATE ROLE fresh", "ALTER ROLE app NOLOGIN", "GRANT CREATE ON DATABASE d TO postgres")
	wantSameItems(t, plan.leftOut, "LOGIN of ops", "LOGIN of importer", "password of postgres")
	wantSameItems(t, plan.impossible, "add membership of app in fresh (its options need PostgreSQL 16)")
	c.LeftOut = []string{"crm"}
	wantPlanned(t, c.planReverse(), "GRANT CREATE ON DATABASE d TO postgres")
}

func TestRightsAreReadAndChangedWhileBlocked(t *testing.T) {
	_, unblock := access{Database: "d", Grants: []connectGrant{{Role: "PUBLIC"}, {"json", true}, {Role: `"a ""b"`}},
		Exempt: []string{"importer"}, Settings: []string{"application_name=it's"}}.planBlock()
	readOnly, name := settingRight("", "d", "default_transaction_read_only"), settingRight("", "d", "application_name")
	connect := func(role string) right { return databasePrivilege(role, "d", "CONNECT") }
	read := func() rights {
		all := rights{connect("importer"): "", readOnly: "'on'", name: quote.Literal(BlockMark)}
		all.applyUnblock("d", unblock)
		return all
	}
	before := rights{connect(""): "", connect("json"): withGrantOption, connect(`a "b`): "", name: "'it''s'"}
	if !maps.Equal(read(), before) {
		t.Fatalf("read %v", read())
	}
	s := &rightsServer{session: &session{}, unblocks: map[string]facts{"d": unblock}}
	wanted := rights{connect("json"): "", connect("PUBLIC"): "", readOnly: "'off'"}
	for _, c := range diffRights(wanted, before) {
		wantSameItems(t, s.planWhileBlocked(c))
	}
	if !maps.Equal(read(), wanted) {
		t.Errorf("read %v", read())
	}
	owner := rightChange{right: right{Kind: kindOwner, Class: classDatabase, Object: "d"}, value: "app"}
	wantSameItems(t, s.planWhileBlocked(owner), `ALTER DATABASE "d" OWNER TO "app"`,
		`REVOKE CONNECT ON DATABASE "d" FROM "app" CASCADE`)
}

func TestListSettingsKeepTheirElements(t *testing.T) {
	for stored, want := range map[string]string{
		`search_path="$user", Public,"a,""B"`: `'$user', 'public', 'a,"B'`, `search_path=""`: "''", "search_path=": "''",
		`search_path="json"`: "'json'", "search_path=json": "'json'", "datestyle=ISO, DMY": "'ISO, DMY'",
	} {
		if name, value, _ := strings.Cut(stored, "="); formatSettingValue(name, value) != want {
			t.Errorf("%s: %s", stored, formatSettingValue(name, value))
		}
	}
}

func TestTheHistoryOfRightsStoresNoPassword(t *testing.T) {
	var written, read rightsHistory
	written.addSeen(rolesWith(rights{passwordOf("a"): "SCRAM"}, "a LOGIN"))
	text, err := json.Marshal(written)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &read); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "SCRAM") || !maps.Equal(read.Seen, written.Seen) || read.Switched != nil {
		t.Errorf("%s gives %v", text, read)
	}
}
