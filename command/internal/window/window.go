// Package window parses --since and --until.
package window

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Help explains the values of both flags.
const Help = `TIME is an age (90s, 10m, 2h, 3d), a time (14:05), a date (2026-03-01, today,
yesterday), or both ("2026-03-01 14:05"). It is local time, unless Z, UTC or an
offset such as +01:00 follows. --until includes the day or minute that it names.`

// Bound is one end of a window.
type Bound struct {
	time.Time
	// IsRelative is set if the bound is counted back from now. On a host it then depends on that host's clock.
	IsRelative bool
}

// On returns the bound for a host whose clock is ahead by the given time.
func (b Bound) On(ahead time.Duration) time.Time {
	if b.IsRelative {
		return b.Add(ahead)
	}
	return b.Time
}

// Window is a span of time that includes both ends. Until is zero if it is open.
type Window struct{ Since, Until Bound }

// Parse parses the values of both flags, each "" if it is not given. Without --since the window has the given length,
// or no start if that is 0. Times without a zone are in that of now.
func Parse(since, until string, length time.Duration, now time.Time) (w Window, err error) {
	if since != "" {
		start, err := parseSpan(since, now, now)
		if err != nil {
			return Window{}, fmt.Errorf("--since %q: %w", since, err)
		}
		if w.Since = start.Bound; start.isTimeOfDay && start.After(now) {
			w.Since.Time = start.AddDate(0, 0, -1)
		}
	}
	if until != "" {
		if w.Until, err = parseUntil(until, w.Since, now); err != nil {
			return Window{}, fmt.Errorf("--until %q: %w", until, err)
		}
	}
	switch {
	case w.Since.After(now):
		return Window{}, fmt.Errorf("--since %q is in the future: it is %s now", since, now.Format(time.RFC3339))
	case until != "" && w.Until.Before(w.Since.Time):
		return Window{}, fmt.Errorf("--until %q is before --since %q", until, since)
	case since != "" || length == 0:
	case until != "" && w.Until.Before(now):
		w.Since = Bound{w.Until.Add(-length), w.Until.IsRelative}
	default:
		w.Since = Bound{now.Add(-length), true}
	}
	return w, nil
}

// parseUntil takes a time of day as its first occurrence after since, or as its last one if there is no since.
func parseUntil(text string, since Bound, now time.Time) (Bound, error) {
	day := now
	if !since.IsZero() && !since.IsRelative {
		day = since.Time
	}
	end, err := parseSpan(text, day, now)
	if err != nil {
		return Bound{}, err
	}
	switch {
	case !end.isTimeOfDay:
	case end.last.Before(since.Time) && end.AddDate(0, 0, 1).Before(now.Add(time.Hour)):
		end.last = end.last.AddDate(0, 0, 1)
	case end.After(now) && !end.AddDate(0, 0, -1).Before(since.Time):
		end.last = end.last.AddDate(0, 0, -1)
	}
	return Bound{end.last, end.IsRelative}, nil
}

// span is what a value names: an instant, or a whole second, minute or day.
type span struct {
	Bound
	last        time.Time
	isTimeOfDay bool // it has no date
}

var (
	agePart  = regexp.MustCompile(`(\d+(?:\.\d+)?) ?([a-z]+) ?`)
	dateTime = regexp.MustCompile(`^(\d{4}-\d\d-\d\d|today|yesterday)?[ t]?` +
		`(?:(\d\d?:\d\d)(:\d\d)?([.,]\d{1,9})?)? ?(z|utc|gmt|[+-]\d\d(?::?\d\d)?)?$`)
)

// parseSpan parses a value. A time without a date is on the given day.
func parseSpan(text string, day, now time.Time) (span, error) {
	text = strings.ToLower(strings.Join(strings.Fields(text), " "))
	if age, isAge := parseAge(text); isAge {
		return span{Bound: Bound{now.Add(-age), true}, last: now.Add(-age)}, nil
	}
	m := dateTime.FindStringSubmatch(text)
	if m == nil || m[1]+m[2] == "" {
		return span{}, fmt.Errorf("write an age such as 10m or 2h, a time such as 14:05, or a date such as %q",
			now.Format("2006-01-02 15:04"))
	}
	zone := parseZone(m[5], now.Location())
	layout, value := time.DateOnly, resolveDate(m[1], day.In(zone), now.In(zone))
	if m[2] != "" {
		layout, value = layout+" 15:04", value+" "+m[2]
	}
	if m[3] != "" {
		layout += ":05"
	}
	first, err := time.ParseInLocation(layout, value+m[3]+m[4], zone)
	if err != nil {
		return span{}, errors.New("there is no such date or time")
	}
	end := first.AddDate(0, 0, 1)
	switch {
	case m[4] != "":
		end = first.Add(time.Second / time.Duration(math.Pow10(len(m[4])-1)))
	case m[3] != "":
		end = first.Add(time.Second)
	case m[2] != "":
		end = first.Add(time.Minute)
	}
	return span{Bound{Time: first}, end.Add(-time.Nanosecond), m[1] == ""}, nil
}

func resolveDate(date string, day, now time.Time) string {
	switch date {
	case "":
		return day.Format(time.DateOnly)
	case "today":
		return now.Format(time.DateOnly)
	case "yesterday":
		return now.AddDate(0, 0, -1).Format(time.DateOnly)
	}
	return date
}

func parseZone(text string, local *time.Location) *time.Location {
	if text == "" {
		return local
	}
	number, err := strconv.Atoi((strings.Replace(text, ":", "", 1) + "0000")[:len("+0100")])
	if err != nil { // a name of UTC
		return time.UTC
	}
	return time.FixedZone("", number/100*3600+number%100*60)
}

// parseAge parses "now", "1h30m", "-2h" or "10 minutes ago".
func parseAge(text string) (age time.Duration, isAge bool) {
	const maxAge = 50 * 365 * 24 * time.Hour
	if text == "now" {
		return 0, true
	}
	text = strings.TrimPrefix(strings.TrimSuffix(text, " ago"), "-")
	var sum float64
	for _, part := range agePart.FindAllStringSubmatch(text, -1) {
		number, _ := strconv.ParseFloat(part[1], 64)
		unit := unitOf(part[2])
		if unit == 0 {
			return 0, false
		}
		sum += number * float64(unit)
	}
	return time.Duration(min(sum, float64(maxAge))), text != "" && agePart.ReplaceAllString(text, "") == ""
}

func unitOf(name string) time.Duration {
	switch name {
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return 24 * time.Hour
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour
	}
	return 0
}
