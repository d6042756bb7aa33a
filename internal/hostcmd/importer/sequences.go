package importer

import (
	"context"
	"fmt"
	"math/big"
	"strings"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules/quote"
)

// sequence is a sequence of the copy, whose value on the source is unknown.
type sequence struct {
	Name                  string
	Start, Step, Min, Max int64
	IsCyclic              bool
	Columns               []sequenceColumn
}

// sequenceColumn stores the values of a sequence as they are.
type sequenceColumn struct {
	Table, Name string
	Max         int64 // of its type
}

// selectSequences finds a sequence's columns by their identity, their default or their domain's default, and by
// ownership. A default that computes something from the value says nothing about it.
const selectSequences = `WITH links AS (
  SELECT objid AS id, refobjid AS rel, refobjsubid AS num FROM pg_catalog.pg_depend
    WHERE classid OPERATOR(pg_catalog.=) 'pg_class'::pg_catalog.regclass AND refclassid OPERATOR(pg_catalog.=) classid
  UNION SELECT refobjid, adrelid, adnum FROM pg_catalog.pg_attrdef f JOIN pg_catalog.pg_depend
    ON classid OPERATOR(pg_catalog.=) f.tableoid AND objid OPERATOR(pg_catalog.=) f.oid
  UNION SELECT refobjid, attrelid, attnum FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_depend
    ON classid OPERATOR(pg_catalog.=) 'pg_type'::pg_catalog.regclass AND objid OPERATOR(pg_catalog.=) atttypid),
users AS (SELECT id, pg_catalog.json_agg(pg_catalog.json_build_object('table', rel::pg_catalog.regclass,
    'name', pg_catalog.quote_ident(attname), 'max', coalesce(pg_catalog.repeat('9', pg_catalog.substring(
      pg_catalog.format_type(column1::pg_catalog.regtype, GREATEST(atttypmod, typtypmod)),
      '\((\d|1[0-8]),0\)')::pg_catalog.int4)::pg_catalog.int8, column2))) AS columns
  FROM links JOIN pg_catalog.pg_sequence ON seqrelid OPERATOR(pg_catalog.=) id
  JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) rel AND relkind OPERATOR(pg_catalog.=) ANY ('{r,p}')
  JOIN pg_catalog.pg_attribute ON attrelid OPERATOR(pg_catalog.=) rel AND attnum OPERATOR(pg_catalog.=) num
  JOIN pg_catalog.pg_type t ON t.oid OPERATOR(pg_catalog.=) atttypid
  JOIN (VALUES ('int2', 32767), ('int4', 2147483647), ('int8', 9223372036854775807), ('numeric', 9223372036854775807)) v
    ON column1::pg_catalog.regtype OPERATOR(pg_catalog.=) ANY (ARRAY[atttypid, typbasetype])
  LEFT JOIN pg_catalog.pg_attrdef ON adrelid OPERATOR(pg_catalog.=) rel AND adnum OPERATOR(pg_catalog.=) num
  WHERE coalesce(coalesce(pg_catalog.pg_get_expr(adbin, adrelid), typdefault)
    OPERATOR(pg_catalog.~) '^\(*nextval\(.*::regclass\)(\)::\w+)*$', true) GROUP BY id)
SELECT seqrelid::pg_catalog.regclass AS name, seqstart AS start, seqincrement AS step, seqmin AS min, seqmax AS max,
  seqcycle AS isCyclic, columns FROM pg_catalog.pg_sequence LEFT JOIN users ON id OPERATOR(pg_catalog.=) seqrelid
WHERE seqrelid OPERATOR(pg_catalog.=) ANY (SELECT c.oid FROM ` + userRelations + ")"

// formatUsed returns the query for the sequence's last value, and the furthest one that it or a column has.
func (s sequence) formatUsed() string {
	furthest := "pg_catalog.max"
	if s.Step < 0 {
		furthest = "pg_catalog.min"
	}
	last := fmt.Sprintf("coalesce((SELECT last_value FROM %s), %d)", s.Name, s.Start)
	values := []string{last}
	for _, c := range s.Columns {
		// A row at the very end is a sentinel. Had the sequence come so far, the rows before it would show that.
		low, high := s.Min, min(s.Max, c.Max)-1
		if s.Step < 0 {
			low, high = max(s.Min, -c.Max-1)+1, s.Max
		}
		values = append(values, fmt.Sprintf("(SELECT %s(%s)::pg_catalog.int8 FROM %s WHERE %[2]s OPERATOR(pg_catalog.>=) "+
			"%[4]d AND %[2]s OPERATOR(pg_catalog.<=) %[5]d)", furthest, c.Name, c.Table, low, high))
	}
	aggregate := furthest + "(v)"
	return "SELECT " + last + " AS last, " + aggregate + " AS used FROM pg_catalog.unnest(ARRAY[" +
		strings.Join(values, ", ") + "]) v"
}

// sequenceMargin is how many values are skipped, for the rows that the source had and the copy lacks.
const sequenceMargin = 1_000_000

// advance returns the new last value, which keeps the sequence's remainder by its step. The margin takes at most a
// tenth of the values that are left. Without a column to go by, it is at least as many as were ever used.
func (s sequence) advance(last, used int64) (next int64, hasFullMargin bool) {
	low, high := s.Min, s.Max
	for _, c := range s.Columns {
		low, high = max(low, -c.Max), min(high, c.Max)
	}
	end := high
	if s.Step < 0 {
		end = low
	}
	margin, room := uint64(sequenceMargin), s.countSteps(used, end)/10
	if len(s.Columns) == 0 {
		margin = max(margin, s.countSteps(s.Start, last))
	}
	distance := new(big.Int).SetUint64(s.countSteps(last, used) + min(margin, room))
	distance.Mul(distance, big.NewInt(s.Step))
	return distance.Add(distance, big.NewInt(last)).Int64(), margin <= room
}

// countSteps returns how many whole steps lead from one value to a later one. Their distance may not fit an int64.
func (s sequence) countSteps(from, to int64) uint64 {
	steps := new(big.Int).Sub(big.NewInt(to), big.NewInt(from))
	if steps.Quo(steps, big.NewInt(s.Step)).Sign() < 0 {
		return 0
	}
	return steps.Uint64()
}

// advanceSequences moves each sequence past the values that the source may have handed out.
func (l *link) advanceSequences(ctx context.Context, all []sequence) error {
	var tight []string
	for i, s := range all {
		l.progress.set(gauge.Reading{What: "sequences of " + l.database, Unit: "sequences", Done: int64(i),
			Total: int64(len(all))})
		now, err := queryRow[struct{ Last, Used int64 }](ctx, l.local, s.formatUsed())
		if err != nil {
			return fmt.Errorf("sequence %s: %w", s.Name, err)
		}
		next, hasFullMargin := s.advance(now.Last, now.Used)
		set := "SELECT pg_catalog.setval(" + quote.Literal(s.Name) + ", " + fmt.Sprint(next) + ")"
		if err := l.local.exec(ctx, commitLazily, set); err != nil {
			return err
		}
		if !hasFullMargin {
			tight = append(tight, fmt.Sprintf("%s (now %d)", s.Name, next))
		}
	}
	l.warnNamed("sequences of "+l.database+" have few values left, and skip only a tenth of them", tight)
	return nil
}

func (l *link) noteSequences(all []sequence) {
	if len(all) == 0 {
		return
	}
	l.note(fmt.Sprintf("%s: %d sequences are advanced past the values in their columns, and then by %d more where they "+
		"have room", l.database, len(all), sequenceMargin))
	var guessed []string
	for _, s := range all {
		if len(s.Columns) == 0 || s.IsCyclic {
			guessed = append(guessed, s.Name)
		}
	}
	l.noteNamed("check these sequences, since no column shows how far the source had come, or how large a "+
		"value may be; correct them with setval", guessed)
}
