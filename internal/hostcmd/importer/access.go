package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/modules/quote"
)

const selectHasCron = "SELECT true FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'pg_cron'"

// cronAccess is what a session can see of pg_cron's jobs.
type cronAccess struct{ Exists, SeesAll bool }

func (s *session) readCronAccess(ctx context.Context) (cronAccess, error) {
	return queryRow[cronAccess](ctx, s, `SELECT true AS "exists", pg_catalog.has_schema_privilege(relnamespace, 'USAGE')
    AND pg_catalog.has_table_privilege(oid, 'SELECT') AND NOT pg_catalog.row_security_active(oid) AS seesAll
FROM pg_catalog.pg_class WHERE relname OPERATOR(pg_catalog.=) ANY ('{job,job_run_details}')
    AND relnamespace OPERATOR(pg_catalog.=) pg_catalog.to_regnamespace('cron')
  AND EXISTS (`+selectHasCron+") ORDER BY 2")
}

// copyAccess copies the roles, and the database's owner, privileges, settings and jobs. The database stays blocked.
func (l *link) copyAccess(ctx context.Context) error {
	if err := l.copyRights(ctx, []*link{l}); err != nil {
		return err
	}
	if l.IsReverse {
		return nil
	}
	if err := l.assignPublicSchema(ctx); err != nil {
		return err
	}
	return l.copyJobs(ctx)
}

// assignPublicSchema gives the source's owner of the database postgres the schema that it has had as pg_database_owner,
// since that database keeps its owner here. After the schema has been copied, this would count as a change of it.
func (l *link) assignPublicSchema(ctx context.Context) error {
	if l.database != "postgres" {
		return nil
	}
	isCopied, err := l.isSchemaCopied(ctx)
	if err != nil {
		return err
	}
	if isCopied {
		return nil
	}
	owner, err := l.source.queryValue(ctx, `SELECT pg_catalog.pg_get_userbyid(datdba)
FROM pg_catalog.pg_database, pg_catalog.pg_namespace WHERE datname OPERATOR(pg_catalog.=) 'postgres'
  AND nspname OPERATOR(pg_catalog.=) 'public'
  AND nspowner OPERATOR(pg_catalog.=) pg_catalog.to_regrole('pg_database_owner')`)
	if owner == "" {
		return err
	}
	names, err := l.readRoleMap(ctx)
	if err != nil {
		return err
	}
	if owner = names.apply(owner); owner == clusterSuperuser {
		return nil
	}
	return l.local.exec(ctx, unlessGone("ALTER SCHEMA public OWNER TO "+quoteGrantee(owner)))
}

// copyJobs copies pg_cron's jobs, which become active when the database is unblocked.
func (l *link) copyJobs(ctx context.Context) error {
	if has, err := l.local.queryBool(ctx, selectHasCron); !has {
		return err
	}
	if cron, err := l.source.readCronAccess(ctx); !cron.SeesAll {
		return err
	}
	roles, err := l.source.listRoles(ctx)
	if err != nil {
		return err
	}
	names, err := json.Marshal(l.mapRoles(roles))
	if err != nil {
		return err
	}
	jobs, err := l.source.queryValue(ctx, `SELECT coalesce(pg_catalog.json_agg(j), '[]') FROM cron.job j
  WHERE database OPERATOR(pg_catalog.=) ANY (`+literals(l.Databases)+")")
	if err != nil {
		return err
	}
	if err := l.copyJobHistory(ctx); err != nil {
		return err
	}
	const columns = "jobid, schedule, command, database, active, jobname"
	target := "cron.job (" + columns + ", nodeport, username)"
	return l.local.exec(ctx, "DELETE FROM cron.job", factJobs.formatDelete(),
		"INSERT INTO "+target+" SELECT "+columns+", "+l.Local.Ports[0]+
			", coalesce(pg_catalog.json_extract_path_text("+quote.Literal(string(names))+", username), username)"+
			" FROM pg_catalog.json_populate_recordset(NULL::cron.job, "+quote.Literal(jobs)+")",
		"SELECT pg_catalog.setval('cron.jobid_seq', pg_catalog.max(jobid)) FROM cron.job", suspendJobs)
}

// copyJobHistory copies the log of the jobs' runs. It is not verified, since pg_cron goes on writing to it.
func (l *link) copyJobHistory(ctx context.Context) error {
	history := table{Name: "cron.job_run_details", Extension: "pg_cron", Writable: strings.Fields(
		"jobid runid job_pid database username command status return_message start_time end_time")}
	exists, err := l.source.queryBool(ctx, "SELECT pg_catalog.to_regclass('cron.job_run_details') IS NOT NULL")
	if !exists || l.Operation == Rehearse || l.received == nil { // the schema is still being restored
		return err
	}
	l.received[history.Name] = history
	if err := l.reloadTable(ctx, history); err != nil {
		return fmt.Errorf("%s: %w", history.Name, err)
	}
	return l.local.exec(ctx, `SELECT pg_catalog.setval('cron.runid_seq', pg_catalog.max(runid))
  FROM cron.job_run_details`)
}

// suspendJobs deactivates pg_cron's jobs, and records how to activate them.
const suspendJobs = `INSERT INTO pgrun_import.facts SELECT 'jobs', jobid,
  pg_catalog.format('SELECT cron.alter_job(jobid, active := true) FROM cron.job WHERE jobid = %s', jobid)
FROM cron.job WHERE active;
SELECT cron.alter_job(jobid, NULL, NULL, NULL, NULL, false) FROM cron.job WHERE active`
