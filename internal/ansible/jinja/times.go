package jinja

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/pyregexp"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// tagDuration is Python's timedelta. As with a datetime, the node's value is its str().
const tagDuration = "!!timedelta"

const day = 24 * time.Hour

var (
	timeField    = regexp.MustCompile(`%-?.`)
	formatPart   = regexp.MustCompile(`%.|\s+|[^%\s]+`)
	zoneSuffix   = regexp.MustCompile(`[-+]\d\d:\d\d$`)
	durationText = regexp.MustCompile(`^(?:(-?\d+) days?, )?(\d+):(\d+):(.+)$`)
)

func timeNode(at time.Time, zoned bool) *yaml.Node {
	layout := time.DateTime + ifElse(at.Nanosecond() >= 1000, ".000000", "") + ifElse(zoned, "-07:00", "")
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagTime, Value: at.Format(layout)}
}

func hasZone(v *yaml.Node) bool { return zoneSuffix.MatchString(v.Value) }

func dateNode(v *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagTime, Value: v.Value[:len(time.DateOnly)]}
}

// timeOf reads a datetime or a date. One without a zone is in the given location.
func timeOf(v *yaml.Node, in *time.Location) time.Time {
	layout := ifElse(value.IsDate(v), time.DateOnly, time.DateTime) + ifElse(hasZone(v), "-07:00", "")
	return must(time.ParseInLocation(layout, v.Value, in))
}

// splitDays rounds down, so that the rest is never negative.
func splitDays(d time.Duration) (days int, rest time.Duration) {
	rest = (d%day + day) % day
	return int((d - rest) / day), rest
}

func durationNode(d time.Duration) *yaml.Node {
	failUnless(d.Abs() < math.MaxInt64-day, "pgrun cannot compute with more than 290 years")
	days, rest := splitDays(d)
	text := strings.TrimPrefix(timeNode(time.Time{}.Add(rest), false).Value[len(time.DateOnly)+1:], "0")
	if days != 0 {
		text = fmt.Sprintf("%d day%s, %s", days, ifElse(days*days == 1, "", "s"), text)
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagDuration, Value: text}
}

func durationOf(v *yaml.Node) time.Duration {
	part := durationText.FindStringSubmatch(v.Value)
	days := time.Duration(must(strconv.Atoi(cmp.Or(part[1], "0"))))
	return days*day + must(time.ParseDuration(part[2]+"h"+part[3]+"m"+part[4]+"s"))
}

func isTemporal(v *yaml.Node) bool { return v.Tag == value.TagTime || v.Tag == tagDuration }

// subtractTimes takes two datetimes, or two timedeltas.
func subtractTimes(a, b *yaml.Node) time.Duration {
	if a.Tag == tagDuration {
		return durationOf(a) - durationOf(b)
	}
	failUnless(hasZone(a) == hasZone(b), "only one of the two times has a time zone")
	return timeOf(a, time.UTC).Sub(timeOf(b, time.UTC))
}

func timeArithmetic(operator string, a, b *yaml.Node) *yaml.Node {
	if operator == "-" && a.Tag == b.Tag {
		return durationNode(subtractTimes(a, b))
	}
	failUnless(b.Tag == tagDuration && (operator == "+" || operator == "-"), "%s %s %s cannot be computed", typeName(a),
		operator, typeName(b))
	step := ifElse(operator == "+", durationOf(b), -durationOf(b))
	if a.Tag == tagDuration {
		return durationNode(durationOf(a) + step)
	}
	sum := timeNode(timeOf(a, time.UTC).Add(step), hasZone(a))
	return ifElse(value.IsDate(a), dateNode(sum), sum)
}

// timeAttribute returns an attribute of a datetime or timedelta, or nil.
func timeAttribute(v *yaml.Node, name string) *yaml.Node {
	var all map[string]int
	if v.Tag == tagDuration {
		days, rest := splitDays(durationOf(v))
		all = map[string]int{"days": days, "seconds": int(rest.Seconds()), "microseconds": int(rest.Microseconds() % 1e6)}
	} else {
		at := timeOf(v, time.UTC)
		all = map[string]int{
			"year": at.Year(), "month": int(at.Month()), "day": at.Day(), "hour": at.Hour(), "minute": at.Minute(),
			"second": at.Second(), "microsecond": at.Nanosecond() / 1000,
		}
	}
	number, has := all[name]
	return ifElse(has, value.Int(number), nil)
}

func timeMethods() table {
	weekday := builtin{"", func(c *call) *yaml.Node {
		return value.Int(int(timeOf(c.in, time.UTC).Weekday()+6)%7 + ifElse(c.name == "weekday", 0, 1))
	}}
	return table{
		"weekday": weekday, "isoweekday": weekday,
		"date":      {"", func(c *call) *yaml.Node { return dateNode(c.in) }},
		"isoformat": fromStringFunc(func(s string) string { return strings.Replace(s, " ", "T", 1) }),
		"strftime": stringBuiltin("format", func(c *call) string {
			noZone := strings.NewReplacer("%%", "%%", "%z", "", "%Z", "").Replace(c.stringArg(0, ""))
			return strftime(ifElse(hasZone(c.in), c.stringArg(0, ""), noZone), timeOf(c.in, time.Local))
		}),
		"timestamp": {"", func(c *call) *yaml.Node { return floatNode(float64(timeOf(c.in, time.Local).UnixMicro()) / 1e6) }},
	}
}

func durationMethods() table {
	return table{"total_seconds": {"", func(c *call) *yaml.Node {
		return floatNode(float64(durationOf(c.in).Microseconds()) / 1e6)
	}}}
}

func nowFunction(c *call) *yaml.Node {
	now := ifElse(c.boolArg(0, false), time.Now().UTC(), time.Now())
	return ifElse(c.hasArg(1), stringNode(strftime(c.stringArg(1, ""), now)), timeNode(now, false))
}

func timeFilter(c *call) string {
	at := time.Now()
	if c.hasArg(0) {
		at = time.UnixMicro(int64(must(strconv.ParseFloat(c.stringArg(0, ""), 64)) * 1e6))
	}
	return strftime(c.input(), ifElse(c.boolArg(1, false), at.UTC(), at))
}

func strftime(format string, at time.Time) string {
	layouts := map[string]string{
		"Y": "2006", "y": "06", "m": "01", "d": "02", "e": "_2", "H": "15", "I": "03", "M": "04", "S": "05", "p": "PM",
		"j": "002", "a": "Mon", "A": "Monday", "b": "Jan", "h": "Jan", "B": "January", "z": "-0700", "Z": "MST",
		"F": time.DateOnly, "T": time.TimeOnly, "X": time.TimeOnly, "R": "15:04", "r": "03:04:05 PM", "D": "01/02/06",
		"x": "01/02/06", "c": time.ANSIC, "%": "%", "n": "\n", "t": "\t",
	}
	year, week := at.ISOWeek()
	weekday := int(at.Weekday())
	computed := map[string]string{
		"s": fmt.Sprint(at.Unix()), "f": at.Format(".000000")[1:], "w": fmt.Sprint(weekday), "G": fmt.Sprint(year),
		"u": fmt.Sprint((weekday+6)%7 + 1), "V": fmt.Sprintf("%02d", week), "C": fmt.Sprint(at.Year() / 100),
		"U": fmt.Sprintf("%02d", (at.YearDay()+6-weekday)/7), "W": fmt.Sprintf("%02d", (at.YearDay()+6-(weekday+6)%7)/7),
		"k": fmt.Sprintf("%2d", at.Hour()), "l": fmt.Sprintf("%2s", at.Format("3")),
	}
	return timeField.ReplaceAllStringFunc(format, func(field string) string {
		letter, unpadded := strings.CutPrefix(field[1:], "-")
		s := computed[letter] + at.Format(layouts[letter])
		failUnless(s != "", "pgrun does not support %s in a time format", field)
		return ifElse(unpadded, cmp.Or(strings.TrimLeft(s, "0 "), "0"), s)
	})
}

// toDatetime implements Python's strptime. It cuts the fields out first, because Go would read a layout in the text
// between them.
func toDatetime(c *call) *yaml.Node {
	const number, name = `\d\d?`, `[A-Za-z]+`
	fields := map[string]struct{ pattern, layout string }{
		"%Y": {`\d{4}`, "2006"}, "%y": {number, "06"}, "%m": {number, "1"}, "%d": {number, "2"}, "%j": {`\d{3}`, "002"},
		"%H": {number, "15"}, "%I": {number, "3"}, "%M": {number, "4"}, "%S": {number, "5"}, "%p": {name, "PM"},
		"%a": {name, "Mon"}, "%A": {name, "Monday"}, "%b": {name, "Jan"}, "%B": {name, "January"},
		"%f": {`\d{1,6}`, ".999999"}, "%z": {`Z|[-+]\d\d:?\d\d`, "Z0700"}, "%Z": {name, "MST"},
	}
	format, layouts := c.stringArg(0, "%Y-%m-%d %H:%M:%S"), []string{"2006"}
	pattern := formatPart.ReplaceAllStringFunc(format, func(part string) string {
		if field, known := fields[part]; known {
			layouts = append(layouts, field.layout)
			return "(" + field.pattern + ")"
		}
		failUnless(part[0] != '%' || part == "%%", "pgrun does not support %s in a time format", part)
		return ifElse(strings.TrimSpace(part) == "", `\s+`, regexp.QuoteMeta(strings.TrimPrefix(part, "%")))
	})
	match := must(must(pyregexp.Compile("^"+pattern+"$", pyregexp.Flags{})).Search(c.input()))
	failUnless(match != nil, "to_datetime: %q does not have the format %s", c.input(), format)
	found := []string{"1900"}
	for at, layout := range layouts[1:] {
		field := strings.ToUpper(strings.ReplaceAll(match.Group(at+1), ":", ""))
		found = append(found, ifElse(layout[0] == '.', ".", "")+field)
	}
	at, err := time.ParseInLocation(strings.Join(layouts, "|"), strings.Join(found, "|"), time.UTC)
	failUnless(err == nil, "to_datetime: %q is not a valid time", c.input())
	return timeNode(at, strings.Contains(format, "%z"))
}
