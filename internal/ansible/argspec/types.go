package argspec

import (
	"math"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/jinja"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

var size = regexp.MustCompile(`(?i)^\d*\.?\d+\s*([KMGTPEZY]?B?|[a-z]*(byte|bit))\s*$`)

// convert returns a value as one of Ansible's types, or nil if Ansible could not convert it. Ansible converts freely:
// everything is a str, and "5" is an int.
func convert(kind string, n *yaml.Node) *yaml.Node {
	switch kind {
	case "str", "path":
		return toString(n)
	case "bool":
		if yes, ok := value.Boolean(n); ok {
			return value.Bool(yes)
		}
		return nil
	case "int", "float":
		return toNumber(n, kind == "int")
	case "list":
		return toList(n)
	case "dict":
		return toMapping(n)
	case "bytes", "bits":
		return keepIf(size.MatchString(n.Value), n)
	case "json", "jsonarg":
		return keepIf(value.IsText(n) || n.Kind != yaml.ScalarNode, n)
	}
	return n
}

func keepIf(valid bool, n *yaml.Node) *yaml.Node {
	if valid {
		return n
	}
	return nil
}

func toString(n *yaml.Node) *yaml.Node {
	switch {
	case value.IsNull(n):
		return value.Text("")
	case n.Kind == yaml.ScalarNode: // choices are compared as strings
		return n
	}
	return value.Text(jinja.Str(n))
}

func toNumber(n *yaml.Node, integer bool) *yaml.Node {
	if n.Tag == value.TagBool || n.Tag == value.TagInt {
		return n
	}
	number, err := strconv.ParseFloat(strings.TrimSpace(n.Value), 64)
	switch {
	case err != nil:
		return nil
	case integer:
		return keepIf(number == math.Trunc(number), value.Int(int(number)))
	}
	return n
}

func toList(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.ScalarNode && !value.IsNull(n) {
		return value.Texts(strings.Split(n.Value, ","))
	}
	return keepIf(n.Kind == yaml.SequenceNode, n)
}

func toMapping(n *yaml.Node) *yaml.Node {
	if value.IsText(n) { // JSON, or key=value
		return keepIf(strings.HasPrefix(n.Value, "{") || strings.Contains(n.Value, "="), Unknown())
	}
	return keepIf(value.IsMap(n), n)
}
