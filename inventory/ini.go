package inventory

import (
	"context"
	"errors"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

var (
	iniSection = regexp.MustCompile(`^\[([^:\]\s]+)(?::(\w+))?\]\s*(?:#.*)?$`)
	iniChild   = regexp.MustCompile(`^([^:\]\s]+)\s*(?:#.*)?$`)
	// iniWord matches a word in a host line. iniQuoting matches its quoted and backslash-escaped parts.
	iniWord    = regexp.MustCompile(`^(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^ \t'"\\#])+`)
	iniQuoting = regexp.MustCompile(`'[^']*'|"(?:\\.|[^"\\])*"|\\.`)
)

// iniFile is the source of an INI inventory.
type iniFile string

// iniReader converts an INI inventory to a YAML one, in which a group may appear many times.
type iniReader struct {
	files    *config.Files
	problems *config.Problems
	place    config.Placer
	failed   bool

	root    *yaml.Node
	defined map[string]bool
	needed  []*yaml.Node // groups that are referenced before their section
	// children entries to add to root once the child group's section appears, by child group
	waiting map[string][]*yaml.Node

	number      int
	line        string
	group, part string
	body        *yaml.Node // body of the current section
}

func (path iniFile) Read(_ context.Context, _ Listing, files *config.Files, p *config.Problems) Yield {
	text, place := files.LoadText(string(path), p)
	if place == nil {
		return Yield{}
	}
	r := iniReader{
		files: files, problems: p, place: place, root: newMapping(),
		defined: map[string]bool{"all": true, "ungrouped": true}, waiting: map[string][]*yaml.Node{},
	}
	r.openSection("ungrouped", "hosts", 0)
	for line := range strings.Lines(text) {
		r.number, r.line = r.number+1, strings.TrimRight(line, " \t\r\n")
		r.readLine(strings.TrimSpace(line))
	}
	if r.failed {
		return Yield{}
	}
	r.needed = slices.DeleteFunc(r.needed, func(name *yaml.Node) bool { return r.defined[name.Value] })
	for _, name := range r.needed {
		r.attachToParents(name.Value)
	}
	return Yield{Groups: r.root, needed: r.needed}
}

func isBlankOrComment(line string) bool { return line == "" || line[0] == '#' || line[0] == ';' }

// placeAll gives a position to all nodes that have none.
func placeAll(n *yaml.Node, place config.Placer, line, column int) *yaml.Node {
	value.Walk(n, func(n *yaml.Node) {
		if n.Line == 0 {
			place(n, line, column)
		}
	})
	return n
}

// placeAt gives a node a position in the current line. The "last" argument is the node's distance from the end of the
// line, in bytes.
func (r *iniReader) placeAt(n *yaml.Node, last int) *yaml.Node {
	return placeAll(n, r.place, max(r.number, 1), utf8.RuneCountInString(r.line[:max(len(r.line)-last, 0)])+1)
}

func (r *iniReader) addProblem(last int, format string, args ...any) {
	r.problems.Add(r.files.Pos(r.placeAt(value.Null(), last)), "", format, args...)
	r.failed = true
}

func (r *iniReader) readLine(line string) {
	switch header := iniSection.FindStringSubmatch(line); {
	case isBlankOrComment(line):
	case header != nil:
		r.readHeader(header[1], header[2], len(line))
	case line[0] == '[' && !iniName.MatchString(strings.Fields(line)[0]), iniGroup.MatchString(line):
		r.addProblem(len(line), "a section header must be [group], [group:vars] or [group:children], "+
			"and only a comment may follow it")
	case r.part == "vars":
		r.readVariable(line)
	case r.part == "children":
		r.readChild(line)
	default:
		r.readHost(line)
	}
}

func (r *iniReader) readHeader(group, part string, last int) {
	switch part {
	case "vars":
		r.needed = append(r.needed, r.placeAt(value.Text(group), last))
		r.openSection(group, part, last)
		return
	case "":
		part = "hosts"
	case "hosts", "children":
	default:
		r.addProblem(last, "unknown kind of section %q%s", part, spelling.DidYouMean(part, []string{"vars", "children"}))
	}
	r.openSection(group, part, last)
	r.defined[group] = true
	r.attachToParents(group)
}

func (r *iniReader) openSection(group, part string, last int) {
	r.group, r.part, r.body = group, part, newMapping()
	r.root.Content = append(r.root.Content, r.placeAt(nestedMapping(r.body, group, part), last).Content...)
}

// attachToParents adds a group to the parents that referenced it earlier. This gives the same order of children as
// Ansible.
func (r *iniReader) attachToParents(group string) {
	r.root.Content = append(r.root.Content, r.waiting[group]...)
	delete(r.waiting, group)
}

func (r *iniReader) readChild(line string) {
	found := iniChild.FindStringSubmatch(line)
	if found == nil {
		r.addProblem(len(line), "below [%s:children] each line must be the name of one group", r.group)
		return
	}
	name := found[1]
	entry := r.placeAt(nestedMapping(value.Null(), r.group, "children", name), len(line))
	r.waiting[name] = append(r.waiting[name], entry.Content...)
	r.needed = append(r.needed, r.placeAt(value.Text(name), len(line)))
	if r.defined[name] {
		r.attachToParents(name)
	}
}

func (r *iniReader) readVariable(line string) {
	name, text, ok := strings.Cut(line, "=")
	if !ok || name == "" {
		r.addProblem(len(line), "below [%s:vars] each line must be name=value", r.group)
		return
	}
	text = strings.TrimSpace(text)
	r.setVariable(r.body, strings.TrimSpace(name), len(line), r.placeAt(parseINIValue(text), len(text)))
}

func (r *iniReader) setVariable(vars *yaml.Node, name string, last int, n *yaml.Node) {
	key := value.Text(name)
	key.Style = 0
	if earlier, _ := yamlnode.Get(vars, name); earlier != nil {
		vars.Content = yamlnode.Without(vars, name).Content
	}
	vars.Content = append(vars.Content, r.placeAt(key, last), n)
}

func (r *iniReader) readHost(line string) {
	var host *yaml.Node
	vars := r.placeAt(newMapping(), len(line))
	for line != "" && line[0] != '#' {
		word, rest, err := cutWord(line)
		name, text, assigns := strings.Cut(word, "=")
		switch {
		case err != nil:
			r.addProblem(len(line), "%v", err)
			return
		case host == nil && assigns:
			r.addProblem(len(line), "a host is expected: the variables of a group belong below [%s:vars]", r.group)
			return
		case host == nil:
			host = r.placeAt(value.Text(word), len(line))
		case !assigns: // not shown, because it may be the rest of a password
			r.addProblem(len(line), "name=value is expected: write quotes around a value with spaces, and # before a comment")
			return
		default:
			r.setVariable(vars, name, len(line), r.placeAt(parseINIValue(text), len(line)-len(name)-1))
		}
		line = strings.TrimLeft(rest, " \t")
	}
	r.body.Content = append(r.body.Content, host, vars)
}

// cutWord takes the first word off a host line. As in Python's shlex, # starts a comment even inside a word.
func cutWord(line string) (word, rest string, err error) {
	word = iniWord.FindString(line)
	if rest = line[len(word):]; rest != "" && strings.ContainsAny(rest[:1], `'"\`) {
		return "", "", errors.New("a quote is not closed, or a backslash has nothing after it")
	}
	return iniQuoting.ReplaceAllStringFunc(word, func(part string) string {
		switch part[0] {
		case '\\':
			return part[1:]
		case '"':
			return strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(part[1 : len(part)-1])
		}
		return part[1 : len(part)-1]
	}), rest, nil
}

var (
	pythonText   = regexp.MustCompile(`^[rRuU]?(?:'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*")`)
	pythonEscape = regexp.MustCompile(`\\(?:[abfnrtv\\'"]|[0-7]{3}|x[[:xdigit:]]{2}|u[[:xdigit:]]{4}|U[[:xdigit:]]{8})`)
	pythonWord   = regexp.MustCompile(`^[-+\w.]+`)
	pythonInt    = regexp.MustCompile(`^[-+]?(?:0+|[1-9](?:_?\d)*|0[xXoObB]\w+)$`)
	pythonFloat  = regexp.MustCompile(`^[-+]?(?:(?:\d+\.\d*|\.\d+)(?:[eE][-+]?\d+)?|\d+[eE][-+]?\d+)$`)
)

// parseINIValue parses a value in an INI inventory. A Python literal keeps its type, and anything else is a string.
func parseINIValue(text string) *yaml.Node {
	p := pythonParser{rest: text}
	if n := p.parseTuple(""); n != nil && text != "" && text[0] != '#' {
		return n
	}
	return value.Written(text)
}

// pythonParser parses Python literals. Its methods return nil for anything else.
type pythonParser struct {
	rest  string
	depth int
}

// accept consumes a token if it is next. The empty token matches the end of the input or a comment.
func (p *pythonParser) accept(token string) (taken bool) {
	if p.rest = strings.TrimLeft(p.rest, " \t"); token == "" {
		return p.rest == "" || p.rest[0] == '#'
	}
	p.rest, taken = strings.CutPrefix(p.rest, token)
	return taken
}

// parseTuple parses comma-separated values. A single value without a comma is not a tuple.
func (p *pythonParser) parseTuple(closes string) *yaml.Node {
	list, comma := p.parseItems(value.List(), closes)
	if list != nil && len(list.Content) == 1 && !comma {
		return list.Content[0]
	}
	return list
}

func (p *pythonParser) parseItems(into *yaml.Node, closes string) (_ *yaml.Node, comma bool) {
	if p.depth++; p.depth > maxLevels {
		return nil, false
	}
	for !p.accept(closes) {
		if len(into.Content) > 0 && !comma || !p.parseItem(into) {
			return nil, false
		}
		comma = p.accept(",")
	}
	p.depth--
	return into, comma
}

func (p *pythonParser) parseItem(into *yaml.Node) bool {
	n := p.parseValue()
	if n != nil && value.IsMap(into) {
		if n.Kind != yaml.ScalarNode || !p.accept(":") {
			return false
		}
		into.Content, n = append(into.Content, n), p.parseValue()
	}
	into.Content = append(into.Content, n)
	return n != nil
}

func (p *pythonParser) parseValue() (n *yaml.Node) {
	switch {
	case p.accept("("):
		return p.parseTuple(")")
	case p.accept("["):
		n, _ = p.parseItems(value.List(), "]")
		return n
	case p.accept("{"):
		n, _ = p.parseItems(value.Map(), "}")
		return n
	}
	if quoted := pythonText.FindString(p.rest); quoted != "" {
		p.rest = p.rest[len(quoted):]
		return value.Written(unquotePython(quoted))
	}
	word := pythonWord.FindString(p.rest)
	p.rest = p.rest[len(word):]
	return pythonConstant(word)
}

func unquotePython(quoted string) string {
	text := quoted[strings.IndexAny(quoted, `'"`)+1 : len(quoted)-1]
	if quoted[0] == 'r' || quoted[0] == 'R' {
		return text
	}
	return pythonEscape.ReplaceAllStringFunc(text, func(escape string) string {
		character, _, _, err := strconv.UnquoteChar(escape, 0)
		if err != nil { // an escaped quote
			return escape[1:]
		}
		return string(character)
	})
}

func pythonConstant(word string) *yaml.Node {
	switch {
	case word == "True", word == "False":
		return value.Bool(word == "True")
	case word == "None":
		return value.Null()
	case pythonInt.MatchString(word):
		if number, ok := new(big.Int).SetString(word, 0); ok {
			return &yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagInt, Value: number.String()}
		}
	case pythonFloat.MatchString(word):
		return value.Typed(&yaml.Node{Kind: yaml.ScalarNode, Tag: value.TagFloat, Value: word, Style: yaml.TaggedStyle}, nil)
	}
	return nil
}
