package sessions

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

const readStatementsSchema = `SELECT pg_catalog.to_json(coalesce((SELECT nspname
  FROM pg_catalog.pg_extension e JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) extnamespace
  WHERE extname OPERATOR(pg_catalog.=) 'pg_stat_statements'
    AND EXISTS (SELECT FROM pg_catalog.pg_settings WHERE name OPERATOR(pg_catalog.=) 'pg_stat_statements.track_utility'
      AND setting OPERATOR(pg_catalog.=) 'off')), ''));
`

// withPasswords selects the commands that set a password or a connection string, whose constants are not normalized.
const withPasswords = ` FROM :"schema".pg_stat_statements
  WHERE query OPERATOR(pg_catalog.~*) '\m(create|alter)\s+(role|user|group|subscription|server)\M.*\mpassword\M'`

// ForgetPasswords removes from pg_stat_statements what it has kept from before track_utility was off.
func ForgetPasswords(ctx context.Context, t *runner.Target) error {
	if node, err := rest.Of(t.Host).Node(ctx, t); t.Check || err != nil || !node.Up() {
		return nil // other checks report that
	}
	server := member.Server(t.View)
	const name = "statements with passwords in pg_stat_statements"
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		var schema string
		if err := server.Query(ctx, r, "postgres", readStatementsSchema, nil, &schema); err != nil || schema == "" {
			return nil, nil // the member may be restarting; the next run looks again
		}
		count, values := 0, map[string]string{"schema": schema}
		err := server.Query(ctx, r, "postgres", "SELECT pg_catalog.count(*)"+withPasswords+";\n", values, &count)
		if err != nil || count == 0 {
			return nil, err
		}
		const reset = `SELECT pg_catalog.format('SELECT %I.pg_stat_statements_reset(%L, %L, %L)', :'schema',
  userid, dbid, queryid)` + withPasswords + " \\gexec\n"
		return &modules.Change{
			Label: modules.VerbRemove.Of(name).Because(fmt.Sprint(count)), Summary: fmt.Sprint(count, " are removed"),
			Apply: func(ctx context.Context, h modules.Host) error {
				_, err := h.Exec(ctx, server.Script(ctx, h, "postgres", reset, values).Command())
				return err
			},
		}, nil
	}
	return t.Ensure(ctx, modules.Func{Name: name, Find: find})
}
