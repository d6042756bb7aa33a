package taskload

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// action reads the module of a task and its parameters. more is the keyword args, or nil.
func (p *Play) action(t *tasks.Task, key, n, more *yaml.Node) {
	spec, _ := p.Catalog.Find(key.Value)
	t.Module, t.Args = spec.Names[0], value.Map()
	for _, given := range []*yaml.Node{more, n} {
		switch {
		case value.IsNull(given):
		case value.IsMap(given):
			p.join(t.Args, given)
		case given.Kind != yaml.ScalarNode:
			p.problem(given, "the parameters of %s are a mapping, or a text of key=value", t.Module)
		case (given == more || spec.FreeForm == "") && isOneExpression(given):
			t.MoreArgs = p.checked(given)
		default:
			p.join(t.Args, p.assignments(spec, given))
		}
	}
	if t.Includes() {
		p.apply(t)
	}
	p.checkArguments(t, spec, key)
}

// join keeps the keys, which have places.
func (p *Play) join(args, more *yaml.Node) {
	args.Content = value.Only(args, func(name string) bool { return value.Get(more, name) == nil }).Content
	args.Content = append(args.Content, more.Content...)
}

func isOneExpression(n *yaml.Node) bool {
	words, _ := split(n.Value) // none, if it cannot be split
	return len(words) == 1 && strings.HasPrefix(n.Value[words[0].from:], "{{")
}

func (p *Play) checkArguments(t *tasks.Task, spec module.Spec, key *yaml.Node) {
	for name, n := range value.Pairs(t.Args) {
		switch p.checked(name); {
		case t.IsExpression(name.Value, n):
			p.conditions(n)
		case t.Module == tasks.SetFact && !value.IsTemplate(name):
			p.variableName(name, t.Module)
			fallthrough
		default:
			p.checked(n)
		}
	}
	switch t.Module {
	case tasks.SetFact:
		return
	case tasks.Meta:
		if module.Computed(t.Args) || t.MoreArgs != nil {
			p.problem(key, "meta takes no template")
		}
	}
	for _, fault := range spec.Check(t.Args, t.MoreArgs == nil) {
		p.problem(cmp.Or(fault.Node, key), "%v", fault)
	}
}

// apply takes the keywords for the included tasks out of the parameters.
func (p *Play) apply(t *tasks.Task) {
	for key, n := range value.Pairs(value.Get(t.Args, "apply")) {
		if !p.keyword(&t.Apply, key.Value, n) {
			p.unknown(key, "apply takes no keyword", inherited())
		}
	}
	t.Args = value.Only(t.Args, func(name string) bool { return name != "apply" })
}

// assignments reads key=value. That happens before anything is rendered, so a value cannot bring parameters.
func (p *Play) assignments(spec module.Spec, n *yaml.Node) *yaml.Node {
	args := value.Map()
	if !value.IsText(n) { // a secret, or a command such as true
		args.Content = []*yaml.Node{p.made(cmp.Or(spec.FreeForm, "free form"), n), n}
		if n.Tag == value.TagBool {
			args.Content[1] = p.made(n.Value, n)
		}
		return args
	}
	words, err := split(n.Value)
	if err != nil {
		p.problem(n, "%v: write the parameters of %s as a mapping", err, spec.Names[0])
	}
	var free strings.Builder
	end := 0
	for _, w := range words {
		if name, text, is := assignment(spec, n.Value[w.from:w.to]); is {
			args.Content = append(args.Content, p.made(name, n), p.made(unquote(text), n))
		} else {
			free.WriteString(n.Value[end:w.to])
		}
		end = w.to
	}
	switch rest := strings.TrimSpace(free.String()); {
	case rest == "":
	case spec.FreeForm == "":
		p.problem(n, "%s takes only key=value: write quotes around a value with blanks", spec.Names[0])
	default:
		if strings.HasSuffix(n.Value, "\n") && spec.FreeForm == "cmd" {
			rest += "\n"
		}
		args.Content = append(args.Content, p.made(spec.FreeForm, n), p.made(rest, n))
	}
	return args
}

// assignment reports whether a word is a parameter. In a command, most words with = are part of the command.
func assignment(spec module.Spec, word string) (name, text string, is bool) {
	name, text, is = strings.Cut(word, "=")
	if spec.FreeForm == "cmd" {
		beside := strings.Fields("chdir creates executable removes stdin stdin_add_newline strip_empty_ends")
		return name, text, is && slices.Contains(beside, name)
	}
	computed := spec.Names[0] == tasks.SetFact && strings.Count(name, "{{") == strings.Count(name, "}}")
	return name, text, is && (identifier.MatchString(strings.ReplaceAll(name, "-", "_")) || computed)
}

// unquote takes the quotes off a value, and reads its escapes.
func unquote(text string) string {
	if len(text) > 1 && strings.ContainsRune(`"'`, rune(text[0])) && text[len(text)-1] == text[0] {
		text = text[1 : len(text)-1]
	}
	return strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\t`, "\t", `\r`, "\r", `\"`, `"`, `\'`, `'`).Replace(text)
}

// word is a part of a text.
type word struct{ from, to int }

// split finds the words of a text. Blanks in quotes and in Jinja's braces part none.
func split(text string) ([]word, error) {
	var words []word
	for at := 0; at < len(text); at++ {
		if strings.ContainsRune(" \t\n", rune(text[at])) {
			continue
		}
		length, err := wordLength(text[at:])
		if err != nil {
			return nil, err
		}
		words = append(words, word{at, at + length})
		at += length
	}
	return words, nil
}

func wordLength(text string) (int, error) {
	var quote byte
	for at := 0; at < len(text); at++ {
		switch c := text[at]; {
		case c == '\\' && at+1 < len(text) && text[at+1] != '\n':
			at++
		case c == '{':
			at += braces(text[at:])
		case c == quote:
			quote = 0
		case quote != 0:
		case strings.ContainsRune(`"'`, rune(c)):
			quote = c
		case strings.ContainsRune(" \t\n", rune(c)):
			return at, nil
		}
	}
	if quote != 0 {
		return 0, errors.New("a quote is not closed")
	}
	return len(text), nil
}

// braces returns how far it is to the last character of the Jinja that a text begins with; 0 if it begins with none.
func braces(text string) int {
	for _, pair := range [][2]string{{"{{", "}}"}, {"{%", "%}"}, {"{#", "#}"}} {
		if end := strings.Index(text, pair[1]); end > 0 && strings.HasPrefix(text, pair[0]) {
			return end + 1
		}
	}
	return 0
}
