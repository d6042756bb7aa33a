package config

import (
	"bytes"
	"errors"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config/internal/syntax"
)

// maxAliased limits what aliases add to a file: otherwise 100 kB of text can expand to any size.
const maxAliased = 100_000

// parse returns the document's node without aliases and merge keys, and nil when
// there was a problem.
func (f *Files) parse(s *source, p *Problems) *yaml.Node {
	if !f.unlock(s, p) || !s.clean(p) {
		return nil
	}
	if weigh(s.text) > maxNodes {
		p.Add(Pos{File: s.name}, "", "holds more than %d values: split it into several files", maxNodes)
		return nil
	}
	root, err := syntax.Parse(bytes.NewReader(s.text))
	if err != nil {
		s.closed = !s.calledYAML()
		s.explain(err, p)
		return nil
	}
	if root == nil || IsNull(root) {
		if s.holds == "" {
			return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Line: 1, Column: 1}
		}
		p.Add(Pos{File: s.name}, "", "is empty: %s", s.holds)
		return nil
	}
	s.closed = root.Kind == yaml.ScalarNode
	s.problems, s.colonless = p, map[*yaml.Node]colonless{}
	s.findColonless(root, newCursor(s.text))
	if s.vaulted {
		s.findPrivate(root)
	}
	return f.register(s, root, p)
}

// explain reports a syntax error at its place.
func (s *source) explain(err error, p *Problems) {
	if second, ok := errors.AsType[syntax.SecondDocumentError](err); ok {
		p.Add(Pos{File: s.name, Line: second.Line, Column: second.Column, source: s}, "", "%s", second)
		return
	}
	at, advice := syntax.Explain(s.text, err, s.vaulted)
	p.Add(s.at(at), "", "%s", advice)
}

// register remembers the places of a document's nodes, and returns it as parse does.
func (f *Files) register(s *source, root *yaml.Node, p *Problems) *yaml.Node {
	w := walk{
		files: f, source: s, problems: p,
		extent: map[*yaml.Node]extent{}, open: map[*yaml.Node]bool{}, unfolded: map[*yaml.Node]bool{},
	}
	f.mu.Lock()
	if f.nodes == nil {
		f.nodes = map[*yaml.Node]*source{}
	}
	w.register(root, 0)
	f.mu.Unlock()
	switch {
	case w.failed:
		return nil
	case !w.folded:
		return root
	case w.bomb(root):
		return nil
	}
	return w.unfold(root)
}

// maxNodes is the limit of values in a file. The parser needs about 300 bytes
// for each: half a gigabyte for a file of 4 MiB. An inventory of 10,000 hosts
// with 20 values each is well below.
const maxNodes = 500_000

// weigh estimates how many values a text has, before anything is made of them:
// it counts what separates them.
func weigh(text []byte) int {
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
	extent   map[*yaml.Node]extent // with the aliases expanded
	open     map[*yaml.Node]bool   // being measured: an alias to it is a cycle
	total    int
	folded   bool // has aliases or merge keys
	unfolded map[*yaml.Node]bool
}

// fatal reports a problem that makes the document unusable.
func (w *walk) fatal(n *yaml.Node, format string, args ...any) {
	w.failed = true
	w.problem(n, format, args...)
}

func (w *walk) problem(n *yaml.Node, format string, args ...any) {
	w.problems.Add(w.source.pos(n), "", format, args...)
}

// register remembers the file of each node, and reports duplicate keys and keys
// that are not scalars. The caller holds the lock of files.
func (w *walk) register(n *yaml.Node, depth int) {
	if depth > syntax.MaxDepth {
		if !w.failed {
			w.fatal(n, syntax.TooDeep, syntax.MaxDepth)
		}
		return
	}
	w.total++
	w.folded = w.folded || n.Kind == yaml.AliasNode
	w.files.nodes[n] = w.source
	if n.Kind != yaml.AliasNode {
		w.tag(n)
	}
	if n.Kind == yaml.MappingNode {
		w.keys(n)
	}
	for _, child := range n.Content {
		w.register(child, depth+1)
	}
}

func (w *walk) keys(n *yaml.Node) {
	seen := make(map[string]*yaml.Node, len(n.Content)/2)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		w.keyTag(key)
		if key.Kind == yaml.AliasNode && key.Alias != nil && key.Alias.Kind == yaml.ScalarNode {
			key = key.Alias
		}
		switch {
		case key.Kind == yaml.MappingNode:
			w.fatal(key, "%s", w.mappingAsKey(key))
			continue
		case key.Kind != yaml.ScalarNode:
			w.fatal(key, "a key must be text, not %s", describe(key))
			continue
		}
		if before, ok := seen[key.Value]; ok {
			w.problem(n.Content[i], "the key %q is given twice: first in line %d", clip(key.Value), before.Line)
			continue
		}
		seen[key.Value] = n.Content[i]
		w.folded = w.folded || key.ShortTag() == "!!merge"
	}
}

// mappingAsKey says what a mapping in place of a key was meant to be.
func (w *walk) mappingAsKey(key *yaml.Node) string {
	line, _ := w.source.line(key.Line)
	if at := offset(line, key.Column); at > 0 && strings.HasPrefix(line[at-1:], "{{") {
		return syntax.BareTemplate
	}
	return "a mapping cannot be a key: write quotes around a key that begins with {"
}

// extent is the size of a node with its aliases expanded.
type extent struct{ nodes, levels int }

// bomb reports aliases that contain themselves, or expand to too much.
func (w *walk) bomb(root *yaml.Node) bool {
	unfolded := w.measure(root)
	switch {
	case w.failed:
	case unfolded.nodes > w.total+maxAliased:
		w.fatal(root, "its aliases expand to more than %d values", maxAliased)
	case unfolded.levels > syntax.MaxDepth:
		w.fatal(root, "its aliases expand to more than %d levels", syntax.MaxDepth)
	}
	return w.failed
}

// measure returns the size of a node; each node is measured once.
func (w *walk) measure(n *yaml.Node) extent {
	if e, ok := w.extent[n]; ok {
		return e
	}
	if w.open[n] {
		w.fatal(n, "contains itself through an alias")
		return extent{}
	}
	w.open[n] = true
	e := extent{nodes: 1, levels: 1}
	if n.Kind == yaml.AliasNode && n.Alias != nil {
		e = w.measure(n.Alias)
	}
	for _, child := range n.Content {
		below := w.measure(child)
		// The limit keeps a hundred doublings from overflowing.
		e.nodes = min(e.nodes+below.nodes, 1<<40)
		e.levels = max(e.levels, below.levels+1)
	}
	w.open[n] = false
	w.extent[n] = e
	return e
}

// tag refuses unknown tags, wherever they are, and the one that marks resolved
// secrets, which only Resolve may write. A refused value becomes null, so that
// nothing uses it.
func (w *walk) tag(n *yaml.Node) {
	if isPlainTag(n) || isSource(n) && n.Tag != tagDerived || w.source.sent && n.ShortTag() == tagSecret {
		return
	}
	pos := w.source.pos(n)
	pos.secret = SoundsSecret(n.Tag)
	w.problems.Add(pos, "", syntax.UnknownTag)
	w.problems.lose(pos, "")
	n.Kind, n.Tag, n.Value, n.Content, n.Style = yaml.ScalarNode, "!!null", "", nil, 0
}

// keyTag refuses tags of keys.
func (w *walk) keyTag(key *yaml.Node) {
	if key.Kind == yaml.ScalarNode && !isPlainTag(key) {
		w.problem(key, "a key takes no tag: quote a key that begins with !")
		key.Tag = "!!str"
	}
}

// unfold replaces aliases and merge keys by what they stand for. All aliases of
// an anchor share its node, whose place is where it was written.
func (w *walk) unfold(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return w.unfold(n.Alias)
	}

	if w.unfolded[n] {
		return n
	}
	w.unfolded[n] = true
	n.Anchor = ""
	for i, child := range n.Content {
		n.Content[i] = w.unfold(child)
	}
	if n.Kind == yaml.MappingNode {
		w.mergeKeys(n)
	}
	return n
}

// mergeKeys replaces << by the keys that the mapping does not have itself. If
// several mappings are merged, the first one that has a key counts.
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
				w.problem(m, "<< merges mappings, not %s", describe(m))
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
