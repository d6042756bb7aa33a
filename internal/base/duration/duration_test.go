package duration_test

import (
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
)

func TestForms(t *testing.T) {
	for d, want := range map[time.Duration][4]string{
		0:                            {"0 s", "0.0 s", "0 s", "0s"},
		400 * time.Millisecond:       {"1 s", "0.4 s", "0 s", "400ms"},
		119 * time.Second:            {"119 s", "119 s", "119 s", "1m59s"},
		725 * time.Second:            {"12 min", "12 min 05 s", "12 min", "12m5s"},
		time.Hour + 5*time.Second:    {"60 min", "60 min 05 s", "1 h 0 min", "1h0m5s"},
		5*time.Hour + 10*time.Minute: {"5 h 10 min", "5 h 10 min", "5 h 10 min", "5h10m"},
		50 * time.Hour:               {"50 h 00 min", "50 h 00 min", "2 days 2 h", "50h"},
	} {
		got := [4]string{duration.Rounded(d), duration.Measured(d), duration.Long(d), duration.Setting(d)}
		if got != want {
			t.Errorf("%s: got %q, want %q", d, got, want)
		}
	}
}
