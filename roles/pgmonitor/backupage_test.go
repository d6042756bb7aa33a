package pgmonitor_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/service/alerts"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// fakeCalendar answers as `systemd-analyze calendar` does: 200 times each, on the days that a
// calendar names.
func fakeCalendar(c modules.Command) (string, error) {
	var out strings.Builder
	for _, expression := range c.Argv[5:] {
		days, _, _ := strings.Cut(expression, " ")
		days = map[string]string{"Mon..Sat": "Mon Tue Wed Thu Fri Sat", "Mon..Fri": "Mon Tue Wed Thu Fri"}[days] + days
		fmt.Fprintf(&out, "  Original form: %s\nNormalized form: %s:00\n", expression, expression)
		label := "    Next elapse"
		for n, at := 0, time.Date(2024, 1, 1, 1, 0, 0, 0, time.UTC); n < 200; at = at.AddDate(0, 0, 1) {
			if strings.Contains(days, at.Format("Mon")) {
				n++
				fmt.Fprintf(&out, "%s: %s\n       From now: 2 years 11 months ago\n", label, at.Format("Mon 2006-01-02 15:04:05 MST"))
				label = fmt.Sprintf("       Iter. #%d", n+1)
			}
		}
		out.WriteString("\n")
	}
	return out.String(), nil
}

func TestBackupAge(t *testing.T) {
	h := fake.New()
	h.Answer(fakeCalendar, "systemd-analyze", "calendar")
	for calendars, want := range map[string]time.Duration{
		"Sun 01:00,Mon..Sat 01:00": 26 * time.Hour, // the default
		"Sun 01:00,Mon..Fri 01:00": 50 * time.Hour,
		"Mon..Fri 01:00":           74 * time.Hour,
		"Sun 01:00":                170 * time.Hour,
	} {
		if got, err := alerts.BackupAge(t.Context(), h, strings.Split(calendars, ",")); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", calendars, got, err, want)
		}
	}
	if got, err := alerts.BackupAge(t.Context(), h, nil); err != nil || got != 0 {
		t.Errorf("never: %s, %v", got, err)
	}
}
