package commands

import (
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/tasks/postgresql"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"gopkg.in/yaml.v3"
)

var (
	arrayToken = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"|[{}]|[^{},"]+`)
	escaped    = regexp.MustCompile(`\\(.)`)
	timestamp  = regexp.MustCompile(`^([\d-]{10}) ([\d:]{8})(\.\d+)?(?:([-+]\d\d)(:\d\d)?)?$`)
	interval   = regexp.MustCompile(
		`^(?:(\S+) years? ?)?(?:(\S+) mons? ?)?(?:(\S+) days? ?)?(?:([-+]?\d+):(\d+):([\d.]+))?$`)
)

// decodeValue converts a value from PostgreSQL's text format, as psycopg does. kind is the OID of the value's type.
func decodeValue(kind int, text string) *yaml.Node {
	switch kind {
	case 16:
		return value.Bool(text == "t")
	case 700, 701, 1700: // real, double precision, numeric
		number, _ := strconv.ParseFloat(text, 64)
		if text = strconv.FormatFloat(number, 'f', -1, 64); strings.Trim(text, "-0123456789") == "" {
			text += ".0"
		}
		fallthrough
	case 20, 21, 23, 26, 114, 3802: // integers, oid, json, jsonb
		if n, err := value.FromJSON([]byte(text)); err == nil {
			return n
		}
	case 1114, 1184:
		text = isoTimestamp(text)
	case 1186:
		text = pythonInterval(text)
	default:
		if element := elementOf(kind); element != 0 && strings.HasPrefix(text, "{") {
			list, _ := parseArray(element, arrayToken.FindAllString(text, -1)[1:])
			return list
		}
	}
	return value.Text(text)
}

// elementOf returns the element type of an array type, or 0.
func elementOf(kind int) int {
	return map[int]int{
		1000: 16, 1005: 21, 1007: 23, 1016: 20, 1028: 26, 1021: 700, 1022: 701, 1231: 1700, 199: 114, 3807: 3802,
		1115: 1114, 1185: 1184, 1187: 1186, 1002: 25, 1003: 25, 1009: 25, 1014: 25, 1015: 25, 1041: 25, 1182: 25,
	}[kind]
}

// parseArray parses the tokens up to the closing brace.
func parseArray(element int, tokens []string) (list *yaml.Node, rest []string) {
	list = value.List()
	for len(tokens) > 0 {
		token, item := tokens[0], value.Null()
		switch tokens = tokens[1:]; {
		case token == "}":
			return list, tokens
		case token == "{":
			item, tokens = parseArray(element, tokens)
		case token[0] == '"':
			item = decodeValue(element, escaped.ReplaceAllString(token[1:len(token)-1], "$1"))
		case token != "NULL":
			item = decodeValue(element, token)
		}
		list.Content = append(list.Content, item)
	}
	return list, nil
}

func isoTimestamp(text string) string {
	p := timestamp.FindStringSubmatch(text)
	if p == nil {
		return text
	}
	if p[3] != "" {
		p[3] = (p[3] + "00000")[:7]
	}
	if p[4] != "" && p[5] == "" {
		p[5] = ":00"
	}
	return p[1] + "T" + strings.Join(p[2:], "")
}

func pythonInterval(text string) string {
	p := interval.FindStringSubmatch(text)
	if p == nil {
		return text
	}
	clock, _ := time.ParseDuration(p[4] + "h" + p[5] + "m" + p[6] + "s") // 0 if there is no time part
	for at, days := range []int{365, 30, 1} {
		count, _ := strconv.Atoi(p[at+1])
		clock += time.Duration(count*days) * 24 * time.Hour
	}
	return formatTimedelta(clock)
}

// sqlLiteral formats a value as an SQL literal that does not depend on standard_conforming_strings.
func sqlLiteral(n *yaml.Node) string {
	text := n.Value
	switch {
	case value.IsNull(n):
		return "NULL"
	case n.Kind == yaml.SequenceNode:
		text = arrayText(n)
	case value.IsMap(n):
		text = string(value.JSON(n))
	case n.Tag == value.TagBool || n.Tag == value.TagInt || n.Tag == value.TagFloat:
		if strings.HasPrefix(text, "-") {
			return " " + text // the space keeps a preceding minus from forming a -- comment
		}
		return text
	}
	return postgresql.QuoteString(text)
}

func arrayText(n *yaml.Node) string {
	switch {
	case value.IsNull(n):
		return "NULL"
	case n.Kind == yaml.SequenceNode:
		return "{" + lists.Join(n.Content, ", ", arrayText) + "}"
	case value.IsMap(n):
		return arrayText(value.Text(string(value.JSON(n))))
	case value.IsText(n):
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(n.Value) + `"`
	}
	return n.Value
}
