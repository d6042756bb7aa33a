package majorupgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/postgres"
)

// subscription holds the subscription state that pg_upgrade does not preserve before PostgreSQL 17. Without its list of
// tables, a subscription discards all changes. Without its position, it applies some changes twice.
type subscription struct {
	Database string
	Name     string
	Enabled  bool
	Position string // in the publisher's WAL; 0/0 before the first change
	Skip     string // the LSN of ALTER SUBSCRIPTION ... SKIP
	Tables   []subscribedTable
}

// subscribedTable is a row of pg_subscription_rel. pg_upgrade keeps the OIDs of tables.
type subscribedTable struct {
	OID   string  `json:"srrelid"`
	State string  `json:"srsubstate"`
	LSN   *string `json:"srsublsn"`
}

// origin is a replication origin that belongs to no subscription. pg_upgrade drops these in every version.
type origin struct {
	Name     string `json:"external_id"`
	Position string `json:"remote_lsn"`
}

// replication is a server's progress as a logical replication subscriber.
type replication struct {
	subscriptions []subscription
	origins       []origin
}

const readSubscriptions = `SELECT coalesce(pg_catalog.json_agg(pg_catalog.json_build_object('database', datname,
  'name', subname, 'enabled', subenabled, 'skip', subskiplsn, 'position', coalesce(remote_lsn, '0/0'),
  'tables', ARRAY(SELECT pg_catalog.to_json(r) FROM (SELECT srrelid, srsubstate, srsublsn
    FROM pg_catalog.pg_subscription_rel WHERE srsubid OPERATOR(pg_catalog.=) s.oid) r))), '[]')
FROM pg_catalog.pg_subscription s JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) subdbid
  LEFT JOIN pg_catalog.pg_replication_origin_status
    ON external_id OPERATOR(pg_catalog.=) pg_catalog.concat('pg_', s.oid)
WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database();
`

const readOrigins = `SELECT coalesce(pg_catalog.json_agg(pg_catalog.json_build_object('external_id', roname,
  'remote_lsn', coalesce(remote_lsn, '0/0'))), '[]')
FROM pg_catalog.pg_replication_origin
  LEFT JOIN pg_catalog.pg_replication_origin_status ON local_id OPERATOR(pg_catalog.=) roident
WHERE roname OPERATOR(pg_catalog.!~) '^pg_';
`

// restoreSubscription writes to the catalogs directly, because ALTER SUBSCRIPTION needs the publisher and would fire
// event triggers. From PostgreSQL 17 on, pg_upgrade has already restored the list of tables.
const restoreSubscription = `SELECT s.oid AS id FROM pg_catalog.pg_subscription s
  JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) subdbid
WHERE subname OPERATOR(pg_catalog.=) :'name' AND datname OPERATOR(pg_catalog.=) pg_catalog.current_database() \gset
BEGIN;
DELETE FROM pg_catalog.pg_subscription_rel WHERE srsubid OPERATOR(pg_catalog.=) :id;
INSERT INTO pg_catalog.pg_subscription_rel (srsubid, srrelid, srsubstate, srsublsn)
  SELECT :id, srrelid, srsubstate, srsublsn
  FROM pg_catalog.json_populate_recordset(NULL::pg_catalog.pg_subscription_rel, :'tables');
SELECT pg_catalog.pg_replication_origin_advance(pg_catalog.concat('pg_', :id), :'position')
  WHERE :'position'::pg_catalog.pg_lsn OPERATOR(pg_catalog.>) '0/0';
UPDATE pg_catalog.pg_subscription
  SET subenabled = :'enabled', subskiplsn = :'skip'
  WHERE oid OPERATOR(pg_catalog.=) :id;
COMMIT;
`

const restoreOrigin = `SELECT pg_catalog.pg_replication_origin_create(:'name')
  WHERE pg_catalog.pg_replication_origin_oid(:'name') IS NULL;
SELECT pg_catalog.pg_replication_origin_advance(:'name', :'position')
  WHERE :'position'::pg_catalog.pg_lsn OPERATOR(pg_catalog.>) '0/0';
`

// readReplication reads the state of the subscriptions and replication origins. The result is exact only on an offline
// server, where no apply worker runs.
func readReplication(ctx context.Context, r modules.Reader, server postgres.Server, c *census.Census,
) (replication, error) {
	var state replication
	for _, database := range c.Databases {
		if len(database.Subscriptions) == 0 {
			continue
		}
		var list []subscription
		if err := server.Query(ctx, r, database.Name, readSubscriptions, nil, &list); err != nil {
			return state, fmt.Errorf("cannot read the subscriptions of the database %s: %w", database.Name, err)
		}
		state.subscriptions = append(state.subscriptions, list...)
	}
	if err := server.Query(ctx, r, "postgres", readOrigins, nil, &state.origins); err != nil {
		return state, fmt.Errorf("cannot read the replication origins: %w", err)
	}
	return state, nil
}

// restoreTo restores the subscriptions and replication origins on a temporary server of the new version. The shutdown
// checkpoint writes the positions to a file, so the replicas receive them with the catalogs.
func (r replication) restoreTo(ctx context.Context, h modules.Host, server postgres.Server) error {
	for _, s := range r.subscriptions {
		tables, err := json.Marshal(append([]subscribedTable{}, s.Tables...))
		if err != nil {
			return err
		}
		values := map[string]string{
			"name": s.Name, "enabled": strconv.FormatBool(s.Enabled), "position": s.Position, "skip": s.Skip,
			"tables": string(tables),
		}
		if _, err := h.Exec(ctx, server.Script(ctx, h, s.Database, restoreSubscription, values).Command()); err != nil {
			return fmt.Errorf("cannot restore the subscription %s in database %s: %w", s.Name, s.Database, err)
		}
	}
	for _, o := range r.origins {
		values := map[string]string{"name": o.Name, "position": o.Position}
		if _, err := h.Exec(ctx, server.Script(ctx, h, "postgres", restoreOrigin, values).Command()); err != nil {
			return fmt.Errorf("cannot restore the replication origin %s: %w", o.Name, err)
		}
	}
	return nil
}

// findSyncing returns advice for each subscription that is still in its initial table sync. Such a sync cannot resume:
// the names of its slot and origin contain the subscription's OID, and an upgrade does not preserve that OID.
func findSyncing(c *census.Census) (found problems) {
	for _, database := range c.Databases {
		for _, s := range database.Subscriptions {
			if len(s.Syncing) == 0 {
				continue
			}
			next := "wait"
			if !s.Enabled {
				next = "run ALTER SUBSCRIPTION ... ENABLE, and wait"
			}
			found.add("the subscription %s in %s has not finished its initial copy of %s, which cannot resume after an "+
				"upgrade: %s until srsubstate is 'r' in every row of pg_subscription_rel. The view "+
				"pg_stat_subscription_stats counts "+
				"the failures of a copy",
				s.Name, database.Name, census.List(s.Syncing), next)
		}
	}
	return found
}
