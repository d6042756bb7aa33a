package config

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// In braces, YAML takes a name without a colon for a key whose value is null: {search_path: a,b} has the
// keys search_path and b. The nodes do not differ from those of "b: ", so the text has to tell.

// colonless is a key in braces that has no colon.
type colonless struct {
	key, cut *yaml.Node // the value that a comma before the key has ended, with its key; nil: none
}

// findColonless remembers the keys without a colon below a node.
func (s *source) findColonless(n *yaml.Node, text *cursor) {
	var before colonless
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && n.Style&yaml.FlowStyle != 0 && i%2 == 0 {
			switch value := n.Content[i+1]; {
			case lacksColon(child, value, text):
				s.colonless[child] = before
			case value.Kind == yaml.ScalarNode && !IsNull(value):
				before = colonless{key: child, cut: value}
			default:
				before = colonless{}
			}
		}
		s.findColonless(child, text)
	}
}

// keyWithColon matches a key in quotes or without, up to its colon.
var keyWithColon = regexp.MustCompile(`^(?:"(?:\\.|[^"\\])*"|'(?:''|[^'])*'|[^"',}#][^,}#]*)\s*:`)

// lacksColon reports whether a key has no colon. It also mends {name:}, where yaml.v3 takes the colon for a part
// of the name.
func lacksColon(key, value *yaml.Node, text *cursor) bool {
	if key.Kind != yaml.ScalarNode || value.Value != "" || value.Style != 0 || !IsNull(value) {
		return false
	}
	written := text.from(key)
	if key.Style != 0 || !bytes.HasPrefix(written, []byte(key.Value)) {
		return !keyWithColon.Match(written)
	}
	if bytes.HasPrefix(bytes.TrimSpace(written[len(key.Value):]), []byte(":")) {
		return false
	}
	name, colon := strings.CutSuffix(key.Value, ":")
	key.Value = name
	return !colon
}

// cursor finds nodes in their text, in the order in which they are written. It counts as yaml.v3 does.
type cursor struct {
	rest         []byte
	line, column int
}

func newCursor(text []byte) *cursor { return &cursor{rest: withoutBOM(text), line: 1, column: 1} }

// from returns the text from a node on.
func (c *cursor) from(n *yaml.Node) []byte {
	for len(c.rest) > 0 && (c.line < n.Line || c.line == n.Line && c.column < n.Column) {
		r, size := utf8.DecodeRune(c.rest)
		c.rest, c.column = c.rest[size:], c.column+1
		if strings.ContainsRune("\n\u0085\u2028\u2029", r) || r == '\r' && !bytes.HasPrefix(c.rest, []byte("\n")) {
			c.line, c.column = c.line+1, 1
		}
	}
	return c.rest
}

// colonless returns what is known of a key without a colon, and whether it is one.
func (f *Files) colonless(key *yaml.Node) (colonless, bool) {
	s := f.Pos(key).source
	if s == nil {
		return colonless{}, false
	}
	found, ok := s.colonless[key]
	return found, ok
}

// CheckComma reports a key that is only the rest of the value before it, as b is in {search_path: a,b}.
// It returns whether the key is one. path is the key path of its mapping.
func (f *Files) CheckComma(key *yaml.Node, path string, p *Problems) bool {
	found, _ := f.colonless(key)
	if found.cut == nil {
		return false
	}
	// The message has neither part, since the value may be a secret.
	p.Add(f.Pos(found.cut), JoinPath(path, found.key.Value),
		`in braces a comma ends this value, and what follows is a name without a colon: quote the value, "a,b", `+
			`or write "name: value" after the comma`)
	return true
}

// lostValue reports a key of a map that is all or a part of a value, and returns whether it is one. A map takes any
// name, so nothing else would notice.
func (d *decoder) lostValue(key *yaml.Node, path string) bool {
	if _, ok := d.files.colonless(key); !ok {
		return false
	}
	if d.files.CheckComma(key, path, d.problems) {
		return true
	}
	if strings.ContainsAny(key.Value, ":= ") {
		d.problems.Add(d.files.Pos(key), path, `a name and its value need ": " between them: write {name: value}`)
		return true
	}
	d.warnColonless(key, path)
	return false
}

// warnColonless warns of a key that was perhaps meant to switch something on: {name: app, superuser}.
func (d *decoder) warnColonless(key *yaml.Node, path string) {
	if _, ok := d.files.colonless(key); ok {
		d.problems.Warn(d.files.Pos(key), JoinPath(path, key.Value),
			"has no colon, so its value is null: write the value, or %s: null", clip(key.Value))
	}
}
