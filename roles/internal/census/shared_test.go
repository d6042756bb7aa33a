package census_test

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/postgres"
)

// loadRecorded returns the census of a real server: "15" before pg_upgrade, or "17" right after it.
func loadRecorded(t *testing.T, major string) *census.Census {
	t.Helper()
	text, err := os.ReadFile("testdata/" + major + ".json")
	must(t, err)
	c := &census.Census{}
	must(t, json.Unmarshal(text, c))
	return c
}

func describe(differences []census.Difference) string {
	var lines []string
	for _, d := range differences {
		lines = append(lines, d.String())
	}
	return strings.Join(lines, "\n")
}

// The servers also differ in predefined roles, grantors, template0, and the names and types of columns.
func TestOnlyWhatPgUpgradeDropsDiffers(t *testing.T) {
	want := strings.Join([]string{
		"the replication origin mine is missing",
		"the row of pg_auth_members for role pg_read_all_data and role pg_monitor is missing (admin_option: f)",
		"the row of pg_auth_members for role pg_stat_scan_tables and role pg_monitor is new",
		"the row of pg_db_role_setting for all roles is missing (setconfig: lock_timeout=11min, TimeZone=Asia/Tokyo, " +
			"app.token (digest 3786))",
		"the row of pg_shdescription for role pg_monitor is missing (description: x)",
		"the row of pg_shdescription for tablespace pg_default is missing (description: ssd)",
		"the tablespace pg_default differs in its spcacl: before boss=C/postgres, postgres=C/postgres, now " +
			"postgres=C/postgres",
		"the tablespace pg_default differs in its spcoptions: before random_page_cost=1.1, now none",
	}, "\n")
	differences := census.Compare(loadRecorded(t, "15"), loadRecorded(t, "17"))
	if got := describe(differences); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
	for _, d := range differences {
		if d.IsLostRow() != strings.Contains(d.String(), "is missing") {
			t.Errorf("%s: a lost row: %t", d, d.IsLostRow())
		}
	}
}

func findRow(c *census.Census, catalog, column, value string) census.Row {
	rows := c.Shared[catalog].Rows
	return rows[slices.IndexFunc(rows, func(r census.Row) bool { return slices.Contains(r[column], value) })]
}

// dropObject removes every row that names an object.
func dropObject(c *census.Census, kind, name string) {
	for catalog, content := range c.Shared {
		content.Rows = slices.DeleteFunc(content.Rows, func(r census.Row) bool {
			return slices.ContainsFunc(content.Key, func(column string) bool {
				return slices.Contains(r[column], name) || slices.Contains(r[column], kind+" "+name)
			})
		})
		c.Shared[catalog] = content
	}
}

func TestEachSharedDifferenceIsReportedOnce(t *testing.T) {
	set := func(catalog, keyColumn, key, column, value string) func(*census.Census) {
		return func(c *census.Census) { findRow(c, catalog, keyColumn, key)[column] = []string{value} }
	}
	for want, change := range map[string]func(*census.Census){
		"the role analyst differs in its rolpassword: before one secret, now another": set(
			"pg_authid", "rolname", "analyst", "rolpassword", "0123"),
		"the subscription feed in app differs in its subconninfo: before one secret, now another": set(
			"pg_subscription", "subname", "feed", "subconninfo", "0123"),
		"the database icu differs in its datistemplate: before t, now f": set(
			"pg_database", "datname", "icu", "datistemplate", "f"),
		"the row of pg_shdescription for database app differs in its description: before the shop, now other": set(
			"pg_shdescription", "objoid", "database app", "description", "other"),
		"the database app differs in its owner: before app, now boss": func(c *census.Census) {
			c.Databases[0].Owner = "boss"
			set("pg_database", "datname", "app", "datdba", "role boss")(c)
		},
		"the role analyst is missing": func(c *census.Census) {
			c.Roles = slices.DeleteFunc(c.Roles, func(r census.Role) bool { return r.Name == "analyst" })
			dropObject(c, "role", "analyst")
		},
		// The rehearsal's copy has no tablespaces.
		"the tablespace cold is missing": func(c *census.Census) {
			c.Tablespaces = nil
			dropObject(c, "tablespace", "cold")
			set("pg_database", "datname", "icu", "dattablespace", "tablespace pg_default")(c)
		},
		"the row of pg_future for role app is missing (gift: 1)": func(c *census.Census) {
			c.Shared["pg_future"] = census.Catalog{Key: []string{"owner"}}
		},
	} {
		before, after := loadRecorded(t, "17"), loadRecorded(t, "17")
		before.Shared["pg_future"] = census.Catalog{Key: []string{"owner"}, Secret: []string{"password"},
			Rows: []census.Row{{"owner": {"role app"}, "gift": {"1"}, "password": {"0123"}}}}
		change(after)
		if got := describe(census.Compare(before, after)); got != want {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

func TestACensusOfRelease040StillCompares(t *testing.T) {
	const file = "/var/lib/pgrun/census.json"
	h := fake.New()
	h.Put(file, `{"major":17,"databases":[{"name":"app","allows_connections":true,"connection_limit":-1,
"extensions":null,"libraries":null,"dictionaries":null,"subscriptions":null,"publications":null,"unlogged":null}],
"roles":[{"name":"gone","attributes":[],"password":"none"}],"slots":null,"tablespaces":null,"settings":{}}`)
	stored, err := census.Load(t.Context(), h, file)
	must(t, err)
	now := &census.Census{Major: 17, Shared: loadRecorded(t, "17").Shared, Databases: []census.Database{
		{Name: "app", AllowsConnections: true, ConnectionLimit: -1, Content: loadRecorded(t, "17").Databases[0].Content},
	}}
	if got := describe(census.Compare(stored, now)); got != "the role gone is missing" {
		t.Error(got)
	}
	if got := describe(census.Compare(now, stored)); got != "the role gone is new" {
		t.Errorf("the database that was not read counts as empty: %s", got)
	}
}

func TestTakeFollowsTheServersLayout(t *testing.T) {
	var shared string
	var connected []string
	h := fake.New()
	h.Answer(func(psql modules.Command) (string, error) {
		script := string(psql.Stdin)
		switch {
		case strings.Contains(script, "'census', 'cluster'"):
			return `{"databases": [{"name": "caf` + "\xe9" + `", "allows_connections": true}]}`, nil
		case strings.Contains(script, "'census', 'content'"):
			connected = psql.Argv
			return "{}", nil
		case strings.Contains(script, "'census', 'restricted'"):
			return `{"layouts": [{"name": "pg_future", "keys": [["oid"], ["owner"]], "columns": [
{"name": "oid", "type": "oid"}, {"name": "owner", "type": "oid", "references": "pg_authid"},
{"name": "gift", "type": "int4"}, {"name": "frozen", "type": "xid"}, {"name": "password", "type": "text"}]}]}`, nil
		}
		shared = script
		return `{"shared": {"pg_future": {"key": ["owner"]}}}`, nil
	}, "/bin15/psql")
	c, err := census.Take(t.Context(), h, postgres.Server{Bin: "/bin15"})
	must(t, err)
	for part, want := range map[string]bool{
		"'key', '{owner}'": true, "'secret', '{password}'": true, `concat("gift")`: true, `'pg_authid'`: true,
		`sha256(pg_catalog.textsend("password"))`: true, `concat("password")`: false, `"frozen"`: false, `"oid"`: false,
	} {
		if strings.Contains(shared, part) != want {
			t.Errorf("%s should be there (%t) in\n%s", part, want, shared)
		}
	}
	if len(c.Shared) != 1 || !slices.Contains(connected, "dbname='caf\xe9'") {
		t.Errorf("%+v after connecting to %q", c, connected)
	}
}
