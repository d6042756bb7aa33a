package outage

import (
	"testing"
	"time"
)

func TestPredictionAddsTheWorkToTheUsualOutage(t *testing.T) {
	for name, c := range map[string]struct {
		stored  string
		work    workLeft
		seconds float64
	}{
		"none yet":                 {"", workLeft{}, 8},
		"not readable":             {"x -5", workLeft{}, 8},
		"of 0.5.0":                 {"3000", workLeft{}, 3},
		"the only one was slow":    {"26000", workLeft{}, 8},
		"the last one was slow":    {"26000/0 3000/0 4000/0", workLeft{}, 4},
		"most are slow":            {"26000/0 3000/0 20000/0", workLeft{}, 20},
		"little work":              {"3000/0", workLeft{writing: time.Second / 2}, 3},
		"much work":                {"3000/0", workLeft{writing: 9 * time.Second, draining: time.Second}, 12},
		"slow under load, at rest": {"25000/20000 25000/20000", workLeft{}, 5},
		"slow under load, busy":    {"25000/20000 25000/20000", workLeft{isBusy: true}, 25},
		"faster than expected":     {"3000/20000 3000/20000", workLeft{isBusy: true}, 3},
	} {
		if got := parseHistory(parseHistory(c.stored).String()).predict(8*time.Second, c.work); got.Seconds() != c.seconds {
			t.Errorf("%s: %s, want %g s", name, got, c.seconds)
		}
	}
}
