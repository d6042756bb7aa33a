package playbooks

import (
	"slices"
	"strings"
	"unicode"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// pair is a key of a mapping and its value.
type pair struct {
	name       string
	key, value *yaml.Node
}

// knownPairs returns the entries of a mapping that have known keys, and reports every other key as a problem.
// refused(key) returns the reason why a key is unsupported, or "" if the key is simply unknown.
func (l *loader) knownPairs(n *yaml.Node, path string, known []string, refused func(string) string) []pair {
	var pairs []pair
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if key.Kind != yaml.ScalarNode {
			l.addProblem(key, path, "a key must be a word")
			continue
		}
		name := key.Value
		if isImport(key) {
			name = importPlaybook
		}
		switch {
		case !slices.Contains(known, name):
			l.unknownKey(key, path, known, refused)
			continue
		case hasKey(pairs, name):
			if key.Value != name || isImport(key) { // otherwise the YAML parser already reported it
				l.addProblem(key, name, "is given twice")
			}
			continue
		}
		pairs = append(pairs, pair{name: name, key: key, value: n.Content[i+1]})
	}
	return pairs
}

func (l *loader) unknownKey(key *yaml.Node, path string, known []string, refused func(string) string) {
	if why := refused(key.Value); why != "" {
		l.addProblem(key, yamlnode.JoinPath(path, key.Value), "%s", why)
		return
	}
	l.addProblem(key, path, "unknown key %q%s", key.Value, spelling.DidYouMean(key.Value, known))
}

// readString returns a scalar's value, and whether it is valid.
func (l *loader) readString(n *yaml.Node, path, what string) (string, bool) {
	if n.Kind != yaml.ScalarNode || yamlnode.IsNull(n) || strings.TrimSpace(n.Value) == "" {
		l.addProblem(n, path, "must be %s", what)
		return "", false
	}
	if tag := n.ShortTag(); !strings.HasPrefix(tag, "!!") && tag != "!unsafe" && tag != "!" {
		l.addProblem(n, path, "%s is not supported in a playbook: use a literal value", tag)
		return "", false
	}
	text := strings.TrimSpace(n.Value)
	if strings.Contains(text, "{{") && n.ShortTag() != "!unsafe" {
		l.addProblem(n, path, "templates are not supported here: use a literal value, or use -l to limit the hosts of a run")
		return "", false
	}
	for _, c := range text {
		if unicode.IsControl(c) {
			l.addProblem(n, path, "must not contain the character %q", c)
			return "", false
		}
	}
	return text, true
}

// readStrings returns the scalars of a list. A single scalar counts as a list of one.
func (l *loader) readStrings(n *yaml.Node, path, what string) []item {
	nodes, expected := n.Content, what
	if n.Kind != yaml.SequenceNode || len(n.Content) == 0 {
		nodes, expected = []*yaml.Node{n}, what+", or a list of them"
	}
	var list []item
	for _, node := range nodes {
		if text, ok := l.readString(node, path, expected); ok {
			list = append(list, item{text: text, node: node})
		}
	}
	return list
}

// item is an element of a list of strings.
type item struct {
	text string
	node *yaml.Node
}

func (l *loader) addProblem(n *yaml.Node, path, format string, args ...any) {
	l.problems.Add(l.files.Pos(n), path, format, args...)
}
