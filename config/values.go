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

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

func (d *decoder) scalar(n *yaml.Node, out reflect.Value, path string) {
	if n.Kind != yaml.ScalarNode {
		d.problem(n, path, "%s is expected, not %s", wanted(out.Kind()), describe(n))
		return
	}
	switch out.Kind() {
	case reflect.String:
		if text, ok := d.str(n, path); ok {
			out.SetString(text)
		}
	case reflect.Bool:
		d.boolean(n, out, path)
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		d.integer(n, out, path)
	case reflect.Float32, reflect.Float64:
		d.float(n, out, path)
	default:
		panic(fmt.Sprintf("config: %s: cannot decode into a %s", path, out.Type()))
	}
}

func wanted(kind reflect.Kind) string {
	switch kind {
	case reflect.String:
		return "text"
	case reflect.Bool:
		return "true or false"
	case reflect.Float32, reflect.Float64:
		return "a number"
	}
	return "a whole number"
}

// str decodes a text. A whole number is accepted, since 17 and "17" can only
// mean the same. Other numbers (1.10, 0755, 1e3) and booleans need quotes:
// other programs that read the file would get another value.
func (d *decoder) str(n *yaml.Node, path string) (string, bool) {
	switch n.ShortTag() {
	case "!!int":
		if i, err := strconv.ParseInt(n.Value, 10, 64); err == nil && strconv.FormatInt(i, 10) == n.Value {
			return n.Value, true
		}
		fallthrough
	case "!!bool", "!!float":
		d.problem(n, path, "text is expected, not %s: write \"%s\" with quotes", describe(n), clip(n.Value))
		return "", false
	}
	if d.isTemplate(n) {
		d.problem(n, path, notTemplate)
		return "", false
	}
	if typographic.MatchString(n.Value) {
		d.problem(n, path, "%s has typographic quotes, which YAML does not know: write \" or '", describe(n))
		return "", false
	}
	return n.Value, true
}

// typographic matches a text in the quotes of a word processor.
var typographic = regexp.MustCompile(`^[“”„‘’«].*[“”‘’»]$`)

func (d *decoder) boolean(n *yaml.Node, out reflect.Value, path string) {
	value, ok := truth(n.Value)
	if !ok {
		d.problem(n, path, "true or false is expected, not %s", describe(n))
		return
	}
	out.SetBool(value)
}

// truth reads the words that Ansible takes for true and false.
func truth(word string) (value, ok bool) {
	switch strings.ToLower(word) {
	case "true", "yes", "on", "y", "t", "1":
		return true, true
	case "false", "no", "off", "n", "f", "0":
		return false, true
	}
	return false, false
}

// onOff decodes any word for true or false as on or off, and returns whether the node is one.
func onOff(n *yaml.Node, out reflect.Value) bool {
	value, ok := truth(n.Value)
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

// numberTag returns the tag that a number in quotes would have without them, and the tag of any other node.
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

func (d *decoder) integer(n *yaml.Node, out reflect.Value, path string) {
	text := strings.ReplaceAll(n.Value, "_", "")
	if numberTag(n) != "!!int" {
		hint := inUnit(path, n.Value)
		if n.ShortTag() == "!!float" && out.CanInt() && out.Int() != 0 {
			hint = fmt.Sprintf(": write one such as %d, the default", out.Int())
		}
		d.problem(n, path, "a whole number is expected, not %s%s", describe(n), hint)
		return
	}
	if octal.MatchString(text) {
		d.problem(n, path, "the number %s begins with 0, which some programs read as octal: leave the 0 out", clip(n.Value))
		return
	}
	err := setInteger(out, text)
	switch {
	case err == nil:
	case errors.Is(err, strconv.ErrSyntax):
		d.problem(n, path, "a whole number is expected, not %s", describe(n))
	default:
		d.problem(n, path, "the number %s is out of range: %s", clip(n.Value), span(out))
	}
}

var sized = regexp.MustCompile(`^(\d+) ?([kKMGT])i?[bB]?$`)

// inUnit says what to write for a size with a unit where the name of the key
// has the unit; for other keys it says where to read more.
func inUnit(path, text string) string {
	size := sized.FindStringSubmatch(text)
	if size == nil || !strings.HasSuffix(path, "_mb") {
		return reference(path)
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

// span returns the range of an integer type.
func span(out reflect.Value) string {
	bits := out.Type().Bits()
	if out.CanInt() {
		return fmt.Sprintf("%d to %d", int64(math.MinInt64)>>(64-bits), int64(math.MaxInt64)>>(64-bits))
	}
	return fmt.Sprintf("0 to %d", uint64(math.MaxUint64)>>(64-bits))
}

func (d *decoder) float(n *yaml.Node, out reflect.Value, path string) {
	number, err := strconv.ParseFloat(strings.ReplaceAll(n.Value, "_", ""), 64)
	tag := numberTag(n)
	if tag != "!!int" && tag != "!!float" || err != nil || math.IsNaN(number) || math.IsInf(number, 0) {
		d.problem(n, path, "a number is expected, not %s", describe(n))
		return
	}
	out.SetFloat(number)
}

func (d *decoder) duration(n *yaml.Node, out reflect.Value, path string) {
	const how = "write a time with its unit: 30s, 5m, 1h"
	if n.Kind == yaml.ScalarNode {
		if duration, err := parseDuration(n.Value); err == nil {
			out.SetInt(int64(duration))
			return
		}
		if tag := n.ShortTag(); tag == "!!int" || tag == "!!float" {
			d.problem(n, path, "the number %s has no unit: write %ss for seconds, %sm for minutes", clip(n.Value), clip(n.Value), clip(n.Value))
			return
		}
	}
	d.problem(n, path, "a time is expected, not %s: %s", describe(n), how)
}

// text decodes into a type with UnmarshalText.
func (d *decoder) text(n *yaml.Node, out reflect.Value, path string) {
	what := "text"
	switch out.Interface().(type) {
	case netip.Addr:
		what = "an IP address"
	case netip.Prefix:
		what = "a network like 10.0.0.0/16"
	case netip.AddrPort:
		what = "an address with a port like 10.0.0.1:5432"
	}
	if n.Kind != yaml.ScalarNode {
		d.problem(n, path, "%s is expected, not %s", what, describe(n))
		return
	}
	err := unmarshalText(out, n.Value)
	if err == nil {
		if why := Unrendered(n); why != "" { // such a type has always taken braces
			d.problems.Warn(d.files.Pos(n), path, "is taken as it is written: %s", why)
		}
		return
	}
	if what == "text" {
		d.problem(n, path, "%v", err)
		return
	}
	d.problem(n, path, "%s is expected, not %s", what, describe(n))
}

// unmarshalText keeps the present value when the text is wrong.
func unmarshalText(out reflect.Value, text string) error {
	fresh := reflect.New(out.Type())
	fresh.Elem().Set(out)
	if err := fresh.Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(text)); err != nil {
		return err
	}
	out.Set(fresh.Elem())
	return nil
}
