package importer

import (
	"context"
	"maps"
	"strings"
)

const selectHasCron = "SELECT true FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'pg_cron'"

// cronAccess is what a session can see of pg_cron's jobs.
type cronAccess struct{ Exists, SeesAll bool }

func (s *session) readCronAccess(ctx context.Context) (cronAccess, error) {
	return queryRow[cronAccess](ctx, s, `SELECT true AS "exists", pg_catalog.has_schema_privilege(relnamespace, 'USAGE')
    AND pg_catalog.has_table_privilege(oid, 'SELECT') AND NOT pg_catalog.row_security_active(oid) AS seesAll
FROM pg_catalog.pg_class WHERE relname OPERATOR(pg_catalog.=) 'job'
    AND relnamespace OPERATOR(pg_catalog.=) pg_catalog.to_regnamespace('cron')
  AND EXISTS (`+selectHasCron+")")
}

// carryAccess prepares what takes effect when the new cluster's bar is lifted: who may connect, and the jobs.
func (l *link) carryAccess(ctx context.Context) error {
	if l.IsBack {
		return nil
	}
	now, err := l.source.readAccess(ctx)
	if err != nil {
		return err
	}
	_, lift := now.planBar()
	maps.DeleteFunc(lift, func(name, _ string) bool { return !strings.HasPrefix(name, grantFact) })
	if err := l.local.exec(ctx, factBar.formatStore(lift)); err != nil {
		return err
	}
	if cron, err := l.source.readCronAccess(ctx); !cron.SeesAll {
		return err
	}
	jobs, err := l.source.queryValue(ctx, `SELECT coalesce(pg_catalog.json_agg(j), '[]') FROM cron.job j
  WHERE database OPERATOR(pg_catalog.=) ANY (`+literals(l.Databases)+")")
	if err != nil {
		return err
	}
	const columns = "jobid, schedule, command, database, username, active, jobname"
	target := "cron.job (" + columns + ", nodeport)"
	return l.local.exec(ctx, "DELETE FROM cron.job", factJobs.formatDelete(),
		"INSERT INTO "+target+" SELECT "+columns+", "+l.Local.Ports[0]+
			" FROM pg_catalog.json_populate_recordset(NULL::cron.job, "+literal(jobs)+")",
		"SELECT pg_catalog.setval('cron.jobid_seq', pg_catalog.max(jobid)) FROM cron.job", suspendJobs)
}

// suspendJobs deactivates pg_cron's jobs, and records how to activate them.
const suspendJobs = `INSERT INTO pgrun_import.facts SELECT 'jobs', jobid,
  pg_catalog.format('SELECT cron.alter_job(jobid, active := true) FROM cron.job WHERE jobid = %s', jobid)
FROM cron.job WHERE active;
SELECT cron.alter_job(jobid, NULL, NULL, NULL, NULL, false) FROM cron.job WHERE active`

// reviewSettings names the defaults of the database that were not copied with it, or have changed since.
func (l *link) reviewSettings(ctx context.Context) error {
	from, to, err := readBoth(ctx, l, (*session).readAccess)
	var names []string
	for _, setting := range subtract(from.Settings, to.Settings) {
		if name, _, _ := strings.Cut(setting, "="); name != "application_name" {
			names = append(names, name) // a value may be a secret
		}
	}
	l.warnNamed(l.to.name+" lacks settings of ALTER DATABASE "+l.database+", which \\drds shows; set them there, or "+
		"for the application's roles", names)
	return err
}

// copyLastRights runs during the outage, when both sides are barred.
func (t *task) copyLastRights(ctx context.Context) error {
	if t.IsBack {
		return nil
	}
	return t.copyRoles(ctx)
}
