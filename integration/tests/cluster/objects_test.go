//go:build integration

package cluster

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// createAndDropObjects creates roles and databases with their settings, and drops them through the inventory. A
// database is dropped only if drop_data repeats its name.
func createAndDropObjects(t *testing.T, c *harness.Cluster) {
	app := "{name: app, password: !file " + filepath.Join(c.Dir, "secrets", "app") + "}"
	with := func(roles, databases string) string {
		return c.Overlay(t, "postgres:\n  roles: ["+app+", "+roles+"]\n  databases: [{name: app, owner: app}, "+databases+"]")
	}
	there := with("{name: bob, member_of: [pg_monitor], valid_until: 2031-01-01, settings: {search_path: 'old, "+
		"public', TimeZone: UTC}, settings_in: {old: {work_mem: 8MB}}}",
		"{name: old, owner: bob, settings: {statement_timeout: 5min}, extensions: [{name: citext, schema: own}]}")
	c.Site(t, "-i", there).Want(t, 0)
	c.Site(t, "-i", there).WantUnchanged(t, len(c.Hosts))
	leader := c.Leader(t)
	const settings = "SELECT coalesce(string_agg(s, ' ' ORDER BY s), '') FROM pg_db_role_setting, unnest(setconfig) s"
	if got := harness.SQL(t, leader, settings); got != "TimeZone=UTC search_path=old, public statement_timeout=5min "+
		"work_mem=8MB" {
		t.Errorf("settings: %s", got)
	}

	if r := c.Site(t, "-i", with("{name: bob, state: absent}", "{name: old}")).Want(t,
		harness.ExitRefused); !strings.Contains(r.Stdout, "database old") {
		t.Errorf("what bob owns is not named:\n%s", harness.Tail(r.Stdout, 3000))
	}
	c.Site(t, "-i", with("{name: bob, state: absent}", "{name: old, state: absent}")).Want(t, harness.ExitRefused)
	if got := harness.SQL(t, leader, "SELECT count(*) FROM pg_database WHERE datname = 'old'"); got != "1" {
		t.Fatal("a database was dropped without drop_data")
	}
	less := with("{name: bob, settings: {}}", "{name: old, owner: bob, extensions: [{name: citext, state: absent}]}")
	c.Site(t, "-i", less).Want(t, 0)
	if got := harness.SQL(t, leader, settings); got != "statement_timeout=5min work_mem=8MB" {
		t.Errorf("settings that are not named any more: %s", got)
	}
	gone := with("{name: bob, state: absent}", "{name: old, state: absent, drop_data: old}")
	c.Site(t, "-i", gone, "--check").Want(t, harness.ExitWouldChange)
	c.Site(t, "-i", gone).Want(t, 0)
	c.Site(t, "-i", gone).WantUnchanged(t, len(c.Hosts))

	checkPrivileges(t, c)
	checkOtherGrantors(t, c)
	harness.SQL(t, leader, "CREATE ROLE stranger LOGIN")
	if r := c.Site(t).Want(t, 0); strings.Count(r.Stdout,
		"roles that the inventory does not have: stranger (login)") != 1 {
		t.Errorf("a role that the inventory does not have is not named once:\n%s", harness.Tail(r.Stdout, 3000))
	}
	harness.SQL(t, leader, "DROP ROLE stranger")
	c.Site(t).WantUnchanged(t, len(c.Hosts))
}

// checkPrivileges checks that grants cover existing and future objects, and that state: absent revokes them.
func checkPrivileges(t *testing.T, c *harness.Cluster) {
	app := "{name: app, password: !file " + filepath.Join(c.Dir, "secrets", "app") + "}"
	with := func(grants string) string {
		return c.Overlay(t, "postgres:\n  roles: ["+app+", {name: reader, nologin: true}]\n  databases: [{name: app, "+
			"owner: app, grants: ["+grants+"]}]")
	}
	leader := c.Leader(t)
	may := func() string {
		return harness.Exec(t, leader, "runuser", "-u", "postgres", "--", "psql", "-XAtd", "app", "-c",
			"SELECT has_table_privilege('reader', 'public.early', 'select'), has_table_privilege('reader', 'public.late', "+
				"'select'), has_database_privilege('public', 'app', 'connect')")
	}
	create := func(table string) {
		harness.Exec(t, leader, "runuser", "-u", "postgres", "--", "psql", "-XAtd", "app", "-c",
			"SET ROLE app; CREATE TABLE public."+table+" (a int)")
	}
	create("early")
	given := with("{to: reader, database: [connect], tables: [select]}, {to: public, database: [connect], state: absent}")
	c.Site(t, "-i", given).Want(t, 0)
	c.Site(t, "-i", given).WantUnchanged(t, len(c.Hosts))
	create("late")
	if got := may(); got != "t|t|f" {
		t.Errorf("privileges: %s", got)
	}
	c.Site(t, "-i", given).WantUnchanged(t, len(c.Hosts))
	back := with("{to: reader, database: [connect], tables: [select], state: absent}, {to: public, database: [connect]}")
	c.Site(t, "-i", back).Want(t, 0)
	c.Site(t, "-i", back).WantUnchanged(t, len(c.Hosts))
	if got := may(); got != "f|f|t" {
		t.Errorf("privileges after revoking: %s", got)
	}
	harness.Exec(t, leader, "runuser", "-u", "postgres", "--", "psql", "-XAtd", "app", "-c",
		`CREATE FUNCTION public.own(a "char", VARIADIC b text[]) RETURNS int LANGUAGE sql AS 'SELECT 1';
  CREATE PROCEDURE public."My Proc"(a int, OUT b int) LANGUAGE sql AS 'SELECT 1';
    REVOKE EXECUTE ON ROUTINE public.own, public."My Proc" FROM public; CREATE EXTENSION dblink`)
	execute := with("{to: reader, functions: [execute], created_by: []}")
	c.Site(t, "-i", execute).Want(t, 0)
	c.Site(t, "-i", execute).WantUnchanged(t, len(c.Hosts))
	// dblink_connect_u must not be granted: it gives superuser access.
	if got := harness.Exec(t, leader, "runuser", "-u", "postgres", "--", "psql", "-XAtd", "app", "-c",
		"SELECT string_agg(proname, ' ' ORDER BY proname) FROM pg_proc WHERE pronamespace = 'public'::regnamespace AND "+
			"proname ~ '^own|My|dblink_connect' AND has_function_privilege('reader', oid, 'execute')"); got != "My Proc "+
		"dblink_connect dblink_connect own" {
		t.Errorf("functions that reader may execute: %s", got)
	}
	harness.Exec(t, leader, "runuser", "-u", "postgres", "--", "psql", "-XAtd", "app", "-c",
		`DROP EXTENSION dblink; DROP FUNCTION public.own; DROP PROCEDURE public."My Proc"; DROP OWNED BY reader;
		  DROP TABLE public.early, public.late`)
	harness.SQL(t, leader, "DROP ROLE reader")
}
