package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
	"github.com/pgrun/pgrun/roles/internal/procedure/census"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// What ties a copy to its source is turned off in the data, not by a setting, so that no later run turns it on.

// rollBackPrepared ends the prepared transactions: no coordinator would finish them, and they hold locks.
const rollBackPrepared = pgtext.Raw +
	`SELECT pg_catalog.format('ROLLBACK PREPARED %L', gid) FROM pg_catalog.pg_prepared_xacts
WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database() \gexec
`

// deactivateJobs prints the IDs of pg_cron's jobs that were active. It avoids the table's trigger, which fails unless
// the library is preloaded.
const deactivateJobs = `SET session_replication_role = replica;
SELECT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'pg_cron') AS scheduled \gset
\if :scheduled
WITH job AS (UPDATE cron.job
  SET active = false
  WHERE active RETURNING jobid)
SELECT coalesce(pg_catalog.json_agg(jobid::pg_catalog.text ORDER BY jobid), '[]') FROM job;
\else
SELECT '[]';
\endif
`

// detachCluster prints a value of the type detached. A subscription also loses its slot, which belongs to the source's
// subscription: enabling it would take changes away from the source, and dropping it would drop that slot.
const detachCluster = pgtext.Raw + `WITH subscription AS (UPDATE pg_catalog.pg_subscription
  SET subenabled = false, subslotname = NULL
  WHERE subenabled OR subslotname IS NOT NULL RETURNING subname
), login AS (UPDATE pg_catalog.pg_authid
  SET rolpassword = NULL
  WHERE rolpassword IS NOT NULL RETURNING rolname)
SELECT pg_catalog.json_build_object('subscriptions', ARRAY(SELECT subname FROM subscription ORDER BY 1),
  'roles', ARRAY(SELECT rolname FROM login ORDER BY 1));
SELECT pg_catalog.count(pg_catalog.pg_replication_origin_drop(roname)) FROM pg_catalog.pg_replication_origin \gset
DROP ROLE IF EXISTS ` + cloneRole + `;
CREATE ROLE ` + cloneRole + `;
COMMENT ON ROLE ` + cloneRole + ` IS :'mark';
`

// detached lists what was turned off.
type detached struct{ Subscriptions, Jobs, Roles []string }

func (p *cloneCopy) detachFromSource(ctx context.Context, h modules.Host) error {
	const readPrepared = "SELECT coalesce(" + census.SelectPrepared + ", '[]');\n"
	var prepared census.PreparedList
	if err := p.serverIn(p.restoredDir()).Query(ctx, h, "postgres", readPrepared, nil, &prepared); err != nil {
		return err
	}
	found, err := p.turnOffAll(ctx, h)
	if err != nil {
		return err
	}
	managed := []string{postgres.Superuser, postgres.Replicator, postgres.RewindUser, postgres.Probe, "pgbouncer"}
	for _, login := range runner.Section[*postgres.Role](p.View).Logins() {
		managed = append(managed, login.Role)
	}
	note := func(what string, names []string) {
		if len(names) > 0 {
			p.result.Notes = append(p.result.Notes, what+" (see docs/clones.md): "+census.List(names))
		}
	}
	note("these subscriptions are disabled, and have no slot", found.Subscriptions)
	note("these prepared transactions are rolled back", prepared.Labels())
	note("the jobs of pg_cron with these IDs are inactive", found.Jobs)
	note("these roles have no password until postgres.roles sets one",
		slices.DeleteFunc(found.Roles, func(role string) bool { return slices.Contains(managed, role) }))
	return nil
}

// verifyDetached checks, after the WAL was reset, that nothing is left to turn off.
func (p *cloneCopy) verifyDetached(ctx context.Context, h modules.Host) error {
	found, err := p.turnOffAll(ctx, h)
	if left := slices.Concat(found.Subscriptions, found.Jobs, found.Roles); len(left) > 0 {
		return fmt.Errorf("subscriptions, jobs or passwords of the copy were still on: %s", census.List(left))
	}
	return err
}

func (p *cloneCopy) turnOffAll(ctx context.Context, h modules.Host) (found detached, err error) {
	var databases []listedDatabase
	if err := p.serverIn(p.restoredDir()).Query(ctx, h, "postgres", readDatabases, nil, &databases); err != nil {
		return found, err
	}
	for _, d := range databases {
		output, err := p.runEvenIfClosed(ctx, h, d, rollBackPrepared+deactivateJobs)
		if err != nil {
			return found, err
		}
		var jobs []string
		if err := json.Unmarshal(output, &jobs); err != nil {
			return found, fmt.Errorf("cannot list the jobs in the database %s: %w", d.Name, err)
		}
		found.Jobs = append(found.Jobs, jobs...)
	}
	output, err := p.runInCopy(ctx, h, "postgres", detachCluster, map[string]string{"mark": p.markPrefix() + p.source})
	if err != nil {
		return found, err
	}
	err = json.Unmarshal(output, &found)
	return found, err
}

// readForeignServers prints a list of foreignServer. postgres_fdw and dblink need a user mapping to connect, so their
// foreign tables can stay. Other wrappers may have their credentials anywhere.
const readForeignServers = `SELECT coalesce(pg_catalog.json_agg(s ORDER BY name), '[]') FROM (
SELECT srvname AS name, CASE WHEN fdwname OPERATOR(pg_catalog.=) ANY ('{postgres_fdw,dblink_fdw}')
  THEN (SELECT pg_catalog.string_agg(pg_catalog.format('DROP USER MAPPING FOR %I SERVER %I;', usename, m.srvname), ' '
    ORDER BY usename) FROM pg_catalog.pg_user_mappings m WHERE srvid OPERATOR(pg_catalog.=) f.oid)
  ELSE pg_catalog.format('DROP SERVER %I CASCADE;', srvname) END AS cutoff
FROM pg_catalog.pg_foreign_server f JOIN pg_catalog.pg_foreign_data_wrapper w ON w.oid OPERATOR(pg_catalog.=) srvfdw
WHERE fdwname OPERATOR(pg_catalog.<>) 'file_fdw') s
WHERE cutoff IS NOT NULL;
`

// foreignServer is a server that a database can reach. Cutoff is the SQL that ends this.
type foreignServer struct{ Name, Cutoff string }

// noteForeignServers only warns, since a clone may be meant to read from them.
func (p *cloneCopy) noteForeignServers(ctx context.Context, h modules.Host) error {
	server := p.serverIn(p.restoredDir())
	var databases []listedDatabase
	if err := server.Query(ctx, h, "postgres", readDatabases, nil, &databases); err != nil {
		return err
	}
	warn := func(format string, args ...any) {
		p.result.Warnings = append(p.result.Warnings, fmt.Sprintf(format, args...))
	}
	for _, d := range slices.DeleteFunc(databases, func(d listedDatabase) bool { return !d.Open }) {
		var servers []foreignServer
		if err := server.Query(ctx, h, d.Name, readForeignServers, nil, &servers); err != nil {
			warn("cannot list the foreign servers that the database %s of %s can write to (%v). In psql, \\des lists them",
				d.Name, p.Cluster, err)
		}
		var names, cutoffs []string
		for _, s := range servers {
			names, cutoffs = append(names, s.Name), append(cutoffs, s.Cutoff)
		}
		if len(servers) > 0 {
			warn("the database %s of %s can still read and write these foreign servers, with the credentials of %s: %s. "+
				"To cut them off, run there after each refresh: `%s`",
				d.Name, p.Cluster, p.source, strings.Join(names, ", "), strings.Join(cutoffs, " "))
		}
	}
	return ctx.Err()
}

// runEvenIfClosed also covers a database that accepts no connections, whose jobs would start when it is opened.
func (p *cloneCopy) runEvenIfClosed(ctx context.Context, h modules.Host, d listedDatabase, sql string) ([]byte, error) {
	if d.Open {
		return p.runInCopy(ctx, h, d.Name, sql, nil)
	}
	const allow = `ALTER DATABASE :"name" ALLOW_CONNECTIONS `
	name := map[string]string{"name": d.Name}
	if _, err := p.runInCopy(ctx, h, "postgres", allow+"true;", name); err != nil {
		return nil, err
	}
	output, err := p.runInCopy(ctx, h, d.Name, sql, nil)
	if err != nil {
		return nil, err
	}
	_, err = p.runInCopy(ctx, h, "postgres", allow+"false;", name)
	return output, err
}

func (p *cloneCopy) runInCopy(ctx context.Context, h modules.Host, database, sql string, values map[string]string,
) ([]byte, error) {
	result, err := h.Exec(ctx, p.serverIn(p.restoredDir()).Script(ctx, h, database, sql, values).Command())
	if err != nil {
		return nil, fmt.Errorf("the database %s of the copy: %w", database, err)
	}
	return pgtext.Escape(result.Stdout), nil
}
