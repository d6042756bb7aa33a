package census

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/roles/internal/pgtext"
)

// unnamedTables stands for the unlogged tables of a database that allows no connections. In patroni.lose_unlogged, it
// is the pattern that covers them.
const unnamedTables = "*"

// readClosed looks at files, since nobody can read the catalogs of such a database. Only an unlogged table has an empty
// init fork. A tablespace may still have the directory of a former major version.
const readClosed = pgtext.Raw + `WITH space AS (
  SELECT 'base' AS path
  UNION ALL SELECT pg_catalog.concat('pg_tblspc/', oid, '/', entry)
  FROM pg_catalog.pg_tablespace, pg_catalog.pg_ls_dir(pg_catalog.concat('pg_tblspc/', oid), true, false) entry
  WHERE pg_catalog.starts_with(entry, pg_catalog.concat('PG_',
    pg_catalog.current_setting('server_version_num')::pg_catalog.int4 OPERATOR(pg_catalog./) 10000, '_'))
)
SELECT pg_catalog.json_build_object('census', 'closed', 'with_unlogged', ARRAY(
  SELECT datname FROM pg_catalog.pg_database d WHERE NOT datallowconn AND NOT pg_catalog.pg_is_in_recovery()
  AND EXISTS (SELECT FROM space, pg_catalog.concat(path, '/', d.oid, '/') dir,
      pg_catalog.pg_ls_dir(dir, true, false) fork
    WHERE fork OPERATOR(pg_catalog.~) '_init$'
    AND (pg_catalog.pg_stat_file(pg_catalog.concat(dir, fork), true)).size OPERATOR(pg_catalog.=) 0
    AND (pg_catalog.pg_stat_file(pg_catalog.concat(dir, pg_catalog.split_part(fork, '_', 1)), true)).size
      OPERATOR(pg_catalog.>) 0)));
`

// closedData is what the files tell of the databases that allow no connections.
type closedData struct {
	WithUnlogged []string `json:"with_unlogged"` // those that have an unlogged table with data
}

func (d Database) isClosed() bool { return !d.AllowsConnections && !d.IsInvalid() }

// findUnloggedOfClosed adds the unlogged tables that a promotion would empty although no query can list them.
func (c *Census) findUnloggedOfClosed(ctx context.Context, query Query) error {
	if !slices.ContainsFunc(c.Databases, Database.isClosed) {
		return nil
	}
	var closed closedData
	if err := queryJSON(ctx, query, "postgres", readClosed, &closed); err != nil {
		return err
	}
	for i, d := range c.Databases {
		if d.isClosed() && slices.Contains(closed.WithUnlogged, d.Name) {
			c.Databases[i].Unlogged = []Unlogged{{Name: unnamedTables, HasData: true}}
		}
	}
	return nil
}

func (u Unlogged) labelIn(database string) string {
	if u.Name == unnamedTables {
		return "those in " + database + " (it allows no connections)"
	}
	return Object{Database: database, Name: u.Name}.Label()
}
