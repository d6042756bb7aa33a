package statuspage

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/runner"
)

func TestACrashIsListedWithTheImpact(t *testing.T) {
	c := newCluster("orders")
	c.Notes = []runner.Event{{Step: observed.CrashSubject, Why: "it crashed"}}
	var page strings.Builder
	if err := (Page{Clusters: []*Cluster{c}}).Write(&page); err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(page.String(), "Can restore")
	if impact, rest, _ := strings.Cut(rest, "</dl>"); !strings.Contains(impact, "it crashed") ||
		strings.Contains(rest, "it crashed") {
		t.Error(page.String())
	}
}
