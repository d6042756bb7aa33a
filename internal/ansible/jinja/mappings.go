package jinja

import (
	"slices"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

func mappingFilters() table {
	return table{
		"items": containerMethods()["items"], "combine": {"*", combine},
		"dictsort": {"case_sensitive by reverse", func(c *call) *yaml.Node {
			key := c.key(value.Int(pick(c.str(1, "key") == "value", 1, 0)), c.flag(0, false))
			return value.List(c.sorted(pairs(c.mapping(c.in)), key, c.flag(2, false))...)
		}},
		"dict2items": {"key_name value_name", func(c *call) *yaml.Node {
			return each(pairs(c.mapping(c.in)), func(p *yaml.Node) *yaml.Node {
				return value.Set(value.Set(value.Map(), c.str(0, "key"), p.Content[0]), c.str(1, "value"), p.Content[1])
			})
		}},
		"items2dict": {"key_name value_name", func(c *call) *yaml.Node {
			made := value.Map()
			for _, v := range items(c.in) {
				c.spend(0)
				put(made, c.defined(item(v, c.or(0, text("key")))), c.defined(item(v, c.or(1, text("value")))))
			}
			return made
		}},
		"extract": {"container morekeys?", func(c *call) *yaml.Node {
			v := item(c.arg(0), c.in)
			for _, key := range flatten([]*yaml.Node{c.or(1, value.Null())}, 1, true) {
				v = item(v, key)
			}
			return v
		}},
	}
}

func valuesOf(mapping *yaml.Node) []*yaml.Node {
	return each(pairs(mapping), func(pair *yaml.Node) *yaml.Node { return pair.Content[1] }).Content
}

func byKey(mapping *yaml.Node) *yaml.Node {
	all, sorted := pairs(mapping), value.Map()
	slices.SortFunc(all, func(a, b *yaml.Node) int { return compare(a.Content[0], b.Content[0]) })
	for _, pair := range all {
		sorted.Content = append(sorted.Content, pair.Content...)
	}
	return sorted
}

func combine(c *call) *yaml.Node {
	all, made := flatten(append([]*yaml.Node{c.in}, c.args...), 1, true), value.Map()
	c.args = nil
	c.bind([]string{"recursive", "list_merge"})
	for _, v := range all {
		made = c.merge(made, c.mapping(v))
	}
	return made
}

func (c *call) merge(a, b *yaml.Node) *yaml.Node {
	made := value.Map()
	made.Content = slices.Clone(a.Content)
	for key, v := range value.Pairs(b) {
		c.spend(0)
		switch old := item(a, key); {
		case value.IsMap(old) && value.IsMap(v) && c.flag(0, false):
			v = c.merge(old, v)
		case isList(old) && isList(v):
			rest := slices.DeleteFunc(items(old), func(x *yaml.Node) bool { return contains(v, x) })
			parts, known := map[string][][]*yaml.Node{
				"replace": {v.Content}, "keep": {old.Content}, "append": {old.Content, v.Content},
				"prepend": {v.Content, old.Content}, "append_rp": {rest, v.Content}, "prepend_rp": {v.Content, rest},
			}[c.str(1, "replace")]
			need(known, "list_merge is replace, keep, append, prepend, append_rp or prepend_rp")
			v = value.List(slices.Concat(parts...)...)
		}
		put(made, key, v)
	}
	return made
}

func containerMethods() table {
	return table{
		"keys":   {"?", func(c *call) *yaml.Node { return value.List(items(c.mapping(c.in))...) }},
		"values": {"?", func(c *call) *yaml.Node { return value.List(valuesOf(c.mapping(c.in))...) }},
		"items":  {"?", func(c *call) *yaml.Node { return value.List(pairs(c.mapping(c.in))...) }},
		"get": {"key default?", func(c *call) *yaml.Node {
			v := item(c.mapping(c.in), c.defined(c.arg(0)))
			return pick(isDefined(v), v, c.or(1, value.Null()))
		}},
		"copy": {"", func(c *call) *yaml.Node {
			return &yaml.Node{Kind: c.in.Kind, Tag: c.in.Tag, Content: slices.Clone(c.in.Content)}
		}},
		"index": {"value", func(c *call) *yaml.Node { return value.Int(c.position()) }},
		"count": {"value", func(c *call) *yaml.Node {
			return value.Int(len(slices.DeleteFunc(items(c.in), func(v *yaml.Node) bool { return !equal(v, c.arg(0)) })))
		}},
		"cycle": {"*?", func(c *call) *yaml.Node { return c.arg(c.in.Line % max(1, len(c.args))) }},
	}
}

func (c *call) position() int {
	at := slices.IndexFunc(items(c.in), func(v *yaml.Node) bool { return equal(v, c.arg(0)) })
	need(at >= 0, "%s: the value is not in the list", c.name)
	return at
}

// mutators are the methods that change their object.
func mutators() table {
	onList := func(parameters string, change func(*call, []*yaml.Node) []*yaml.Node) builtin {
		return builtin{parameters, func(c *call) *yaml.Node {
			need(isList(c.in), "%s is a method of lists", c.name)
			c.in.Content = change(c, c.in.Content)
			fits(len(c.in.Content) * itemBytes)
			return value.Null()
		}}
	}
	type list = []*yaml.Node
	return table{
		"append": onList("value?", func(c *call, all list) list { return append(all, c.arg(0)) }),
		"extend": onList("values", func(c *call, all list) list { return append(all, items(c.arg(0))...) }),
		"remove": onList("value", func(c *call, all list) list { return slices.Delete(all, c.position(), c.position()+1) }),
		"sort": onList("reverse", func(c *call, all list) list {
			return c.sorted(all, c.key(nil, true), c.flag(0, false))
		}),
		"insert": onList("index value", func(c *call, all list) list {
			at := c.int(0, 0)
			return slices.Insert(all, min(max(0, at+pick(at < 0, len(all), 0)), len(all)), c.arg(1))
		}),
		"update": {"*?", func(c *call) *yaml.Node {
			update(c.mapping(c.in), dict(c))
			return value.Null()
		}},
		"setdefault": {"key default", func(c *call) *yaml.Node {
			if place(c.mapping(c.in), c.arg(0)) < 0 {
				put(c.in, c.arg(0), c.or(1, value.Null()))
			}
			return item(c.in, c.arg(0))
		}},
		"pop": {"key default", pop},
	}
}

func pop(c *call) *yaml.Node {
	key := c.or(0, value.Int(-1))
	v := item(c.in, key)
	if !isDefined(v) {
		return c.defined(c.or(1, v))
	}
	if value.IsMap(c.in) {
		at := place(c.in, key)
		c.in.Content = slices.Delete(c.in.Content, at, at+2)
		return v
	}
	at := (integer(key) + len(c.in.Content)) % len(c.in.Content)
	c.in.Content = slices.Delete(c.in.Content, at, at+1)
	return v
}
