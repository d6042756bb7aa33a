package pgmonitor

import (
	"context"
	_ "embed"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const queriesPath = configDir + "/queries.yml"

//go:embed queries.yml.tmpl
var queriesText string

// queriesFile returns the queries of PostgreSQL's exporter. They depend on the major version, since the system views
// differ.
func queriesFile(v *runner.View) modules.Template {
	return modules.Template{Path: queriesPath, Text: queriesText, Attributes: modules.Root(0o644), Data: map[string]any{
		"Major": runner.Section[*cluster.Role](v).PostgresVersion, "Statements": countsStatements(v),
		"Delayed": rest.Delay(v.Host) > 0,
	}}
}

const statementsLibrary = "pg_stat_statements"

// countsStatements reports whether the server preloads pg_stat_statements.
func countsStatements(v *runner.View) bool {
	set, _ := runner.Section[*postgres.Role](v).Settings()
	return strings.Contains(set["shared_preload_libraries"], statementsLibrary)
}

// dataSource returns the exporter's connection settings: its own user, over the local socket. The session has a safe
// search_path, is read-only, and has short timeouts.
func dataSource(port int) string {
	return fmt.Sprintf("DATA_SOURCE_NAME=host=/var/run/postgresql port=%d user=%s dbname=postgres sslmode=disable application_name=%[2]s "+
		"%[3]s default_transaction_read_only=on statement_timeout=10000 lock_timeout=2000",
		port, user, pgoptions.SafeSearchPath)
}

// defaultCollector matches the collectors that the exporter's --help lists as enabled by default. They differ between
// versions.
var defaultCollector = regexp.MustCompile(
	`--collector\.(\w+)\s+Enable\s+the\s+\w+\s+collector\s+\(default:\s+enabled\)`)

// postgresArguments disables everything but pgrun's queries.
func postgresArguments(ctx context.Context, t *runner.Target) ([]string, error) {
	list := []string{"--extend.query-path=" + queriesPath, "--disable-default-metrics", "--disable-settings-metrics"}
	_, err := t.Known(ctx, "queries of PostgreSQL's exporter", func(ctx context.Context) error {
		help, err := t.Query(ctx, modules.Command{Argv: []string{"/usr/bin/" + postgresExporter, "--help"}, Fixed: true})
		if err != nil {
			return err
		}
		for _, found := range defaultCollector.FindAllStringSubmatch(string(help.Stdout)+string(help.Stderr), -1) {
			list = append(list, "--no-collector."+found[1])
		}
		return nil
	})
	return list, err
}

// hbaRules returns the pg_hba.conf rules that admit the exporter's database role only over the local socket.
func hbaRules() []string {
	return []string{"local postgres " + user + " peer", "host all " + user + " all reject"}
}

// monitorMembership makes the exporter's database role a member of pg_monitor, and of no other role.
func monitorMembership() runner.Object {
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
