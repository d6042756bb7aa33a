package searchpath

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
)

// object is an index on expressions, a statistics object or a materialized view.
type object struct {
	Label     string
	Relation  batch.OID   // the index or materialized view; 0 for a statistics object
	Table     batch.OID   // the table that ANALYZE evaluates it for; of a partition, the topmost table
	Owner     batch.OID   // its functions run as this role
	Path      []string    // the schemas in the search path of that role's sessions
	Functions []batch.OID // what it calls, if the caller's search path applies there
}

// readObjects follows dependencies through views, operators, aggregates, domains and functions with a parsed body. A
// function that has its own search_path ends the chain. The index of a partitioned table stands for its partitions'.
const readObjects = `WITH RECURSIVE object(class, id, relation, rel) AS (
  SELECT c.tableoid, c.oid, c.oid, indrelid FROM pg_catalog.pg_index
    JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) indexrelid
    WHERE (indexprs IS NOT NULL OR indpred IS NOT NULL) AND NOT relispartition
      AND relpersistence OPERATOR(pg_catalog.<>) 't'
  UNION ALL SELECT tableoid, oid, 0, stxrelid FROM pg_catalog.pg_statistic_ext WHERE stxexprs IS NOT NULL
  UNION ALL SELECT tableoid, oid, oid, oid FROM pg_catalog.pg_class WHERE relkind OPERATOR(pg_catalog.=) 'm'
), pinned AS (
  SELECT tableoid AS class, oid AS id FROM pg_catalog.pg_proc, pg_catalog.unnest(proconfig) setting
  WHERE pg_catalog.starts_with(setting, 'search_path=')
), edge AS (
  SELECT CASE WHEN r.oid IS NOT NULL THEN 'pg_catalog.pg_class'::pg_catalog.regclass::pg_catalog.oid
      WHEN k.oid IS NOT NULL THEN 'pg_catalog.pg_type'::pg_catalog.regclass::pg_catalog.oid ELSE classid END AS class,
    coalesce(ev_class, contypid, objid) AS id, refclassid, refobjid
  FROM pg_catalog.pg_depend
    LEFT JOIN pg_catalog.pg_rewrite r ON r.tableoid OPERATOR(pg_catalog.=) classid
      AND r.oid OPERATOR(pg_catalog.=) objid
    LEFT JOIN pg_catalog.pg_constraint k ON k.tableoid OPERATOR(pg_catalog.=) classid
      AND k.oid OPERATOR(pg_catalog.=) objid
    LEFT JOIN pg_catalog.pg_class c ON c.tableoid OPERATOR(pg_catalog.=) refclassid
      AND c.oid OPERATOR(pg_catalog.=) refobjid
  WHERE deptype OPERATOR(pg_catalog.=) 'n' AND coalesce(relkind, 'v') OPERATOR(pg_catalog.=) 'v'
    AND NOT EXISTS (SELECT FROM pinned WHERE class OPERATOR(pg_catalog.=) refclassid
      AND id OPERATOR(pg_catalog.=) refobjid)
), reached(root_class, root, class, id) AS (
  SELECT class, id, class, id FROM object
  UNION SELECT root_class, root, refclassid, refobjid FROM reached r
    JOIN edge e ON e.class OPERATOR(pg_catalog.=) r.class AND e.id OPERATOR(pg_catalog.=) r.id
), called AS (
  SELECT root_class, root, pg_catalog.array_agg(id::pg_catalog.int8 ORDER BY id) AS functions FROM reached
    JOIN pg_catalog.pg_proc p ON p.tableoid OPERATOR(pg_catalog.=) class AND p.oid OPERATOR(pg_catalog.=) id
  WHERE prolang OPERATOR(pg_catalog.>) 13 AND prosqlbody IS NULL GROUP BY root_class, root
)
SELECT coalesce(pg_catalog.json_agg(pg_catalog.json_build_object(
  'label', pg_catalog.concat('the ', i.type, ' ', i.identity), 'relation', relation::pg_catalog.int8,
  'table', coalesce(pg_catalog.pg_partition_root(rel)::pg_catalog.oid, rel)::pg_catalog.int8,
  'owner', relowner::pg_catalog.int8, 'functions', functions,
  'path', ARRAY(SELECT pg_catalog.quote_ident(nspname) FROM pg_catalog.regexp_matches(coalesce((
      SELECT pg_catalog.substr(setting, 13) FROM pg_catalog.pg_db_role_setting, pg_catalog.unnest(setconfig) setting
      WHERE pg_catalog.starts_with(setting, 'search_path=')
        AND setrole OPERATOR(pg_catalog.=) ANY (ARRAY[0::pg_catalog.oid, relowner])
        AND setdatabase OPERATOR(pg_catalog.=) ANY (ARRAY[0::pg_catalog.oid, d.oid])
      ORDER BY setrole DESC, setdatabase DESC LIMIT 1), :'path'), '"(?:[^"]|"")*"|[^", ]+', 'g')
      WITH ORDINALITY AS entry
    JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) pg_catalog.to_regnamespace(CASE
      WHEN entry[1] OPERATOR(pg_catalog.~) '^"?[$]user"?$' THEN relowner::pg_catalog.regrole::pg_catalog.text
      ELSE entry[1] END)::pg_catalog.oid
    ORDER BY ordinality)) ORDER BY id), '[]')
FROM object LEFT JOIN called ON root_class OPERATOR(pg_catalog.=) class AND root OPERATOR(pg_catalog.=) id
  JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) rel
  JOIN pg_catalog.pg_database d ON datname OPERATOR(pg_catalog.=) pg_catalog.current_database(),
  pg_catalog.pg_identify_object(class, id, 0) i
WHERE functions IS NOT NULL OR relation OPERATOR(pg_catalog.=) rel;
`

// entry is a function, relation or type in the catalogs.
type entry struct {
	OID          batch.OID
	Kind         kind
	Name, Schema string
	Quoted       string // the schema, as an identifier
	Signature    string // of a function
	Body         string // of a function in SQL or PL/pgSQL that has no search_path
}

const readEntries = `WITH wanted AS (
  SELECT pg_catalog.json_array_elements_text(:'names')::pg_catalog.name AS name
), entry(id, kind, name, namespace, signature, body) AS (
  SELECT p.oid, 'function', proname, pronamespace, p.oid::pg_catalog.regprocedure::pg_catalog.text,
    CASE WHEN lanname OPERATOR(pg_catalog.=) ANY ('{sql,plpgsql}') AND p.oid OPERATOR(pg_catalog.>=) 16384
      AND NOT EXISTS (SELECT FROM pg_catalog.unnest(proconfig) s WHERE pg_catalog.starts_with(s, 'search_path='))
      THEN coalesce(pg_catalog.pg_get_function_sqlbody(p.oid), prosrc) END
    FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_language l ON l.oid OPERATOR(pg_catalog.=) prolang
    WHERE proname OPERATOR(pg_catalog.=) ANY (SELECT name FROM wanted) OR p.oid OPERATOR(pg_catalog.=) ANY (:'oids')
  UNION ALL SELECT oid, 'relation', relname, relnamespace, NULL, NULL FROM pg_catalog.pg_class
    WHERE relname OPERATOR(pg_catalog.=) ANY (SELECT name FROM wanted)
  UNION ALL SELECT oid, 'type', typname, typnamespace, NULL, NULL FROM pg_catalog.pg_type
    WHERE typname OPERATOR(pg_catalog.=) ANY (SELECT name FROM wanted)
)
SELECT coalesce(pg_catalog.json_agg(pg_catalog.json_build_object('oid', id::pg_catalog.int8, 'kind', kind,
  'name', name, 'schema', nspname, 'quoted', pg_catalog.quote_ident(nspname), 'signature', signature, 'body', body)
  ORDER BY id), '[]')
FROM entry JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) namespace
WHERE nspname OPERATOR(pg_catalog.!~) '^(pg_temp_|information_schema$)';
`

// catalog has a database's objects, their functions, and everything that those name.
type catalog struct {
	objects []object
	entries []entry
}

func readCatalog(ctx context.Context, r modules.Reader, d batch.Database, serverPath string) (*catalog, error) {
	objects, err := batch.Query[[]object](ctx, r, d, readObjects, map[string]string{"path": serverPath})
	if err != nil {
		return nil, err
	}
	c := &catalog{objects: objects}
	var oids []batch.OID
	for _, o := range objects {
		oids = append(oids, o.Functions...)
	}
	known, names := map[string]bool{}, []string{}
	for len(oids)+len(names) > 0 {
		list, err := json.Marshal(names)
		if err != nil {
			return nil, err
		}
		entries, err := batch.Query[[]entry](ctx, r, d, readEntries,
			map[string]string{"names": string(list), "oids": batch.FormatArray(oids)})
		if err != nil {
			return nil, err
		}
		c.entries, oids, names = append(c.entries, entries...), nil, nil
		for _, e := range entries {
			for _, ref := range findReferences(e.Body) {
				if !known[ref.name] {
					known[ref.name], names = true, append(names, ref.name)
				}
			}
		}
	}
	return c, nil
}

func (c *catalog) findFunction(oid batch.OID) entry {
	for _, e := range c.entries {
		if e.Kind == kindFunction && e.OID == oid {
			return e
		}
	}
	return entry{}
}

// lookUp returns the entries that a reference may mean. For a name without a schema, pg_catalog hides all others.
func (c *catalog) lookUp(ref reference) (found []entry) {
	for _, e := range c.entries {
		switch {
		case e.Kind != ref.kind || e.Name != ref.name:
		case ref.schema == "" && e.Schema == "pg_catalog":
			return nil
		case ref.schema == "" || ref.schema == e.Schema:
			found = append(found, e)
		}
	}
	return found
}

// inspect reads a function and those that it calls. It returns why it needs a search path, or "" if it does not seem
// to, and a path that has all its names: the given one, and then other schemas.
func (c *catalog) inspect(f entry, path []string) (reason string, complete []string) {
	complete = slices.Clone(path)
	for pending, seen := []entry{f}, map[batch.OID]bool{f.OID: true}; len(pending) > 0; pending = pending[1:] {
		caller := pending[0]
		for _, ref := range findReferences(caller.Body) {
			found := c.lookUp(ref)
			if ref.schema == "" && len(found) > 0 {
				complete = addSchema(complete, caller, found)
				if reason == "" {
					reason = fmt.Sprintf("%s names the %s %s without its schema", caller.Signature, ref.kind, ref.name)
				}
			}
			for _, e := range found {
				if e.Body != "" && !seen[e.OID] {
					seen[e.OID], pending = true, append(pending, e)
				}
			}
		}
	}
	return reason, complete
}

// addSchema extends a path that has none of the candidates. It prefers the caller's own schema.
func addSchema(path []string, caller entry, candidates []entry) []string {
	if slices.ContainsFunc(candidates, func(e entry) bool { return slices.Contains(path, e.Quoted) }) {
		return path
	}
	own := slices.IndexFunc(candidates, func(e entry) bool { return e.Schema == caller.Schema })
	return append(path, candidates[max(own, 0)].Quoted)
}
