package schema

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// The strings that config.Decode accepts for other types. The patterns may accept more, but never less.
const (
	templatePattern = `\{[{%]`
	integerPattern  = `^[-+]?[0-9][0-9a-fA-FoOxX_]*$`
	numberPattern   = `^[-+]?[0-9.][-+0-9.eE_]*$`
	durationPattern = `^[-+]?(0|([0-9.]+ *[^-+0-9. ]+)+)$`
	booleanPattern  = `^([01tTfFyYnN]|[tT][rR][uU][eE]|[fF][aA][lL][sS][eE]|[yY][eE][sS]|[nN][oO]|[oO][nN]|[oO][fF][fF])$`
)

func scalarTypes() []string { return []string{"string", "number", "boolean", "null"} }

// newNode describes a value of a type, or a template in its place, or a string that matches pattern.
func newNode(jsonType, expected, pattern string) *node {
	if pattern != "" {
		pattern += "|"
	}
	return &node{Types: []string{jsonType, "string", "null"}, Pattern: pattern + templatePattern,
		PatternError: expected + " is expected"}
}

// describer describes the keys of one section as config.Decode reads them.
type describer struct {
	role         string
	choices      map[string]string
	explanations map[string]string // by the key's name in the reference, such as databases[].owner
	open         []reflect.Type    // the types that contain the current value
}

// describeValue describes the type of v. With hasDefaults, v holds the defaults of its keys: New creates no items of
// lists or mappings, so these have none.
func (d *describer) describeValue(v reflect.Value, path string, hasDefaults bool) *node {
	t := v.Type()
	if known := describeKnownType(t); known != nil {
		return known
	}
	if slices.Contains(d.open, t) { // a type that contains itself is checked to its first level
		return &node{}
	}
	d.open = append(d.open, t)
	defer func() { d.open = d.open[:len(d.open)-1] }()
	switch {
	case t.Kind() == reflect.Pointer && v.IsNil():
		return d.describeValue(reflect.Zero(t.Elem()), path, false)
	case t.Kind() == reflect.Pointer:
		return d.describeValue(v.Elem(), path, hasDefaults)
	case t.Kind() == reflect.Struct:
		return d.describeStruct(v, path, hasDefaults)
	case isParsed(t):
		return &node{Types: scalarTypes()}
	case t.Kind() == reflect.Map:
		mapping := newNode("object", "a mapping", "")
		mapping.Others = &otherKeys{d.describeValue(reflect.Zero(t.Elem()), path+".<name>", false)}
		return mapping
	case t.Kind() == reflect.Slice:
		list := newNode("array", "a list", "")
		list.Items = d.describeValue(reflect.Zero(t.Elem()), path+"[]", false)
		return list
	}
	return describeScalar(v)
}

func isParsed(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// describeKnownType describes the types that have a notation of their own, and returns nil for others.
func describeKnownType(t reflect.Type) *node {
	switch t {
	case reflect.TypeFor[config.Secret]():
		return &node{Types: []string{"string", "array", "null"}} // !command takes a list
	case reflect.TypeFor[config.Command]():
		list := newNode("array", "a list", "")
		list.Items = describeScalar(reflect.ValueOf(""))
		return list
	case reflect.TypeFor[time.Duration]():
		duration := newNode("integer", "a duration with its unit, such as 30s,", durationPattern)
		duration.Types = []string{"string", "integer", "null"}
		duration.Minimum, duration.Maximum = new(0), new(0) // only 0 needs no unit
		return duration
	case reflect.TypeFor[yaml.Node]():
		return &node{}
	}
	return nil
}

func describeScalar(v reflect.Value) *node {
	switch {
	case v.Kind() == reflect.String:
		return &node{Types: []string{"string", "integer", "null"}}
	case v.Kind() == reflect.Bool:
		boolean := newNode("boolean", "true or false", booleanPattern)
		boolean.Types, boolean.Minimum, boolean.Maximum = append(boolean.Types, "integer"), new(0), new(1)
		return boolean
	case v.CanInt() || v.CanUint():
		return newNode("integer", "a whole number", integerPattern)
	case v.CanFloat():
		return newNode("number", "a number", numberPattern)
	}
	return &node{}
}

func (d *describer) describeStruct(v reflect.Value, path string, hasDefaults bool) *node {
	mapping := newNode("object", "a mapping", "")
	mapping.Properties, mapping.Others = map[string]*node{}, &otherKeys{}
	d.addKeys(mapping, v, path, hasDefaults)
	if !isParsed(v.Type()) {
		return mapping
	}
	if len(mapping.Properties) == 0 {
		return &node{Types: scalarTypes()}
	}
	textOrMapping := &node{Types: append(scalarTypes(), "object")}
	// Without tags, the type is meant to be written as a string: the decoder takes its fields, but editors offer none.
	isTagged := func(f reflect.StructField) bool { return f.Tag.Get("yaml") != "" }
	if slices.ContainsFunc(reflect.VisibleFields(v.Type()), isTagged) {
		textOrMapping.Properties, textOrMapping.Others = mapping.Properties, mapping.Others
	}
	return textOrMapping
}

// addKeys adds the fields of a struct to a mapping.
func (d *describer) addKeys(mapping *node, v reflect.Value, path string, hasDefaults bool) {
	for field, value := range v.Fields() {
		name, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		switch {
		case !field.IsExported() || name == "-":
		case !strings.Contains(options, "inline"):
			name = cmp.Or(name, strings.ToLower(field.Name))
			mapping.Properties[name] = d.describeKey(field, value, yamlnode.JoinPath(path, name), hasDefaults)
		case field.Type.Kind() == reflect.Struct:
			d.addKeys(mapping, value, path, hasDefaults)
		case field.Type.Kind() == reflect.Map:
			mapping.Others = &otherKeys{d.describeValue(reflect.Zero(field.Type.Elem()), path+".<name>", false)}
		}
	}
}

func (d *describer) describeKey(field reflect.StructField, v reflect.Value, path string, hasDefault bool) *node {
	key := d.describeValue(v, path, hasDefault)
	key.Description = cmp.Or(field.Tag.Get("description"), d.explanations[path])
	offerChoices(key, d.choices[d.role+"."+path])
	if hasClosedChoices(d.role + "." + path) {
		requireChoice(key, field.Tag.Get("config"))
	}
	if field.Tag.Get("config") == "onoff" {
		key.Types = append(key.Types, "boolean")
	}
	if hasDefault && key.Properties == nil {
		key.Default = encodeDefault(v)
	}
	return key
}

// encodeDefault returns a value as the inventory would have it, or nil if it is none or a secret.
func encodeDefault(v reflect.Value) json.RawMessage {
	switch v.Kind() {
	case reflect.Func, reflect.Chan: // a custom role may have such fields, and yaml.v3 panics on them
		return nil
	}
	value := v.Interface()
	switch typed := value.(type) {
	case config.Secret, *config.Secret:
		return nil
	case time.Duration:
		value = duration.Setting(typed)
	}
	var written yaml.Node
	if err := written.Encode(value); err != nil {
		return nil
	}
	var plain any // a role's value of any type, with its YAML names
	if err := written.Decode(&plain); err != nil {
		return nil
	}
	text, err := json.Marshal(plain)
	if err != nil || plain == nil {
		return nil
	}
	return text
}
