package config

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config/internal/syntax"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Decode strictly decodes a node on top of the value that into points to: mappings merge into structs and maps, lists
// replace, and null keeps the current value. Each unknown key and wrong type is reported with its position and a fix,
// and decoding continues. path is the key path of the node ("patroni").
//
// It supports structs with yaml tags (including inline), maps, slices, pointers, strings, integers, floats, booleans,
// time.Duration ("30s"), Secret, Text, Command, any, yaml.Node, and types with UnmarshalText (netip.Addr,
// netip.Prefix). A struct with both fields and UnmarshalText may be written as a mapping or as a string.
//
// As in Ansible, "yes", "no", "on" and "off" are also booleans, and a number may be quoted. A duration may use
// PostgreSQL's units. Struct tags normalize string fields: config:"onoff" turns any boolean word into "on" or "off",
// config:"folder" strips trailing slashes, and config:"lower" converts to lower case. The tag elsewhere:"a b" lists the
// names that other tools use for the key. Decode rejects those names, and its message suggests pgrun's name.
// The tag excludes:"a" names a key that must not be set together with this one.
func Decode(f *Files, n *yaml.Node, into any, path string, p *Problems) {
	out := reflect.ValueOf(into)
	if out.Kind() != reflect.Pointer || out.IsNil() {
		panic(fmt.Sprintf("config: Decode into %T, which is not a pointer", into))
	}
	d := decoder{files: f, problems: p, fields: map[reflect.Type]*fields{}}
	d.decodeValue(n, out.Elem(), path)
}

// DecodeText decodes a role's settings from the YAML that Encode wrote. It runs on the managed host.
func DecodeText(text string, into any) error {
	var files Files
	var problems Problems
	if n := files.parseSource(&source{name: "section", text: []byte(text), sent: true}, &problems); n != nil {
		d := decoder{files: &files, problems: &problems, fields: map[reflect.Type]*fields{}, sent: true}
		d.decodeValue(n, reflect.ValueOf(into).Elem(), "")
	}
	return problems.Err()
}

type decoder struct {
	files    *Files
	problems *Problems
	fields   map[reflect.Type]*fields
	sent     bool // the input comes from Encode, so no string is a template
}

func (d *decoder) addProblem(n *yaml.Node, path, format string, args ...any) {
	message := cmp.Or(yamlnode.Unrendered(n), fmt.Sprintf(format, args...))
	d.problems.addProblem(Problem{
		Pos: d.files.Pos(n), Path: path, Message: message, decoding: true, locked: findLocked(args),
		absent: findAbsent(args),
	})
}

func (d *decoder) decodeValue(n *yaml.Node, out reflect.Value, path string) {
	if n == nil || d.storeNode(n, out) {
		return
	}
	if yamlnode.IsNull(n) {
		if hasType[Secret](out) && d.problems.isLost(d.files.Pos(n)) {
			out.Set(reflect.ValueOf(Secret{unresolved: true}))
		}
		return
	}
	switch {
	case n.Kind == yaml.AliasNode:
		d.addProblem(n, path, "this YAML alias was not resolved")
	case d.decodeSourced(n, out, path):
	case out.Kind() == reflect.Pointer:
		if out.IsNil() {
			out.Set(reflect.New(out.Type().Elem()))
		}
		d.decodeValue(n, out.Elem(), path)
	case out.Kind() == reflect.Interface:
		d.decodeAny(n, out, path)
	case d.checkTag(n, path):
		d.decodeByKind(n, out, path)
	}
}

// decodeSourced decodes a Secret, Text or Command, whose value may come from outside the inventory. It returns false
// for other types.
func (d *decoder) decodeSourced(n *yaml.Node, out reflect.Value, path string) bool {
	switch {
	case hasType[Secret](out) && yamlnode.Unrendered(n) != "":
		d.files.Pos(n).markSecret()
		d.addProblem(n, path, notTemplate)
		out.Set(reflect.ValueOf(Secret{unresolved: true}))
	case hasType[Secret](out):
		d.decodeSecret(n, out, path)
	case hasType[Text](out):
		d.decodeText(n, out, path)
	case hasType[Command](out):
		d.decodeCommand(n, out, path)
	default:
		return false
	}
	return true
}

// storeNode stores the node itself if the field has type yaml.Node or *yaml.Node.
func (d *decoder) storeNode(n *yaml.Node, out reflect.Value) bool {
	switch {
	case hasType[*yaml.Node](out):
		d.files.restoreTemplates(n)
		out.Set(reflect.ValueOf(n))
	case hasType[yaml.Node](out):
		d.files.restoreTemplates(n)
		out.Set(reflect.ValueOf(*n))
		d.files.Adopt(out.Addr().Interface().(*yaml.Node), n)
	default:
		return false
	}
	return true
}

func hasType[T any](v reflect.Value) bool { return v.Type() == reflect.TypeFor[T]() }

func isTextUnmarshaler(v reflect.Value) bool {
	return reflect.PointerTo(v.Type()).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// hasKeys reports whether v is a struct with YAML keys. If it also has UnmarshalText, it may be written either as a
// mapping or as a string.
func (d *decoder) hasKeys(v reflect.Value) bool {
	return v.Kind() == reflect.Struct && len(d.fieldsOf(v.Type()).names) > 0
}

func (d *decoder) decodeByKind(n *yaml.Node, out reflect.Value, path string) {
	switch {
	case isTextUnmarshaler(out) && (n.Kind != yaml.MappingNode || !d.hasKeys(out)):
		d.decodeUnmarshaler(n, out, path)
	case hasType[time.Duration](out):
		d.decodeDuration(n, out, path)
	case out.Kind() == reflect.Struct:
		d.decodeStruct(n, out, path)
	case out.Kind() == reflect.Map:
		d.decodeMap(n, out, path)
	case out.Kind() == reflect.Slice:
		d.decodeList(n, out, path)
	default:
		d.decodeScalar(n, out, path)
	}
}

func (d *decoder) decodeMap(n *yaml.Node, out reflect.Value, path string) {
	if n.Kind != yaml.MappingNode {
		d.addProblem(n, path, "a mapping (key: value) is expected, not %s", describeNode(n))
		return
	}
	if out.IsNil() {
		out.Set(reflect.MakeMapWithSize(out.Type(), len(n.Content)/2))
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		d.decodeEntry(n.Content[i], n.Content[i+1], out, path)
	}
}

// decodeEntry decodes one entry into a map. If the map already has the key, the new value is decoded on top of the old
// one.
func (d *decoder) decodeEntry(name, value *yaml.Node, out reflect.Value, path string) {
	if d.checkMisreadKey(name, path) {
		return
	}
	if out.IsNil() {
		out.Set(reflect.MakeMap(out.Type()))
	}
	k := reflect.New(out.Type().Key()).Elem()
	if k.Kind() == reflect.String && !isTextUnmarshaler(k) {
		k.SetString(name.Value)
	} else {
		var own Problems
		(&decoder{files: d.files, problems: &own, fields: d.fields, sent: d.sent}).decodeValue(name, k, path)
		for _, problem := range own.sortedProblems(false) {
			d.problems.addProblem(problem)
		}
		if own.Err() != nil {
			return
		}
	}
	v := reflect.New(out.Type().Elem()).Elem()
	if existing := out.MapIndex(k); existing.IsValid() {
		v.Set(existing)
	}
	d.decodeValue(value, v, yamlnode.JoinPath(path, name.Value))
	out.SetMapIndex(k, v)
}

func (d *decoder) decodeList(n *yaml.Node, out reflect.Value, path string) {
	if n.Kind != yaml.SequenceNode {
		d.addProblem(n, path, "a list is expected, not %s: write [a, b], or one \"- a\" line per item", describeNode(n))
		return
	}
	items := reflect.MakeSlice(out.Type(), len(n.Content), len(n.Content))
	for i, item := range n.Content {
		at := fmt.Sprintf("%s[%d]", path, i)
		if yamlnode.IsNull(item) && out.Type().Elem().Kind() != reflect.Interface {
			d.addProblem(item, at, "an item of the list is empty")
			continue
		}
		d.decodeValue(item, items.Index(i), at)
	}
	out.Set(items)
}

// isPlainTag reports whether a node's tag only gives its type, like !!str.
func isPlainTag(n *yaml.Node) bool {
	switch n.ShortTag() {
	case "!!str", "!!int", "!!float", "!!bool", "!!timestamp", "!!map", "!!seq", "!!merge", "!!null", "!unsafe", "!":
		return true
	}
	return false
}

// checkTag rejects tags that are not allowed for this value, and reports whether the tag is valid.
func (d *decoder) checkTag(n *yaml.Node, path string) bool {
	switch {
	case isPlainTag(n):
		return true
	case n.Tag == tagDerived:
		d.addProblem(n, path, "the template uses a secret, but this key does not accept secrets: use a literal value")
	case isSource(n):
		d.addProblem(n, path, "%s is for secrets, but this key does not accept secrets: use a literal value", n.ShortTag())
	default:
		d.addProblem(n, path, syntax.UnknownTag)
	}
	return false
}

// isTemplate reports whether a string is an Ansible template. A string tagged !unsafe is not.
func (d *decoder) isTemplate(n *yaml.Node) bool {
	return !d.sent && yamlnode.IsTemplate(n)
}

// notTemplate is the message for a template in a place where templates are not rendered.
const notTemplate = `templates are not supported here: use a literal value, or !unsafe "..." to keep the braces as text`

// decodeAny decodes into a value of type any. The result is a map[string]any, []any, string, int, float64, bool or nil.
// A secret source such as !env gives a Secret.
func (d *decoder) decodeAny(n *yaml.Node, out reflect.Value, path string) {
	if out.NumMethod() != 0 {
		panic("config: " + path + ": cannot decode into a " + out.Type().String())
	}
	if value := d.untypedValue(n, path); value != nil {
		out.Set(reflect.ValueOf(value))
	}
}

func (d *decoder) untypedValue(n *yaml.Node, path string) any {
	if isSource(n) || isResolved(n) {
		var secret Secret
		d.decodeSecret(n, reflect.ValueOf(&secret).Elem(), path)
		return secret
	}
	if yamlnode.IsNull(n) || !d.checkTag(n, path) {
		return nil
	}
	switch n.Kind {
	case yaml.MappingNode:
		mapping := make(map[string]any, len(n.Content)/2)
		for i := 0; i+1 < len(n.Content); i += 2 {
			if key := n.Content[i]; !d.checkMisreadKey(key, path) {
				mapping[key.Value] = d.untypedValue(n.Content[i+1], yamlnode.JoinPath(path, key.Value))
			}
		}
		return mapping
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			list[i] = d.untypedValue(item, path+"["+strconv.Itoa(i)+"]")
		}
		return list
	case yaml.ScalarNode:
		return d.untypedScalar(n, path)
	}
	d.addProblem(n, path, "this YAML alias was not resolved")
	return nil
}

func (d *decoder) untypedScalar(n *yaml.Node, path string) any {
	text := strings.ReplaceAll(n.Value, "_", "")
	switch n.ShortTag() {
	case "!!bool":
		var value bool
		d.decodeBool(n, reflect.ValueOf(&value).Elem(), path)
		return value
	case "!!int":
		i, err := strconv.ParseInt(text, 0, 64)
		switch {
		case err == nil:
			return int(i)
		case errors.Is(err, strconv.ErrRange):
			d.addProblem(n, path, "the number %s is out of range: write it with quotes", clipValue(n.Value))
		default:
			d.addProblem(n, path, "a whole number is expected, not %s", describeNode(n))
		}
		return nil
	case "!!float":
		number, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(number) || math.IsInf(number, 0) {
			d.addProblem(n, path, "the number %s cannot be used: write it with quotes", clipValue(n.Value))
			return nil
		}
		return number
	}
	if d.isTemplate(n) {
		d.addProblem(n, path, notTemplate)
		return nil
	}
	return n.Value
}
