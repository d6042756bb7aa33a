package sessions

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// ListObjects returns the extension pg_stat_statements if its library is preloaded. The view in the database postgres
// covers all databases. The schema is new, so that the extension's script cannot call functions of other users.
func ListObjects(v *runner.View) []runner.Object {
	section := runner.Section[*postgres.Role](v)
	set, _ := section.Settings()
	if !strings.Contains(set["shared_preload_libraries"], "pg_stat_statements") || isDeclared(section) {
		return nil
	}
	return []runner.Object{{
		Name: "extension pg_stat_statements",
		Is: `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_extension
  WHERE extname OPERATOR(pg_catalog.=) 'pg_stat_statements'));
`,
		Make: `BEGIN;
DROP SCHEMA IF EXISTS pgrun_monitor RESTRICT;
CREATE SCHEMA pgrun_monitor;
GRANT USAGE ON SCHEMA pgrun_monitor TO pg_monitor;
CREATE EXTENSION pg_stat_statements SCHEMA pgrun_monitor;
COMMIT;
`,
	}}
}

// isDeclared reports whether the inventory itself says where the database postgres has the extension, or that it has
// none.
func isDeclared(section *postgres.Role) bool {
	return slices.ContainsFunc(section.Databases, func(d postgres.Database) bool {
		return d.Name == "postgres" && slices.ContainsFunc(slices.Concat(d.Extensions, section.Extensions),
			func(e postgres.Extension) bool { return e.Name == "pg_stat_statements" })
	})
}

// activity is the result of readRunning.
type activity struct {
	Longest     []observed.Statement
	Count       int    // of the statements that have run for a second
	Schema      string // of pg_stat_statements, if it is installed
	IsPreloaded bool
}

// readRunning does not shorten a query: another database's encoding may be invalid for this one's string functions.
const readRunning = `WITH slow AS (SELECT datname, usename, query, pid, query_start, application_name, wait_event_type,
    wait_event FROM pg_catalog.pg_stat_activity
  WHERE state OPERATOR(pg_catalog.=) 'active' AND backend_type OPERATOR(pg_catalog.=) 'client backend'
    AND (pg_catalog.now() OPERATOR(pg_catalog.-) query_start) OPERATOR(pg_catalog.>=) '1 s')
SELECT pg_catalog.json_build_object('count', (SELECT pg_catalog.count(*) FROM slow),
'longest', ARRAY(SELECT pg_catalog.json_build_object('database', datname, 'user', usename, 'query', query,
    'running', pg_catalog.json_build_object('pid', pid, 'application', application_name,
      'seconds', extract(epoch FROM pg_catalog.now() OPERATOR(pg_catalog.-) query_start),
      'wait_event', pg_catalog.concat_ws(':', wait_event_type, wait_event)))
  FROM slow ORDER BY query_start LIMIT 5),
'ispreloaded', pg_catalog.current_setting('shared_preload_libraries') OPERATOR(pg_catalog.~) 'pg_stat_statements',
'schema', (SELECT nspname FROM pg_catalog.pg_extension
  JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) extnamespace
  WHERE extname OPERATOR(pg_catalog.=) 'pg_stat_statements'));
`

// readCostliest leaves out what Patroni, pgrun, the poolers and the exporter run, which would fill the list of a quiet
// server. Nested statements are part of their callers' time.
const readCostliest = `SELECT pg_catalog.to_json(ARRAY(SELECT pg_catalog.json_build_object('database', datname,
    'user', rolname, 'query', query, 'total', pg_catalog.json_build_object('calls', calls, 'rows', rows,
      'queryid', queryid::pg_catalog.text, 'seconds', ms OPERATOR(pg_catalog./) 1000,
      'percent', 100 OPERATOR(pg_catalog.*) ms OPERATOR(pg_catalog./) all_ms))
  FROM (SELECT datname, rolname, pg_catalog.left(query, 4096) AS query, calls, rows, queryid, total_exec_time AS ms,
      pg_catalog.sum(total_exec_time) OVER () AS all_ms
    FROM :"schema".pg_stat_statements JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) dbid
    JOIN pg_catalog.pg_roles r ON r.oid OPERATOR(pg_catalog.=) userid
    WHERE toplevel AND total_exec_time OPERATOR(pg_catalog.>) 0
      AND rolname OPERATOR(pg_catalog.<>) ALL ('{pgrun_probe,pgrun_monitor,pgbouncer,rewind_user,replicator}')
      AND NOT (rolname OPERATOR(pg_catalog.=) 'postgres'
        AND (datname OPERATOR(pg_catalog.=) 'postgres' OR query OPERATOR(pg_catalog.~~) '%pg_catalog.%'))
    ORDER BY ms DESC LIMIT 5) costliest ORDER BY ms DESC));
`

// statementsTimeout keeps a server that hangs from delaying the status that reports it.
const statementsTimeout = 5 * time.Second

// ShowStatements is the action observed.StatementsAction. What it cannot read is a note, since -v must not change
// whether a cluster is healthy.
func ShowStatements(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if pidFile, _ := o.Lstat(ctx, member.Server(o.View).Data+"/postmaster.pid"); pidFile == nil {
		return status, nil
	}
	ctx, cancel := context.WithTimeout(ctx, statementsTimeout)
	defer cancel()
	if err := NewServer(o).addStatements(ctx, &status); err != nil {
		addNote(&status, "cannot read the statements on %s: %s", o.Host.Name, journald.Clean(err.Error()))
	}
	return status, nil
}

func (s *Server) addStatements(ctx context.Context, status *runner.Status) error {
	var now activity
	if err := member.Server(s.View).Query(ctx, s, s.database, readRunning, nil, &now); err != nil {
		return err
	}
	addMasked(status, now.Longest)
	if now.Count > len(now.Longest) {
		addNote(status, "%d statements on %s have run for a second or more; the %d longest are shown", now.Count,
			s.Host.Name, len(now.Longest))
	}
	const unknown = "the costliest statements are unknown, since "
	switch {
	case !now.IsPreloaded:
		addNote(status, unknown+"shared_preload_libraries lacks pg_stat_statements")
	case now.Schema == "":
		addNote(status, unknown+"the database postgres lacks the extension pg_stat_statements. "+
			"To create it, run `pgrun site.yml`")
	default:
		var costliest []observed.Statement
		values := map[string]string{"schema": now.Schema}
		if err := member.Server(s.View).Query(ctx, s, s.database, readCostliest, values, &costliest); err != nil {
			return err
		}
		addMasked(status, costliest)
	}
	return nil
}

func addMasked(status *runner.Status, statements []observed.Statement) {
	for _, s := range statements {
		s.Query = maskStrings(s.Query)
		record.Add(status, s)
	}
}

func addNote(status *runner.Status, format string, args ...any) {
	status.Notes = append(status.Notes, runner.Note{Subject: "statements", Text: advice.Format(format, args...)})
}
