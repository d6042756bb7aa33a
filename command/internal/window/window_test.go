package window

import (
	"strings"
	"testing"
	"time"
)

var now = time.Date(2026, 3, 10, 12, 30, 0, 0, time.FixedZone("", 3600))

func TestValues(t *testing.T) {
	for _, c := range []struct{ since, until, want string }{
		{"", "", "03-10 11:30:00 to -"},
		{"10m", "", "03-10 12:20:00 to -"},
		{"1h30m", "now", "03-10 11:00:00 to 03-10 12:30:00"},
		{"-2h", "1.5h", "03-10 10:30:00 to 03-10 11:00:00"},
		{" 3  Days ago", "1 day 2 hours ago", "03-07 12:30:00 to 03-09 10:30:00"},
		{"1w", "", "03-03 12:30:00 to -"},
		{"9:05", "9:05", "03-10 09:05:00 to 03-10 09:05:59.999"},
		{"23:50", "", "03-09 23:50:00 to -"},
		{"23:50", "00:10", "03-09 23:50:00 to 03-10 00:10:59.999"},
		{"12:00", "13:00", "03-10 12:00:00 to 03-10 13:00:59.999"},
		{"", "23:00:00", "03-09 22:00:00.999 to 03-09 23:00:00.999"},
		{"2d", "23:00", "03-08 12:30:00 to 03-09 23:00:59.999"},
		{"2026-03-01 14:05", "14:10", "03-01 14:05:00 to 03-01 14:10:59.999"},
		{"2026-03-01", "2026-03-01", "03-01 00:00:00 to 03-01 23:59:59.999"},
		{"yesterday 14:00", "today", "03-09 14:00:00 to 03-10 23:59:59.999"},
		{"2026-03-01T14:05:06Z", "2026-03-01 14:05:07.123 UTC", "03-01 15:05:06 to 03-01 15:05:07.123"},
		{"2026-03-01 14:05:06+00", "2026-03-01T14:05:06,5-03:30", "03-01 15:05:06 to 03-01 18:35:06.599"},
		{"10:00 utc", "", "03-10 11:00:00 to -"},
		{"", "2027-01-01", "03-10 11:30:00 to 01-01 23:59:59.999"},
	} {
		w, err := Parse(c.since, c.until, time.Hour, now)
		if got := describe(w.Since) + " to " + describe(w.Until); err != nil || got != c.want {
			t.Errorf("%q, %q: got %s, %v; want %s", c.since, c.until, got, err, c.want)
		}
	}
}

func describe(b Bound) string {
	if b.IsZero() {
		return "-"
	}
	return b.In(now.Location()).Format("01-02 15:04:05.999")
}

func TestBadValues(t *testing.T) {
	for _, c := range []struct{ since, until, want string }{
		{"10", "", "write an age"},
		{"soon", "", "write an age"},
		{"3 months", "", "write an age"},
		{"-", "", "write an age"},
		{"utc", "", "write an age"},
		{"14:05 CEST", "", "write an age"},
		{"", "01/03/2026", `--until "01/03/2026": write`},
		{"25:00", "", "no such date or time"},
		{"2026-02-30", "", "no such date or time"},
		{"2026-03-11", "", "in the future"},
		{"10m", "1h", "is before --since"},
		{"12:20", "12:10", "is before --since"},
	} {
		if _, err := Parse(c.since, c.until, time.Hour, now); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q, %q: got %v, want %s", c.since, c.until, err, c.want)
		}
	}
}

func TestOnlyAnAgeFollowsTheHostsClock(t *testing.T) {
	w, _ := Parse("1h", "12:00:00.000000000", 0, now)
	if since, until := w.Since.On(-time.Minute), w.Until.On(-time.Minute); since.Minute() != 29 || until.Minute() != 0 {
		t.Errorf("got %s to %s", since, until)
	}
	if w, _ := Parse("", "", 0, now); !w.Since.IsZero() {
		t.Errorf("without a length the window starts at %s", w.Since)
	}
}
