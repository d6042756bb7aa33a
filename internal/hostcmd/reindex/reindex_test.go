package reindex

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/status/layout"
)

func TestOnlyDefectsOfIndexesAreRepairedByReindex(t *testing.T) {
	const rejected = `btree index "app.public.it's":
    ERROR:  index "it's" metapage incorrectly indicates that deduplication is safe
`
	for other, want := range map[string]int{
		"": 1,
		"heap table \"app.public.t\", block 0, offset 2:\n    xmin 9 precedes relation freeze threshold\n": 0,
		"btree index \"app.public.areas\":\n    ERROR:  could not access file \"$libdir/postgis-3\"\n":     0,
	} {
		got, err := FindRejected(rejected+other, []string{"ap", "app"}, func(database, sql string) (string, error) {
			if database != "app" || !strings.HasSuffix(sql, `(ARRAY['app.public.it''s'])`) {
				t.Errorf("in %s: %s", database, sql)
			}
			return `[{"database": "app", "command": "REINDEX INDEX a"}]`, nil
		})
		if err != nil || len(got) != want {
			t.Errorf("%q: %v, %v", other, got, err)
		}
	}
}

func TestAdviceNamesEachDatabase(t *testing.T) {
	got := Advise([]Index{{Database: "b", Command: "1"}, {Database: "a", Command: "2"}, {Database: "b", Command: "3"}})
	want := []layout.Step{
		{Sentence: "On the primary, run this command in the database a:", Command: "2"},
		{Sentence: "Run this command in the database b:", Command: "1"},
		{Sentence: "Then run this command in the database b:", Command: "3"},
	}
	if steps := layout.ListSteps(got); !slices.Equal(steps, want) {
		t.Errorf("%s is shown as %q", got, steps)
	}
}
