package jinja

import (
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var versionPart = regexp.MustCompile(`\d+|[a-z]+|[^\da-z.]+`)

func operators() map[string]string {
	return map[string]string{
		"==": "==", "=": "==", "eq": "==", "equalto": "==", "!=": "!=", "<>": "!=", "ne": "!=",
		"<": "<", "lt": "<", "lessthan": "<", "<=": "<=", "le": "<=",
		">": ">", "gt": ">", "greaterthan": ">", ">=": ">=", "ge": ">=",
	}
}

func tests() table {
	is := func(types ...string) builtin {
		return asks("?", func(c *call) bool { return slices.Contains(types, typeName(c.in)) })
	}
	all := table{
		"defined":   asks("!", func(c *call) bool { return isDefined(c.in) }),
		"undefined": asks("!", func(c *call) bool { return !isDefined(c.in) }),
		"none":      is("NoneType"), "boolean": is("bool"), "integer": is("int"), "float": is("float"),
		"number": is("int", "float", "bool"), "string": is("str"), "mapping": is("dict"),
		"sequence": is("str", "list", "dict"), "iterable": is("str", "list", "dict"),
		"true":        asks("", func(c *call) bool { return repr(c.in) == "True" }),
		"false":       asks("", func(c *call) bool { return repr(c.in) == "False" }),
		"sameas":      asks("other", func(c *call) bool { return repr(c.in) == repr(c.arg(0)) }),
		"odd":         asks("", func(c *call) bool { return !divisible(c, value.Int(2)) }),
		"even":        asks("", func(c *call) bool { return divisible(c, value.Int(2)) }),
		"divisibleby": asks("num", func(c *call) bool { return divisible(c, c.arg(0)) }),
		"lower":       asks("", hasCase), "upper": asks("", hasCase),
		"in":       asks("seq", func(c *call) bool { return contains(c.arg(0), c.in) }),
		"contains": asks("value", func(c *call) bool { return contains(c.in, c.arg(0)) }),
		"subset":   asks("b", subset), "issubset": asks("b", subset),
		"superset": asks("b", subset), "issuperset": asks("b", subset),
		"any":    asks("", func(c *call) bool { return slices.ContainsFunc(items(c.in), Truth) }),
		"all":    asks("", func(c *call) bool { return every(items(c.in), Truth) }),
		"truthy": asks("convert_bool", truthy), "falsy": asks("convert_bool", func(c *call) bool { return !truthy(c) }),
		"abs":   asks("", func(c *call) bool { return strings.HasPrefix(c.text(), "/") }),
		"match": asks("pattern ignorecase multiline", regexTest), "search": asks("pattern ignorecase multiline", regexTest),
		"regex":   asks("pattern ignorecase multiline match_type", regexTest),
		"version": asks("version operator strict version_type", version),
		"changed": outcome("changed", true), "change": outcome("changed", true),
		"failed": outcome("failed", true), "failure": outcome("failed", true),
		"succeeded": outcome("failed", false), "success": outcome("failed", false), "successful": outcome("failed", false),
		"skipped": outcome("skipped", true), "skip": outcome("skipped", true),
		"unreachable": outcome("unreachable", true), "reachable": outcome("unreachable", false),
	}
	all["version_compare"] = all["version"]
	for name, operator := range operators() {
		all[name] = asks("other", func(c *call) bool { return holds(operator, c.in, c.arg(0)) })
	}
	return all
}

func divisible(c *call, by *yaml.Node) bool { return !Truth(c.arithmetic("%", c.in, by)) }

func subset(c *call) bool {
	part, all := c.in, c.arg(0)
	if strings.HasSuffix(c.name, "superset") {
		part, all = all, part
	}
	return every(items(part), func(v *yaml.Node) bool {
		c.spend(0)
		return contains(all, v)
	})
}

func truthy(c *call) bool {
	yes, is := value.Boolean(c.in)
	return pick(is && c.flag(0, false), yes, Truth(c.in))
}

// outcome asks the result of a task.
func outcome(key string, wanted bool) builtin {
	return asks("?", func(c *call) bool {
		has := func(result *yaml.Node) bool { return Truth(value.Get(result, key)) }
		results := value.Get(c.mapping(c.in), "results")
		if key == "changed" && value.Get(c.in, key) == nil && results != nil {
			return slices.ContainsFunc(results.Content, has)
		}
		return has(c.in) == wanted
	})
}

func version(c *call) bool {
	operator := operators()[c.str(1, "eq")]
	need(operator != "", "the operator of version is one of <, <=, ==, !=, >= and >")
	how := c.str(3, pick(c.flag(2, false), "strict", "loose"))
	parts := func(v *yaml.Node) *yaml.Node {
		need(Str(v) != "", "the test version cannot compare an empty text")
		all := each(value.Texts(versionPart.FindAllString(Str(v), -1)).Content, func(part *yaml.Node) *yaml.Node {
			number, err := strconv.Atoi(part.Value)
			need(err == nil || how == "loose", "pgrun compares only numbers with dots as a %s version", how)
			return pick(err == nil, value.Int(number), part)
		})
		for how != "loose" && len(all.Content) < 4 {
			all.Content = append(all.Content, value.Int(0))
		}
		return all
	}
	return holds(operator, parts(c.in), parts(c.arg(0)))
}
