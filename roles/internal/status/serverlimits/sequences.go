package serverlimits

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/runner"
)

const (
	// The shares of its numbers from which a sequence is a note, as for the alert SequenceRunsOut, and a fault.
	sequenceNote  = 0.8
	sequenceFault = 0.95

	// Each database costs a connection. So only the one with the most inserted rows is read, once they could fill most
	// of a smallint, and the next ones if they are on their way to fill an integer.
	minInserted          = 25_000
	minInsertedOfOthers  = 100_000_000
	maxSequenceDatabases = 3
)

// sequence is the fullest one of a database. Its names are quoted for SQL.
type sequence struct {
	Name          string
	Table, Column string // its owner, if that is narrower than bigint
	Used          float64
	IsDescending  bool
}

// sequencesWithColumns joins each sequence with its column, if that is narrower than bigint.
const sequencesWithColumns = `pg_catalog.pg_sequence
  JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) seqrelid
  LEFT JOIN (SELECT objid, attrelid, attname,
      CASE WHEN attlen OPERATOR(pg_catalog.=) 2 THEN 32767 ELSE 2147483647 END AS highest
    FROM pg_catalog.pg_depend JOIN pg_catalog.pg_attribute
      ON attrelid OPERATOR(pg_catalog.=) refobjid AND attnum OPERATOR(pg_catalog.=) refobjsubid
    WHERE classid OPERATOR(pg_catalog.=) 'pg_catalog.pg_class'::pg_catalog.regclass
    AND atttypid OPERATOR(pg_catalog.=) ANY ('{int2,int4}'::pg_catalog.regtype[])) owner
    ON objid OPERATOR(pg_catalog.=) seqrelid`

// readSequence leaves out sequences that cannot run out, and reads only so many: each takes a slot of the lock table.
const readSequence = `SET lock_timeout TO '200ms';
WITH narrow AS (SELECT seqrelid, seqmin, attrelid, attname,
    pg_catalog.int8smaller(seqmax, coalesce(highest, seqmax)) AS highest
  FROM ` + sequencesWithColumns + `
  WHERE NOT seqcycle AND seqincrement OPERATOR(pg_catalog.>) 0 AND relpersistence OPERATOR(pg_catalog.<>) 't'
  AND coalesce(highest, seqmax) OPERATOR(pg_catalog.<) 1e15
  ORDER BY pg_catalog.pg_stat_get_blocks_fetched(seqrelid) DESC LIMIT 200)
SELECT coalesce((SELECT pg_catalog.to_json(s) FROM (SELECT seqrelid::pg_catalog.regclass AS name,
    attrelid::pg_catalog.regclass AS table, pg_catalog.quote_ident(attname) AS column,
    (pg_catalog.pg_sequence_last_value(seqrelid)::pg_catalog.float8 OPERATOR(pg_catalog.-) seqmin)
      OPERATOR(pg_catalog./) greatest(highest::pg_catalog.float8 OPERATOR(pg_catalog.-) seqmin, 1) AS used
  FROM narrow ORDER BY used DESC NULLS LAST LIMIT 1) s), '{}');
`

func (r *report) checkSequences(ctx context.Context) {
	busy := slices.DeleteFunc(slices.Clone(r.state.Databases), func(d database) bool {
		return d.Closed || d.isInvalid() || d.Inserted < minInserted
	})
	slices.SortStableFunc(busy, func(a, b database) int { return cmp.Compare(b.Inserted, a.Inserted) })
	for i, d := range busy[:min(len(busy), maxSequenceDatabases)] {
		if i > 0 && d.Inserted < minInsertedOfOthers {
			return
		}
		fullest, err := query[sequence](ctx, r.Observer, d.Name, readSequence, nil)
		if err != nil { // no fault: a migration may lock or drop a sequence
			r.addNote("sequence", journald.Clean("the sequences of the database "+d.Name+" were not read: "+err.Error()))
			continue
		}
		r.checkSequence(d.Name, fullest)
	}
}

func (r *report) checkSequence(database string, s sequence) {
	if s.Used < sequenceNote {
		return
	}
	name := journald.Clean(s.Name + " in " + database)
	what := fmt.Sprintf("the sequence %s has used %d %% of its numbers", name, int(s.Used*100))
	if s.Used < sequenceFault {
		r.addNote("sequence", what)
		return
	}
	f := runner.Finding{Code: fault.SequenceExhaustion, Object: name}
	if s.Used >= 1 {
		f.Hinders, f.Harm = runner.Writes, "inserts that need the sequence "+name+" fail"
		what = "the sequence " + name + " has no numbers left"
	}
	widen := quote.Shown("ALTER SEQUENCE " + s.Name + " AS bigint NO MAXVALUE")
	if s.IsDescending {
		widen = strings.TrimSuffix(widen, "MAXVALUE") + "MINVALUE"
	}
	cure := advice.Say("once all columns with its numbers are bigint, ").Add(psql.RunIn(r.Host, database, widen))
	if s.Table != "" { // no command for the superuser: a rewrite calls functions that the owner has written
		cure = advice.Say("have the owner change all columns with its numbers to bigint: " +
			quote.Shown("ALTER TABLE "+s.Table+" ALTER "+s.Column+" TYPE bigint") + "; then ").
			Add(psql.RunIn(r.Host, database, widen))
	}
	r.addFault(f, what, "A change of a column's type locks and rewrites its table.", cure)
}
