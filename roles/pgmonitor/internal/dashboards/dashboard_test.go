package dashboards_test

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/pgmonitor/internal/dashboards"
)

func TestDashboards(t *testing.T) {
	for _, d := range dashboards.All() {
		text, err := d.JSON()
		if err != nil || !json.Valid([]byte(text)) || strings.Contains(text, "@") {
			t.Errorf("%s: %v\n%s", d.Name, err, text)
		}
		if !dashboards.Untouched([]byte(text)) || dashboards.Untouched([]byte(strings.Replace(text, `"unit"`, `"Unit"`, 1))) {
			t.Errorf("%s does not show whether somebody has edited it", d.Name)
		}
	}
}

func TestAStatPanelNamesASingleSeries(t *testing.T) {
	for _, d := range dashboards.All() {
		var page struct {
			Panels []struct {
				Title, Type string
				Options     struct{ TextMode string }
			}
		}
		text, _ := d.JSON()
		if err := json.Unmarshal([]byte(text), &page); err != nil {
			t.Fatal(err)
		}
		for _, p := range page.Panels {
			if p.Type == "stat" && !strings.HasSuffix(p.Options.TextMode, "name") {
				t.Errorf("%s has the text mode %q", p.Title, p.Options.TextMode)
			}
		}
	}
}

func TestCountersAreShownAsRates(t *testing.T) {
	counter := regexp.MustCompile(`(rate\()?pg_(statements_\w+|database_blocks_\w+)`)
	for _, d := range dashboards.All() {
		for _, p := range d.Panels {
			for _, found := range counter.FindAllStringSubmatch(p.Expression, -1) {
				if found[1] == "" {
					t.Errorf("%s shows the total of %s", p.Title, found[0])
				}
			}
		}
	}
}
