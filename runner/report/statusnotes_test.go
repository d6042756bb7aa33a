package report

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/runner"
)

func TestNotesAreToldOnceAndAreNoFaults(t *testing.T) {
	hosts, cluster := []string{"db1", "db2"}, func(string) string { return "orders" }
	var text, lines strings.Builder
	for _, r := range []Reporter{Status(&text, Options{}, nil, hosts, cluster), StatusJSON(&lines, hosts, cluster)} {
		r.Event(runner.Event{Event: runner.EventNote, Why: "of the run"})
		for _, host := range []string{"db2", "db1"} {
			r.Event(runner.Event{
				Event: runner.EventNote, Host: host, Step: "site a", Why: "not without a", Figures: map[string]int64{"survives": 0},
			})
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if got := text.String(); got != "orders: well\n\n  not without a\n" {
		t.Errorf("text: %q", got)
	}
	const want = `{"event":"cluster","cluster":"orders","ok":true}
{"event":"note","host":"db1","step":"site a","why":"not without a","cluster":"orders","figures":{"survives":0}}
`
	if got := lines.String(); got != want {
		t.Errorf("JSON: %s", got)
	}
}
