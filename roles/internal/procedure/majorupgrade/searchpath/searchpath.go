// Package searchpath finds what breaks under the rule of PostgreSQL 17 that ANALYZE, REINDEX and REFRESH MATERIALIZED
// VIEW search only pg_catalog and pg_temp.
//
// On a copy without rows, those commands call hardly any function. So each function that they depend on is also called
// by itself, with NULL for its arguments, and its body is read for names in the branches that this call does not take.
package searchpath

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
)

// Since is the first major version with the rule.
const Since = 17

// Defect is something that needs a search path.
type Defect struct {
	Objects []string // the indexes, statistics objects and materialized views that it breaks
	Reason  string
	Cure    string // a statement; "" if no function is to blame
}

// IsUnresolved reports whether an error is about a function, operator, relation or other object that was not found.
func IsUnresolved(f batch.Failure) bool {
	return slices.Contains([]string{"42883", "42P01", "42704"}, f.State)
}

// prepareCopy keeps the user's functions from reaching other servers: foreign data wrappers, dblink and the handlers of
// untrusted languages are volatile C functions. Those with an argument of type internal support indexes and
// dictionaries. It also lets a strict function run with NULL for its arguments.
const prepareCopy = `UPDATE pg_catalog.pg_proc
SET probin = 'disabled in the rehearsal'
WHERE oid OPERATOR(pg_catalog.>=) 16384 AND prolang OPERATOR(pg_catalog.=) 13 AND provolatile OPERATOR(pg_catalog.=) 'v'
  AND 'pg_catalog.internal'::pg_catalog.regtype::pg_catalog.oid OPERATOR(pg_catalog.<>) ALL (proargtypes);
UPDATE pg_catalog.pg_proc
SET proisstrict = false
WHERE oid OPERATOR(pg_catalog.=) ANY (:'functions');
SET statement_timeout = '2s';
`

// A view may produce rows without any table, so the refresh is undone: WITH NO DATA frees its space.
const (
	tryAnalyze = `SELECT pg_catalog.format('ANALYZE %%s', '%d'::pg_catalog.regclass)`
	tryRebuild = `SELECT pg_catalog.format(CASE WHEN relkind OPERATOR(pg_catalog.=) 'm'
  THEN 'REFRESH MATERIALIZED VIEW %%1$s\; REFRESH MATERIALIZED VIEW %%1$s WITH NO DATA'
  ELSE 'REINDEX INDEX %%s' END, oid::pg_catalog.regclass)
FROM pg_catalog.pg_class WHERE oid OPERATOR(pg_catalog.=) '%d'`
)

// tryCall calls a function in a materialized view of its own. So it runs under the real rule, and as the owner of the
// object that uses it, with no way to regain the superuser's rights.
const tryCall = `SELECT pg_catalog.format('CREATE SCHEMA pgrun_rehearsal\;
  CREATE MATERIALIZED VIEW pgrun_rehearsal.call AS SELECT %%s.%%I(%%s) IS NULL AS result WITH NO DATA\;
  ALTER MATERIALIZED VIEW pgrun_rehearsal.call OWNER TO %%s\; REFRESH MATERIALIZED VIEW pgrun_rehearsal.call\;
  DROP SCHEMA pgrun_rehearsal CASCADE', pronamespace::pg_catalog.regnamespace, proname,
  (SELECT pg_catalog.string_agg(pg_catalog.concat(CASE WHEN provariadic OPERATOR(pg_catalog.<>) 0
      AND ordinality OPERATOR(pg_catalog.=) pronargs THEN 'VARIADIC ' END, 'NULL::', type::pg_catalog.regtype), ', '
    ORDER BY ordinality) FROM pg_catalog.unnest(proargtypes::pg_catalog.oid[]) WITH ORDINALITY AS type),
  '%d'::pg_catalog.regrole)
FROM pg_catalog.pg_proc WHERE oid OPERATOR(pg_catalog.=) '%d' AND NOT EXISTS (SELECT FROM pg_catalog.pg_type t
  WHERE t.oid OPERATOR(pg_catalog.=) ANY (proargtypes) AND typtype OPERATOR(pg_catalog.=) 'p')`

// Rehearse returns the defects of a database. It runs the user's functions and damages the catalogs, so the server
// must be a scratch copy. serverPath is the search_path in the real server's configuration.
func Rehearse(ctx context.Context, h modules.Host, scratch batch.Database, serverPath string) ([]Defect, error) {
	c, err := readCatalog(ctx, h, scratch, serverPath)
	if err != nil {
		return nil, err
	}
	var steps, subjects []string
	var tables, functions []batch.OID
	try := func(subject, query string) {
		subjects, steps = append(subjects, subject), append(steps, batch.Generate(query))
	}
	for _, o := range c.objects {
		if o.Relation != 0 {
			try(o.Label, fmt.Sprintf(tryRebuild, o.Relation))
		}
		if !slices.Contains(tables, o.Table) {
			tables = append(tables, o.Table)
			try(fmt.Sprint(o.Table), fmt.Sprintf(tryAnalyze, o.Table))
		}
		for _, oid := range o.Functions {
			if !slices.Contains(functions, oid) {
				functions = append(functions, oid)
				try(c.findFunction(oid).Signature, fmt.Sprintf(tryCall, o.Owner, oid))
			}
		}
	}
	values := map[string]string{"functions": batch.FormatArray(functions)}
	failures, err := batch.Batch{Setup: prepareCopy, Steps: steps, Values: values}.Run(ctx, h, scratch)
	if err != nil {
		return nil, err
	}
	messages := map[string]string{}
	for _, f := range failures {
		if IsUnresolved(f) {
			messages[subjects[f.Step]] = f.Message
		}
	}
	return c.listDefects(messages), nil
}

// FindCures returns the statements that give a search path to the functions of tables on which ANALYZE did not find a
// name. It only reads catalogs. For a partition, pass the topmost table.
func FindCures(ctx context.Context, r modules.Reader, d batch.Database, serverPath string, tables []batch.OID,
) (cures []string, err error) {
	c, err := readCatalog(ctx, r, d, serverPath)
	if err != nil {
		return nil, err
	}
	for _, o := range c.objects {
		if o.Relation == o.Table || !slices.Contains(tables, o.Table) { // ANALYZE does not run a view's query
			continue
		}
		for _, oid := range o.Functions {
			if _, cure := c.diagnose(oid, o); !slices.Contains(cures, cure) {
				cures = append(cures, cure)
			}
		}
	}
	return cures, nil
}

// diagnose returns what the body of an object's function shows, and the statement that gives it the path that it had.
func (c *catalog) diagnose(function batch.OID, o object) (reason, cure string) {
	f := c.findFunction(function)
	reason, path := c.inspect(f, o.Path)
	if len(path) == 0 {
		path = []string{f.Quoted}
	}
	// pg_temp comes first unless it is named.
	return reason, "ALTER FUNCTION " + f.Signature + " SET search_path TO " + strings.Join(path, ", ") + ", pg_temp"
}

// listDefects returns one defect for each function that is to blame. messages has the errors of the rehearsal, by the
// label of an object, the signature of a function, or the OID of a table.
func (c *catalog) listDefects(messages map[string]string) (defects []Defect) {
	explained := map[batch.OID]bool{}
	for _, o := range c.objects {
		explained[o.Table] = explained[o.Table] || len(c.blame(o, messages[o.Label], messages)) > 0
	}
	for _, o := range c.objects {
		failure := messages[o.Label]
		if !explained[o.Table] { // ANALYZE does not say which object of the table has failed
			failure = messages[fmt.Sprint(o.Table)]
		}
		for _, d := range c.blame(o, failure, messages) {
			i := slices.IndexFunc(defects, func(other Defect) bool { return other.Cure == d.Cure && d.Cure != "" })
			if i < 0 {
				i, defects = len(defects), append(defects, d)
			}
			defects[i].Objects = append(defects[i].Objects, o.Label)
		}
	}
	return defects
}

// blame returns the functions that break an object. If the object has failed and none stands out, it returns all.
func (c *catalog) blame(o object, failure string, messages map[string]string) []Defect {
	var certain, possible []Defect
	for _, oid := range o.Functions {
		reason, cure := c.diagnose(oid, o)
		if reason = cmp.Or(messages[c.findFunction(oid).Signature], reason); reason != "" {
			certain = append(certain, Defect{Reason: reason, Cure: cure})
		}
		possible = append(possible, Defect{Reason: failure, Cure: cure})
	}
	switch {
	case len(certain) > 0 || failure == "":
		return certain
	case len(possible) > 0:
		return possible
	}
	return []Defect{{Reason: failure}}
}
