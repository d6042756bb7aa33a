package importer

import (
	"context"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
	"github.com/pgrun/pgrun/modules/quote"
)

// link is the replication of one database in one direction.
type link struct {
	*task
	database      string
	source, local *session
	from, to      *session
	name          string // Forward or Reverse
	// replicated and unreplicated are the tables of the sending side, and received those of the other.
	replicated, unreplicated []table
	received                 tablesByName
	sourceSchema             *dump.Schema // nil unless a preflight check could read it
	fingerprint              string       // of the schemas in which those were read
	digests                  facts        // of what has been compared on the sending side, for factFence
}

func (t *task) newLink(database string) *link {
	l := &link{task: t, database: database, name: Forward, digests: facts{}}
	l.source, l.local = t.keep(t.describeSource(database)), t.keep(t.describeLocal(database))
	l.from, l.to = l.source, l.local
	if t.IsReverse {
		return l.reverse()
	}
	return l
}

// reverse returns the link from the new cluster to the source.
func (l *link) reverse() *link {
	return &link{task: l.task, database: l.database, source: l.source, local: l.local,
		from: l.local, to: l.source, name: Reverse, digests: facts{}}
}

// forward returns the link from the source to the new cluster.
func (l *link) forward() *link {
	return &link{task: l.task, database: l.database, source: l.source, local: l.local,
		from: l.source, to: l.local, name: Forward, digests: facts{}}
}

// readBoth reads the same thing on the sending and the receiving side.
func readBoth[T any](ctx context.Context, l *link, read func(*session, context.Context) (T, error)) (from, to T,
	err error) {
	err = runBoth(func() (err error) {
		from, err = read(l.from, ctx)
		return err
	}, func() (err error) {
		to, err = read(l.to, ctx)
		return err
	})
	return from, to, err
}

func (l *link) slot() string { return quote.Literal(SlotName(l.name, l.database)) }

// markers returns the table whose rows show how far the link has come.
func (l *link) markers() string { return "pgrun_import." + l.name }

// createTables creates pgrun's tables. Those with state are not published. They are in the database, so that they
// change in one transaction with what they describe, and survive a failover with it.
const createTables = `CREATE SCHEMA IF NOT EXISTS pgrun_import;
CREATE TABLE IF NOT EXISTS pgrun_import.pgrun_import (token pg_catalog.text);
CREATE TABLE IF NOT EXISTS pgrun_import.pgrun_import_back (token pg_catalog.text);
CREATE TABLE IF NOT EXISTS pgrun_import.facts (kind pg_catalog.text, name pg_catalog.text, value pg_catalog.text)`

const createSchema = createTables + `;
ALTER TABLE pgrun_import.pgrun_import REPLICA IDENTITY FULL;
ALTER TABLE pgrun_import.pgrun_import_back REPLICA IDENTITY FULL;
ALTER TABLE pgrun_import.facts REPLICA IDENTITY FULL`

const selectHasSchema = "SELECT pg_catalog.to_regnamespace('pgrun_import') IS NOT NULL"

// factKind is a group of rows in pgrun_import.facts.
type factKind string

const (
	factSchema   factKind = "schema"   // which import has copied it, and when it was last equal
	factBaseline factKind = "baseline" // how the dump of an object differed right after the copy
	factVerified factKind = "verified" // the epoch in which a table was equal; "" while it is copied
	factMismatch factKind = "mismatch" // how a table differs
	factIdentity factKind = "identity" // the statement that restores a table's replica identity
	factUnblock  factKind = "bar"      // the statements that unblock connections
	factJobs     factKind = "jobs"     // the statements that activate pg_cron's jobs
	factWritten  factKind = "written"  // who has written to a table of a blocked database
)

// facts are values by name.
type facts map[string]string

func (f facts) listNames() []string { return slices.Sorted(maps.Keys(f)) }

// listValues returns the values in the order of their names.
func (f facts) listValues() []string {
	return lists.Map(f.listNames(), func(name string) string { return f[name] })
}

func (s *session) queryFacts(ctx context.Context, query string) (facts, error) {
	rows, err := queryRows[struct{ Name, Value string }](ctx, s, query)
	found := facts{}
	for _, row := range rows {
		found[row.Name] = row.Value
	}
	return found, err
}

// readFacts returns none for a database without pgrun's schema.
func (s *session) readFacts(ctx context.Context, kind factKind) (facts, error) {
	if has, err := s.queryBool(ctx, selectHasSchema); !has {
		return nil, err
	}
	return s.queryFacts(ctx, "SELECT name, value FROM pgrun_import.facts WHERE kind OPERATOR(pg_catalog.=) "+
		quote.Literal(string(kind)))
}

// formatStore returns the statements that add or replace facts.
func (kind factKind) formatStore(f facts) string {
	names := f.listNames()
	return kind.formatDeleteNamed(names) + `;
INSERT INTO pgrun_import.facts
SELECT ` + quote.Literal(string(kind)) + ", pg_catalog.unnest(" + literals(names) + "), pg_catalog.unnest(" +
		literals(f.listValues()) + ")"
}

func (kind factKind) formatDelete() string {
	return "DELETE FROM pgrun_import.facts WHERE kind OPERATOR(pg_catalog.=) " + quote.Literal(string(kind))
}

func (kind factKind) formatDeleteNamed(names []string) string {
	return kind.formatDelete() + " AND name OPERATOR(pg_catalog.=) ANY (" + literals(names) + ")"
}
