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
)

// Decode decodes a node strictly over the value that into points to: mappings
// merge into structs and maps, lists replace, null keeps the present value.
// Each unknown key and wrong type is reported with its place and with what to
// write instead, and decoding goes on. path is the key path of the node
// ("patroni").
//
// It knows structs by their yaml tags (inline too), maps, slices, pointers,
// strings, integers, floats, true and false, time.Duration ("30s"), Secret,
// Text, Command, any, yaml.Node, and types with UnmarshalText (netip.Addr,
// netip.Prefix). A struct that has both keys and UnmarshalText may be written
// either way.
//
// As in Ansible, yes, no, on and off are true and false too, and a number may
// have quotes. A string field with the tag config:"onoff" is a mode with these
// two among its values: it gets on or off for every word for true or false. With
// config:"folder" it loses a slash at its end, and with config:"lower" its
// capitals. The tag elsewhere:"a b" has the names of other tools for a key: they
// are refused, and the message names the key. A time may have PostgreSQL's units.
func Decode(f *Files, n *yaml.Node, into any, path string, p *Problems) {
	out := reflect.ValueOf(into)
	if out.Kind() != reflect.Pointer || out.IsNil() {
		panic(fmt.Sprintf("config: Decode into %T, which is no pointer", into))
	}
	d := decoder{files: f, problems: p, fields: map[reflect.Type]*fields{}}
	d.value(n, out.Elem(), path)
}

// DecodeText decodes a section that Encode wrote, on the host.
func DecodeText(text string, into any) error {
	var files Files
	var problems Problems
	if n := files.parse(&source{name: "section", text: []byte(text), sent: true}, &problems); n != nil {
		d := decoder{files: &files, problems: &problems, fields: map[reflect.Type]*fields{}, sent: true}
		d.value(n, reflect.ValueOf(into).Elem(), "")
	}
	return problems.Err()
}

type decoder struct {
	files    *Files
	problems *Problems
	fields   map[reflect.Type]*fields
	sent     bool // from Encode: texts that look like templates are not
}

func (d *decoder) problem(n *yaml.Node, path, format string, args ...any) {
	message := cmp.Or(Unrendered(n), fmt.Sprintf(format, args...))
	d.problems.add(Problem{Pos: d.files.Pos(n), Path: path, Message: message, decoding: true})
}

func (d *decoder) value(n *yaml.Node, out reflect.Value, path string) {
	if n == nil || d.node(n, out) {
		return
	}
	if IsNull(n) {
		if is[Secret](out) && d.problems.isLost(d.files.Pos(n)) {
			out.Set(reflect.ValueOf(Secret{unresolved: true}))
		}
		return
	}
	switch {
	case n.Kind == yaml.AliasNode:
		d.problem(n, path, "an alias that was not resolved")
	case d.sourced(n, out, path):
	case out.Kind() == reflect.Pointer:
		if out.IsNil() {
			out.Set(reflect.New(out.Type().Elem()))
		}
		d.value(n, out.Elem(), path)
	case out.Kind() == reflect.Interface:
		d.anything(n, out, path)
	case d.plainTag(n, path):
		d.kind(n, out, path)
	}
}

// sourced decodes a value that may be somewhere else than in the inventory.
func (d *decoder) sourced(n *yaml.Node, out reflect.Value, path string) bool {
	switch {
	case is[Secret](out) && Unrendered(n) != "":
		d.files.Pos(n).conceal()
		d.problem(n, path, notTemplate)
		out.Set(reflect.ValueOf(Secret{unresolved: true}))
	case is[Secret](out):
		d.secret(n, out, path)
	case is[Text](out):
		d.document(n, out, path)
	case is[Command](out):
		d.command(n, out, path)
	default:
		return false
	}
	return true
}

// node stores the node itself where the field is one.
func (d *decoder) node(n *yaml.Node, out reflect.Value) bool {
	switch {
	case is[*yaml.Node](out):
		d.files.restore(n)
		out.Set(reflect.ValueOf(n))
	case is[yaml.Node](out):
		d.files.restore(n)
		out.Set(reflect.ValueOf(*n))
		d.files.Adopt(out.Addr().Interface().(*yaml.Node), n)
	default:
		return false
	}
	return true
}

// is reports whether a value has a type.
func is[T any](v reflect.Value) bool { return v.Type() == reflect.TypeFor[T]() }

// readsText reports whether a value has UnmarshalText.
func readsText(v reflect.Value) bool {
	return reflect.PointerTo(v.Type()).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// hasKeys reports whether a value may be written as a mapping too, with its
// text as the short form.
func (d *decoder) hasKeys(v reflect.Value) bool {
	return v.Kind() == reflect.Struct && len(d.of(v.Type()).names) > 0
}

func (d *decoder) kind(n *yaml.Node, out reflect.Value, path string) {
	switch {
	case readsText(out) && (n.Kind != yaml.MappingNode || !d.hasKeys(out)):
		d.text(n, out, path)
	case is[time.Duration](out):
		d.duration(n, out, path)
	case out.Kind() == reflect.Struct:
		d.structure(n, out, path)
	case out.Kind() == reflect.Map:
		d.mapping(n, out, path)
	case out.Kind() == reflect.Slice:
		d.list(n, out, path)
	default:
		d.scalar(n, out, path)
	}
}

func (d *decoder) mapping(n *yaml.Node, out reflect.Value, path string) {
	if n.Kind != yaml.MappingNode {
		d.problem(n, path, "a mapping (key: value) is expected, not %s", describe(n))
		return
	}
	if out.IsNil() {
		out.Set(reflect.MakeMapWithSize(out.Type(), len(n.Content)/2))
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		d.entry(n.Content[i], n.Content[i+1], out, path)
	}
}

// entry decodes a key and its value into a map, over the value that the key has
// there.
func (d *decoder) entry(name, value *yaml.Node, out reflect.Value, path string) {
	if d.lostValue(name, path) {
		return
	}
	if out.IsNil() {
		out.Set(reflect.MakeMap(out.Type()))
	}
	k := reflect.New(out.Type().Key()).Elem()
	if k.Kind() == reflect.String && !readsText(k) {
		k.SetString(name.Value)
	} else {
		var own Problems
		(&decoder{files: d.files, problems: &own, fields: d.fields, sent: d.sent}).value(name, k, path)
		for _, problem := range own.sorted(false) {
			d.problems.add(problem)
		}
		if own.Err() != nil {
			return
		}
	}
	v := reflect.New(out.Type().Elem()).Elem()
	if existing := out.MapIndex(k); existing.IsValid() {
		v.Set(existing)
	}
	d.value(value, v, JoinPath(path, name.Value))
	out.SetMapIndex(k, v)
}

func (d *decoder) list(n *yaml.Node, out reflect.Value, path string) {
	if n.Kind != yaml.SequenceNode {
		d.problem(n, path, "a list is expected, not %s: write [a, b], or a line \"- a\" for each", describe(n))
		return
	}
	items := reflect.MakeSlice(out.Type(), len(n.Content), len(n.Content))
	for i, item := range n.Content {
		at := fmt.Sprintf("%s[%d]", path, i)
		if IsNull(item) && out.Type().Elem().Kind() != reflect.Interface {
			d.problem(item, at, "an item of the list is empty")
			continue
		}
		d.value(item, items.Index(i), at)
	}
	out.Set(items)
}

// isPlainTag reports whether a tag only names a type.
func isPlainTag(n *yaml.Node) bool {
	switch n.ShortTag() {
	case "!!str", "!!int", "!!float", "!!bool", "!!timestamp", "!!map", "!!seq", "!!merge", "!!null", "!unsafe", "!":
		return true
	}
	return false
}

// plainTag refuses tags that have no meaning where they are.
func (d *decoder) plainTag(n *yaml.Node, path string) bool {
	switch {
	case isPlainTag(n):
		return true
	case n.Tag == tagDerived:
		d.problem(n, path, "the template uses a secret, and this value is not one: write the value itself")
	case isSource(n):
		d.problem(n, path, "%s is for secrets, and this value is not one: write the value itself", n.ShortTag())
	default:
		d.problem(n, path, syntax.UnknownTag)
	}
	return false
}

// isTemplate reports whether a text is a template of Ansible's. !unsafe
// marks a text that only looks like one.
func (d *decoder) isTemplate(n *yaml.Node) bool {
	return !d.sent && IsTemplate(n)
}

// notTemplate is for a template in a place where nothing renders it.
const notTemplate = `this value is not a template: write the value itself, or !unsafe "..." if it has braces`

// anything decodes into an any: a map[string]any, []any, string, int, float64,
// bool or nil, and a Secret where the node names the source of one.
func (d *decoder) anything(n *yaml.Node, out reflect.Value, path string) {
	if out.NumMethod() != 0 {
		panic("config: " + path + ": cannot decode into a " + out.Type().String())
	}
	if value := d.plain(n, path); value != nil {
		out.Set(reflect.ValueOf(value))
	}
}

func (d *decoder) plain(n *yaml.Node, path string) any {
	if isSource(n) || n.ShortTag() == tagSecret {
		var secret Secret
		d.secret(n, reflect.ValueOf(&secret).Elem(), path)
		return secret
	}
	if IsNull(n) || !d.plainTag(n, path) {
		return nil
	}
	switch n.Kind {
	case yaml.MappingNode:
		mapping := make(map[string]any, len(n.Content)/2)
		for i := 0; i+1 < len(n.Content); i += 2 {
			if key := n.Content[i]; !d.lostValue(key, path) {
				mapping[key.Value] = d.plain(n.Content[i+1], JoinPath(path, key.Value))
			}
		}
		return mapping
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			list[i] = d.plain(item, path+"["+strconv.Itoa(i)+"]")
		}
		return list
	case yaml.ScalarNode:
		return d.plainScalar(n, path)
	}
	d.problem(n, path, "an alias that was not resolved")
	return nil
}

func (d *decoder) plainScalar(n *yaml.Node, path string) any {
	text := strings.ReplaceAll(n.Value, "_", "")
	switch n.ShortTag() {
	case "!!bool":
		var value bool
		d.boolean(n, reflect.ValueOf(&value).Elem(), path)
		return value
	case "!!int":
		i, err := strconv.ParseInt(text, 0, 64)
		switch {
		case err == nil:
			return int(i)
		case errors.Is(err, strconv.ErrRange):
			d.problem(n, path, "the number %s is out of range: write it with quotes", clip(n.Value))
		default:
			d.problem(n, path, "a whole number is expected, not %s", describe(n))
		}
		return nil
	case "!!float":
		number, err := strconv.ParseFloat(text, 64)
		if err != nil || math.IsNaN(number) || math.IsInf(number, 0) {
			d.problem(n, path, "the number %s cannot be used: write it with quotes", clip(n.Value))
			return nil
		}
		return number
	}
	if d.isTemplate(n) {
		d.problem(n, path, notTemplate)
		return nil
	}
	return n.Value
}
