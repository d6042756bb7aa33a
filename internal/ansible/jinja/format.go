package jinja

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var (
	percentField = regexp.MustCompile(`(?s)%(?:\(([^)]*)\))?([-+ 0#]*)(\d*)(\.\d+)?(.?)`)
	braceField   = regexp.MustCompile(`\{\{|\}\}|\{([^{}:!]*)(?:!([rs]))?(?::([^{}]*))?\}`)
	braceSpec    = regexp.MustCompile(`^(?:(.)?([<>^=]))?([+ ]?#?)(0?)(\d*)(,?)(\.\d+)?([a-zA-Z%]?)$`)
	leadingGroup = regexp.MustCompile(`^([-+ ]?\d+)(\d{3})`)
	timeField    = regexp.MustCompile(`%-?.`)
)

func count(digits string) int { return must(strconv.Atoi("0" + strings.TrimPrefix(digits, "."))) }

// formatted writes a value for one field of % or format, without padding.
func formatted(v *yaml.Node, verb, flags, precision string) string {
	fits(count(precision) * itemBytes)
	switch verb {
	case "s", "r":
		return fmt.Sprintf("%"+precision+"s", pick(verb == "s", Str, repr)(v))
	case "d", "i", "x", "X", "o", "b":
		return fmt.Sprintf("%"+flags+precision+pick(verb == "i", "d", verb), bigOf(v))
	case "%":
		return formatted(decimal(float(v)*100), "f", flags, precision) + "%"
	}
	need(verb != "" && strings.Contains("feEgG", verb), "pgrun has no format %q", verb)
	return fmt.Sprintf("%"+flags+cmp.Or(precision, ".6")+verb, float(v))
}

// percent is Python's text % values.
func (r *run) percent(format string, values *yaml.Node) string {
	rest, size := pick(values.Anchor == isTuple, values.Content, []*yaml.Node{values}), 0
	made := percentField.ReplaceAllStringFunc(format, func(field string) string {
		if field == "%%" {
			return "%"
		}
		part := percentField.FindStringSubmatch(field)
		v, flags := item(values, text(part[1])), part[2]
		if part[1] == "" {
			need(len(rest) > 0, "the format has more fields than values")
			v, rest = rest[0], rest[1:]
		}
		zeros := strings.Contains(flags, "0") && !strings.Contains(flags, "-") && part[5] != "s"
		align := pick(strings.Contains(flags, "-"), "<", pick(zeros, "=", ">"))
		s := pad(formatted(r.defined(v), part[5], flags, part[4]), count(part[3]), align, pick(zeros, "0", " "))
		size += len(s)
		fits(size)
		return s
	})
	need(len(rest) == 0 || value.IsMap(values), "the format has fewer fields than values")
	return made
}

// braces is Python's str.format.
func braces(c *call) string {
	next, size := 0, 0
	return braceField.ReplaceAllStringFunc(c.text(), func(field string) string {
		if field == "{{" || field == "}}" {
			return field[:1]
		}
		part := braceField.FindStringSubmatch(field)
		if part[1] == "" {
			part[1] = strconv.Itoa(next)
			next++
		}
		path := strings.NewReplacer("[", ".", "]", "").Replace(part[1])
		v := c.defined(attribute(pick(path[0] <= '9', value.List(c.args...), c.options), text(path)))
		s := withSpec(pick(part[2] == "", v, text(pick(part[2] == "r", repr, Str)(v))), part[3])
		size += len(s)
		fits(size)
		return s
	})
}

func withSpec(v *yaml.Node, spec string) string {
	part := braceSpec.FindStringSubmatch(spec)
	need(part != nil, "pgrun has no format %q", spec)
	s := formatted(v, cmp.Or(part[8], pick(isNumber(v) && part[7] != "", "g", "s")), part[3], part[7])
	for part[6] != "" && leadingGroup.MatchString(s) {
		s = leadingGroup.ReplaceAllString(s, "$1,$2")
	}
	align := cmp.Or(part[2], pick(isNumber(v), pick(part[4] == "", ">", "="), "<"))
	return pad(s, count(part[5]), align, cmp.Or(part[1], part[4], " "))
}

func now(c *call) *yaml.Node {
	need(c.has(1), "now needs a format in pgrun: write now(fmt='%%Y-%%m-%%d')")
	return text(strftime(c.str(1, ""), time.Now(), c.flag(0, false)))
}

func timeFilter(c *call) string {
	at := time.Now()
	if c.has(0) {
		at = time.UnixMicro(int64(must(strconv.ParseFloat(c.str(0, ""), 64)) * 1e6))
	}
	return strftime(c.text(), at, c.flag(1, false))
}

func strftime(format string, at time.Time, utc bool) string {
	at = pick(utc, at.UTC(), at)
	layouts := map[string]string{
		"Y": "2006", "y": "06", "m": "01", "d": "02", "e": "_2", "H": "15", "I": "03", "M": "04", "S": "05", "p": "PM",
		"j": "002", "a": "Mon", "A": "Monday", "b": "Jan", "B": "January", "z": "-0700", "Z": "MST",
		"F": time.DateOnly, "T": time.TimeOnly, "R": "15:04", "D": "01/02/06", "c": time.ANSIC, "%": "%",
		"-d": "2", "-m": "1",
	}
	_, week := at.ISOWeek()
	computed := map[string]string{
		"s": fmt.Sprint(at.Unix()), "f": at.Format(".000000")[1:], "w": fmt.Sprint(int(at.Weekday())),
		"u": fmt.Sprint(int(at.Weekday()+6)%7 + 1), "V": fmt.Sprintf("%02d", week),
	}
	return timeField.ReplaceAllStringFunc(format, func(field string) string {
		s := computed[field[1:]] + at.Format(layouts[field[1:]])
		need(s != "", "pgrun has no %s in the format of a time", field)
		return s
	})
}
