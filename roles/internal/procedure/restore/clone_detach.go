package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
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
  SET subenabled = false, subslotname = NULL, subconninfo = CASE WHEN subconninfo IS NOT NULL THEN ` + nowhere + ` END
  WHERE subenabled OR subslotname IS NOT NULL OR subconninfo OPERATOR(pg_catalog.<>) ` + nowhere + ` RETURNING subname
), login AS (UPDATE pg_catalog.pg_authid
  SET rolpassword = NULL
  WHERE rolpassword IS NOT NULL RETURNING rolname)
SELECT pg_catalog.json_build_object('subscriptions', ARRAY(SELECT subname FROM subscription ORDER BY 1),
  'roles', ARRAY(SELECT rolname FROM login ORDER BY 1));
SELECT pg_catalog.count(pg_catalog.pg_replication_origin_drop(roname)) FROM pg_catalog.pg_replication_origin \gset
DROP ROLE IF EXISTS ` + cloneRole + `;
CREATE ROLE ` + cloneRole + `;
COMMENT ON ROLE ` + cloneRole + ` IS :'mark';
` + markCutOff + `VACUUM FULL pg_catalog.pg_subscription, pg_catalog.pg_authid;
`

// nowhere replaces the connection string of a subscription. An empty one would lead to the clone itself.
const nowhere = `'host=/nonexistent'`

// detached lists what was turned off.
type detached struct{ Subscriptions, Jobs, Roles, Servers []string }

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
	managed := []string{pgusers.Superuser, pgusers.Replicator, pgusers.RewindUser, pgusers.Probe, "pgbouncer"}
	for _, login := range runner.Section[*postgres.Role](p.View).Logins() {
		managed = append(managed, login.Role)
	}
	note := func(what string, names []string) {
		if len(names) > 0 {
			p.result.Notes = append(p.result.Notes, what+" (see docs/clones.md): "+census.List(names))
		}
	}
	note("these subscriptions are disabled, and have no slot and no connection string", found.Subscriptions)
	note("these foreign servers are cut off", found.Servers)
	note("these prepared transactions are rolled back", prepared.Labels())
	note("the jobs of pg_cron with these IDs are inactive", found.Jobs)
	note("these roles have no password until postgres.roles sets one",
		slices.DeleteFunc(found.Roles, func(role string) bool { return slices.Contains(managed, role) }))
	return nil
}

// verifyDetached checks, after the WAL was reset, that nothing is left to turn off.
func (p *cloneCopy) verifyDetached(ctx context.Context, h modules.Host) error {
	found, err := p.turnOffAll(ctx, h)
	if left := slices.Concat(found.Subscriptions, found.Jobs, found.Roles, found.Servers); len(left) > 0 {
		return fmt.Errorf("subscriptions, jobs, passwords or foreign servers of the copy were still on: %s",
			census.List(left))
	}
	return err
}

func (p *cloneCopy) turnOffAll(ctx context.Context, h modules.Host) (found detached, err error) {
	var databases []listedDatabase
	if err := p.serverIn(p.restoredDir()).Query(ctx, h, "postgres", readDatabases, nil, &databases); err != nil {
		return found, err
	}
	for _, d := range databases {
		output, err := p.runEvenIfClosed(ctx, h, d, rollBackPrepared+deactivateJobs, nil)
		if err != nil {
			return found, err
		}
		var jobs []string
		if err := json.Unmarshal(output, &jobs); err != nil {
			return found, fmt.Errorf("cannot list the jobs in the database %s: %w", d.Name, err)
		}
		servers, err := p.cutOffForeignServers(ctx, h, d)
		if err != nil {
			return found, err
		}
		found.Jobs, found.Servers = append(found.Jobs, jobs...), append(found.Servers, servers...)
	}
	output, err := p.runInCopy(ctx, h, "postgres", detachCluster, map[string]string{"mark": p.markPrefix() + p.source})
	if err != nil {
		return found, err
	}
	err = json.Unmarshal(output, &found)
	return found, err
}

// runEvenIfClosed also covers a database that accepts no connections, whose jobs would start when it is opened.
func (p *cloneCopy) runEvenIfClosed(ctx context.Context, h modules.Host, d listedDatabase, sql string,
	values map[string]string,
) ([]byte, error) {
	if d.Open {
		return p.runInCopy(ctx, h, d.Name, sql, values)
	}
	const allow = `ALTER DATABASE :"name" ALLOW_CONNECTIONS `
	name := map[string]string{"name": d.Name}
	if _, err := p.runInCopy(ctx, h, "postgres", allow+"true;", name); err != nil {
		return nil, err
	}
	output, err := p.runInCopy(ctx, h, d.Name, sql, values)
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
