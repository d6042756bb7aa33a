//go:build integration

package settings

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// recipeLab is a one-host cluster with a pooler, whose section postgres grows by the blocks of docs/databases.md.
type recipeLab struct {
	*harness.Cluster
	section string
}

// TestDatabaseRecipes follows docs/databases.md.
func TestDatabaseRecipes(t *testing.T) {
	t.Parallel()
	l := &recipeLab{Cluster: harness.StartLab(t, lab.Config{Name: "recipes", Ready: true, Hosts: []string{"db1"}})}
	for _, role := range []string{"migrator", "web", "analyst", "web_b", "app_b"} {
		harness.WriteFile(t, filepath.Join(l.Dir, "secrets", role), passwordOf(role))
	}
	t.Run("roles", l.testRoles)
	t.Run("schemas", l.testSchemas)
	t.Run("extensions", l.testExtensions)
	t.Run("dump", l.testDump)
	t.Run("drop", l.testDrop)
	t.Run("password", l.testPassword)
	t.Run("revoke", l.testRevoke)
}

func (l *recipeLab) testRoles(t *testing.T) {
	l.section = findRecipe(t, "name: migrator")
	l.site(t).Want(t, 0)
	l.wantSQL(t, "migrator", "CREATE TABLE t (id serial); CREATE SCHEMA later; CREATE TABLE later.t (id serial); "+
		"COMMENT ON TABLE t IS 'kept'; SELECT current_user, current_setting('statement_timeout')", "app|0")
	l.wantSQL(t, "web", "INSERT INTO t DEFAULT VALUES; INSERT INTO later.t DEFAULT VALUES RETURNING id", "1")
	l.wantSQL(t, "web", "DROP TABLE t", "ERROR:  must be owner of table t")
	l.wantSQL(t, "analyst", "TABLE later.t", "1")
	l.wantSQL(t, "analyst", "DELETE FROM later.t", "ERROR:  permission denied for table t")
	l.site(t).WantUnchanged(t, 1)
}

func (l *recipeLab) testSchemas(t *testing.T) {
	harness.InApp(t, l.Host("db1"), "CREATE SCHEMA admin CREATE TABLE t (); "+
		"CREATE SCHEMA AUTHORIZATION web CREATE TABLE t (); CREATE SCHEMA reports AUTHORIZATION app")
	l.section += findRecipe(t, "schemas: [billing")
	l.site(t, "--check").Want(t, 7)
	l.site(t).Want(t, 0)
	l.wantSQL(t, "migrator", "CREATE TABLE billing.t AS SELECT 2", "")
	l.wantSQL(t, "analyst", "TABLE web.t; CREATE TABLE reports.t AS TABLE billing.t", "")
	l.wantSQL(t, "web", "TABLE reports.t", "2")
	l.wantSQL(t, "web", "SELECT has_schema_privilege('admin', 'usage')", "f")
	harness.InApp(t, l.Host("db1"), "DROP SCHEMA web CASCADE")
}

func (l *recipeLab) testExtensions(t *testing.T) {
	base := l.section
	for name, want := range map[string]string{
		"pg_trgn": "pg_trgm", "postgis": "add postgresql-17-postgis-3", "xml2": "search_path",
	} {
		l.section = base + "      extensions: [" + name + "]\n"
		l.site(t, "--check").Want(t, harness.ExitRefused).WantMentions(t, want)
	}
	l.section = base + findRecipe(t, "[postgis, vector]")
	l.replace(t, "postgres:\n", "postgres:\n"+findRecipe(t, "packages:"))
	l.site(t, "--check").Want(t, 7)
	l.site(t).Want(t, 0)
	l.wantSQL(t, "migrator", "SET client_min_messages = error; CREATE EXTENSION IF NOT EXISTS postgis; "+
		"CREATE TABLE places (g geometry, v vector(3)); CREATE INDEX ON places USING gist (g)", "")
	l.wantSQL(t, "web", "INSERT INTO places VALUES ('SRID=4326;POINT(1 0)', '[1,2,3]'); "+readPlaces, "111319|1")

	l.replace(t, findRecipe(t, "[postgis, vector]"), findRecipe(t, "xml2"))
	l.replace(t, "[postgis,", "[postgis, postgis_raster, postgis_sfcgal, postgis_topology,")
	l.site(t).Want(t, 0)
	l.site(t).WantUnchanged(t, 1)
	l.wantSQL(t, "web", "SELECT xml_valid('<a/>'), ST_Width(ST_MakeEmptyRaster(2, 2, 0, 0, 1)), extrelocatable, "+
		"extnamespace FROM pg_extension WHERE extname = 'postgis'", "t|2|f|2200")
}

// readPlaces calls functions that name the schema of PostGIS, and that read spatial_ref_sys.
const readPlaces = "SELECT round(ST_X(ST_Transform(ST_Centroid(ST_Buffer(g, 1, 8)), 3857))), " +
	"v <-> '[1,2,4]' FROM places"

func (l *recipeLab) testDump(t *testing.T) {
	for _, name := range []string{"plain", "copy"} {
		l.section += "    - {name: " + name + ", owner: app, grants: [{to: readers, tables: [select]}], extensions: " +
			"[postgis, postgis_raster, postgis_sfcgal, postgis_topology, vector, {name: xml2, schema: extensions}]}\n"
	}
	l.site(t).Want(t, 0)
	l.shell(t, "migrator", "app", "runuser -u postgres -- pg_dump -Fc app > app.dump; "+
		"runuser -u postgres -- pg_dump --no-owner --no-privileges app > app.sql")
	restore := findRecipe(t, "--use-list")
	l.shell(t, "migrator", "copy", restore)
	l.shell(t, "migrator", "copy", strings.Replace(restore, "--no-owner", "--clean --if-exists --no-owner", 1))
	l.shell(t, "migrator", "plain", findRecipe(t, "load.sql"))
	for _, name := range []string{"plain", "copy"} {
		got := l.shell(t, "analyst", name, runQuery, readPlaces+"; SELECT obj_description('t'::regclass)")
		if got != "111319|1\nkept" {
			t.Errorf("%s has %q", name, got)
		}
	}
}

func (l *recipeLab) testDrop(t *testing.T) {
	idle, err := l.pooled("analyst", "copy").Connect(t.Context())
	harness.Must(t, err)
	// The pooler would close its server connections after a minute.
	const end = "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datname = 'copy'"
	harness.SQL(t, l.Host("db1"), end)
	others, _, _ := strings.Cut(l.section, "    - {name: copy")
	l.section = others + findRecipe(t, "drop_data")
	l.site(t, "-t", "patroni").Want(t, harness.ExitRefused).WantMentions(t, "database copy is in use")
	harness.Must(t, idle.Close(t.Context()))
	l.site(t).Want(t, 0)
	l.wantSQL(t, "web", "SELECT count(*) FROM pg_database WHERE datname = 'copy'", "0")
}

func (l *recipeLab) testPassword(t *testing.T) {
	second := strings.ReplaceAll(findRecipe(t, "web_b"), "       -", "    -")
	l.replace(t, "  databases:", second+"  databases:")
	l.replace(t, "{name: web,", "{name: web, nologin: true,")
	harness.WriteFile(t, filepath.Join(l.Dir, "secrets", "migrator"), passwordOf("a-new-migrator"))
	l.site(t).Want(t, 0).WantMentions(t, "the role migrator gets a new password")
	for role, query := range map[string]string{
		"app_b": "SELECT current_user = 'app'", "web_b": "INSERT INTO t DEFAULT VALUES RETURNING true",
	} {
		if is, err := l.pooled(role, "app").Bool(t.Context(), query); !is {
			t.Errorf("%s: %s: %v", role, query, err)
		}
	}
}

func (l *recipeLab) testRevoke(t *testing.T) {
	l.replace(t, "{to: writers, database: [connect],",
		"{to: writers, database: [connect], all_schemas: true, functions: [execute]}\n        - {to: writers, state: absent,")
	l.site(t).Want(t, 0)
	l.site(t).WantUnchanged(t, 1)
	l.wantSQL(t, "app_b", "CREATE TABLE later.u ()", "")
	for _, table := range []string{"t", "u"} {
		l.wantSQL(t, "web_b", "TABLE later."+table, "ERROR:  permission denied for table "+table)
	}
}

// findRecipe returns the page's first code block that contains part.
func findRecipe(t *testing.T, part string) string {
	t.Helper()
	for i, block := range strings.Split(string(harness.ReadFile(t, harness.RepoPath(t, "docs/databases.md"))), "```") {
		if _, code, _ := strings.Cut(block, "\n"); i%2 == 1 && strings.Contains(code, part) {
			return strings.TrimRight(code, " ")
		}
	}
	t.Fatalf("no block has %q", part)
	return ""
}

func passwordOf(role string) string { return "password-of-" + role }

func (l *recipeLab) replace(t *testing.T, old, with string) {
	t.Helper()
	if !strings.Contains(l.section, old) {
		t.Fatalf("the section has no %q", old)
	}
	l.section = strings.Replace(l.section, old, with, 1)
}

func (l *recipeLab) site(t *testing.T, args ...string) harness.Result {
	t.Helper()
	path := filepath.Join(l.Dir, "recipes.yml")
	harness.WriteFile(t, path,
		"poolers: {hosts: {db1: {}}}\npostgres:\n  vars:\n    "+strings.ReplaceAll(l.section, "\n", "\n    "))
	return l.Site(t, append(args, "-i", path)...)
}

func (l *recipeLab) pooled(role, database string) client.Endpoint {
	return client.Endpoint{
		Host: l.Host("db1").Address.String(), Port: 6432, User: role, Password: passwordOf(role), Database: database,
	}
}

// shell runs a script on the host, with the role's direct connection in $URI.
func (l *recipeLab) shell(t *testing.T, role, database, script string, args ...string) string {
	t.Helper()
	h := l.Host("db1")
	uri := fmt.Sprintf("URI=postgresql://%s@%s:5432/%s", role, h.Address, database)
	argv := []string{"env", "-C", "/tmp", uri, "PGPASSWORD=" + passwordOf(role), "sh", "-ec", script, "sh"}
	return harness.Exec(t, h, append(argv, args...)...)
}

// runQuery prints the rows or the error.
const runQuery = `psql -XAtq -d "$URI" -c "$1" 2>&1 || true`

func (l *recipeLab) wantSQL(t *testing.T, role, query, want string) {
	t.Helper()
	if got := l.shell(t, role, "app", runQuery, query); got != want {
		t.Errorf("%s: %s\ngot %q, want %q", role, query, got, want)
	}
}
