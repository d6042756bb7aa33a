package importer

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/importer/dump"
)

func TestExcludedEntriesAreNotRestored(t *testing.T) {
	excluded := Exclusions{Extensions: []string{"pg_partman"},
		Objects: []Object{{"app", "VIEW s.slow"}, {"crm", "VIEW s.v"}}}
	var got []string
	for _, e := range excluded.removeFrom("app", dump.Entries{
		{ID: "1", Type: "EXTENSION", Schema: "-", Name: "aws_s3"},
		{ID: "2", Type: "COMMENT", Schema: "-", Name: `EXTENSION "pg_partman"`},
		{ID: "3", Type: "EXTENSION", Schema: "-", Name: "vector"},
		{ID: "4", Type: "PUBLICATION TABLE", Schema: "s", Name: "pgrun_import orders"},
		{ID: "5", Type: "PUBLICATION", Schema: "-", Name: "cdc"},
		{ID: "6", Type: "VIEW", Schema: "s", Name: "slow"},
		{ID: "7", Type: "VIEW", Schema: "s", Name: "slower", Needs: []string{"6"}},
		{ID: "8", Type: "VIEW", Schema: "s", Name: "v", Needs: []string{"1"}},
	}) {
		got = append(got, e.ID)
	}
	if !slices.Equal(got, []string{"3", "5", "8"}) {
		t.Errorf("restored %q", got)
	}
}
