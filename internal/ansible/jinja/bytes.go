package jinja

import (
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// What a command prints need not be UTF-8. A builtin keeps such bytes, or fails.

func toLower(s string) string { return mapValid(s, strings.ToLower) }

func toUpper(s string) string { return mapValid(s, strings.ToUpper) }

// mapValid converts the parts of s that are UTF-8, and keeps the bytes between them.
func mapValid(s string, convert func(string) string) string {
	var converted strings.Builder
	from := 0
	for at, r := range s {
		if r == utf8.RuneError && !strings.HasPrefix(s[at:], "\ufffd") {
			converted.WriteString(convert(s[from:at]))
			converted.WriteByte(s[at])
			from = at + 1
		}
	}
	return converted.String() + convert(s[from:])
}

// rejectReplacedBytes fails if a builtin has put U+FFFD, plain or escaped, where its input has other bytes.
func (c *call) rejectReplacedBytes(result *yaml.Node) {
	if result.Kind != yaml.ScalarNode && c.name != "from_json" && !strings.HasSuffix(c.name, "json_query") {
		return // the others only rearrange their items
	}
	made := countReplacements(result)
	if made == 0 {
		return
	}
	given := value.List(slices.DeleteFunc(append([]*yaml.Node{c.in}, c.args...), value.IsNull)...)
	c.measure(given) // it may contain itself
	failUnless(value.IsUTF8(given) || made <= countReplacements(given), "%s: %w", c.name, value.ErrNotUTF8)
}

func countReplacements(v *yaml.Node) (count int) {
	value.Walk(v, func(n *yaml.Node) {
		for _, form := range []string{"\ufffd", `\ufffd`, `\uFFFD`} {
			count += strings.Count(n.Value, form)
		}
	})
	return count
}
