package census

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// Expendable is patroni.lose_unlogged: the unlogged tables that planned work may empty.
type Expendable []string

// IsAll reports whether every table is expendable.
func (e Expendable) IsAll() bool { return slices.Contains(e, "all") }

func (e Expendable) includes(database, table string) bool {
	return e.IsAll() || slices.ContainsFunc(e, func(entry string) bool {
		if prefix, isPattern := strings.CutSuffix(entry, "*"); isPattern {
			return strings.HasPrefix(database+"."+table, prefix)
		}
		return entry == database+"."+table
	})
}

// RefuseOthers returns a refusal if a table that is not expendable has data. cause names what would empty it.
func (e Expendable) RefuseOthers(c *Census, cause string) error {
	var labels, entries []string
	for _, d := range c.Databases {
		for _, u := range d.Unlogged {
			if u.HasData && !e.includes(d.Name, u.Name) {
				labels = append(labels, u.labelIn(d.Name))
				entries = append(entries, d.Name+"."+u.Name)
			}
		}
	}
	if len(labels) == 0 {
		return nil
	}
	if entries = slices.Concat(e, entries); len(labels) > maxListed {
		entries = []string{"all"}
	}
	list, err := json.Marshal(entries) // which is YAML too
	if err != nil {
		return err
	}
	return runner.Refusing("%s would empty these unlogged tables: %s", cause, List(labels)).
		Because("the WAL does not contain their rows").
		Next("to keep the rows, run ALTER TABLE ... SET LOGGED, which rewrites and locks each table").
		Next("or, if the rows are expendable, set `patroni: {lose_unlogged: %s}` in the inventory", list)
}
