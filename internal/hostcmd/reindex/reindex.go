// Package reindex gives the advice for indexes that amcheck rejects, after an upgrade and in a restore test.
package reindex

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
)

// Index is an index to rebuild. A restore test stores a list of them on its host.
type Index struct {
	Database string `json:"database"`
	Label    string `json:"label"`   // as pg_amcheck prints it
	Command  string `json:"command"` // its REINDEX
}

// Select is a query that prints a JSON list of Index. Append a condition on i.indexrelid or label. The index of a
// system catalog or of an exclusion constraint cannot be rebuilt concurrently.
const Select = `SELECT coalesce(pg_catalog.json_agg(pg_catalog.json_build_object(
  'database', pg_catalog.current_database(), 'label', label,
  'command', pg_catalog.format('REINDEX INDEX %s%I.%I', CASE WHEN i.indrelid OPERATOR(pg_catalog.>=) 16384
    AND NOT i.indisexclusion THEN 'CONCURRENTLY ' END, nspname, relname)) ORDER BY label), '[]')
FROM pg_catalog.pg_index i JOIN pg_catalog.pg_class c ON c.oid OPERATOR(pg_catalog.=) i.indexrelid
  JOIN pg_catalog.pg_namespace n ON n.oid OPERATOR(pg_catalog.=) relnamespace,
  pg_catalog.concat_ws('.', pg_catalog.current_database(), nspname, relname) label
WHERE `

// File returns where a restore test lists the rejected indexes, given the path of its report.
func File(report string) string { return report + ".indexes" }

// Advise returns the commands that rebuild the indexes, by database.
func Advise(indexes []Index) advice.Text {
	commands := map[string][]string{}
	for _, index := range indexes {
		commands[index.Database] = append(commands[index.Database], index.Command)
	}
	var steps []advice.Text
	for _, database := range slices.Sorted(maps.Keys(commands)) {
		steps = append(steps, RunIn(database, commands[database]...))
	}
	return advice.Say("on the primary, ").Add(advice.Join(steps, "; "))
}

// RunIn is "run `SQL` in the database NAME" for each statement.
func RunIn(database string, statements ...string) advice.Text {
	return advice.Join(lists.Map(statements, func(sql string) advice.Text {
		return advice.Format("run `%s` in the database %s", sql, database)
	}), "; then ")
}

// finding matches what pg_amcheck prints about a relation: a heading, and an indented message.
var finding = regexp.MustCompile(`(?m)^(\S.*?) "(.*)"(?:, block \d+.*)?:\n +(.*)$`)

// FindRejected returns the indexes that pg_amcheck's output rejects. It returns none if pg_amcheck has found something
// that REINDEX does not repair, such as a damaged table or a missing library.
func FindRejected(output string, databases []string, query func(database, sql string) (string, error),
) ([]Index, error) {
	var labels []string
	for _, match := range finding.FindAllStringSubmatch(output, -1) {
		kind, label, message := match[1], match[2], match[3]
		// A message about a defect names its index.
		if kind != "btree index" || !strings.Contains(message, label[strings.LastIndex(label, ".")+1:]+`"`) {
			return nil, nil
		}
		labels = append(labels, label)
	}
	var indexes []Index
	for _, database := range databases {
		var literals []string
		for _, label := range labels {
			if strings.HasPrefix(label, database+".") {
				literals = append(literals, quote.Literal(label))
			}
		}
		if len(literals) == 0 {
			continue
		}
		text, err := query(database, Select+"label OPERATOR(pg_catalog.=) ANY (ARRAY["+strings.Join(literals, ",")+"])")
		if err != nil {
			return nil, err
		}
		var found []Index
		if err := json.Unmarshal([]byte(text), &found); err != nil {
			return nil, fmt.Errorf("psql printed no JSON: %w", err)
		}
		indexes = append(indexes, found...)
	}
	return indexes, nil
}
