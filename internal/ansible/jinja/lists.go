package jinja

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

func listFilters() table {
	return table{
		"length": {"?", lengthFilter}, "count": {"?", lengthFilter},
		"list":  {"?", func(c *call) *yaml.Node { return value.List(itemsOf(c.in)...) }},
		"first": {"?", firstOrLast}, "last": {"?", firstOrLast},
		"reverse": {"", func(c *call) *yaml.Node {
			all := itemsOf(c.in)
			slices.Reverse(all)
			return toSameType(c.in, all)
		}},
		"join": stringBuiltin("d attribute", func(c *call) string {
			return c.joinItems(c.stringArg(0, ""), c.attributeValues(c.args[1]))
		}),
		"map": {"*?", mapItems}, "select": {"*?", selectItems}, "reject": {"*?", selectItems},
		"selectattr": {"*?", selectItems}, "rejectattr": {"*?", selectItems},
		"sort": {"reverse case_sensitive attribute", func(c *call) *yaml.Node {
			return value.List(c.sortItems(itemsOf(c.in), c.sortKey(c.args[2], c.boolArg(1, false)), c.boolArg(0, false))...)
		}},
		"min": {"case_sensitive attribute", minOrMax}, "max": {"case_sensitive attribute", minOrMax},
		"unique": {"case_sensitive attribute", uniqueFilter},
		"sum":    {"attribute start", sumFilter}, "groupby": {"attribute default case_sensitive", groupBy},
		"batch": {"linecount fill_with", batchFilter}, "slice": {"slices fill_with", sliceFilter},
		"flatten": {"levels skip_nulls", func(c *call) *yaml.Node {
			return value.List(flattenList(itemsOf(c.in), c.intArg(0, maxDepth), c.boolArg(1, true))...)
		}},
		"zip": {"*", zipFilter}, "zip_longest": {"*", zipFilter}, "product": {"*", productFilter},
		"union": {"b", unionFilter}, "intersect": {"b", setOperation}, "difference": {"b", setOperation},
		"symmetric_difference": {"b", setOperation}, "subelements": {"subelements skip_missing", subelementsFilter},
	}
}

func lengthFilter(c *call) *yaml.Node {
	if value.IsText(c.in) {
		return value.Int(utf8.RuneCountInString(c.in.Value))
	}
	return value.Int(len(itemsOf(c.in)))
}

func firstOrLast(c *call) *yaml.Node {
	found := itemAt(value.List(itemsOf(c.in)...), ifElse(c.name == "last", -1, 0))
	return ifElse(found == nil, undefinedNode("the "+c.name+" item of an empty list"), found)
}

func (c *call) joinItems(between string, all []*yaml.Node) string {
	c.chargeBytes(len(between) * len(all))
	return strings.Join(toStrings(all), between)
}

// attributeValues returns the given attribute of each item.
func (c *call) attributeValues(path *yaml.Node) []*yaml.Node {
	return mapNodes(itemsOf(c.in),
		func(v *yaml.Node) *yaml.Node { return c.requireDefined(getAttribute(v, path)) }).Content
}

// builtinFromArg looks up the filter or test whose name is the argument at index at. The returned function calls it
// with the remaining arguments.
func (c *call) builtinFromArg(what string, at int) func(*yaml.Node) *yaml.Node {
	name := Str(c.requireAllDefined(c.requiredArg(at)))
	b := c.library.find(what, name)
	return func(v *yaml.Node) *yaml.Node {
		return c.callBuiltin(b, &call{name: shortName(name), in: v, args: slices.Clone(c.args[at+1:]), options: c.options})
	}
}

func mapItems(c *call) *yaml.Node {
	if len(c.args) > 0 {
		return mapNodes(itemsOrEmpty(c.in), c.builtinFromArg(builtinFilter, 0))
	}
	c.bindArgs([]string{"attribute", "default"})
	return mapNodes(itemsOrEmpty(c.in), func(v *yaml.Node) *yaml.Node {
		v = getAttribute(v, c.requiredArg(0))
		return ifElse(!isDefined(v) && c.hasArg(1), c.args[1], v)
	})
}

// itemsOrEmpty is like itemsOf, but treats None as an empty list, as map and select do.
func itemsOrEmpty(v *yaml.Node) []*yaml.Node { return itemsOf(ifElse(Truth(v), v, value.List())) }

func selectItems(c *call) *yaml.Node {
	var path *yaml.Node
	at, test := 0, func(v *yaml.Node) *yaml.Node { return v }
	if strings.HasSuffix(c.name, "attr") {
		path, at = c.requiredArg(0), 1
	}
	if len(c.args) > at {
		test = c.builtinFromArg(builtinTest, at)
	}
	return value.List(slices.DeleteFunc(itemsOrEmpty(c.in), func(v *yaml.Node) bool {
		return Truth(c.requireDefined(test(getAttribute(v, path)))) == strings.HasPrefix(c.name, "reject")
	})...)
}

type keyFunc func(*yaml.Node) *yaml.Node

// sortKey returns a function that extracts an item's sort key. path lists the attributes to sort by, such as "a,b".
func (c *call) sortKey(path *yaml.Node, caseSensitive bool) keyFunc {
	paths := []*yaml.Node{path}
	if value.IsText(path) {
		paths = value.Texts(strings.Split(path.Value, ",")).Content
	}
	return func(v *yaml.Node) *yaml.Node {
		return mapNodes(paths, func(path *yaml.Node) *yaml.Node {
			key := c.requireDefined(getAttribute(v, path))
			return ifElse(value.IsText(key) && !caseSensitive, stringNode(toLower(key.Value)), key)
		})
	}
}

func (c *call) sortItems(all []*yaml.Node, key keyFunc, reverse bool) []*yaml.Node {
	keyed := mapNodes(all, func(v *yaml.Node) *yaml.Node { return tupleNode(key(v), v) }).Content
	slices.SortStableFunc(keyed, func(a, b *yaml.Node) int {
		c.chargeBytes(0)
		return compareValues(a.Content[0], b.Content[0]) * ifElse(reverse, -1, 1)
	})
	return mapNodes(keyed, func(pair *yaml.Node) *yaml.Node { return pair.Content[1] }).Content
}

func minOrMax(c *call) *yaml.Node {
	c.in = value.List(c.sortItems(itemsOf(c.in), c.sortKey(c.args[1], c.boolArg(0, false)), c.name == "max")...)
	return firstOrLast(c)
}

// valueKey is identical for equal values.
type valueKey struct {
	text   string
	isText bool
}

func hashKey(v *yaml.Node) valueKey {
	switch {
	case value.IsText(v):
		return valueKey{v.Value, true}
	case isNumber(v):
		return valueKey{text: repr(v)}
	}
	v = plainCopy(v)
	value.Walk(v, func(n *yaml.Node) {
		if value.IsMap(n) {
			n.Content = sortByKey(n).Content
		}
	})
	return valueKey{text: repr(v)}
}

func uniqueFilter(c *call) *yaml.Node {
	key := c.sortKey(c.args[1], c.boolArg(0, false))
	return c.keepDistinct(itemsOf(c.in), func(v *yaml.Node) *yaml.Node {
		by := key(v)
		return ifElse(len(by.Content) == 1, by.Content[0], by) // a single value is much cheaper to hash
	})
}

func unionFilter(c *call) *yaml.Node {
	all := append(itemsOf(c.in), itemsOf(c.requiredArg(0))...)
	c.args = nil
	return c.keepDistinct(all, func(v *yaml.Node) *yaml.Node { return v })
}

// setOperation implements filters such as intersect and difference. Unlike Python's sets, it preserves the order of
// items.
func setOperation(c *call) *yaml.Node {
	const left, right, both = 1, 2, 3
	where := make(map[valueKey]int, len(c.in.Content))
	for side, list := range []*yaml.Node{c.in, c.requiredArg(0)} {
		for _, v := range itemsOf(list) {
			where[hashKey(v)] |= left << side
		}
	}
	wanted := map[string][]int{
		"intersect": {both}, "difference": {left}, "symmetric_difference": {left, right},
	}[c.name]
	return value.List(slices.DeleteFunc(append(itemsOf(c.in), itemsOf(c.requiredArg(0))...), func(v *yaml.Node) bool {
		id := hashKey(v)
		side := where[id]
		delete(where, id) // only the first one stays
		return !slices.Contains(wanted, side)
	})...)
}

func sumFilter(c *call) *yaml.Node {
	total := c.argOr(1, value.Int(0))
	for _, v := range c.attributeValues(c.args[0]) {
		c.chargeBytes(0)
		total = c.evalArithmetic("+", total, v)
	}
	return total
}

func groupBy(c *call) *yaml.Node {
	grouper := func(v *yaml.Node) *yaml.Node {
		v = getAttribute(v, c.requiredArg(0))
		return c.requireDefined(ifElse(!isDefined(v) && c.hasArg(1), c.args[1], v))
	}
	key, groups := c.sortKey(nil, c.boolArg(2, false)), value.List()
	for _, v := range c.sortItems(itemsOf(c.in), func(v *yaml.Node) *yaml.Node { return key(grouper(v)) }, false) {
		last := itemAt(groups, -1)
		if last == nil || !isEqual(key(last.Content[0]), key(grouper(v))) {
			last = tupleNode(grouper(v), value.List())
			last.Anchor, groups.Content = markGroup, append(groups.Content, last)
		}
		last.Content[1].Content = append(last.Content[1].Content, v)
	}
	return groups
}

func batchFilter(c *call) *yaml.Node {
	result, size := value.List(), max(1, c.intArg(0, 1))
	for part := range slices.Chunk(itemsOf(c.in), size) {
		missing := ifElse(c.hasArg(1), size-len(part), 0)
		c.chargeBytes(missing * itemBytes)
		result.Content = append(result.Content, value.List(append(part, slices.Repeat(c.args[1:], missing)...)...))
	}
	return result
}

func flattenList(all []*yaml.Node, levels int, skipNulls bool) []*yaml.Node {
	var flat []*yaml.Node
	for _, v := range all {
		switch {
		case skipNulls && (value.IsNull(v) || v.Value == "None" || v.Value == "null"):
		case isList(v) && levels > 0:
			flat = append(flat, flattenList(v.Content, levels-1, skipNulls)...)
		default:
			flat = append(flat, v)
		}
	}
	return flat
}

func zipFilter(c *call) *yaml.Node {
	lists := mapNodes(append([]*yaml.Node{c.in}, c.args...), func(v *yaml.Node) *yaml.Node {
		return value.List(itemsOf(v)...)
	})
	c.args = nil
	c.bindArgs([]string{ifElse(c.name == "zip", "", "fillvalue")})
	for result := value.List(); ; {
		ended := 0
		row := mapNodes(lists.Content, func(list *yaml.Node) *yaml.Node {
			v := itemAt(list, len(result.Content))
			ended += ifElse(v == nil, 1, 0)
			return ifElse(v == nil, c.argOr(0, value.Null()), v)
		})
		if ended >= ifElse(c.name == "zip", 1, len(lists.Content)) {
			return result
		}
		result.Content = append(result.Content, tupleNode(row.Content...))
	}
}

func productFilter(c *call) *yaml.Node {
	failUnless(len(value.Join(c.options).Content) == 0, "pgrun's product filter takes lists, but no keyword arguments")
	rows := []*yaml.Node{tupleNode()}
	for at, list := range append([]*yaml.Node{c.in}, c.args...) {
		var longer []*yaml.Node
		all := itemsOf(list)
		c.chargeBytes(len(rows) * len(all) * (at + 1) * itemBytes)
		for _, row := range rows {
			for _, v := range all {
				longer = append(longer, tupleNode(append(slices.Clip(row.Content), v)...))
			}
		}
		rows = longer
	}
	return value.List(rows...)
}

func subelementsFilter(c *call) *yaml.Node {
	result := value.List()
	for _, v := range ifElse(value.IsMap(c.in), valuesOf, itemsOf)(c.in) {
		inner := getAttribute(v, c.requiredArg(0))
		if !isDefined(inner) && c.boolArg(1, false) {
			continue
		}
		failUnless(isList(inner), "subelements: an item has no list under the key %q", c.requiredArg(0).Value)
		for _, element := range inner.Content {
			result.Content = append(result.Content, tupleNode(v, element))
		}
	}
	return result
}

func sliceFilter(c *call) *yaml.Node {
	rest, count, result := itemsOf(c.in), intOf(c.requiredArg(0)), value.List()
	failUnless(count > 0, "slice needs at least 1 column")
	c.chargeBytes(count * itemBytes)
	size, longer := len(rest)/count, len(rest)%count
	for at := range count {
		column := slices.Clip(rest[:size+ifElse(at < longer, 1, 0)])
		if rest = rest[len(column):]; at >= longer && c.hasArg(1) {
			column = append(column, c.args[1])
		}
		result.Content = append(result.Content, value.List(column...))
	}
	return result
}
