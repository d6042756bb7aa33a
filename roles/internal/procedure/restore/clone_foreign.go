package restore

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/pgtext"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// selectCutoffs lists the foreign servers that can be reached and are not kept, each with the statement that ends this.
// postgres_fdw and dblink need a user mapping to connect, so their foreign tables can stay. Other wrappers may have
// their credentials anywhere.
const selectCutoffs = `SELECT name, cutoff FROM (
SELECT srvname AS name, CASE WHEN fdwname OPERATOR(pg_catalog.=) ANY ('{postgres_fdw,dblink_fdw}')
  THEN (SELECT pg_catalog.string_agg(pg_catalog.format('DROP USER MAPPING FOR %I SERVER %I;', usename, m.srvname), ' '
    ORDER BY usename) FROM pg_catalog.pg_user_mappings m WHERE srvid OPERATOR(pg_catalog.=) f.oid)
  ELSE pg_catalog.format('DROP SERVER %I CASCADE;', srvname) END AS cutoff
FROM pg_catalog.pg_foreign_server f JOIN pg_catalog.pg_foreign_data_wrapper w ON w.oid OPERATOR(pg_catalog.=) srvfdw
WHERE fdwname OPERATOR(pg_catalog.<>) 'file_fdw'
  AND NOT :'kept'::pg_catalog.jsonb OPERATOR(pg_catalog.?) srvname::pg_catalog.text) s
WHERE cutoff IS NOT NULL`

// readCutoffs prints a list of foreignServer.
const readCutoffs = `SELECT coalesce(pg_catalog.json_agg(s ORDER BY name), '[]') FROM (` + selectCutoffs + `) s;
`

// runCutoffs also removes the passwords from the statistics of the catalogs, and from their files.
const runCutoffs = `SELECT cutoff FROM (` + selectCutoffs + `) s \gexec
DELETE FROM pg_catalog.pg_statistic WHERE starelid OPERATOR(pg_catalog.=) ANY ('{pg_catalog.pg_user_mapping,
  pg_catalog.pg_foreign_server, pg_catalog.pg_foreign_table, pg_catalog.pg_subscription,
  pg_catalog.pg_authid}'::pg_catalog.regclass[]);
VACUUM FULL pg_catalog.pg_user_mapping, pg_catalog.pg_foreign_server, pg_catalog.pg_foreign_table,
  pg_catalog.pg_statistic;
`

// foreignServer is a server that a database can reach. Cutoff is the SQL that ends this.
type foreignServer struct{ Name, Cutoff string }

func listKept(v *runner.View) []string { return runner.Section[*postgres.Role](v).KeepForeignServers }

// encodeKept returns the psql variables of selectCutoffs.
func encodeKept(servers []string) (map[string]string, error) {
	names, err := json.Marshal(append([]string{}, servers...))
	return map[string]string{"kept": string(names)}, err
}

// cutOffForeignServers returns the labels of the servers that it has cut off in a database of the copy.
func (p *cloneCopy) cutOffForeignServers(ctx context.Context, h modules.Host, d listedDatabase) ([]string, error) {
	kept, err := encodeKept(p.keptServers)
	if err != nil {
		return nil, err
	}
	output, err := p.runEvenIfClosed(ctx, h, d, pgtext.Raw+readCutoffs+runCutoffs, kept)
	if err != nil {
		return nil, err
	}
	var servers []foreignServer
	if err := json.Unmarshal(output, &servers); err != nil {
		return nil, fmt.Errorf("cannot list the foreign servers in the database %s: %w", d.Name, err)
	}
	var labels []string
	for _, s := range servers {
		labels = append(labels, census.Object{Database: d.Name, Name: s.Name}.Label())
	}
	return labels, nil
}

// markCutOff tells a clone from one of format 7 or earlier, whose foreign servers and subscriptions have the source's
// passwords.
const markCutOff = `ALTER ROLE ` + cloneRole + ` SET pgrun.cut_off TO on;
`

// readIsAttached reports whether the cluster is a clone without that mark.
const readIsAttached = `SELECT pg_catalog.to_json(EXISTS (SELECT FROM pg_catalog.pg_roles
  WHERE rolname OPERATOR(pg_catalog.=) '` + cloneRole + `' AND rolconfig IS NULL));
`

// migrateClone leaves alone the subscriptions that somebody has given a slot since the clone was made.
const migrateClone = `UPDATE pg_catalog.pg_subscription
  SET subconninfo = ` + nowhere + `
  WHERE NOT subenabled AND subslotname IS NULL AND subconninfo IS NOT NULL;
` + markCutOff

// isAttachedClone is false on a replica, and while the server cannot be queried. A later run finds the clone then.
func isAttachedClone(ctx context.Context, o *runner.Observer) (isAttached bool) {
	if n, _ := rest.Of(o.Host).Node(ctx, o); !n.TakesWrites() || !n.Up() {
		return false
	}
	return member.Server(o.View).Query(ctx, o, "postgres", readIsAttached, nil, &isAttached) == nil && isAttached
}

// RefuseAttachedClone refuses a clone of an earlier release that can reach foreign servers. Only the operator knows
// whether their user mappings are still the source's.
func RefuseAttachedClone(ctx context.Context, t *runner.Target) error {
	if !isAttachedClone(ctx, t.Observer) {
		return nil
	}
	names, cutoffs, err := listForeignServers(ctx, t.Observer)
	if len(names) == 0 {
		return err
	}
	list, err := json.Marshal(append(names, listKept(t.View)...))
	if err != nil {
		return err
	}
	return override.Choice{Refusal: runner.Refusing("the clone %s can write to these foreign servers: %s", t.Cluster,
		census.List(names)).Because("an earlier release has left the source's passwords in it").
		Next("to cut them off, refresh the clone with clone.yml").
		Next("or run as postgres, %s", strings.Join(cutoffs, " ")).
		Next("or, to keep them, set `postgres: {keep_foreign_servers: %s}` in the inventory", list)}
}

func listForeignServers(ctx context.Context, o *runner.Observer) (names, cutoffs []string, _ error) {
	kept, err := encodeKept(listKept(o.View))
	if err != nil {
		return nil, nil, err
	}
	var databases []listedDatabase
	if err := member.Server(o.View).Query(ctx, o, "postgres", readDatabases, nil, &databases); err != nil {
		return nil, nil, err
	}
	for _, d := range databases {
		if !d.Open {
			continue
		}
		var servers []foreignServer
		if err := member.Server(o.View).Query(ctx, o, d.Name, readCutoffs, kept, &servers); err != nil {
			return nil, nil, err
		}
		for _, s := range servers {
			names, cutoffs = append(names, s.Name), append(cutoffs, "in the database "+d.Name+": "+s.Cutoff)
		}
	}
	return names, cutoffs, nil
}

// MigrateClone removes the source's connection strings from a clone of an earlier release.
func MigrateClone(ctx context.Context, t *runner.Target) error {
	if !isAttachedClone(ctx, t.Observer) {
		return nil
	}
	if names, _, err := listForeignServers(ctx, t.Observer); err != nil || len(names) > 0 {
		return err // the mark would end the refusal
	}
	return t.Ensure(ctx, modules.Always("connection strings of the clone's subscriptions", modules.Change{
		Summary: "removed", Label: modules.VerbRemove.Of("the source's connection strings from the subscriptions"),
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, member.Server(t.View).Script(ctx, h, "postgres", migrateClone, nil).Command())
			return err
		},
	}))
}
