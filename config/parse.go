package config

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config/internal/syntax"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/textpos"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Limits on what aliases may add to a file. Without them, 100 kB of text could expand to any size.
const (
	maxAliased      = 100_000 // nodes
	maxAliasedBytes = 16 << 20
)

// parseSource returns the document's root node with aliases and merge keys resolved, or nil on error.
func (f *Files) parseSource(s *source, p *Problems) *yaml.Node {
	if !f.decodeSource(s, p) {
		return nil
	}
	if !s.sent && estimateNodes(s.text) > maxNodes { // a section may be merged from several files
		p.Add(Pos{File: s.name}, "", "holds more than %d values: split it into several files", maxNodes)
		return nil
	}
	root, ok := s.parseText(p)
	if !ok {
		return nil
	}
	if root == nil || yamlnode.IsNull(root) {
		if s.emptyHint == "" {
			return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Line: 1, Column: 1}
		}
		p.Add(Pos{File: s.name}, "", "is empty: %s", s.emptyHint)
		return nil
	}
	s.closed = root.Kind == yaml.ScalarNode
	s.problems, s.colonless = p, map[*yaml.Node]colonless{}
	s.findColonless(root, newCursor(s.text))
	if s.vaulted {
		s.findPrivate(root)
	}
	return f.registerDocument(s, root, p)
}

// reportSyntaxError reports a syntax error at its position.
func (s *source) reportSyntaxError(err error, p *Problems) {
	if second, ok := errors.AsType[syntax.SecondDocumentError](err); ok {
		p.Add(Pos{File: s.name, Line: second.Line, Column: second.Column, source: s}, "", "%s", second)
		return
	}
	at, advice := syntax.Explain(s.text, err, s.vaulted)
	p.Add(s.posAt(at), "", "%s", advice)
}

// registerDocument records the positions of a document's nodes. It returns the root with aliases and merge keys
// resolved, or nil on error.
func (f *Files) registerDocument(s *source, root *yaml.Node, p *Problems) *yaml.Node {
	w := walk{
		files: f, source: s, problems: p,
		extent: map[*yaml.Node]extent{}, open: map[*yaml.Node]bool{}, unfolded: map[*yaml.Node]bool{},
	}
	f.mu.Lock()
	if f.nodes == nil {
		f.nodes = map[*yaml.Node]*source{}
	}
	w.registerNode(root, 0)
	f.mu.Unlock()
	switch {
	case w.failed:
		return nil
	case !w.folded:
		return root
	case w.isAliasBomb(root):
		return nil
	}
	return w.expandAliases(root)
}

// maxNodes limits the number of values in a file. The parser needs about 300 bytes per value, which could reach half a
// gigabyte for a 4 MiB file. An inventory of 10,000 hosts with 20 values each is well below the limit.
const maxNodes = 500_000

// estimateNodes estimates the number of values in a text without parsing it, by counting separators.
func estimateNodes(text []byte) int {
	nodes := 0
	for line := range bytes.Lines(text) {
		line = bytes.TrimLeft(line, " ")
		if len(line) > 0 && line[0] == '#' {
			continue
		}
		for at, c := range line {
			switch c {
			case ',', '[', '{':
				nodes++
			case ':', '?', '-':
				if at+1 == len(line) || bytes.IndexByte([]byte(" \t\r\n"), line[at+1]) >= 0 {
					nodes += 2
				}
			}
		}
	}
	return nodes
}

// walk visits the nodes of a document that was just parsed.
type walk struct {
	files    *Files
	source   *source
	problems *Problems
	failed   bool
	extent   map[*yaml.Node]extent // sizes with aliases expanded
	open     map[*yaml.Node]bool   // nodes being measured; an alias to one of them is a cycle
	total    int
	folded   bool // the document has aliases or merge keys
	unfolded map[*yaml.Node]bool
}

// addFatal reports a problem that makes the document unusable.
func (w *walk) addFatal(n *yaml.Node, format string, args ...any) {
	w.failed = true
	w.addProblem(n, format, args...)
}

func (w *walk) addProblem(n *yaml.Node, format string, args ...any) {
	w.problems.Add(w.source.posOf(n), "", format, args...)
}

// registerNode records the file of each node, and reports duplicate and non-scalar keys. The caller must hold
// w.files.mu.
func (w *walk) registerNode(n *yaml.Node, depth int) {
	if depth > yamlnode.MaxDepth {
		if !w.failed {
			w.addFatal(n, syntax.TooDeep, yamlnode.MaxDepth)
		}
		return
	}
	w.total++
	w.folded = w.folded || n.Kind == yaml.AliasNode
	w.files.nodes[n] = w.source
	if n.Kind != yaml.AliasNode {
		w.checkTag(n)
	}
	if n.Kind == yaml.MappingNode {
		// In a play, a second "hosts" or "roles" is most often a forgotten dash.
		if isPlay, _ := yamlnode.Get(n, "hosts"); w.source.lastKeyWins && (depth != 1 || isPlay == nil) {
			w.dropRepeatedKeys(n)
		}
		w.checkKeys(n)
	}
	for _, child := range n.Content {
		w.registerNode(child, depth+1)
	}
}

// dropRepeatedKeys keeps the last value of each key, in the place of the first.
func (w *walk) dropRepeatedKeys(n *yaml.Node) {
	places, kept := map[string]int{}, n.Content[:0]
	for pair := range slices.Chunk(n.Content, 2) {
		at, repeated := places[pair[0].Value]
		if !repeated || pair[0].Kind != yaml.ScalarNode || pair[0].Value == "<<" || hasAnchor(kept[at+1]) {
			places[pair[0].Value], kept = len(kept), append(kept, pair...)
			continue
		}
		w.problems.Warn(w.source.posOf(pair[0]), "", "the key %q is given twice, so its value in line %d is ignored",
			clipValue(pair[0].Value), kept[at].Line)
		kept[at+1] = pair[1]
	}
	n.Content = kept
}

func hasAnchor(n *yaml.Node) bool { return n.Anchor != "" || slices.ContainsFunc(n.Content, hasAnchor) }

func (w *walk) checkKeys(n *yaml.Node) {
	seen := make(map[string]*yaml.Node, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		w.checkKeyTag(key)
		if key.Kind == yaml.AliasNode && key.Alias != nil && key.Alias.Kind == yaml.ScalarNode {
			key = key.Alias
		}
		switch {
		case key.Kind == yaml.MappingNode:
			w.addFatal(key, "%s", w.mappingAsKey(key))
			continue
		case key.Kind != yaml.ScalarNode:
			w.addFatal(key, "a key must be a string, not %s", describeNode(key))
			continue
		}
		if before, ok := seen[key.Value]; ok {
			w.addProblem(n.Content[i], "the key %q is given twice: first in line %d", clipValue(key.Value), before.Line)
			continue
		}
		seen[key.Value] = n.Content[i]
		w.folded = w.folded || key.ShortTag() == "!!merge"
	}
}

// mappingAsKey returns the message for a mapping used as a key, with the likely fix.
func (w *walk) mappingAsKey(key *yaml.Node) string {
	line, _ := w.source.lineText(key.Line)
	if at := textpos.ByteOffset(line, key.Column); at > 0 && strings.HasPrefix(line[at-1:], "{{") {
		return syntax.BareTemplate
	}
	return "a mapping cannot be a key: write quotes around a key that begins with {"
}

// extent is the size of a node with its aliases expanded.
type extent struct{ nodes, bytes, levels int }

// isAliasBomb adds a problem and returns true if aliases are cyclic or expand too much.
func (w *walk) isAliasBomb(root *yaml.Node) bool {
	unfolded := w.measureNode(root)
	switch {
	case w.failed:
	case unfolded.nodes > w.total+maxAliased:
		w.addFatal(root, "its aliases expand to more than %d values", maxAliased)
	case unfolded.bytes > len(w.source.text)+maxAliasedBytes:
		w.addFatal(root, "its aliases expand to more than %d MiB", maxAliasedBytes>>20)
	case unfolded.levels > yamlnode.MaxDepth:
		w.addFatal(root, "its aliases expand to more than %d levels", yamlnode.MaxDepth)
	}
	return w.failed
}

// measureNode returns the expanded size of a node. The result is cached.
func (w *walk) measureNode(n *yaml.Node) extent {
	if e, ok := w.extent[n]; ok {
		return e
	}
	if w.open[n] {
		w.addFatal(n, "contains itself through an alias")
		return extent{}
	}
	w.open[n] = true
	e := extent{nodes: 1, bytes: len(n.Value), levels: 1}
	if n.Kind == yaml.AliasNode && n.Alias != nil {
		e = w.measureNode(n.Alias)
	}
	for _, child := range n.Content {
		below := w.measureNode(child)
		// The cap prevents an integer overflow when nested aliases double the size many times.
		e.nodes = min(e.nodes+below.nodes, 1<<40)
		e.bytes = min(e.bytes+below.bytes, 1<<40)
		e.levels = max(e.levels, below.levels+1)
	}
	w.open[n] = false
	w.extent[n] = e
	return e
}

// checkTag rejects unknown tags. It also rejects !secret, an internal tag that only Resolve may produce. A rejected
// value becomes null, so that nothing uses it.
func (w *walk) checkTag(n *yaml.Node) {
	if isPlainTag(n) || isSource(n) && n.Tag != tagDerived || w.source.sent && isResolved(n) {
		return
	}
	pos := w.source.posOf(n)
	pos.secret = redact.SoundsSecret(n.Tag)
	w.problems.Add(pos, "", syntax.UnknownTag)
	w.problems.markLost(pos, "")
	n.Kind, n.Tag, n.Value, n.Content, n.Style = yaml.ScalarNode, "!!null", "", nil, 0
}

// checkKeyTag rejects tags on keys.
func (w *walk) checkKeyTag(key *yaml.Node) {
	if key.Kind == yaml.ScalarNode && !isPlainTag(key) {
		w.addProblem(key, "a key cannot have a YAML tag: quote a key that begins with !")
		key.Tag = "!!str"
	}
}

// expandAliases resolves aliases and merge keys. All aliases of an anchor share its node, and so have the anchor's
// position.
func (w *walk) expandAliases(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return w.expandAliases(n.Alias)
	}

	if w.unfolded[n] {
		return n
	}
	w.unfolded[n] = true
	n.Anchor = ""
	for i, child := range n.Content {
		n.Content[i] = w.expandAliases(child)
	}
	if n.Kind == yaml.MappingNode {
		w.mergeKeys(n)
	}
	return n
}

// mergeKeys expands the YAML merge key (<<) in a mapping. The mapping's own keys take precedence. If several merged
// mappings have the same key, the first mapping wins.
func (w *walk) mergeKeys(n *yaml.Node) {
	var own, brought []*yaml.Node
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if key.Value != "<<" || key.ShortTag() != "!!merge" {
			own = append(own, key, value)
			continue
		}
		from := []*yaml.Node{value}
		if value.Kind == yaml.SequenceNode {
			from = value.Content
		}
		for _, m := range from {
			if m.Kind != yaml.MappingNode {
				w.addProblem(m, "the merge key << accepts only mappings, not %s", describeNode(m))
				continue
			}
			brought = append(brought, m.Content...)
		}
	}

	has := map[string]bool{}
	for i := 0; i+1 < len(own); i += 2 {
		has[own[i].Value] = true
	}
	for i := 0; i+1 < len(brought); i += 2 {
		if !has[brought[i].Value] {
			has[brought[i].Value] = true
			own = append(own, brought[i], brought[i+1])
		}
	}
	n.Content = own
}
