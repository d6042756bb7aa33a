package config

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// aName is a text that can be the name of something.
var aName = regexp.MustCompile(`^[\w.-]+$`)

func (d *decoder) structure(n *yaml.Node, out reflect.Value, path string) {
	if n.Kind != yaml.MappingNode {
		hint := ""
		if _, named := d.of(out.Type()).index["name"]; named && n.Kind == yaml.ScalarNode && aName.MatchString(n.Value) {
			hint = ": write {name: " + clip(n.Value) + "}"
		}
		d.problem(n, path, "a mapping (key: value) is expected, not %s%s", describe(n), hint)
		return
	}
	known := d.of(out.Type())
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if index, ok := known.index[name.Value]; ok {
			d.warnColonless(name, path)
			if field := out.FieldByIndex(index); !respelled(known.kinds[name.Value], value, field) {
				d.value(value, field, JoinPath(path, name.Value))
			}
			continue
		}
		if known.rest != nil {
			d.entry(name, value, out.FieldByIndex(known.rest), path)
			continue
		}
		d.unknown(n, i, out, path)
	}
}

// unknown reports a key that a struct does not have. After a secret without
// quotes, the key may be the rest of the secret.
func (d *decoder) unknown(n *yaml.Node, at int, out reflect.Value, path string) {
	name, known := n.Content[at], d.of(out.Type())
	if d.restOfSecret(n, at, out) {
		pos := d.files.Pos(name)
		pos.secret = true
		d.problems.Add(pos, path, "a secret with a comma in it: write quotes around it")
		return
	}
	key, value, colon := strings.Cut(name.Value, ":")
	near := cmp.Or(known.other[name.Value], Nearest(name.Value, known.names), abbreviated(name.Value, known.names))
	pos := d.files.Pos(name)
	switch {
	case colon && IsNull(n.Content[at+1]) && slices.Contains(known.names, key):
		if SoundsSecret(key) {
			value, pos.secret = "...", true
		}
		d.problems.Add(pos, path, "a space is missing after the colon: write %s: %s", key, clip(value))
		d.problems.Explain(JoinPath(path, key))
	case near != "":
		d.problems.Add(pos, path, "unknown key %q (did you mean %q?)", clip(name.Value), near)
		d.problems.Explain(JoinPath(path, near))
	case d.files.CheckComma(name, path, d.problems):
		d.problems.Explain(path)
	default:
		d.problems.Add(pos, path, "unknown key %q%s", clip(name.Value), cmp.Or(DidYouMean("", known.names), reference(path)))
		d.problems.Explain(path)
	}
}

// restOfSecret reports whether a key is the part after a comma of a secret
// without quotes.
func (d *decoder) restOfSecret(n *yaml.Node, at int, out reflect.Value) bool {
	if at < 2 || !IsNull(n.Content[at+1]) || n.Content[at-1].Line != n.Content[at].Line {
		return false
	}
	index, ok := d.of(out.Type()).index[n.Content[at-2].Value]
	return ok && is[Secret](out.FieldByIndex(index))
}

// reference says where to read what a section may contain.
func reference(path string) string {
	if at := strings.IndexAny(path, ".["); at >= 0 {
		path = path[:at]
	}
	if path == "" {
		return ""
	}
	return ": `pgrun role " + path + "` lists its keys"
}

// fields are the keys of a struct.
type fields struct {
	index map[string][]int
	names []string
	kinds map[string]string // of texts: their tag config
	other map[string]string // by a name in the tag elsewhere, the field's own
	rest  []int             // the inline map, which takes all other keys
}

func (d *decoder) of(t reflect.Type) *fields {
	if known, ok := d.fields[t]; ok {
		return known
	}
	known := &fields{index: map[string][]int{}, kinds: map[string]string{}, other: map[string]string{}}
	known.collect(t, nil)
	d.fields[t] = known
	return known
}

func (k *fields) collect(t reflect.Type, above []int) {
	for i := range t.NumField() {
		field := t.Field(i)
		name, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if !field.IsExported() || name == "-" {
			continue
		}
		index := append(append([]int(nil), above...), i)
		switch {
		case !strings.Contains(options, "inline"):
			if name == "" {
				name = strings.ToLower(field.Name)
			}
			k.index[name] = index
			k.noteTags(name, field)
			k.names = append(k.names, name)
		case field.Type.Kind() == reflect.Struct:
			k.collect(field.Type, index)
		case field.Type.Kind() == reflect.Map:
			k.rest = index
		default:
			panic(fmt.Sprintf("config: %s.%s is inline, but neither struct nor map", t, field.Name))
		}
	}
}

func (k *fields) noteTags(name string, field reflect.StructField) {
	if field.Type.Kind() == reflect.String {
		k.kinds[name] = field.Tag.Get("config")
	}
	for other := range strings.FieldsSeq(field.Tag.Get("elsewhere")) {
		k.other[other] = name
	}
}

// respelled decodes a text field whose tag config says that several spellings mean the same. It reports
// whether it has set the field.
func respelled(kind string, n *yaml.Node, field reflect.Value) bool {
	if kind == "onoff" {
		return onOff(n, field)
	}
	if n.Kind != yaml.ScalarNode || n.ShortTag() != "!!str" {
		return false
	}
	switch kind {
	case "folder":
		trimmed := strings.TrimRight(n.Value, "/")
		if trimmed == "" {
			return false
		}
		field.SetString(trimmed)
	case "lower":
		field.SetString(strings.ToLower(n.Value))
	default:
		return false
	}
	return true
}

// serverTime is a time as postgresql.conf has it: 5min, 1 h, 2d.
var serverTime = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) *(us|ms|s|min|h|d)$`)

// parseDuration reads a time in the spelling of Go or of PostgreSQL.
func parseDuration(text string) (time.Duration, error) {
	parts := serverTime.FindStringSubmatch(text)
	switch {
	case parts == nil:
		return time.ParseDuration(text)
	case parts[2] != "d":
		return time.ParseDuration(parts[1] + strings.TrimSuffix(parts[2], "in"))
	}
	days, err := strconv.ParseFloat(parts[1], 64)
	if err != nil {
		return 0, err
	}
	return time.ParseDuration(fmt.Sprintf("%fh", days*24))
}
