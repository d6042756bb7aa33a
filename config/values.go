package config

import (
	"encoding"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

func (d *decoder) decodeScalar(n *yaml.Node, out reflect.Value, path string) {
	if n.Kind != yaml.ScalarNode {
		d.addProblem(n, path, "%s is expected, not %s", describeKind(out.Kind()), describeNode(n))
		return
	}
	switch out.Kind() {
	case reflect.String:
		if text, ok := d.decodeString(n, path); ok {
			out.SetString(text)
		}
	case reflect.Bool:
		d.decodeBool(n, out, path)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		d.decodeInt(n, out, path)
	case reflect.Float32, reflect.Float64:
		d.decodeFloat(n, out, path)
	default:
		panic(fmt.Sprintf("config: %s: cannot decode into a %s", path, out.Type()))
	}
}

func describeKind(kind reflect.Kind) string {
	switch kind {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Float32, reflect.Float64:
		return "a number"
	}
	return "a whole number"
}

// decodeString decodes a string. It also accepts a plain integer, because 17 can only mean "17". Booleans and other
// numbers (1.10, 0755, 1e3) must be quoted, because other YAML readers would change them: 1.10 would become 1.1.
func (d *decoder) decodeString(n *yaml.Node, path string) (string, bool) {
	switch n.ShortTag() {
	case "!!int":
		if i, err := strconv.ParseInt(n.Value, 10, 64); err == nil && strconv.FormatInt(i, 10) == n.Value {
			return n.Value, true
		}
		fallthrough
	case "!!bool", "!!float":
		d.addProblem(n, path, "a string is expected, not %s: write \"%s\" with quotes", describeNode(n), clipValue(n.Value))
		return "", false
	}
	if d.isTemplate(n) {
		d.addProblem(n, path, notTemplate)
		return "", false
	}
	if typographic.MatchString(n.Value) {
		d.addProblem(n, path, "%s has typographic quotes, which YAML does not recognize: write \" or '", describeNode(n))
		return "", false
	}
	return n.Value, true
}

// typographic matches a string in curly quotes, as word processors write them.
var typographic = regexp.MustCompile(`^[“”„‘’«].*[“”‘’»]$`)

func (d *decoder) decodeBool(n *yaml.Node, out reflect.Value, path string) {
	value, ok := parseBool(n.Value)
	if !ok {
		d.addProblem(n, path, "true or false is expected, not %s", describeNode(n))
		return
	}
	out.SetBool(value)
}

// parseBool parses the words that Ansible accepts for true and false.
func parseBool(word string) (value, ok bool) {
	switch strings.ToLower(word) {
	case "true", "yes", "on", "y", "t", "1":
		return true, true
	case "false", "no", "off", "n", "f", "0":
		return false, true
	}
	return false, false
}

// decodeOnOff decodes a boolean word as "on" or "off", and reports whether the node was such a word.
func decodeOnOff(n *yaml.Node, out reflect.Value) bool {
	value, ok := parseBool(n.Value)
	switch {
	case !ok || !isPlainTag(n):
		return false
	case value:
		out.SetString("on")
	default:
		out.SetString("off")
	}
	return true
}

// decimal matches a number that means the same with quotes and without.
var decimal = regexp.MustCompile(`^[-+]?[0-9]+(\.[0-9]+)?$`)

// numberTag returns a node's tag. For a quoted number it returns the tag that the number would have unquoted.
func numberTag(n *yaml.Node) string {
	switch {
	case n.ShortTag() != "!!str" || !decimal.MatchString(n.Value):
		return n.ShortTag()
	case strings.Contains(n.Value, "."):
		return "!!float"
	}
	return "!!int"
}

var octal = regexp.MustCompile(`^[-+]?0[0-9]`)

func (d *decoder) decodeInt(n *yaml.Node, out reflect.Value, path string) {
	text := strings.ReplaceAll(n.Value, "_", "")
	if numberTag(n) != "!!int" {
		hint := unitHint(path, n.Value)
		if n.ShortTag() == "!!float" && out.CanInt() && out.Int() != 0 {
			hint = fmt.Sprintf(": write one such as %d, the default", out.Int())
		}
		d.addProblem(n, path, "a whole number is expected, not %s%s", describeNode(n), hint)
		return
	}
	if octal.MatchString(text) {
		d.addProblem(n, path, "the number %s begins with 0, which some programs read as octal: leave the 0 out",
			clipValue(n.Value))
		return
	}
	err := setInteger(out, text)
	switch {
	case err == nil:
	case errors.Is(err, strconv.ErrSyntax):
		d.addProblem(n, path, "a whole number is expected, not %s", describeNode(n))
	default:
		d.addProblem(n, path, "the number %s is out of range: %s", clipValue(n.Value), integerRange(out))
	}
}

var sized = regexp.MustCompile(`^(\d+) ?([kKMGT])i?[bB]?$`)

// unitHint returns a hint for a value that is not a whole number. If the key ends in _mb and the value is a size such
// as 2GB, the hint gives that size in MB. Otherwise it returns docsHint.
func unitHint(path, text string) string {
	size := sized.FindStringSubmatch(text)
	if size == nil || !strings.HasSuffix(path, "_mb") {
		return docsHint(path)
	}
	number, err := strconv.Atoi(size[1])
	power := strings.Index("kMGT", strings.Replace(size[2], "K", "k", 1)) - 1
	if err != nil || power < 0 || number > math.MaxInt32 {
		return ": the unit is MB"
	}
	return fmt.Sprintf(": write %d, the unit is MB", number<<(10*power))
}

func setInteger(out reflect.Value, text string) error {
	if out.CanInt() {
		i, err := strconv.ParseInt(text, 0, out.Type().Bits())
		if err == nil {
			out.SetInt(i)
		}
		return err
	}
	if strings.HasPrefix(text, "-") {
		return strconv.ErrRange
	}
	u, err := strconv.ParseUint(strings.TrimPrefix(text, "+"), 0, out.Type().Bits())
	if err == nil {
		out.SetUint(u)
	}
	return err
}

// integerRange describes the range of an integer type.
func integerRange(out reflect.Value) string {
	bits := out.Type().Bits()
	if out.CanInt() {
		return fmt.Sprintf("%d to %d", int64(math.MinInt64)>>(64-bits), int64(math.MaxInt64)>>(64-bits))
	}
	return fmt.Sprintf("0 to %d", uint64(math.MaxUint64)>>(64-bits))
}

func (d *decoder) decodeFloat(n *yaml.Node, out reflect.Value, path string) {
	number, err := strconv.ParseFloat(strings.ReplaceAll(n.Value, "_", ""), 64)
	tag := numberTag(n)
	if tag != "!!int" && tag != "!!float" || err != nil || math.IsNaN(number) || math.IsInf(number, 0) {
		d.addProblem(n, path, "a number is expected, not %s", describeNode(n))
		return
	}
	out.SetFloat(number)
}

func (d *decoder) decodeDuration(n *yaml.Node, out reflect.Value, path string) {
	const how = "write a duration with its unit: 30s, 5m, 1h"
	if n.Kind == yaml.ScalarNode {
		if duration, err := parseDuration(n.Value); err == nil {
			out.SetInt(int64(duration))
			return
		}
		if tag := n.ShortTag(); tag == "!!int" || tag == "!!float" {
			d.addProblem(n, path, "the number %s has no unit: write %ss for seconds, %sm for minutes", clipValue(n.Value),
				clipValue(n.Value), clipValue(n.Value))
			return
		}
	}
	d.addProblem(n, path, "a duration is expected, not %s: %s", describeNode(n), how)
}

// decodeUnmarshaler decodes into a type with UnmarshalText.
func (d *decoder) decodeUnmarshaler(n *yaml.Node, out reflect.Value, path string) {
	what := "a string"
	switch out.Interface().(type) {
	case netip.Addr:
		what = "an IP address"
	case netip.Prefix:
		what = "a network like 10.0.0.0/16"
	case netip.AddrPort:
		what = "an address with a port like 10.0.0.1:5432"
	}
	if n.Kind != yaml.ScalarNode {
		d.addProblem(n, path, "%s is expected, not %s", what, describeNode(n))
		return
	}
	err := unmarshalText(out, n.Value)
	if err == nil {
		if why := yamlnode.Unrendered(n); why != "" {
			d.addProblem(n, path, "%s", why)
		}
		return
	}
	if what == "a string" {
		d.addProblem(n, path, "%v", err)
		return
	}
	d.addProblem(n, path, "%s is expected, not %s", what, describeNode(n))
}

// unmarshalText calls UnmarshalText for out. If the text is invalid, out keeps its current value.
func unmarshalText(out reflect.Value, text string) error {
	fresh := reflect.New(out.Type())
	fresh.Elem().Set(out)
	if err := fresh.Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(text)); err != nil {
		return err
	}
	out.Set(fresh.Elem())
	return nil
}
