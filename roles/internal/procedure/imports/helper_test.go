package imports

import (
	"errors"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
)

func TestObstaclesPointToTheirFixes(t *testing.T) {
	all := []importer.Obstacle{{What: "a", Fix: advice.Say("drop it")}, {What: "b", Fix: advice.Say("drop it")},
		{What: "c", Fix: advice.Say("add a key")}}
	for _, x := range []struct {
		obstacles []importer.Obstacle
		what      string
		fixes     []string
	}{
		{all[:2], "a\nb", []string{"drop it"}},
		{all, "(1) a\n(1) b\n(2) c", []string{"(1) drop it", "(2) add a key"}},
	} {
		refusal, isRefusal := errors.AsType[*advice.Problem](listObstacles(x.obstacles))
		if !isRefusal {
			t.Fatalf("%d obstacles are no refusal", len(x.obstacles))
		}
		if refusal.What.String() != x.what || !slices.Equal(lists.Map(refusal.Steps, advice.Text.String), x.fixes) {
			t.Errorf("%q with the fixes %q", refusal.What, refusal.Steps)
		}
	}
}
