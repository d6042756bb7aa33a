package taskload

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// parseAction parses a task's module and parameters. The argument "more" is the value of the task's "args" keyword, or
// nil.
func (p *Play) parseAction(t *tasks.Task, key, n, more *yaml.Node, f tasks.Frame) {
	spec, _ := p.Catalog.Find(key.Value)
	t.Module, t.Args = spec.Names[0], value.Map()
	for _, given := range []*yaml.Node{more, n} {
		switch {
		case value.IsNull(given):
		case value.IsMap(given):
			p.mergeArgs(t.Args, given)
		case given.Kind != yaml.ScalarNode:
			p.addProblem(given, "the parameters of %s must be a mapping or a key=value string", t.Module)
		case (given == more || spec.FreeForm == "") && isOneExpression(given):
			t.MoreArgs = p.checkTemplates(given)
		default:
			p.mergeArgs(t.Args, p.parseKeyValues(spec, given))
		}
	}
	if t.Includes() {
		p.extractApply(t, f)
	}
	p.checkArguments(t, spec, key)
}

// mergeArgs merges the mapping "more" into args. It reuses the key nodes, because they carry source positions.
func (p *Play) mergeArgs(args, more *yaml.Node) {
	args.Content = value.Only(args, func(name string) bool { return value.Get(more, name) == nil }).Content
	args.Content = append(args.Content, more.Content...)
}

func isOneExpression(n *yaml.Node) bool {
	words, _ := splitWords(n.Value) // no words on error
	return len(words) == 1 && strings.HasPrefix(n.Value[words[0].from:], "{{") &&
		!strings.Contains(embedded.ReplaceAllString(n.Value, ""), "=")
}

func (p *Play) checkArguments(t *tasks.Task, spec module.Spec, key *yaml.Node) {
	for name, n := range value.Pairs(t.Args) {
		switch p.checkTemplates(name); {
		case t.IsExpression(name.Value, n):
			p.parseConditions(n)
		case t.Module == tasks.SetFact && !value.IsTemplate(name):
			p.variableName(name, t.Module)
			fallthrough
		default:
			p.checkTemplates(n)
		}
	}
	p.checkAgainstModule(t, spec, key)
}

func (p *Play) checkAgainstModule(t *tasks.Task, spec module.Spec, key *yaml.Node) {
	switch t.Module {
	case tasks.SetFact:
		return
	case tasks.Reboot:
		if t.Loop != nil || t.Until != nil {
			p.addUnsupported(key, "pgrun's reboot has no loop and no until: put it into a file for include_tasks")
		}
	case tasks.Meta:
		if module.Computed(t.Args) || t.MoreArgs != nil {
			p.addProblem(key, "the meta module does not accept templates")
		}
	}
	for _, fault := range spec.Check(p.setAsideOmittable(t, spec), t.MoreArgs == nil && (!p.hasDefaults || t.Steers())) {
		p.addUnsupported(cmp.Or(fault.Node, key), fault.Error())
	}
}

// setAsideOmittable returns the parameters without the unknown ones that may be omitted. Ansible drops those before a
// module sees them, so roles pass the parameters of other systems that way.
func (p *Play) setAsideOmittable(t *tasks.Task, spec module.Spec) *yaml.Node {
	if t.Steers() || t.Module == tasks.ImportRole || t.Module == tasks.ImportTasks {
		return t.Args
	}
	kept, known := value.Map(), spec.Parameters()
	for key, n := range value.Pairs(t.Args) {
		if !value.IsTemplate(n) || slices.Contains(known, key.Value) {
			kept.Content = append(kept.Content, key, n)
			continue
		}
		problem := config.Problem{Pos: p.Files.Pos(key), Message: spec.RejectParameter(key.Value).Error()}
		p.Omittable[t.ID] = append(p.Omittable[t.ID], Omittable{problem, n})
	}
	return kept
}

// extractApply moves the keywords in an include's "apply" parameter to t.Apply.
func (p *Play) extractApply(t *tasks.Task, f tasks.Frame) {
	for key, n := range value.Pairs(value.Get(t.Args, "apply")) {
		if !p.parseKeyword(&t.Apply, key.Value, n, f) {
			p.reportUnknownKey(key, `"apply" does not accept the keyword`, inheritedKeywords())
		}
	}
	t.Args = value.Only(t.Args, func(name string) bool { return name != "apply" })
}

// parseKeyValues parses key=value arguments. This happens before rendering, so a value cannot inject parameters.
func (p *Play) parseKeyValues(spec module.Spec, n *yaml.Node) *yaml.Node {
	args := value.Map()
	if !value.IsText(n) { // a secret, or a command such as true
		args.Content = []*yaml.Node{p.derivedString(cmp.Or(spec.FreeForm, "free form"), n), n}
		if n.Tag == value.TagBool {
			args.Content[1] = p.derivedString(n.Value, n)
		}
		return args
	}
	words, err := splitWords(n.Value)
	if err != nil {
		p.addProblem(n, "%v: write the parameters of %s as a mapping", err, spec.Names[0])
	}
	var free strings.Builder
	for at, w := range words {
		next := len(n.Value) // a parameter takes the blanks after it along, as in Ansible
		if at+1 < len(words) {
			next = words[at+1].from
		}
		if name, text, is := cutKeyValue(spec, n.Value[w.from:w.to]); is {
			args.Content = append(args.Content, p.derivedString(name, n), p.derivedString(unquoteValue(text), n))
		} else {
			free.WriteString(n.Value[w.from:next])
		}
	}
	switch rest := strings.TrimSpace(free.String()); {
	case rest == "":
	case spec.FreeForm == "":
		p.addProblem(n, "%s accepts only key=value pairs: quote values that contain spaces", spec.Names[0])
	default:
		if strings.HasSuffix(n.Value, "\n") && spec.FreeForm == "cmd" {
			rest += "\n"
		}
		args.Content = append(args.Content, p.derivedString(spec.FreeForm, n), p.derivedString(rest, n))
	}
	return args
}

// cutKeyValue splits a word into name and value if it is a module parameter. In a command line, only a few known names
// count as parameters; other words with = are part of the command.
func cutKeyValue(spec module.Spec, word string) (name, text string, is bool) {
	name, text, is = strings.Cut(word, "=")
	if spec.FreeForm == "cmd" {
		beside := strings.Fields("chdir creates executable removes stdin stdin_add_newline strip_empty_ends")
		return name, text, is && slices.Contains(beside, name)
	}
	computed := spec.Names[0] == tasks.SetFact && strings.Count(name, "{{") == strings.Count(name, "}}")
	return name, text, is && (identifier.MatchString(strings.ReplaceAll(name, "-", "_")) || computed)
}

// unquoteValue strips the quotes from a value and decodes its escapes.
func unquoteValue(text string) string {
	if len(text) > 1 && strings.ContainsRune(`"'`, rune(text[0])) && text[len(text)-1] == text[0] {
		text = text[1 : len(text)-1]
	}
	return valueEscape.ReplaceAllStringFunc(text, func(escape string) string {
		r, _, _, err := strconv.UnquoteChar(escape, escape[1])
		if err != nil {
			return escape
		}
		return string(r)
	})
}

var valueEscape = regexp.MustCompile(`\\(?:[\\'"abfnrtv]|x[[:xdigit:]]{2}|u[[:xdigit:]]{4}|U[[:xdigit:]]{8})`)

// span is the byte range of a word in a string.
type span struct{ from, to int }

// splitWords splits a string at whitespace, except inside quotes and Jinja delimiters.
func splitWords(text string) ([]span, error) {
	var words []span
	for at := 0; at < len(text); at++ {
		if strings.ContainsRune(" \t\n", rune(text[at])) {
			continue
		}
		length, err := wordLength(text[at:])
		if err != nil {
			return nil, err
		}
		words = append(words, span{at, at + length})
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
			at += jinjaTagEnd(text[at:])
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

// jinjaTagEnd returns the index of the last character of the Jinja tag at the start of text, or 0 if there is none.
func jinjaTagEnd(text string) int {
	for _, pair := range [][2]string{{"{{", "}}"}, {"{%", "%}"}, {"{#", "#}"}} {
		if strings.HasPrefix(text, pair[0]) {
			return strings.Index(text, pair[1]) + 1
		}
	}
	return 0
}
