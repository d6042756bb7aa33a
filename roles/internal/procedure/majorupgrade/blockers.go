package majorupgrade

import (
	"context"
	"fmt"
	"strconv"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/perdatabase"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// schemaFacts is what the rehearsal reads in each database.
type schemaFacts struct {
	Relations int
	Columns   []string // columns whose stored values would mean something else in the new version
	Nullable  []string // nullable columns that are NOT NULL in their parent table
}

// readSchema finds columns whose type stores OIDs of built-in objects, since those OIDs differ between versions.
// Columns that use the row type of a system catalog count too.
const readSchema = `WITH RECURSIVE contained(container, element) AS (
  SELECT oid, typbasetype FROM pg_catalog.pg_type WHERE typtype OPERATOR(pg_catalog.=) 'd'
  UNION ALL SELECT typarray, oid FROM pg_catalog.pg_type WHERE typarray OPERATOR(pg_catalog.<>) 0
  UNION ALL SELECT rngtypid, rngsubtype FROM pg_catalog.pg_range
  UNION ALL SELECT reltype, atttypid FROM pg_catalog.pg_class c
    JOIN pg_catalog.pg_attribute ON attrelid OPERATOR(pg_catalog.=) c.oid
    WHERE reltype OPERATOR(pg_catalog.<>) 0 AND attnum OPERATOR(pg_catalog.>) 0 AND NOT attisdropped
), unstable(type) AS (
  SELECT oid FROM pg_catalog.pg_type WHERE oid OPERATOR(pg_catalog.<) 16384
    AND (typtype OPERATOR(pg_catalog.=) 'c' OR typname OPERATOR(pg_catalog.~) :'types')
  UNION SELECT container FROM contained JOIN unstable ON element OPERATOR(pg_catalog.=) type
), stored AS (
  SELECT a.*, pg_catalog.format('%s.%I', c.oid::pg_catalog.regclass, attname) AS label
  FROM pg_catalog.pg_class c JOIN pg_catalog.pg_attribute a ON attrelid OPERATOR(pg_catalog.=) c.oid
  WHERE c.oid OPERATOR(pg_catalog.>=) 16384 AND relpersistence OPERATOR(pg_catalog.<>) 't'
    AND relkind OPERATOR(pg_catalog.=) ANY ('{r,m,i}') AND attnum OPERATOR(pg_catalog.>) 0 AND NOT attisdropped
)
SELECT pg_catalog.json_build_object(
'relations', (SELECT pg_catalog.count(*) FROM pg_catalog.pg_class WHERE oid OPERATOR(pg_catalog.>=) 16384),
'columns', ARRAY(SELECT label FROM stored JOIN unstable ON atttypid OPERATOR(pg_catalog.=) type ORDER BY 1 LIMIT 1000),
'nullable', ARRAY(SELECT DISTINCT label FROM stored child
  JOIN pg_catalog.pg_inherits ON inhrelid OPERATOR(pg_catalog.=) child.attrelid
  JOIN pg_catalog.pg_attribute parent ON parent.attrelid OPERATOR(pg_catalog.=) inhparent
    AND parent.attname OPERATOR(pg_catalog.=) child.attname
  WHERE parent.attnotnull AND NOT child.attnotnull ORDER BY 1 LIMIT 1000));
`

func (j *job) readSchemas(ctx context.Context, c *census.Census) (map[string]schemaFacts, error) {
	types := "reg(collation|config|dictionary|namespace|oper|operator|proc|procedure)"
	if j.plan.From < 16 {
		types += "|aclitem" // its format has changed
	}
	values := map[string]string{"types": "^(" + types + ")$"}
	databases := lists.Filter(c.Databases, census.Database.AcceptsConnections)
	all, err := perdatabase.Map(ctx, databases, func(ctx context.Context, d census.Database) (facts schemaFacts, _ error) {
		err := pggauge.WatchSessions(ctx, j, "schema of the database "+d.Name, func(ctx context.Context) error {
			return j.old.Server().Query(ctx, j, d.Name, readSchema, values, &facts)
		})
		if err != nil {
			return facts, fmt.Errorf("cannot read the schema of the database %s: %w", d.Name, err)
		}
		return facts, nil
	})
	if err != nil {
		return nil, err
	}
	schemas := map[string]schemaFacts{}
	for i, facts := range all {
		schemas[databases[i].Name] = facts
	}
	return schemas, nil
}

// From PostgreSQL 18 on, this setting limits the number of replication origins. A server that exceeds it fails to
// start.
const (
	maxOrigins        = "max_active_replication_origins"
	defaultMaxOrigins = 10
)

// findBlockers returns everything that pg_upgrade would reject. pg_upgrade --check stops at the first problem.
func (j *job) findBlockers(s *source) problems {
	found := findSyncing(s.census)
	if !s.Bootstrap.Usable {
		found.add("pg_upgrade logs in as the role that initdb created: run ALTER ROLE %q LOGIN SUPERUSER; it needs no "+
			"password",
			s.Bootstrap.Name)
	}
	for _, database := range s.census.Databases {
		switch {
		case database.IsInvalid():
			found.add("the database %s is invalid because DROP DATABASE was interrupted: drop it again", database.Name)
		case !database.AllowsConnections:
			found.add("the database %s allows no connections: run ALTER DATABASE with ALLOW_CONNECTIONS true, or drop it",
				database.Name)
		}
	}
	if len(s.census.Prepared) > 0 {
		found.add("pg_upgrade refuses prepared transactions: %s", s.census.Prepared.Advice())
	}
	for _, name := range member.SortedNames(s.schemas) {
		if columns := s.schemas[name].Columns; len(columns) > 0 {
			found.add("pg_upgrade cannot preserve values of the reg* types, of aclitem or of a catalog's row type: in the "+
				"database %s, drop these columns or change their type to text: %s", name, census.List(columns))
		}
		if columns := s.schemas[name].Nullable; len(columns) > 0 {
			found.add("in the database %s these columns allow NULL but are NOT NULL in their parent tables: run ALTER "+
				"TABLE with SET NOT NULL for %s", name, census.List(columns))
		}
	}
	wanted, _ := runner.Section[*postgres.Role](j.View).Settings()
	limit, err := strconv.Atoi(wanted[maxOrigins])
	if err != nil {
		limit = defaultMaxOrigins
	}
	if j.plan.From < 18 && j.plan.To >= 18 && s.Origins > limit {
		found.add("there are %d replication origins: set %s: %[1]d (or higher) in postgres.parameters", s.Origins, maxOrigins)
	}
	return found
}
