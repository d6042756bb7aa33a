package jinja

import (
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/semver"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

var versionPart = regexp.MustCompile(`\d+|[a-z]+|[^\da-z.]+`)

func comparisonOperators() map[string]string {
	return map[string]string{
		"==": "==", "=": "==", "eq": "==", "equalto": "==", "!=": "!=", "<>": "!=", "ne": "!=",
		"<": "<", "lt": "<", "lessthan": "<", "<=": "<=", "le": "<=",
		">": ">", "gt": ">", "greaterthan": ">", ">=": ">=", "ge": ">=",
	}
}

func builtinTests() table {
	is := func(types ...string) builtin {
		return boolBuiltin("?", func(c *call) bool { return slices.Contains(types, typeName(c.in)) && !isOmit(c.in) })
	}
	all := table{
		"defined":   boolBuiltin("!", func(c *call) bool { return isDefined(c.in) }),
		"undefined": boolBuiltin("!", func(c *call) bool { return !isDefined(c.in) }),
		"none":      is("NoneType"), "boolean": is("bool"), "integer": is("int"), "float": is("float"),
		"number": is("int", "float", "bool"), "string": is("str"), "mapping": is("dict"),
		"sequence": is("str", "list", "dict"), "iterable": is("str", "list", "dict"),
		"true":        boolBuiltin("", func(c *call) bool { return repr(c.in) == "True" }),
		"false":       boolBuiltin("", func(c *call) bool { return repr(c.in) == "False" }),
		"sameas":      boolBuiltin("other", func(c *call) bool { return repr(c.in) == repr(c.requiredArg(0)) }),
		"odd":         boolBuiltin("", func(c *call) bool { return !isDivisible(c, value.Int(2)) }),
		"even":        boolBuiltin("", func(c *call) bool { return isDivisible(c, value.Int(2)) }),
		"divisibleby": boolBuiltin("num", func(c *call) bool { return isDivisible(c, c.requiredArg(0)) }),
		"lower":       boolBuiltin("", hasCase), "upper": boolBuiltin("", hasCase),
		"in":       boolBuiltin("seq", func(c *call) bool { return containsValue(c.requiredArg(0), c.in) }),
		"contains": boolBuiltin("value", func(c *call) bool { return containsValue(c.in, c.requiredArg(0)) }),
		"subset":   boolBuiltin("b", isSubset), "issubset": boolBuiltin("b", isSubset),
		"superset": boolBuiltin("b", isSubset), "issuperset": boolBuiltin("b", isSubset),
		"any":    boolBuiltin("", func(c *call) bool { return slices.ContainsFunc(itemsOf(c.in), Truth) }),
		"all":    boolBuiltin("", func(c *call) bool { return allMatch(itemsOf(c.in), Truth) }),
		"truthy": boolBuiltin("convert_bool", isTruthy), "falsy": boolBuiltin("convert_bool",
			func(c *call) bool { return !isTruthy(c) }),
		"abs":   boolBuiltin("", func(c *call) bool { return strings.HasPrefix(c.input(), "/") }),
		"match": boolBuiltin("pattern ignorecase multiline", regexTest), "search": boolBuiltin("pattern ignorecase multiline",
			regexTest),
		"regex":   boolBuiltin("pattern ignorecase multiline match_type", regexTest),
		"version": boolBuiltin("version operator strict version_type", versionTest),
		"changed": taskResultTest("changed", true), "change": taskResultTest("changed", true),
		"failed": taskResultTest("failed", true), "failure": taskResultTest("failed", true),
		"succeeded": taskResultTest("failed", false), "success": taskResultTest("failed", false),
		"successful": taskResultTest("failed", false),
		"skipped":    taskResultTest("skipped", true), "skip": taskResultTest("skipped", true),
		"unreachable": taskResultTest("unreachable", true), "reachable": taskResultTest("unreachable", false),
	}
	all["version_compare"] = all["version"]
	for name, operator := range comparisonOperators() {
		all[name] = boolBuiltin("other", func(c *call) bool { return applyComparison(operator, c.in, c.requiredArg(0)) })
	}
	return all
}

func isDivisible(c *call, by *yaml.Node) bool { return !Truth(c.evalArithmetic("%", c.in, by)) }

func isSubset(c *call) bool {
	part, all := c.in, c.requiredArg(0)
	if strings.HasSuffix(c.name, "superset") {
		part, all = all, part
	}
	return allMatch(itemsOf(part), func(v *yaml.Node) bool {
		c.chargeBytes(0)
		return containsValue(all, v)
	})
}

func isTruthy(c *call) bool {
	yes, is := value.Boolean(c.in)
	return ifElse(is && c.boolArg(0, false), yes, Truth(c.in))
}

// taskResultTest creates a test on a task result, such as "is changed".
func taskResultTest(key string, wanted bool) builtin {
	return boolBuiltin("?", func(c *call) bool {
		has := func(result *yaml.Node) bool { return Truth(value.Get(result, key)) }
		results := value.Get(c.requireMapping(c.in), "results")
		if key == "changed" && value.Get(c.in, key) == nil && results != nil {
			return slices.ContainsFunc(results.Content, has)
		}
		return has(c.in) == wanted
	})
}

func versionTest(c *call) bool {
	operator := comparisonOperators()[c.stringArg(1, "eq")]
	failUnless(operator != "", "the operator of the version test must be one of <, <=, ==, !=, >= and >")
	how := c.stringArg(3, ifElse(c.boolArg(2, false), "strict", "loose"))
	a, b := "v"+c.input(), "v"+Str(c.requiredArg(0))
	if strings.HasPrefix(how, "sem") && semver.IsValid(a) && semver.IsValid(b) {
		return applyComparison(operator, value.Int(semver.Compare(a, b)), value.Int(0))
	}
	parts := func(v *yaml.Node) *yaml.Node {
		failUnless(Str(v) != "", "the version test cannot compare an empty string")
		all := mapNodes(value.Texts(versionPart.FindAllString(Str(v), -1)).Content, func(part *yaml.Node) *yaml.Node {
			number, err := strconv.Atoi(part.Value)
			failUnless(err == nil || how == "loose", "with version_type %s, pgrun supports only numbers separated by dots", how)
			return ifElse(err == nil, value.Int(number), part)
		})
		for how != "loose" && len(all.Content) < 4 {
			all.Content = append(all.Content, value.Int(0))
		}
		return all
	}
	return applyComparison(operator, parts(c.in), parts(c.requiredArg(0)))
}
