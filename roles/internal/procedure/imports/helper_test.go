package imports

import (
	"errors"
	"slices"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/runner"
)

func TestObstaclesPointToTheirFixes(t *testing.T) {
	all := []importer.Obstacle{{What: "a", Fix: "drop it"}, {What: "b", Fix: "drop it"}, {What: "c", Fix: "add a key"}}
	for _, x := range []struct {
		obstacles []importer.Obstacle
		what      string
		fixes     []string
	}{
		{all[:2], "a\nb", []string{"drop it"}},
		{all, "(1) a\n(1) b\n(2) c", []string{"(1) drop it", "(2) add a key"}},
	} {
		refusal, isRefusal := errors.AsType[*runner.Refusal](listObstacles(x.obstacles))
		if !isRefusal {
			t.Fatalf("%d obstacles are no refusal", len(x.obstacles))
		}
		if refusal.What.Error() != x.what || !slices.Equal(refusal.Steps, x.fixes) {
			t.Errorf("%q with the fixes %q", refusal.What, refusal.Steps)
		}
	}
}
