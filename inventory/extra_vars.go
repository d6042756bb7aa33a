package inventory

import (
	"encoding/json"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/shellwords"
)

// readExtraVars reads the variables given with -e.
func (l *loader) readExtraVars(extra []string) {
	for _, text := range extra {
		text = strings.TrimSpace(text)
		var n *yaml.Node
		switch {
		case text == "":
			continue
		case !utf8.ValidString(text):
			l.inv.Files.Parse("-e", []byte(text), l.problems) // only to report the error with its position
		case text[0] == '@':
			n = l.inv.Files.LoadVars(text[1:], l.problems)
		case text[0] == '{' || text[0] == '[':
			n = l.inv.Files.Parse("-e", []byte(text), l.problems)
		default:
			n = l.parseAssignments(text)
		}
		switch {
		case n == nil:
			l.markBroken()
		case n.Kind != yaml.MappingNode:
			l.addProblem(n, "", "-e takes variables: name=value, {name: value} or @file")
		default:
			l.inv.extra = append(l.inv.extra, layer{"-e", n})
		}
	}
}

// parseAssignments parses name=value pairs, in which quotes protect spaces. All values are strings.
func (l *loader) parseAssignments(text string) *yaml.Node {
	words, err := shellwords.SplitAssignments(text)
	if err != nil {
		l.problems.Add(config.Pos{File: "-e"}, "", "%v", err)
		return nil
	}
	var written []string
	for i, word := range words {
		name, value, ok := strings.Cut(word, "=")
		if !ok || name == "" {
			l.reportNonAssignment(i, word)
			return nil
		}
		if section, key, ok := strings.Cut(name, "."); ok {
			l.problems.Add(config.Pos{File: "-e"}, "", "%q is not a valid variable name: to set a nested key, "+
				"use -e '{%s: {%s: ...}}'", name, section, key)
			return nil
		}
		quotedName, _ := json.Marshal(name)
		quotedValue, _ := json.Marshal(value)
		written = append(written, string(quotedName)+": "+string(quotedValue))
	}
	return l.inv.Files.Parse("-e", []byte("{"+strings.Join(written, ", ")+"}"), l.problems)
}

// reportNonAssignment reports a word in -e that is not name=value. If the word follows an assignment, it may be the
// rest of a secret, so the message omits it.
func (l *loader) reportNonAssignment(at int, word string) {
	pos := config.Pos{File: "-e"}
	if at > 0 {
		l.problems.Add(pos, "", "word %d is not a variable: write name=value, with quotes around a value that has spaces",
			at+1)
		return
	}
	l.problems.Add(pos, "", "%q is not a variable: write name=value, {name: value} or @file", word)
}

// TakeExtra removes a -e variable from all hosts and returns its value. Use it for variables that are parameters of an
// action, not role settings. The second result reports whether the variable was set. If it was set several times, the
// last value wins.
func (i *Inventory) TakeExtra(name string, p *config.Problems) (value string, given bool) {
	i.parameters = append(i.parameters, name)
	for _, l := range i.extra {
		var kept []*yaml.Node
		for at := 0; at+1 < len(l.node.Content); at += 2 {
			key, node := l.node.Content[at], l.node.Content[at+1]
			if key.Value != name {
				kept = append(kept, key, node)
				continue
			}
			if node.Kind != yaml.ScalarNode {
				p.Add(i.Files.Pos(node), name, "must be a string: write -e %s=TEXT", name)
				continue
			}
			value, given = node.Value, true
		}
		l.node.Content = kept
	}
	return value, given
}
