//go:build integration

package cluster

import (
	"path/filepath"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// runAppSQL runs statements in the database app, as the superuser.
func runAppSQL(t *testing.T, h *lab.Host, text string) string {
	t.Helper()
	return harness.Exec(t, h, "runuser", "-u", "postgres", "--", "psql", "-XAtqd", "app", "-v", "ON_ERROR_STOP=1", "-c",
		text)
}

// checkOtherGrantors checks that privileges granted by another role are revoked too. Otherwise every run would report a
// change.
func checkOtherGrantors(t *testing.T, c *harness.Cluster) {
	leader := c.Leader(t)
	runAppSQL(t, leader,
		`CREATE ROLE team; CREATE ROLE others; CREATE ROLE "The Boss"; CREATE ROLE reader; GRANT team,
		  others TO "The Boss" WITH ADMIN OPTION;
		SET ROLE app; CREATE SCHEMA own; CREATE TABLE own."T x" (a int);
		  CREATE FUNCTION own.f(a "char") RETURNS int LANGUAGE sql AS 'SELECT 1';
		GRANT USAGE ON SCHEMA own TO "The Boss"; GRANT SELECT ON own."T x" TO "The Boss" WITH GRANT OPTION;
		  GRANT EXECUTE ON FUNCTION own.f TO "The Boss" WITH GRANT OPTION;
		SET ROLE "The Boss"; GRANT team, others TO reader; GRANT SELECT ON own."T x" TO reader;
		  GRANT EXECUTE ON FUNCTION own.f TO reader`)
	if c.Postgres() != "15" {
		runAppSQL(t, leader, `SET ROLE "The Boss"; GRANT team TO reader WITH INHERIT FALSE, SET FALSE`)
	}
	back := c.Overlay(t, `postgres:
  roles:
    - {name: app, password: !file `+filepath.Join(c.Dir, "secrets", "app")+`}
    - {name: reader, nologin: true, member_of: [team], member_of_exact: true}
  databases:
    - name: app
      owner: app
      grants:
        - {to: reader, schema: own, tables: [select], functions: [execute], state: absent}
        - {to: public, schema: own, functions: [execute], state: absent}`)
	c.Site(t, "-i", back).Want(t, 0)
	c.Site(t, "-i", back).WantUnchanged(t, len(c.Hosts))
	runAppSQL(t, leader, "SET ROLE app; CREATE FUNCTION own.late() RETURNS int LANGUAGE sql AS 'SELECT 1'")
	if got := runAppSQL(t, leader,
		`SELECT pg_has_role('reader', 'team', 'usage'), pg_has_role('reader', 'others', 'member'),
		  has_table_privilege('reader', 'own."T x"', 'select'),
		has_function_privilege('reader', 'own.f("char")', 'execute'), has_function_privilege('reader', 'own.late()',
		  'execute')`); got != "t|f|f|f|f" {
		t.Errorf("privileges of reader: %s", got)
	}
	runAppSQL(t, leader,
		`DROP SCHEMA own CASCADE; ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT EXECUTE ON FUNCTIONS TO public;
		DROP ROLE reader; DROP OWNED BY "The Boss"; DROP ROLE "The Boss", team, others`)
}
