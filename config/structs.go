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

	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// plainName matches a string that could be a name.
var plainName = regexp.MustCompile(`^[\w.-]+$`)

func (d *decoder) decodeStruct(n *yaml.Node, out reflect.Value, path string) {
	if n.Kind != yaml.MappingNode {
		hint := ""
		if _, named := d.fieldsOf(out.Type()).index["name"]; named && n.Kind == yaml.ScalarNode &&
			plainName.MatchString(n.Value) {
			hint = ": write {name: " + clipValue(n.Value) + "}"
		}
		d.addProblem(n, path, "a mapping (key: value) is expected, not %s%s", describeNode(n), hint)
		return
	}
	known := d.fieldsOf(out.Type())
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if index, ok := known.index[name.Value]; ok {
			d.warnColonless(name, path)
			d.reportExcluded(n, i, known.rivals[name.Value], path)
			if field := out.FieldByIndex(index); !decodeNormalized(known.kinds[name.Value], value, field) {
				d.decodeValue(value, field, yamlnode.JoinPath(path, name.Value))
			}
			continue
		}
		if known.rest != nil {
			d.decodeEntry(name, value, out.FieldByIndex(known.rest), path)
			continue
		}
		d.reportUnknownKey(n, i, out, path)
	}
}

// reportExcluded reports a key that is set together with its rival. The struct cannot show that if the rival has a
// default.
func (d *decoder) reportExcluded(n *yaml.Node, at int, rival, path string) {
	if rival == "" || yamlnode.IsNull(n.Content[at+1]) {
		return
	}
	if key, value := yamlnode.Get(n, rival); key != nil && !yamlnode.IsNull(value) {
		d.addProblem(n.Content[at], yamlnode.JoinPath(path, n.Content[at].Value),
			"cannot be combined with %s (%s): remove one of them, or set it to null here", rival, d.files.Pos(key))
	}
}

// reportUnknownKey reports a key that a struct does not have. If the key directly follows an unquoted secret, its name
// is hidden, because it may be the rest of that secret.
func (d *decoder) reportUnknownKey(n *yaml.Node, at int, out reflect.Value, path string) {
	name, known := n.Content[at], d.fieldsOf(out.Type())
	if d.isRestOfSecret(n, at, out) {
		pos := d.files.Pos(name)
		pos.secret = true
		d.problems.Add(pos, path, "this secret contains a comma: put the secret in quotes")
		return
	}
	key, value, colon := strings.Cut(name.Value, ":")
	near := cmp.Or(known.other[name.Value], spelling.Nearest(name.Value, known.names),
		spelling.ExpandAbbreviation(name.Value, known.names))
	pos := d.files.Pos(name)
	switch {
	case colon && yamlnode.IsNull(n.Content[at+1]) && slices.Contains(known.names, key):
		if redact.SoundsSecret(key) {
			value, pos.secret = "...", true
		}
		d.problems.Add(pos, path, "a space is missing after the colon: write %s: %s", key, clipValue(value))
		d.problems.Explain(yamlnode.JoinPath(path, key))
	case near != "":
		d.problems.Add(pos, path, "unknown key %q (did you mean %q?)", clipValue(name.Value), near)
		d.problems.Explain(yamlnode.JoinPath(path, near))
	case d.files.CheckComma(name, path, d.problems):
		d.problems.Explain(path)
	default:
		d.problems.Add(pos, path, "unknown key %q%s", clipValue(name.Value), cmp.Or(spelling.DidYouMean("", known.names),
			docsHint(path)))
		d.problems.Explain(path)
	}
}

// isRestOfSecret reports whether a key is really the part of an unquoted secret after a comma.
func (d *decoder) isRestOfSecret(n *yaml.Node, at int, out reflect.Value) bool {
	if at < 2 || !yamlnode.IsNull(n.Content[at+1]) || n.Content[at-1].Line != n.Content[at].Line {
		return false
	}
	index, ok := d.fieldsOf(out.Type()).index[n.Content[at-2].Value]
	return ok && hasType[Secret](out.FieldByIndex(index))
}

// docsHint returns a hint on how to list the keys of a section.
func docsHint(path string) string {
	if at := strings.IndexAny(path, ".["); at >= 0 {
		path = path[:at]
	}
	if path == "" {
		return ""
	}
	return ": `pgrun role " + path + "` lists its keys"
}

// fields describes the YAML keys of a struct.
type fields struct {
	index map[string][]int
	names []string
	kinds map[string]string // config tag of each string field
	other map[string]string // maps each name in an elsewhere tag to the field's real key
	// rivals maps a key to the one in its excludes tag.
	rivals map[string]string
	rest   []int // the inline map, which takes all other keys
}

func (d *decoder) fieldsOf(t reflect.Type) *fields {
	if known, ok := d.fields[t]; ok {
		return known
	}
	known := &fields{
		index: map[string][]int{}, kinds: map[string]string{}, other: map[string]string{}, rivals: map[string]string{},
	}
	known.collectFields(t, nil)
	d.fields[t] = known
	return known
}

func (k *fields) collectFields(t reflect.Type, above []int) {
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
			k.collectFields(field.Type, index)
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
	k.rivals[name] = field.Tag.Get("excludes")
	for other := range strings.FieldsSeq(field.Tag.Get("elsewhere")) {
		k.other[other] = name
	}
}

// decodeNormalized decodes a string field whose config tag allows several spellings of a value. It reports whether it
// set the field.
func decodeNormalized(kind string, n *yaml.Node, field reflect.Value) bool {
	if kind == "onoff" {
		return decodeOnOff(n, field)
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

// serverTime matches a duration in postgresql.conf syntax: 5min, 1 h, 2d.
var serverTime = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) *(us|ms|s|min|h|d)$`)

// parseDuration parses a duration in Go or PostgreSQL syntax.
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
