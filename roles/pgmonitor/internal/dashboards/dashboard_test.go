package dashboards_test

import (
	"encoding/json"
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
