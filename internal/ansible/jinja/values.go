package jinja

import (
	"cmp"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// Tags and anchors that mark special values, which exist only during evaluation.
const (
	tagUndefined  = "!undefined"
	tagMacro      = "!macro"
	tagLoop       = "!loop"
	markTuple     = "a tuple"
	markGroup     = "a group"
	markNamespace = "a namespace"
	markNoElse    = "an if without else"
)

func stringNode(s string) *yaml.Node { return value.Text(s) }

func undefinedNode(name string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: tagUndefined, Value: name}
}

func tupleNode(parts ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.SequenceNode, Tag: value.TagList, Anchor: markTuple, Content: parts}
}

func floatNode(f float64) *yaml.Node {
	failUnless(!math.IsNaN(f) && !math.IsInf(f, 0), "the result is too large, or not a number")
	size := math.Abs(f)
	s := strconv.FormatFloat(f, ifElse[byte](size != 0 && (size < 1e-4 || size >= 1e16), 'e', 'f'), -1, 64)
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagFloat, Value: s + ifElse(strings.ContainsAny(s, ".e"), "",
		".0")}
}

func bigIntNode(i *big.Int) *yaml.Node {
	failUnless(i.BitLen() <= maxBits, "a number is too large")
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagInt, Value: i.String()}
}

func isList(v *yaml.Node) bool    { return v.Kind == yaml.SequenceNode }
func isInteger(v *yaml.Node) bool { return v.Tag == value.TagInt || v.Tag == value.TagBool }
func isNumber(v *yaml.Node) bool  { return isInteger(v) || v.Tag == value.TagFloat }

func floatOf(v *yaml.Node) float64 {
	if !isNumber(v) {
		failWith("a number is needed, not %s: use | int or | float", typeName(v))
	}
	f, _ := strconv.ParseFloat(v.Value, 64) // false is 0
	return ifElse(v.Value == "true", 1, f)
}

func bigOf(v *yaml.Node) *big.Int {
	if i, ok := new(big.Int).SetString(v.Value, 10); ok && isNumber(v) {
		return i
	}
	i, _ := big.NewFloat(floatOf(v)).Int(nil)
	return i
}

func intOf(v *yaml.Node) int {
	failUnless(isInteger(v), "an integer is needed, not %s: use | int", typeName(v))
	i := bigOf(v)
	failUnless(i.BitLen() < 56, "a number is too large")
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
	case v.Tag == value.TagTime:
		return ifElse(value.IsDate(v), "date", "datetime")
	}
	return strings.TrimLeft(v.Tag, "!")
}

// plainCopy returns a deep copy without the evaluator's markers. The copy is a valid typed node.
func plainCopy(v *yaml.Node) *yaml.Node {
	failUnless(v.Tag != tagMacro && v.Tag != tagLoop, "a macro or the loop variable cannot be used as a value")
	if v.Tag == tagUndefined {
		return v // not copied, because its cause is looked up by pointer
	}
	if value.IsText(v) {
		return stringNode(v.Value)
	}
	copied := &yaml.Node{Kind: v.Kind, Tag: v.Tag, Value: v.Value, Content: mapNodes(v.Content, plainCopy).Content}
	return value.CopyWithheld(copied, v)
}

func mapNodes(all []*yaml.Node, f func(*yaml.Node) *yaml.Node) *yaml.Node {
	result := value.List()
	for _, v := range all {
		result.Content = append(result.Content, f(v))
	}
	return result
}

func allMatch(all []*yaml.Node, f func(*yaml.Node) bool) bool {
	return !slices.ContainsFunc(all, func(v *yaml.Node) bool { return !f(v) })
}

func toStrings(all []*yaml.Node) []string {
	result := make([]string, len(all))
	for at, v := range all {
		result[at] = Str(v)
	}
	return result
}

// itemsOf returns a new slice with the items that a loop over the value yields.
func itemsOf(v *yaml.Node) []*yaml.Node {
	if value.IsText(v) {
		checkSize(len(v.Value) * itemBytes)
		return value.Texts(strings.Split(v.Value, "")).Content
	}
	if value.IsMap(v) {
		return mapNodes(pairsOf(v), func(pair *yaml.Node) *yaml.Node { return pair.Content[0] }).Content
	}
	failUnless(isList(v), "a list is needed, not %s", typeName(v))
	return slices.Clone(v.Content)
}

func pairsOf(mapping *yaml.Node) []*yaml.Node {
	var all []*yaml.Node
	for key, v := range value.Pairs(mapping) {
		all = append(all, tupleNode(key, v))
	}
	return all
}

// keyIndex returns the index of a key in a mapping's Content, or -1.
func keyIndex(mapping, key *yaml.Node) int {
	for at := 0; at < len(mapping.Content); at += 2 {
		if k := mapping.Content[at]; k.Value == key.Value && isEqual(k, key) {
			return at
		}
	}
	return -1
}

// findSentKey is like keyIndex, but fails for a key that the host was not sent.
func findSentKey(mapping, key *yaml.Node) int {
	at := keyIndex(mapping, key)
	if at < 0 && value.IsWithheld(mapping, key.Value) {
		panic(&LimitError{Key: key.Value, Why: "the controller did not send " + key.Value + ": write that name " +
			"literally in the task, and check that its value can be evaluated"})
	}
	return at
}

func setItem(mapping, key, v *yaml.Node) {
	failUnless(key.Kind == yaml.ScalarNode, "a value of type %s cannot be a key", typeName(key))
	if at := keyIndex(mapping, key); at >= 0 {
		mapping.Content[at+1] = v
		return
	}
	mapping.Content = append(mapping.Content, key, v)
}

func updateMapping(mapping, from *yaml.Node) *yaml.Node {
	for key, v := range value.Pairs(from) {
		setItem(mapping, key, v)
	}
	return mapping
}

// getItem implements a[key] and a.key.
func getItem(v, key *yaml.Node) *yaml.Node {
	var found *yaml.Node
	switch {
	case v.Tag == tagUndefined:
		return v
	case key.Tag == tagUndefined:
		return key
	case v.Tag == tagLoop:
		found = loopAttribute(v, key.Value)
	case value.IsMap(v):
		if at := findSentKey(v, key); at >= 0 {
			found = v.Content[at+1]
		}
	case isTemporal(v):
		found = timeAttribute(v, key.Value)
	case isInteger(key):
		found = itemAt(v, intOf(key))
	case v.Anchor == markGroup:
		found = map[string]*yaml.Node{"grouper": v.Content[0], "list": v.Content[1]}[key.Value]
	}
	if found == nil {
		return undefinedNode(key.Value)
	}
	return found
}

func itemAt(v *yaml.Node, at int) *yaml.Node {
	all := v.Content
	if value.IsText(v) {
		all = itemsOf(v)
	}
	if at += ifElse(at < 0, len(all), 0); at < 0 || at >= len(all) {
		return nil
	}
	return all[at]
}

// getAttribute follows a path such as a.0.b. A null path returns the value itself.
func getAttribute(v, path *yaml.Node) *yaml.Node {
	if value.IsNull(path) {
		return v
	}
	if !value.IsText(path) {
		return getItem(v, path)
	}
	for key := range strings.SplitSeq(path.Value, ".") {
		at, err := strconv.Atoi(key)
		v = getItem(v, ifElse(err == nil, value.Int(at), stringNode(key)))
	}
	return v
}

func sliceValue(c *call) *yaml.Node {
	failUnless(!value.IsMap(c.in), "a mapping cannot be sliced")
	all, step := itemsOf(c.in), c.intArg(2, 1)
	failUnless(step != 0, "the step of a slice cannot be 0")
	low, high := ifElse(step > 0, 0, -1), len(all)-ifElse(step > 0, 0, 1)
	bound := func(arg, fallback int) int {
		at := c.intArg(arg, 0)
		return ifElse(c.hasArg(arg), min(max(at+ifElse(at < 0, len(all), 0), low), high), fallback)
	}
	var part []*yaml.Node
	stop := bound(1, ifElse(step > 0, high, low))
	for at := bound(0, ifElse(step > 0, low, high)); ifElse(step > 0, at < stop, at > stop); at += step {
		part = append(part, all[at])
	}
	return toSameType(c.in, part)
}

// toSameType returns the items as a list, or joins them into a string if the argument "from" is a string.
func toSameType(from *yaml.Node, all []*yaml.Node) *yaml.Node {
	if value.IsText(from) {
		return stringNode(strings.Join(toStrings(all), ""))
	}
	return value.List(all...)
}

func isEqual(a, b *yaml.Node) bool {
	switch {
	case isNumber(a) && isNumber(b), a.Tag == value.TagTime && typeName(a) == typeName(b) && hasZone(a) == hasZone(b):
		return compareValues(a, b) == 0
	case typeName(a) != typeName(b) || len(a.Content) != len(b.Content):
		return false
	case value.IsMap(a):
		return allMatch(pairsOf(a), func(p *yaml.Node) bool { return isEqual(p.Content[1], getItem(b, p.Content[0])) })
	}
	return a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, isEqual)
}

func compareValues(a, b *yaml.Node) int {
	switch {
	case isInteger(a) && isInteger(b) && len(a.Value) > 15:
		return bigOf(a).Cmp(bigOf(b))
	case isNumber(a) && isNumber(b):
		return cmp.Compare(floatOf(a), floatOf(b))
	case value.IsText(a) && value.IsText(b):
		return strings.Compare(a.Value, b.Value)
	case isTemporal(a) && a.Tag == b.Tag:
		return cmp.Compare(subtractTimes(a, b), 0)
	}
	failUnless(isList(a) && isList(b), "%s and %s cannot be compared: convert one operand, for example with | int",
		typeName(a),
		typeName(b))
	return slices.CompareFunc(a.Content, b.Content, func(a, b *yaml.Node) int {
		if isEqual(a, b) {
			return 0
		}
		return compareValues(a, b)
	})
}

func applyComparison(operator string, a, b *yaml.Node) bool {
	if operator == "==" || operator == "!=" {
		return isEqual(a, b) == (operator == "==")
	}
	return strings.Contains(operator, string("<=>"[compareValues(a, b)+1]))
}

func containsValue(all, v *yaml.Node) bool {
	if value.IsText(all) {
		failUnless(value.IsText(v), "a substring test requires a string, not %s: use | string", typeName(v))
		return strings.Contains(all.Value, v.Value)
	}
	if value.IsMap(all) && value.IsText(v) {
		return findSentKey(all, v) >= 0
	}
	return slices.ContainsFunc(itemsOf(all), func(other *yaml.Node) bool { return isEqual(v, other) })
}

func repr(v *yaml.Node) string {
	var parts []string
	switch {
	case value.IsNull(v):
		return "None"
	case value.IsText(v):
		return pythonQuote(v.Value)
	case v.Tag == value.TagBool:
		return capitalizeWord(v.Value)
	case value.IsMap(v):
		for key, item := range value.Pairs(v) {
			parts = append(parts, repr(key)+": "+repr(item))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case isList(v):
		parts = lists.Map(v.Content, repr)
		if v.Anchor == markTuple {
			return "(" + strings.Join(parts, ", ") + ifElse(len(parts) == 1, ",)", ")")
		}
		return "[" + strings.Join(parts, ", ") + "]"
	}
	return v.Value
}

func pythonQuote(s string) string {
	double := strconv.Quote(s)
	if strings.Contains(s, "'") && !strings.Contains(s, `"`) {
		return double
	}
	return "'" + strings.NewReplacer(`\\`, `\\`, `\"`, `"`, `'`, `\'`).Replace(double[1:len(double)-1]) + "'"
}
