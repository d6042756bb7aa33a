package pgmonitor

import (
	"context"
	_ "embed"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const queriesPath = folder + "/queries.yml"

//go:embed queries.yml.tmpl
var queriesText string

// queries are what PostgreSQL's exporter asks. Views differ between versions.
func queries(v *runner.View) modules.Template {
	return modules.Template{Path: queriesPath, Text: queriesText, Attributes: modules.Root(0o644), Data: map[string]any{
		"Major": runner.Section[*cluster.Role](v).PostgresVersion, "Statements": countsStatements(v),
		"Delayed": rest.Delay(v.Host) > 0,
	}}
}

const statementsLibrary = "pg_stat_statements"

// countsStatements reports whether the server loads the library that does.
func countsStatements(v *runner.View) bool {
	set, _ := runner.Section[*postgres.Role](v).Settings()
	return strings.Contains(set["shared_preload_libraries"], statementsLibrary)
}

// dataSource is how the exporter logs in: as its own user, by the host's socket. The session
// takes nothing from the database's schemas, writes nothing and waits for nobody.
func dataSource(port int) string {
	return fmt.Sprintf("DATA_SOURCE_NAME=host=/var/run/postgresql port=%d user=%s dbname=postgres sslmode=disable application_name=%[2]s "+
		"%[3]s default_transaction_read_only=on statement_timeout=10000 lock_timeout=2000",
		port, user, modules.SafeSearchPath)
}

// collector matches what the exporter's help says of its own queries, which differ between
// its versions.
var collector = regexp.MustCompile(`--collector\.(\w+)\s+Enable\s+the\s+\w+\s+collector\s+\(default:\s+enabled\)`)

// postgresArguments leave only pgrun's queries.
func postgresArguments(ctx context.Context, t *runner.Target) ([]string, error) {
	list := []string{"--extend.query-path=" + queriesPath, "--disable-default-metrics", "--disable-settings-metrics"}
	_, err := t.Known(ctx, "queries of PostgreSQL's exporter", func(ctx context.Context) error {
		help, err := t.Query(ctx, modules.Command{Argv: []string{"/usr/bin/" + postgresExporter, "--help"}, Fixed: true})
		if err != nil {
			return err
		}
		for _, found := range collector.FindAllStringSubmatch(string(help.Stdout)+string(help.Stderr), -1) {
			list = append(list, "--no-collector."+found[1])
		}
		return nil
	})
	return list, err
}

// rules let the role in by the socket, and by nothing else.
func rules() []string {
	return []string{"local postgres " + user + " peer", "host all " + user + " all reject"}
}

// objects are what the leader makes for the exporters.
func objects(v *runner.View) []runner.Object {
	list := []runner.Object{membership()}
	if countsStatements(v) {
		list = append(list, statements())
	}
	return list
}

// membership makes the role a member of pg_monitor, and of no other role.
func membership() runner.Object {
	return runner.Object{
		Name: user + " only in pg_monitor",
		Is: `SELECT pg_catalog.to_json(coalesce((SELECT pg_catalog.array_agg(m.roleid::pg_catalog.regrole::pg_catalog.text) OPERATOR(pg_catalog.=) '{pg_monitor}'::pg_catalog.text[]
  FROM pg_catalog.pg_auth_members m WHERE pg_catalog.pg_get_userbyid(m.member) OPERATOR(pg_catalog.=) 'pgrun_monitor'), false));
`,
		Make: `DO $do$
BEGIN
  EXECUTE coalesce((SELECT pg_catalog.string_agg(pg_catalog.format('REVOKE %I FROM pgrun_monitor;', pg_catalog.pg_get_userbyid(m.roleid)), '')
    FROM pg_catalog.pg_auth_members m WHERE pg_catalog.pg_get_userbyid(m.member) OPERATOR(pg_catalog.=) 'pgrun_monitor'), 'SELECT');
END $do$;
GRANT pg_monitor TO pgrun_monitor;
`,
	}
}

// statements is the extension that shows which statements take the time. In a schema of its
// own, nobody else has functions that its script could call.
func statements() runner.Object {
	return runner.Object{
		Name: "extension " + statementsLibrary,
		Is: `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'pg_stat_statements'));
`,
		Make: `BEGIN;
CREATE SCHEMA pgrun_monitor;
GRANT USAGE ON SCHEMA pgrun_monitor TO pgrun_monitor;
CREATE EXTENSION pg_stat_statements SCHEMA pgrun_monitor;
COMMIT;
`,
	}
}
