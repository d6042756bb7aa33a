package jinja

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

var (
	percentField = regexp.MustCompile(`(?s)%(?:\(([^)]*)\))?([-+ 0#]*)(\d*)(\.\d+)?(.?)`)
	braceField   = regexp.MustCompile(`\{\{|\}\}|\{([^{}:!]*)(?:!([rs]))?(?::([^{}]*))?\}`)
	braceSpec    = regexp.MustCompile(`^(?:(.)?([<>^=]))?([+ ]?#?)(0?)(\d*)(,?)(\.\d+)?([a-zA-Z%]?)$`)
	leadingGroup = regexp.MustCompile(`^([-+ ]?\d+)(\d{3})`)
)

func parseCount(digits string) int { return must(strconv.Atoi("0" + strings.TrimPrefix(digits, "."))) }

// formatField formats a value for one placeholder of Python's % operator or str.format. It adds no padding.
func formatField(v *yaml.Node, verb, flags, precision string) string {
	checkSize(parseCount(precision) * itemBytes)
	switch verb {
	case "s", "r":
		return fmt.Sprintf("%"+precision+"s", ifElse(verb == "s", Str, repr)(v))
	case "d", "i", "x", "X", "o", "b":
		return fmt.Sprintf("%"+flags+precision+ifElse(verb == "i", "d", verb), bigOf(v))
	case "%":
		return formatField(floatNode(floatOf(v)*100), "f", flags, precision) + "%"
	}
	failUnless(verb != "" && strings.Contains("feEgG", verb), "pgrun does not support the format %q", verb)
	return fmt.Sprintf("%"+flags+cmp.Or(precision, ".6")+verb, floatOf(v))
}

// percentFormat implements Python's % operator on strings.
func (r *run) percentFormat(format string, values *yaml.Node) string {
	rest, size := ifElse(values.Anchor == markTuple, values.Content, []*yaml.Node{values}), 0
	result := percentField.ReplaceAllStringFunc(format, func(field string) string {
		if field == "%%" {
			return "%"
		}
		part := percentField.FindStringSubmatch(field)
		v, flags := getItem(values, stringNode(part[1])), part[2]
		if part[1] == "" {
			failUnless(len(rest) > 0, "the format string has more fields than values")
			v, rest = rest[0], rest[1:]
		}
		zeros := strings.Contains(flags, "0") && !strings.Contains(flags, "-") && part[5] != "s"
		align := ifElse(strings.Contains(flags, "-"), "<", ifElse(zeros, "=", ">"))
		s := padString(formatField(r.requireDefined(v), part[5], flags, part[4]), parseCount(part[3]), align,
			ifElse(zeros, "0", " "))
		size += len(s)
		checkSize(size)
		return s
	})
	failUnless(len(rest) == 0 || value.IsMap(values), "the format string has fewer fields than values")
	return result
}

// strFormat implements Python's str.format.
func strFormat(c *call) string {
	next, size := 0, 0
	return braceField.ReplaceAllStringFunc(c.input(), func(field string) string {
		if field == "{{" || field == "}}" {
			return field[:1]
		}
		part := braceField.FindStringSubmatch(field)
		if part[1] == "" {
			part[1] = strconv.Itoa(next)
			next++
		}
		path := strings.NewReplacer("[", ".", "]", "").Replace(part[1])
		v := c.requireDefined(getAttribute(ifElse(path[0] <= '9', value.List(c.args...), c.options), stringNode(path)))
		s := formatWithSpec(ifElse(part[2] == "", v, stringNode(ifElse(part[2] == "r", repr, Str)(v))), part[3])
		size += len(s)
		checkSize(size)
		return s
	})
}

func formatWithSpec(v *yaml.Node, spec string) string {
	part := braceSpec.FindStringSubmatch(spec)
	failUnless(part != nil, "pgrun does not support the format %q", spec)
	s := formatField(v, cmp.Or(part[8], ifElse(isNumber(v) && part[7] != "", "g", "s")), part[3], part[7])
	for part[6] != "" && leadingGroup.MatchString(s) {
		s = leadingGroup.ReplaceAllString(s, "$1,$2")
	}
	align := cmp.Or(part[2], ifElse(isNumber(v), ifElse(part[4] == "", ">", "="), "<"))
	return padString(s, parseCount(part[5]), align, cmp.Or(part[1], part[4], " "))
}
