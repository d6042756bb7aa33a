package census_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
	"github.com/pgrun/pgrun/roles/postgres"
)

func TestRefusedLoginIsRepeatedBeforeItIsExcused(t *testing.T) {
	for refusals, want := range map[int64][]string{1: nil, 100: {"app"}} {
		h := fake.New()
		var logins atomic.Int64
		h.Answer(func(c modules.Command) (string, error) {
			if slices.Contains(c.Argv, "dbname='app'") && logins.Add(1) <= refusals {
				return "", fake.Exit(2, "FATAL:  sorry, too many clients already")
			}
			stdout, _ := censustest.Answer(sampleCensus(), c)
			return stdout, nil
		}, "/bin15/psql")
		var excused []string
		excuse := func(database string, _ *modules.ExitError) bool {
			excused = append(excused, database)
			return true
		}
		c, err := census.TakeExcusing(t.Context(), h, postgres.Server{Bin: "/bin15"}, excuse)
		must(t, err)
		if !slices.Equal(excused, want) || c.Databases[0].IsRead() != (want == nil) {
			t.Errorf("%d refusals: excused %q, want %q: %+v", refusals, excused, want, c.Databases[0])
		}
	}
}

func TestUnloggedTablesOfAClosedDatabaseCount(t *testing.T) {
	h := fake.New()
	h.Answer(func(c modules.Command) (string, error) {
		if strings.Contains(string(c.Stdin), "'census', 'closed'") {
			return `{"with_unlogged": ["closed"]}`, nil
		}
		stdout, _ := censustest.Answer(sampleCensus(), c)
		return stdout, nil
	}, "/bin15/psql")
	c, err := census.Take(t.Context(), h, postgres.Server{Bin: "/bin15"})
	must(t, err)
	if text := c.EmptyUnlogged().Text; !strings.Contains(text, "those in closed (it allows no connections)") {
		t.Errorf("the plan says: %s", text)
	}
	if refusal := (census.Expendable{"app.*"}).RefuseOthers(c, "a switchover"); !strings.Contains(fmt.Sprint(refusal),
		"those in closed") {
		t.Errorf("refusal: %v", refusal)
	}
	must(t, census.Expendable{"app.*", "closed.*"}.RefuseOthers(c, "a switchover"))
	must(t, census.Plan{}.Verify(c, sampleCensus()))
}
