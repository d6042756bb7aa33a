package jinja

import (
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

func mappingFilters() table {
	return table{
		"items": containerMethods()["items"], "combine": {"*", combineFilter},
		"rekey_on_member": {"key duplicates", rekeyOnMember},
		"dictsort": {"case_sensitive by reverse", func(c *call) *yaml.Node {
			key := c.sortKey(value.Int(ifElse(c.stringArg(1, "key") == "value", 1, 0)), c.boolArg(0, false))
			return value.List(c.sortItems(pairsOf(c.requireMapping(c.in)), key, c.boolArg(2, false))...)
		}},
		"dict2items": {"key_name value_name", func(c *call) *yaml.Node {
			return mapNodes(pairsOf(c.requireMapping(c.in)), func(p *yaml.Node) *yaml.Node {
				return value.Set(value.Set(value.Map(), c.stringArg(0, "key"), p.Content[0]), c.stringArg(1, "value"), p.Content[1])
			})
		}},
		"items2dict": {"key_name value_name", func(c *call) *yaml.Node {
			result := value.Map()
			for _, v := range itemsOf(c.in) {
				c.chargeBytes(0)
				setItem(result, c.requireDefined(getItem(v, c.argOr(0, stringNode("key")))),
					c.requireDefined(getItem(v, c.argOr(1, stringNode("value")))))
			}
			return result
		}},
		"extract": {"container morekeys?", func(c *call) *yaml.Node {
			v := getItem(c.requiredArg(0), c.in)
			for _, key := range flattenList([]*yaml.Node{c.argOr(1, value.Null())}, 1, true) {
				v = getItem(v, key)
			}
			return v
		}},
	}
}

func valuesOf(mapping *yaml.Node) []*yaml.Node {
	return mapNodes(pairsOf(mapping), func(pair *yaml.Node) *yaml.Node { return pair.Content[1] }).Content
}

func sortByKey(mapping *yaml.Node) *yaml.Node {
	all, sorted := pairsOf(mapping), value.Map()
	slices.SortFunc(all, func(a, b *yaml.Node) int { return compareValues(a.Content[0], b.Content[0]) })
	for _, pair := range all {
		sorted.Content = append(sorted.Content, pair.Content...)
	}
	return sorted
}

func combineFilter(c *call) *yaml.Node {
	all, result := flattenList(append([]*yaml.Node{c.in}, c.args...), 1, true), value.Map()
	c.args = nil
	c.bindArgs([]string{"recursive", "list_merge"})
	for _, v := range all {
		result = c.mergeMappings(result, c.requireMapping(v))
	}
	return result
}

func (c *call) mergeMappings(a, b *yaml.Node) *yaml.Node {
	result := value.Map()
	if len(a.Content) == 0 { // no key needs a search
		result.Content = slices.Clone(b.Content)
		return result
	}
	result.Content = append(make([]*yaml.Node, 0, len(a.Content)+len(b.Content)), a.Content...)
	for key, v := range value.Pairs(b) {
		c.chargeBytes(0)
		switch old := getItem(a, key); {
		case value.IsMap(old) && value.IsMap(v) && c.boolArg(0, false):
			v = c.mergeMappings(old, v)
		case isList(old) && isList(v):
			rest := slices.DeleteFunc(itemsOf(old), func(x *yaml.Node) bool { return containsValue(v, x) })
			parts, known := map[string][][]*yaml.Node{
				"replace": {v.Content}, "keep": {old.Content}, "append": {old.Content, v.Content},
				"prepend": {v.Content, old.Content}, "append_rp": {rest, v.Content}, "prepend_rp": {v.Content, rest},
			}[c.stringArg(1, "replace")]
			failUnless(known, `list_merge must be "replace", "keep", "append", "prepend", "append_rp" or "prepend_rp"`)
			v = value.List(slices.Concat(parts...)...)
		}
		setItem(result, key, v)
	}
	return result
}

func containerMethods() table {
	return table{
		"keys":   {"?", func(c *call) *yaml.Node { return value.List(itemsOf(c.requireMapping(c.in))...) }},
		"values": {"?", func(c *call) *yaml.Node { return value.List(valuesOf(c.requireMapping(c.in))...) }},
		"items":  {"?", func(c *call) *yaml.Node { return value.List(pairsOf(c.requireMapping(c.in))...) }},
		"get": {"key default?", func(c *call) *yaml.Node {
			v := getItem(c.requireMapping(c.in), c.requireDefined(c.requiredArg(0)))
			return ifElse(isDefined(v), v, c.argOr(1, value.Null()))
		}},
		"copy": {"", func(c *call) *yaml.Node {
			return &yaml.Node{Kind: c.in.Kind, Tag: c.in.Tag, Content: slices.Clone(c.in.Content)}
		}},
		"index": {"value", func(c *call) *yaml.Node { return value.Int(c.indexOfArg()) }},
		"count": {"value", func(c *call) *yaml.Node {
			return value.Int(len(slices.DeleteFunc(itemsOf(c.in),
				func(v *yaml.Node) bool { return !isEqual(v, c.requiredArg(0)) })))
		}},
		"cycle": {"*?", func(c *call) *yaml.Node { return c.requiredArg(c.in.Line % max(1, len(c.args))) }},
	}
}

func (c *call) indexOfArg() int {
	at := slices.IndexFunc(itemsOf(c.in), func(v *yaml.Node) bool { return isEqual(v, c.requiredArg(0)) })
	failUnless(at >= 0, "%s: the value is not in the list", c.name)
	return at
}

// mutatingMethods returns the methods that modify their receiver.
func mutatingMethods() table {
	onList := func(parameters string, change func(*call, []*yaml.Node) []*yaml.Node) builtin {
		return builtin{parameters, func(c *call) *yaml.Node {
			failUnless(isList(c.in), "the method %s can be called only on a list", c.name)
			c.in.Content = change(c, c.in.Content)
			checkSize(len(c.in.Content) * itemBytes)
			return value.Null()
		}}
	}
	type list = []*yaml.Node
	return table{
		"append": onList("value?", func(c *call, all list) list { return append(all, c.requiredArg(0)) }),
		"extend": onList("values", func(c *call, all list) list { return append(all, itemsOf(c.requiredArg(0))...) }),
		"remove": onList("value", func(c *call, all list) list {
			return slices.Delete(all, c.indexOfArg(), c.indexOfArg()+
				1)
		}),
		"sort": onList("reverse", func(c *call, all list) list {
			return c.sortItems(all, c.sortKey(nil, true), c.boolArg(0, false))
		}),
		"insert": onList("index value", func(c *call, all list) list {
			at := c.intArg(0, 0)
			return slices.Insert(all, min(max(0, at+ifElse(at < 0, len(all), 0)), len(all)), c.requiredArg(1))
		}),
		"update": {"*?", func(c *call) *yaml.Node {
			updateMapping(c.requireMapping(c.in), dictFunction(c))
			return value.Null()
		}},
		"setdefault": {"key default", func(c *call) *yaml.Node {
			if keyIndex(c.requireMapping(c.in), c.requiredArg(0)) < 0 {
				setItem(c.in, c.requiredArg(0), c.argOr(1, value.Null()))
			}
			return getItem(c.in, c.requiredArg(0))
		}},
		"pop": {"key default", popMethod},
		"reverse": onList("", func(_ *call, all list) list {
			slices.Reverse(all)
			return all
		}),
	}
}

func popMethod(c *call) *yaml.Node {
	key := c.argOr(0, value.Int(-1))
	v := getItem(c.in, key)
	if !isDefined(v) {
		return c.requireDefined(c.argOr(1, v))
	}
	if value.IsMap(c.in) {
		at := keyIndex(c.in, key)
		c.in.Content = slices.Delete(c.in.Content, at, at+2)
		return v
	}
	at := (intOf(key) + len(c.in.Content)) % len(c.in.Content)
	c.in.Content = slices.Delete(c.in.Content, at, at+1)
	return v
}

func rekeyOnMember(c *call) *yaml.Node {
	result := value.Map()
	for _, v := range ifElse(value.IsMap(c.in), valuesOf, itemsOf)(c.in) {
		c.chargeBytes(0)
		key := c.requireDefined(getItem(c.requireMapping(v), c.requiredArg(0)))
		failUnless(keyIndex(result, key) < 0 || c.stringArg(1, "") == "overwrite",
			"rekey_on_member: two items have the key %s: add duplicates='overwrite' to keep the last", repr(key))
		setItem(result, key, v)
	}
	return result
}
