package jinja

import (
	"cmp"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// Values that exist only while a template runs have one of these tags, or one of these marks as their anchor.
const (
	tagUndefined = "!undefined"
	tagMacro     = "!macro"
	tagLoop      = "!loop"
	isTuple      = "a tuple"
	isGroup      = "a group"
	isNamespace  = "a namespace"
	isNothing    = "an if without else"
)

func text(s string) *yaml.Node { return value.Text(s) }

func undefined(name string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagUndefined, Value: name}
}

func tuple(parts ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.SequenceNode, Tag: value.TagList, Anchor: isTuple, Content: parts}
}

func decimal(f float64) *yaml.Node {
	need(!math.IsNaN(f) && !math.IsInf(f, 0), "the result is too large, or no number")
	size := math.Abs(f)
	s := strconv.FormatFloat(f, pick[byte](size != 0 && (size < 1e-4 || size >= 1e16), 'e', 'f'), -1, 64)
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagFloat, Value: s + pick(strings.ContainsAny(s, ".e"), "", ".0")}
}

func large(i *big.Int) *yaml.Node {
	need(i.BitLen() <= mostBits, "a number is too large")
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagInt, Value: i.String()}
}

func isList(v *yaml.Node) bool   { return v.Kind == yaml.SequenceNode }
func isWhole(v *yaml.Node) bool  { return v.Tag == value.TagInt || v.Tag == value.TagBool }
func isNumber(v *yaml.Node) bool { return isWhole(v) || v.Tag == value.TagFloat }

func float(v *yaml.Node) float64 {
	if !isNumber(v) {
		fail("a number is needed, not %s: use | int or | float", typeName(v))
	}
	f, _ := strconv.ParseFloat(v.Value, 64) // false is 0
	return pick(v.Value == "true", 1, f)
}

func bigOf(v *yaml.Node) *big.Int {
	if i, ok := new(big.Int).SetString(v.Value, 10); ok && isNumber(v) {
		return i
	}
	i, _ := big.NewFloat(float(v)).Int(nil)
	return i
}

func integer(v *yaml.Node) int {
	need(isWhole(v), "a whole number is needed, not %s: use | int", typeName(v))
	i := bigOf(v)
	need(i.BitLen() < 56, "a number is too large")
	return int(i.Int64())
}

func typeName(v *yaml.Node) string {
	switch {
	case value.IsText(v):
		return "str"
	case value.IsNull(v):
		return "NoneType"
	case isList(v):
		return "list"
	case value.IsMap(v):
		return "dict"
	}
	return strings.TrimLeft(v.Tag, "!")
}

// plain returns a copy that has only what a typed node may have.
func plain(v *yaml.Node) *yaml.Node {
	need(v.Tag != tagMacro && v.Tag != tagLoop, "a macro or loop is no value")
	if v.Tag == tagUndefined {
		return v // its cause is known by its address
	}
	if value.IsText(v) {
		return text(v.Value)
	}
	return &yaml.Node{Kind: v.Kind, Tag: v.Tag, Value: v.Value, Content: each(v.Content, plain).Content}
}

func each(all []*yaml.Node, f func(*yaml.Node) *yaml.Node) *yaml.Node {
	made := value.List()
	for _, v := range all {
		made.Content = append(made.Content, f(v))
	}
	return made
}

func every(all []*yaml.Node, f func(*yaml.Node) bool) bool {
	return !slices.ContainsFunc(all, func(v *yaml.Node) bool { return !f(v) })
}

func texts(all []*yaml.Node) []string {
	made := make([]string, len(all))
	for at, v := range all {
		made[at] = Str(v)
	}
	return made
}

// items returns a new slice with what a loop over a value yields.
func items(v *yaml.Node) []*yaml.Node {
	if value.IsText(v) {
		fits(len(v.Value) * itemBytes)
		return value.Texts(strings.Split(v.Value, "")).Content
	}
	if value.IsMap(v) {
		return each(pairs(v), func(pair *yaml.Node) *yaml.Node { return pair.Content[0] }).Content
	}
	need(isList(v), "a list is needed, not %s", typeName(v))
	return slices.Clone(v.Content)
}

func pairs(mapping *yaml.Node) []*yaml.Node {
	var all []*yaml.Node
	for key, v := range value.Pairs(mapping) {
		all = append(all, tuple(key, v))
	}
	return all
}

// place returns where a mapping has a key, or -1.
func place(mapping, key *yaml.Node) int {
	for at := 0; at < len(mapping.Content); at += 2 {
		if k := mapping.Content[at]; k.Value == key.Value && equal(k, key) {
			return at
		}
	}
	return -1
}

func put(mapping, key, v *yaml.Node) {
	need(key.Kind == yaml.ScalarNode, "a %s cannot be a key", typeName(key))
	if at := place(mapping, key); at >= 0 {
		mapping.Content[at+1] = v
		return
	}
	mapping.Content = append(mapping.Content, key, v)
}

func update(mapping, from *yaml.Node) *yaml.Node {
	for key, v := range value.Pairs(from) {
		put(mapping, key, v)
	}
	return mapping
}

// item is a[key] and a.key.
func item(v, key *yaml.Node) *yaml.Node {
	var found *yaml.Node
	switch {
	case v.Tag == tagUndefined:
		return v
	case key.Tag == tagUndefined:
		return key
	case v.Tag == tagLoop:
		found = ofLoop(v, key.Value)
	case value.IsMap(v):
		if at := place(v, key); at >= 0 {
			found = v.Content[at+1]
		}
	case isWhole(key):
		found = index(v, integer(key))
	case v.Anchor == isGroup:
		found = map[string]*yaml.Node{"grouper": v.Content[0], "list": v.Content[1]}[key.Value]
	}
	if found == nil {
		return undefined(key.Value)
	}
	return found
}

func index(v *yaml.Node, at int) *yaml.Node {
	all := v.Content
	if value.IsText(v) {
		all = items(v)
	}
	if at += pick(at < 0, len(all), 0); at < 0 || at >= len(all) {
		return nil
	}
	return all[at]
}

// attribute follows a path such as a.0.b; none is the value itself.
func attribute(v, path *yaml.Node) *yaml.Node {
	if value.IsNull(path) {
		return v
	}
	if !value.IsText(path) {
		return item(v, path)
	}
	for key := range strings.SplitSeq(path.Value, ".") {
		at, err := strconv.Atoi(key)
		v = item(v, pick(err == nil, value.Int(at), text(key)))
	}
	return v
}

func slice(c *call) *yaml.Node {
	need(!value.IsMap(c.in), "a mapping has no slices")
	all, step := items(c.in), c.int(2, 1)
	need(step != 0, "the step of a slice cannot be 0")
	low, high := pick(step > 0, 0, -1), len(all)-pick(step > 0, 0, 1)
	bound := func(arg, otherwise int) int {
		at := c.int(arg, 0)
		return pick(c.has(arg), min(max(at+pick(at < 0, len(all), 0), low), high), otherwise)
	}
	var part []*yaml.Node
	stop := bound(1, pick(step > 0, high, low))
	for at := bound(0, pick(step > 0, low, high)); pick(step > 0, at < stop, at > stop); at += step {
		part = append(part, all[at])
	}
	return like(c.in, part)
}

// like returns items as a text, if that is what they came from.
func like(from *yaml.Node, all []*yaml.Node) *yaml.Node {
	if value.IsText(from) {
		return text(strings.Join(texts(all), ""))
	}
	return value.List(all...)
}

func equal(a, b *yaml.Node) bool {
	switch {
	case isNumber(a) && isNumber(b):
		return compare(a, b) == 0
	case typeName(a) != typeName(b) || len(a.Content) != len(b.Content):
		return false
	case value.IsMap(a):
		return every(pairs(a), func(p *yaml.Node) bool { return equal(p.Content[1], item(b, p.Content[0])) })
	}
	return a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, equal)
}

func compare(a, b *yaml.Node) int {
	switch {
	case isWhole(a) && isWhole(b) && len(a.Value) > 15:
		return bigOf(a).Cmp(bigOf(b))
	case isNumber(a) && isNumber(b):
		return cmp.Compare(float(a), float(b))
	case value.IsText(a) && value.IsText(b):
		return strings.Compare(a.Value, b.Value)
	}
	need(isList(a) && isList(b), "%s and %s cannot be compared: convert one, as with | int", typeName(a), typeName(b))
	return slices.CompareFunc(a.Content, b.Content, func(a, b *yaml.Node) int {
		if equal(a, b) {
			return 0
		}
		return compare(a, b)
	})
}

func holds(operator string, a, b *yaml.Node) bool {
	if operator == "==" || operator == "!=" {
		return equal(a, b) == (operator == "==")
	}
	return strings.Contains(operator, string("<=>"[compare(a, b)+1]))
}

func contains(all, v *yaml.Node) bool {
	if value.IsText(all) {
		need(value.IsText(v), "only a text can be in a text, not %s: use | string", typeName(v))
		return strings.Contains(all.Value, v.Value)
	}
	return slices.ContainsFunc(items(all), func(other *yaml.Node) bool { return equal(v, other) })
}

func repr(v *yaml.Node) string {
	var parts []string
	switch {
	case value.IsNull(v):
		return "None"
	case value.IsText(v):
		return quoted(v.Value)
	case v.Tag == value.TagBool:
		return capitalize(v.Value)
	case value.IsMap(v):
		for key, item := range value.Pairs(v) {
			parts = append(parts, repr(key)+": "+repr(item))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case isList(v):
		for _, item := range v.Content {
			parts = append(parts, repr(item))
		}
		if v.Anchor == isTuple {
			return "(" + strings.Join(parts, ", ") + pick(len(parts) == 1, ",)", ")")
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return v.Value
}

func quoted(s string) string {
	double := strconv.Quote(s)
	if strings.Contains(s, "'") && !strings.Contains(s, `"`) {
		return double
	}
	return "'" + strings.NewReplacer(`\\`, `\\`, `\"`, `"`, `'`, `\'`).Replace(double[1:len(double)-1]) + "'"
}
