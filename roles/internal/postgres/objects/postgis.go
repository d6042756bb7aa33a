package objects

import "slices"

// isPostGIS reports whether the extension is postgis, or a part of PostGIS that requires nothing else.
func (e Extension) isPostGIS() bool {
	return slices.Contains([]string{"postgis", "postgis_raster", "postgis_sfcgal", "postgis_topology"}, e.Name)
}

// needsStandIn reports whether createInStandInSQL is both needed and enough to keep the script from planted functions.
func (e Extension) needsStandIn(live liveExtension) bool {
	return e.isPostGIS() && live.Open && !live.FixedOpen && (live.Beside == "" || live.Beside == e.targetSchema())
}

// createInStandInSQL creates PostGIS in a schema that others can write to. Applications and dumps expect it in public.
//
// PostGIS is not relocatable, since its script writes the schema's name into its functions. So the script runs in a new
// schema that has taken the name of the real one, and the objects are then moved. Other sessions see only the result.
func createInStandInSQL(live liveExtension) string {
	text := "BEGIN;\nCREATE SCHEMA :\"clean\";\n"
	if live.Fixed != "" && !live.FixedThere {
		text += "CREATE SCHEMA :\"fixed\";\n"
	}
	return text + movePostGIS(":'schema'", ":'clean'") + swapSchemas + createInSchema + swapSchemas +
		movePostGIS(":'clean'", ":'schema'") + "DROP SCHEMA :\"clean\";\nCOMMIT;\n"
}

const swapSchemas = `ALTER SCHEMA :"schema" RENAME TO "pgrun swaps schemas";
ALTER SCHEMA :"clean" RENAME TO :"schema";
ALTER SCHEMA "pgrun swaps schemas" RENAME TO :"clean";
`

// movePostGIS moves postgis and the new extension between two schemas, which are given as psql variables.
func movePostGIS(from, to string) string {
	return `SELECT pg_catalog.format(mark, true, e.oid),
  pg_catalog.format('ALTER EXTENSION %I SET SCHEMA %I', extname, ` + to + `),
  pg_catalog.format(mark, extrelocatable, e.oid)
FROM pg_catalog.pg_extension e JOIN pg_catalog.pg_namespace s ON s.oid OPERATOR(pg_catalog.=) extnamespace,
  pg_catalog.concat('UPDATE pg_catalog.pg_extension SET extrelocatable = %L WHERE oid OPERATOR(pg_catalog.=) %L') mark
WHERE nspname OPERATOR(pg_catalog.=) ` + from + `
  AND (extname OPERATOR(pg_catalog.=) 'postgis' OR extname OPERATOR(pg_catalog.=) :'name') \gexec
`
}

// grantPostGISTables lets the database's owner write to the tables whose rows pg_dump includes, such as
// spatial_ref_sys. Otherwise the owner could not load any dump of a database with PostGIS.
const grantPostGISTables = `SELECT pg_catalog.format('GRANT %s ON %s TO %I',
  CASE WHEN relkind OPERATOR(pg_catalog.=) 'S' THEN 'ALL' ELSE 'SELECT, INSERT, UPDATE, DELETE' END,
  c.oid::pg_catalog.regclass, :'owner')
FROM pg_catalog.pg_extension JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) ANY (extconfig)
WHERE extname OPERATOR(pg_catalog.=) 'postgis' OR extname OPERATOR(pg_catalog.=) :'name' \gexec
`
