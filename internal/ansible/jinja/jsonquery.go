package jinja

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jmespath/go-jmespath"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// The library keeps mappings in Go maps, which have no order, so a result would differ from run to run. Each mapping
// therefore also holds its keys and its values as lists, and the query is rewritten to read those.
const orderedKeys, orderedValues = "pgrun__keys", "pgrun__values"

var queryPart = regexp.MustCompile(`'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|` + "`[^`]*`" + `|\[\s*\*\s*\]|\w*\s*\(|[)*]`)

func jsonQuery(c *call) *yaml.Node {
	query := Str(c.requiredArg(0))
	var data any // the library's input
	failOnError(json.Unmarshal(value.JSON(c.in), &data))
	rewritten, needsOrder := rewriteQuery(rewriteComparisons(query))
	if needsOrder {
		addOrder(data, c.in)
	}
	found, err := jmespath.Search(rewritten, data)
	failUnless(err == nil, "json_query: %v", err)
	removeOrder(found)
	result := must(value.FromJSON(must(json.Marshal(found))))
	restoreKeyOrder(result, c.in, query)
	restoreNumbers(result, c.in)
	return result
}

const (
	queryLiteral = `'(?:\\.|[^'\\])*'|` + "`[^`]*`"
	queryOperand = queryLiteral + `|(?:[\w.@]|"[^"]*"|\[-?\d+\]|\b\([^()]*\))+`
)

var queryComparison = regexp.MustCompile(
	`(` + queryOperand + `)\s*([<>]=?)\s*(` + queryOperand + `)|` + queryLiteral + `|"[^"]*"`)

// rewriteComparisons makes < and > order strings, as Python does. The library orders only numbers.
func rewriteComparisons(query string) string {
	return queryComparison.ReplaceAllStringFunc(query, func(written string) string {
		part := queryComparison.FindStringSubmatch(written)
		if _, err := strconv.ParseFloat(strings.Trim(part[3], "`"), 64); err == nil {
			return written
		}
		test := map[string]string{">": "max(%s) !=", "<=": "max(%s) ==", "<": "min(%s) !=", ">=": "min(%s) =="}[part[2]]
		if test == "" {
			return written
		}
		return fmt.Sprintf("(%s || type(%s) == 'string' && type(%s) == 'string' && %s %[3]s)", written, part[1], part[3],
			fmt.Sprintf(test, "["+part[1]+", "+part[3]+"]"))
	})
}

// restoreNumbers undoes the library's conversion to floats, which rounds long integers and turns 1.0 into 1.
func restoreNumbers(result, input *yaml.Node) {
	written := map[float64]*yaml.Node{} // nil if numbers that differ have become the same
	value.Walk(input, func(n *yaml.Node) {
		if n.Tag == value.TagInt || n.Tag == value.TagFloat {
			other, seen := written[floatOf(n)]
			written[floatOf(n)] = ifElse(!seen || other != nil && other.Value == n.Value, n, nil)
		}
	})
	value.Walk(result, func(n *yaml.Node) {
		switch {
		case n.Tag != value.TagInt && n.Tag != value.TagFloat:
		case written[floatOf(n)] != nil:
			*n = *written[floatOf(n)]
		default:
			failUnless(math.Abs(floatOf(n)) < 1<<53, "json_query would round a number of this length: use map or selectattr")
		}
	})
}

// rewriteQuery makes *, keys() and values() read the ordered lists. It also quotes `text`, which Python accepts.
func rewriteQuery(query string) (rewritten string, needsOrder bool) {
	var closers []string
	readsWholeMappings := false
	rewritten = queryPart.ReplaceAllStringFunc(query, func(part string) string {
		switch function := strings.TrimRight(part, " ("); {
		case part[0] == '`' && !json.Valid([]byte(strings.Trim(part, "`"))):
			return "`" + string(value.JSON(stringNode(strings.Trim(part, "`")))) + "`"
		case part == "*":
			needsOrder = true
			return orderedValues + "[*]"
		case function == "keys", function == "values":
			needsOrder, closers = true, append(closers, ")."+ifElse(function == "keys", orderedKeys, orderedValues))
			return "not_null("
		case strings.HasSuffix(part, "("):
			closers = append(closers, ")")
			readsWholeMappings = readsWholeMappings || slices.Contains([]string{"length", "merge", "to_string"}, function)
		case part == ")" && len(closers) > 0:
			part, closers = closers[len(closers)-1], closers[:len(closers)-1]
		}
		return part
	})
	_, afterMapping, _ := strings.Cut(rewritten, "}")
	builtFirst := strings.Contains(afterMapping, orderedKeys) || strings.Contains(afterMapping, orderedValues)
	failUnless(!needsOrder || !readsWholeMappings && !builtFirst, "pgrun's json_query cannot combine *, keys() or "+
		"values() with length(), merge(), to_string() or an earlier {...}: use two calls of json_query")
	return rewritten, needsOrder
}

func addOrder(data any, from *yaml.Node) {
	switch data := data.(type) {
	case []any:
		for at, item := range data {
			addOrder(item, from.Content[at])
		}
	case map[string]any:
		keys, values := []any{}, []any{}
		for key, item := range value.Pairs(from) {
			addOrder(data[key.Value], item)
			keys, values = append(keys, key.Value), append(values, data[key.Value])
		}
		data[orderedKeys], data[orderedValues] = keys, values
	}
}

func removeOrder(data any) {
	switch data := data.(type) {
	case []any:
		for _, item := range data {
			removeOrder(item)
		}
	case map[string]any:
		delete(data, orderedKeys)
		delete(data, orderedValues)
		for _, item := range data {
			removeOrder(item)
		}
	}
}

// restoreKeyOrder sorts keys as the query names them, or else as in the first mapping of the input with those keys.
func restoreKeyOrder(result, input *yaml.Node, query string) {
	named, orders := []string{}, map[string][]string{}
	for _, found := range queryKey.FindAllStringSubmatch(query, -1) {
		named = append(named, strings.Trim(found[1], `"`))
	}
	keySet := func(n *yaml.Node) string {
		return fmt.Sprintf("%q", slices.Sorted(slices.Values(toStrings(itemsOf(n)))))
	}
	value.Walk(input, func(n *yaml.Node) {
		if value.IsMap(n) && orders[keySet(n)] == nil {
			orders[keySet(n)] = toStrings(itemsOf(n))
		}
	})
	value.Walk(result, func(n *yaml.Node) {
		if !value.IsMap(n) {
			return
		}
		built := allMatch(itemsOf(n), func(key *yaml.Node) bool { return slices.Contains(named, key.Value) })
		ordered := value.Map()
		for _, key := range ifElse(built, named, orders[keySet(n)]) {
			if item := value.Get(n, key); item != nil {
				value.Set(ordered, key, item)
			}
		}
		n.Content = value.Join(ordered, n).Content
	})
}

var queryKey = regexp.MustCompile(`(\w+|"[^"]*")\s*:`)
