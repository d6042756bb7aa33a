package config

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// In a flow mapping, YAML reads a name without a colon as a key with a null value: {search_path: a,b} has the keys
// search_path and b. The nodes are the same as for "b: ", so only the source text shows the difference.

// colonless describes a key in a flow mapping that has no colon.
type colonless struct {
	key, cut *yaml.Node // key and value of the preceding entry, if a comma cut that value short; otherwise nil
}

// findColonless walks the tree below n and records each mapping key that has no colon.
func (s *source) findColonless(n *yaml.Node, text *cursor) {
	var before colonless
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && n.Style&yaml.FlowStyle != 0 && i%2 == 0 {
			switch value := n.Content[i+1]; {
			case lacksColon(child, value, text):
				s.colonless[child] = before
			case value.Kind == yaml.ScalarNode && !yamlnode.IsNull(value):
				before = colonless{key: child, cut: value}
			default:
				before = colonless{}
			}
		}
		s.findColonless(child, text)
	}
}

// keyWithColon matches a quoted or unquoted key, up to its colon.
var keyWithColon = regexp.MustCompile(`^(?:"(?:\\.|[^"\\])*"|'(?:''|[^'])*'|[^"',}#][^,}#]*)\s*:`)

// lacksColon reports whether a key has no colon. It also fixes {name:}, where yaml.v3 treats the colon as part of the
// name.
func lacksColon(key, value *yaml.Node, text *cursor) bool {
	if key.Kind != yaml.ScalarNode || value.Value != "" || value.Style != 0 || !yamlnode.IsNull(value) {
		return false
	}
	written := text.advanceTo(key)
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

// cursor locates nodes in the source text, in document order. It counts lines and columns like yaml.v3.
type cursor struct {
	rest         []byte
	line, column int
}

func newCursor(text []byte) *cursor {
	return &cursor{rest: text, line: 1, column: 1}
}

// advanceTo moves to a node and returns the text from there on.
func (c *cursor) advanceTo(n *yaml.Node) []byte {
	for len(c.rest) > 0 && (c.line < n.Line || c.line == n.Line && c.column < n.Column) {
		r, size := utf8.DecodeRune(c.rest)
		c.rest, c.column = c.rest[size:], c.column+1
		if strings.ContainsRune("\n\u0085\u2028\u2029", r) || r == '\r' && !bytes.HasPrefix(c.rest, []byte("\n")) {
			c.line, c.column = c.line+1, 1
		}
	}
	return c.rest
}

// lookupColonless returns the record of a key without a colon, and whether there is one.
func (f *Files) lookupColonless(key *yaml.Node) (colonless, bool) {
	s := f.Pos(key).source
	if s == nil {
		return colonless{}, false
	}
	found, ok := s.colonless[key]
	return found, ok
}

// CheckComma detects a value that YAML has split at a comma: in {search_path: a,b}, "b" becomes a key. For such a key,
// it adds a problem and returns true. path is the key path of the mapping.
func (f *Files) CheckComma(key *yaml.Node, path string, p *Problems) bool {
	found, _ := f.lookupColonless(key)
	if found.cut == nil {
		return false
	}
	// The message quotes neither part, because the value may be a secret.
	p.Add(f.Pos(found.cut), yamlnode.JoinPath(path, found.key.Value),
		`in braces a comma ends this value, so the rest is read as a key without a colon: quote the value ("a,b"), `+
			`or write "name: value" after the comma`)
	return true
}

// checkMisreadKey reports whether YAML has parsed a value, or part of one, as a map key. If so, it adds a problem.
func (d *decoder) checkMisreadKey(key *yaml.Node, path string) bool {
	// A map accepts any key, so no other check would notice this mistake.
	if _, ok := d.files.lookupColonless(key); !ok {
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

// warnColonless warns about a key that may have been meant as a boolean flag: {name: app, superuser}.
func (d *decoder) warnColonless(key *yaml.Node, path string) {
	if _, ok := d.files.lookupColonless(key); ok {
		d.problems.Warn(d.files.Pos(key), yamlnode.JoinPath(path, key.Value),
			"has no colon, so its value is null: add a colon and a value, or write %s: null", clipValue(key.Value))
	}
}
