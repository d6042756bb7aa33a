package revision

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/runner"
)

// Describe returns the key of a change as it is shown, and its values: "200 -> 150".
func Describe(c runner.KeyChange) (key, values string) {
	c = abridge(c)
	key, unset := c.Key, "not set"
	if c.Default != "" {
		unset = c.Default + " (default)"
	}
	switch entry, isEntry := strings.CutSuffix(c.Key, "].name"); {
	case isEntry:
		key, values = entry+"]", string(c.Kind)
	case c.IsSecret || c.Kind == "":
		values = string(c.Kind)
	case c.Kind == KeyAdded:
		values = unset + " -> " + c.New
	case c.Kind == KeyRemoved:
		values = c.Old + " -> " + unset
	default:
		values = c.Old + " -> " + c.New
	}
	if len(c.Hosts) > 0 {
		values += " on " + strings.Join(c.Hosts, ", ")
	}
	return key, values
}

// abridge leaves out the items with which two long lists both begin and end, and cuts what is still too long.
func abridge(c runner.KeyChange) runner.KeyChange {
	const shortLists, maxBytes = 60, 500
	if before, after := splitList(c.Old), splitList(c.New); len(c.Old)+len(c.New) > shortLists {
		head := countCommonItems(before, after)
		before, after = before[head:], after[head:]
		slices.Reverse(before)
		slices.Reverse(after)
		if tail := countCommonItems(before, after); head+tail > 0 {
			c.Old, c.New = joinMiddle(before[tail:], head, tail), joinMiddle(after[tail:], head, tail)
		}
	}
	for _, text := range []*string{&c.Old, &c.New} {
		if len(*text) > maxBytes {
			*text = strings.ToValidUTF8((*text)[:maxBytes], "") + "..."
		}
	}
	return c
}

func splitList(text string) (items []string) {
	var nodes []yaml.Node
	if err := yaml.Unmarshal([]byte(text), &nodes); err != nil {
		return nil
	}
	characters := []rune(text)
	for i, n := range nodes {
		end := len(characters) - len("]")
		if i+1 < len(nodes) {
			end = nodes[i+1].Column - 1 - len(", ")
		}
		if n.Line != 1 || end < n.Column { // not as formatValue writes it
			return nil
		}
		items = append(items, string(characters[n.Column-1:end]))
	}
	return items
}

func countCommonItems(a, b []string) (count int) {
	for count < min(len(a), len(b)) && a[count] == b[count] {
		count++
	}
	return count
}

// joinMiddle writes a list from its middle items, which are in reverse order.
func joinMiddle(reversed []string, head, tail int) string {
	dots := []string{"..."}
	items := slices.Compact(slices.Concat(dots[:min(tail, 1)], reversed, dots[:min(head, 1)]))
	slices.Reverse(items)
	return "[" + strings.Join(items, ", ") + "]"
}

// FindDefault returns the value that a key has in a new role, or "" if that is no simple value.
func FindDefault(role runner.Role, key string) string {
	v := reflect.ValueOf(role)
	for _, name := range strings.Split(key, ".")[1:] {
		v = findField(reflect.Indirect(v), name)
	}
	if v.Kind() == reflect.Bool || (v.CanInt() || v.CanFloat() || v.Kind() == reflect.String) && !v.IsZero() {
		return fmt.Sprint(v)
	}
	return ""
}

func findField(v reflect.Value, key string) reflect.Value {
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	for field := range v.Type().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); name == key {
			return v.FieldByIndex(field.Index)
		}
	}
	return reflect.Value{}
}

// The kinds of changes.
const (
	KeyAdded   runner.ChangeKind = "added"
	KeyChanged runner.ChangeKind = "changed"
	KeyRemoved runner.ChangeKind = "removed"
)
