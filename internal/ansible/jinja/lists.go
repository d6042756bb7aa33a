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
		"length": {"?", length}, "count": {"?", length},
		"list":  {"?", func(c *call) *yaml.Node { return value.List(items(c.in)...) }},
		"first": {"?", end}, "last": {"?", end},
		"reverse": {"", func(c *call) *yaml.Node {
			all := items(c.in)
			slices.Reverse(all)
			return like(c.in, all)
		}},
		"join": writes("d attribute", func(c *call) string { return c.join(c.str(0, ""), c.column(c.args[1])) }),
		"map":  {"*?", mapItems}, "select": {"*?", choose}, "reject": {"*?", choose},
		"selectattr": {"*?", choose}, "rejectattr": {"*?", choose},
		"sort": {"reverse case_sensitive attribute", func(c *call) *yaml.Node {
			return value.List(c.sorted(items(c.in), c.key(c.args[2], c.flag(1, false)), c.flag(0, false))...)
		}},
		"min": {"case_sensitive attribute", extreme}, "max": {"case_sensitive attribute", extreme},
		"unique": {"case_sensitive attribute", func(c *call) *yaml.Node {
			return distinct(items(c.in), c.key(c.args[1], c.flag(0, false)))
		}},
		"sum": {"attribute start", sum}, "groupby": {"attribute default case_sensitive", groupBy},
		"batch": {"linecount fill_with", batch},
		"flatten": {"levels skip_nulls", func(c *call) *yaml.Node {
			return value.List(flatten(items(c.in), c.int(0, deepest), c.flag(1, true))...)
		}},
		"zip": {"*", zip}, "zip_longest": {"*", zip}, "product": {"*", product},
		"union": {"b", setOf}, "intersect": {"b", setOf}, "difference": {"b", setOf},
		"symmetric_difference": {"b", setOf}, "subelements": {"subelements skip_missing", subelements},
	}
}

func length(c *call) *yaml.Node {
	if value.IsText(c.in) {
		return value.Int(utf8.RuneCountInString(c.in.Value))
	}
	return value.Int(len(items(c.in)))
}

func end(c *call) *yaml.Node {
	found := index(value.List(items(c.in)...), pick(c.name == "last", -1, 0))
	return pick(found == nil, undefined("the "+c.name+" item of an empty list"), found)
}

func (c *call) join(between string, all []*yaml.Node) string {
	c.spend(len(between) * len(all))
	return strings.Join(texts(all), between)
}

// column returns an attribute of each item.
func (c *call) column(path *yaml.Node) []*yaml.Node {
	return each(items(c.in), func(v *yaml.Node) *yaml.Node { return c.defined(attribute(v, path)) }).Content
}

// named returns the filter or test that an argument names, with the arguments after it.
func (c *call) named(what string, at int) func(*yaml.Node) *yaml.Node {
	name := Str(c.whole(c.arg(at)))
	b := c.library.find(what, name)
	return func(v *yaml.Node) *yaml.Node {
		return c.invoke(b, &call{name: short(name), in: v, args: slices.Clone(c.args[at+1:]), options: c.options})
	}
}

func mapItems(c *call) *yaml.Node {
	if len(c.args) > 0 {
		return each(iterated(c.in), c.named(aFilter, 0))
	}
	c.bind([]string{"attribute", "default"})
	return each(iterated(c.in), func(v *yaml.Node) *yaml.Node {
		v = attribute(v, c.arg(0))
		return pick(!isDefined(v) && c.has(1), c.args[1], v)
	})
}

// iterated is items for map and select, to which none is an empty list.
func iterated(v *yaml.Node) []*yaml.Node { return items(pick(Truth(v), v, value.List())) }

func choose(c *call) *yaml.Node {
	var path *yaml.Node
	at, test := 0, func(v *yaml.Node) *yaml.Node { return v }
	if strings.HasSuffix(c.name, "attr") {
		path, at = c.arg(0), 1
	}
	if len(c.args) > at {
		test = c.named(aTest, at)
	}
	return value.List(slices.DeleteFunc(iterated(c.in), func(v *yaml.Node) bool {
		return Truth(c.defined(test(attribute(v, path)))) == strings.HasPrefix(c.name, "reject")
	})...)
}

type keyOf func(*yaml.Node) *yaml.Node

// key returns what items are compared by: the attributes of a path such as "a,b".
func (c *call) key(path *yaml.Node, caseSensitive bool) keyOf {
	paths := []*yaml.Node{path}
	if value.IsText(path) {
		paths = value.Texts(strings.Split(path.Value, ",")).Content
	}
	return func(v *yaml.Node) *yaml.Node {
		return each(paths, func(path *yaml.Node) *yaml.Node {
			key := c.defined(attribute(v, path))
			return pick(value.IsText(key) && !caseSensitive, text(strings.ToLower(key.Value)), key)
		})
	}
}

func (c *call) sorted(all []*yaml.Node, key keyOf, reverse bool) []*yaml.Node {
	keyed := each(all, func(v *yaml.Node) *yaml.Node { return tuple(key(v), v) }).Content
	slices.SortStableFunc(keyed, func(a, b *yaml.Node) int {
		c.spend(0)
		return compare(a.Content[0], b.Content[0]) * pick(reverse, -1, 1)
	})
	return each(keyed, func(pair *yaml.Node) *yaml.Node { return pair.Content[1] }).Content
}

func extreme(c *call) *yaml.Node {
	c.in = value.List(c.sorted(items(c.in), c.key(c.args[1], c.flag(0, false)), c.name == "max")...)
	return end(c)
}

// identity is the same text for values that are equal.
func identity(v *yaml.Node) string {
	v = plain(v)
	value.Walk(v, func(n *yaml.Node) {
		if value.IsMap(n) {
			n.Content = byKey(n).Content
		}
	})
	return repr(v)
}

func distinct(all []*yaml.Node, key keyOf) *yaml.Node {
	seen := map[string]int{}
	return value.List(slices.DeleteFunc(all, func(v *yaml.Node) bool {
		id := identity(key(v))
		seen[id]++
		return seen[id] > 1
	})...)
}

// setOf keeps the order of the lists, where Python's sets have none.
func setOf(c *call) *yaml.Node {
	const left, right, both = 1, 2, 3
	where := map[string]int{}
	for side, list := range []*yaml.Node{c.in, c.arg(0)} {
		for _, v := range items(list) {
			where[identity(v)] |= left << side
		}
	}
	wanted := map[string][]int{
		"union": {left, right, both}, "intersect": {both}, "difference": {left}, "symmetric_difference": {left, right},
	}[c.name]
	return distinct(slices.DeleteFunc(append(items(c.in), items(c.arg(0))...), func(v *yaml.Node) bool {
		return !slices.Contains(wanted, where[identity(v)])
	}), c.key(nil, true))
}

func sum(c *call) *yaml.Node {
	total := c.or(1, value.Int(0))
	for _, v := range c.column(c.args[0]) {
		c.spend(0)
		total = c.arithmetic("+", total, v)
	}
	return total
}

func groupBy(c *call) *yaml.Node {
	grouper := func(v *yaml.Node) *yaml.Node {
		v = attribute(v, c.arg(0))
		return c.defined(pick(!isDefined(v) && c.has(1), c.args[1], v))
	}
	key, groups := c.key(nil, c.flag(2, false)), value.List()
	for _, v := range c.sorted(items(c.in), func(v *yaml.Node) *yaml.Node { return key(grouper(v)) }, false) {
		last := index(groups, -1)
		if last == nil || !equal(key(last.Content[0]), key(grouper(v))) {
			last = tuple(grouper(v), value.List())
			last.Anchor, groups.Content = isGroup, append(groups.Content, last)
		}
		last.Content[1].Content = append(last.Content[1].Content, v)
	}
	return groups
}

func batch(c *call) *yaml.Node {
	made, size := value.List(), max(1, c.int(0, 1))
	for part := range slices.Chunk(items(c.in), size) {
		missing := pick(c.has(1), size-len(part), 0)
		c.spend(missing * itemBytes)
		made.Content = append(made.Content, value.List(append(part, slices.Repeat(c.args[1:], missing)...)...))
	}
	return made
}

func flatten(all []*yaml.Node, levels int, skipNulls bool) []*yaml.Node {
	var flat []*yaml.Node
	for _, v := range all {
		switch {
		case skipNulls && (value.IsNull(v) || v.Value == "None" || v.Value == "null"):
		case isList(v) && levels > 0:
			flat = append(flat, flatten(v.Content, levels-1, skipNulls)...)
		default:
			flat = append(flat, v)
		}
	}
	return flat
}

func zip(c *call) *yaml.Node {
	lists := each(append([]*yaml.Node{c.in}, c.args...), func(v *yaml.Node) *yaml.Node {
		return value.List(items(v)...)
	})
	c.args = nil
	c.bind([]string{pick(c.name == "zip", "", "fillvalue")})
	for made := value.List(); ; {
		ended := 0
		row := each(lists.Content, func(list *yaml.Node) *yaml.Node {
			v := index(list, len(made.Content))
			ended += pick(v == nil, 1, 0)
			return pick(v == nil, c.or(0, value.Null()), v)
		})
		if ended >= pick(c.name == "zip", 1, len(lists.Content)) {
			return made
		}
		made.Content = append(made.Content, tuple(row.Content...))
	}
}

func product(c *call) *yaml.Node {
	need(len(value.Join(c.options).Content) == 0, "product takes only lists in pgrun")
	rows := []*yaml.Node{tuple()}
	for at, list := range append([]*yaml.Node{c.in}, c.args...) {
		var longer []*yaml.Node
		all := items(list)
		c.spend(len(rows) * len(all) * (at + 1) * itemBytes)
		for _, row := range rows {
			for _, v := range all {
				longer = append(longer, tuple(append(slices.Clip(row.Content), v)...))
			}
		}
		rows = longer
	}
	return value.List(rows...)
}

func subelements(c *call) *yaml.Node {
	made := value.List()
	for _, v := range pick(value.IsMap(c.in), valuesOf, items)(c.in) {
		inner := attribute(v, c.arg(0))
		if !isDefined(inner) && c.flag(1, false) {
			continue
		}
		need(isList(inner), "subelements: an item has no list %q", c.arg(0).Value)
		for _, element := range inner.Content {
			made.Content = append(made.Content, tuple(v, element))
		}
	}
	return made
}
