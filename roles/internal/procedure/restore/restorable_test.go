package restore

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/runner"
)

func TestDescribeLoss(t *testing.T) {
	now := time.Date(2026, 12, 9, 3, 0, 0, 0, time.UTC)
	has := stanzaWithBackups(now.Add(-50*time.Hour), now.Add(-26*time.Hour))
	for given, want := range map[string]string{
		"time=2026-12-09T02:58:30Z":           "point (the last 90 s so far)",
		"time=2026-12-09T02:15:00Z":           "point (the last 45 min so far)",
		"time=2026-12-08T12:00:00Z":           "point (the last 15 h 0 min so far)",
		"xid=7":                               "point (at most the last 26 h 0 min so far)",
		"set=20261207-010000F":                "point (the last 2 days 2 h so far)",
		"latest=true":                         "what was not archived is lost",
		"latest=true set=20261207-010000F":    "what was not archived is lost",
		"time=2026-12-08T12:00:00Z newcomer=": "the current data of orders is replaced",
	} {
		fields := map[string]string{}
		for _, word := range strings.Fields(given) {
			name, value, _ := strings.Cut(word, "=")
			fields[name] = value
		}
		_, newcomer := fields["newcomer"]
		j := &job{Target: &runner.Target{Observer: &runner.Observer{View: &runner.View{Cluster: "orders"}}},
			isOtherCluster: newcomer}
		var err error
		if j.target, err = targetOf(fields); err != nil {
			t.Fatal(err)
		}
		if j.from, err = j.target.findBackup(has); err != nil {
			t.Fatal(err)
		}
		if got := j.describeLoss(now); !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s\nwant %s", given, got, want)
		}
	}
}
