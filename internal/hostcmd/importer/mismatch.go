package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// Mismatch is a table that has failed its verification. It is stored as a fact until the table passes.
type Mismatch struct {
	Table string `json:"table"`
	Rows  string `json:"rows"` // some of those that differ
	// Fix is set if another copy of the table would differ too.
	Fix string `json:"cure,omitempty"`
}

func (m Mismatch) String() string { return m.Table + " (" + m.Rows + ")" }

// selectMismatches returns a JSON array of Mismatch.
const selectMismatches = `SELECT coalesce(pg_catalog.json_agg(value::pg_catalog.json ORDER BY name), '[]')
  FROM pgrun_import.facts WHERE kind OPERATOR(pg_catalog.=) 'mismatch'`

func (l *link) readMismatches(ctx context.Context) (all []Mismatch, err error) {
	text, err := l.local.queryValue(ctx, selectMismatches)
	if text == "" {
		return nil, err
	}
	err = json.Unmarshal([]byte(text), &all)
	return all, err
}

// maxExamples is how many rows of a table a message names.
const maxExamples = 3

// listSteadyBuckets returns a few of the buckets that have kept their difference longest, those of keys first.
func (c *comparison) listSteadyBuckets() (steady []string) {
	all := slices.Sorted(maps.Keys(c.open))
	slices.SortStableFunc(all, func(a, b int) int { return c.open[b].rounds - c.open[a].rounds })
	for _, bucket := range all[:min(len(all), 2*maxExamples)] { // a changed row is in two
		steady = append(steady, strconv.Itoa(bucket))
	}
	return steady
}

// readRows returns a value for each row that satisfies a condition, by its key, and the keys whose values differ.
func (l *link) readRows(ctx context.Context, reader *link, t table, value, condition string) (from, to facts,
	keys []string, err error) {
	if err := l.takeSnapshots(ctx, reader); err != nil {
		return nil, nil, nil, err
	}
	from, to, err = readBoth(ctx, reader, func(s *session, ctx context.Context) (facts, error) {
		rows, err := s.queryFacts(ctx, "SELECT "+formatRow(t.Key)+" AS name, "+value+"::pg_catalog.text AS value FROM ONLY "+
			quoteRelation(t.Name)+" WHERE "+condition)
		if err != nil {
			return nil, err
		}
		return rows, s.exec(ctx, "COMMIT")
	})
	keys = slices.AppendSeq(slices.Collect(maps.Keys(from)), maps.Keys(to))
	keys = filter(keys, func(key string) bool { return from[key] != to[key] })
	slices.Sort(keys)
	return from, to, slices.Compact(keys), err
}

// explainMismatch finds rows that differ. It reads them twice, so that it does not blame a row that was just written.
func (l *link) explainMismatch(ctx context.Context, reader *link, c *comparison) (Mismatch, error) {
	t := c.table
	if len(t.Key) == 0 {
		return Mismatch{Table: t.Name, Rows: "it has no key by which to name the rows"}, nil
	}
	masked := " OPERATOR(pg_catalog.&) " + t.formatMask() + ")"
	isSteady := " OPERATOR(pg_catalog.=) ANY ('{" + strings.Join(c.listSteadyBuckets(), ",") + "}')"
	_, _, suspects, err := l.readRows(ctx, reader, t, formatHash(t.Columns),
		"("+formatHash(t.Columns)+masked+isSteady+" OR (OPERATOR(pg_catalog.~) ("+formatHash(t.Key)+masked+")"+isSteady)
	if err != nil {
		return Mismatch{}, err
	}
	hashes := lists.Map(t.Columns, func(column string) string { return formatHash([]string{column}) })
	from, to, keys, err := l.readRows(ctx, reader, t, "ARRAY["+strings.Join(hashes, ", ")+"]",
		formatRow(t.Key)+" OPERATOR(pg_catalog.=) ANY ("+literals(suspects[:min(len(suspects), 100)])+")")
	if err != nil {
		return Mismatch{}, err
	}
	rows, isOnlyGenerated := l.describeRows(t, from, to, keys)
	if !isOnlyGenerated {
		return Mismatch{Table: t.Name, Rows: rows}, nil
	}
	fix, err := l.adviseRecomputing(ctx, t)
	return Mismatch{Table: t.Name, Rows: rows, Fix: "a generated column has outdated values, so " + fix}, err
}

// describeRows takes the hashes of the columns, by the key of their row.
func (l *link) describeRows(t table, from, to facts, keys []string) (text string, isOnlyGenerated bool) {
	if len(keys) == 0 {
		return "the rows have changed before they could be named", false
	}
	var rows []string
	isOnlyGenerated = true
	for _, key := range keys[:min(len(keys), maxExamples)] {
		row := fmt.Sprintf("key (%s)=%.80s ", normalizeNames(strings.Join(t.Key, ", ")), key)
		switch {
		case to[key] == "":
			row, isOnlyGenerated = row+"is missing on "+l.to.name, false
		case from[key] == "":
			row, isOnlyGenerated = row+"is missing on "+l.from.name, false
		default:
			sent, received := strings.Split(from[key], ","), strings.Split(to[key], ",")
			columns := filter(t.Columns, func(name string) bool {
				i := slices.Index(t.Columns, name)
				return sent[i] != received[i]
			})
			row += "differs in " + normalizeNames(joinNames(columns))
			isOnlyGenerated = isOnlyGenerated && len(subtract(columns, t.Writable)) == len(columns)
		}
		rows = append(rows, row)
	}
	return strings.Join(rows, "; "), isOnlyGenerated
}

func (l *link) adviseAfterRecopy() string {
	return "a new copy has differed too, so the two sides compute or print these values differently: " +
		"compare the rows in psql, and rewrite them on " + l.from.name
}

func (l *link) refuseMismatches(all []Mismatch) {
	for _, m := range all[:min(len(all), maxNames)] {
		fix := m.Fix + "; then run this again"
		if m.Fix == "" {
			fix = "run this again with -e recopy=true, which empties such tables on " + l.to.name + " and copies them again"
		}
		l.refuse("a table of "+l.database+" has other rows on "+l.to.name+" than on "+l.from.name+": "+m.String(),
			advice.Say(fix))
	}
	if len(all) > maxNames {
		l.warn(fmt.Sprintf("%d more tables of %s differ", len(all)-maxNames, l.database))
	}
}
