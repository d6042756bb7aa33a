package gauge

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/base/duration"
)

// String returns "copy of the backup: 135 MB of 208 MB, 3.1 MB/s, 24 s left".
func (p Progress) String() string {
	if p.Unit == "" {
		return p.What
	}
	return p.What + ": " + p.Describe()
}

// Describe is like String, without the name of the work.
func (p Progress) Describe() string {
	text := p.Amount()
	switch {
	case !p.IsMeasured || p.Unit == "":
		return text
	case p.Growth > 0:
		text += fmt.Sprintf(", %s while %s are added", p.Unit.FormatRate(p.Rate), p.Unit.FormatRate(p.Growth))
	default:
		text += ", " + p.Unit.FormatRate(p.Rate)
	}
	if left, isKnown := p.TimeLeft(); isKnown && left > 0 {
		text += ", " + duration.Rounded(left) + " left"
	}
	return text
}

// Amount returns "135 MB of 208 MB", "3 of 20 tables" or "1.2 GB behind".
func (r Reading) Amount() string {
	switch {
	case r.Unit == "":
		return ""
	case r.IsBacklog:
		return r.Unit.Format(r.Left()) + " behind"
	case r.Total == 0:
		return r.Unit.Format(r.Done)
	case r.Unit == Bytes:
		return r.Unit.Format(min(r.Done, r.Total)) + " of " + r.Unit.Format(r.Total)
	}
	return fmt.Sprintf("%d of %s", min(r.Done, r.Total), r.Unit.Format(r.Total))
}

// Format returns an amount with its unit.
func (u Unit) Format(amount int64) string {
	if u != Bytes {
		return fmt.Sprintf("%d %s", amount, u)
	}
	value, prefixes := float64(amount)/1000, "kMGTP"
	for ; value >= 999.5 && len(prefixes) > 1; prefixes = prefixes[1:] {
		value /= 1000
	}
	return formatNumber(value) + " " + prefixes[:1] + "B"
}

// FormatRate returns an amount per second.
func (u Unit) FormatRate(perSecond float64) string {
	switch {
	case u == Bytes:
		return u.Format(int64(perSecond)) + "/s"
	case perSecond < 1:
		return formatNumber(60*perSecond) + "/min"
	}
	return formatNumber(perSecond) + "/s"
}

func formatNumber(value float64) string {
	if value > 0 && value < 9.95 {
		return fmt.Sprintf("%.1f", value)
	}
	return fmt.Sprintf("%.0f", value)
}

// Subject is that of the notes with which a status reports work in progress.
const Subject = "in progress"

// Figures are the numbers of a Progress in an event. Their names are part of the JSON output.
type Figures map[string]int64

// Figures returns the numbers that are known, or nil.
func (p Progress) Figures() Figures {
	if p.Unit == "" {
		return nil
	}
	f := Figures{"done": p.Done}
	if p.Unit == Bytes {
		f["in_bytes"] = 1
	}
	if p.Total > 0 {
		f["total"] = max(p.Total, p.Done)
	}
	if p.IsBacklog {
		f["behind"] = p.Left()
	}
	if p.IsMeasured {
		f["done_per_minute"] = int64(60 * p.Rate)
	}
	if p.IsMeasured && p.IsBacklog {
		f["added_per_minute"] = int64(60 * p.Growth)
	}
	if left, isKnown := p.TimeLeft(); isKnown {
		f["left_ms"] = left.Milliseconds()
	}
	return f
}

// CountFrom returns a backlog's progress since a position, so that its bar begins empty.
func (p Progress) CountFrom(origin int64) Progress {
	if p.IsBacklog {
		origin = min(origin, p.Done)
		p.Done, p.Total = p.Done-origin, max(p.Total, p.Done)-origin
	}
	return p
}

// Percent returns how much of the work is done, if its total is known.
func (f Figures) Percent() (percent int, isKnown bool) {
	if f["total"] <= 0 {
		return 0, false
	}
	return int(100 * min(max(float64(f["done"])/float64(f["total"]), 0), 1)), true
}

// Bar returns "[######----] " or, without a total, "".
func (f Figures) Bar(width int) string {
	percent, isKnown := f.Percent()
	if !isKnown {
		return ""
	}
	filled := width * percent / 100
	return "[" + strings.Repeat("#", filled) + strings.Repeat("-", width-filled) + "] "
}
