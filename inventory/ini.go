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
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var (
	iniSection = regexp.MustCompile(`^\[([^:\]\s]+)(?::(\w+))?\]\s*(?:#.*)?$`)
	iniChild   = regexp.MustCompile(`^([^:\]\s]+)\s*(?:#.*)?$`)
	// A word of a host's line, and its parts: in single quotes, in double quotes, and after a backslash.
	iniWord    = regexp.MustCompile(`^(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^ \t'"\\#])+`)
	iniQuoting = regexp.MustCompile(`'[^']*'|"(?:\\.|[^"\\])*"|\\.`)
)

// iniFile is the source of an INI inventory.
type iniFile string

// iniReader writes an INI inventory as a YAML one, in which a group may come up many times.
type iniReader struct {
	files    *config.Files
	problems *config.Problems
	place    config.Placer
	failed   bool

	root    *yaml.Node
	defined map[string]bool
	needed  []*yaml.Node            // groups that are named before their section
	waiting map[string][]*yaml.Node // entries of root, by the child whose section they wait for

	number      int
	line        string
	group, part string
	body        *yaml.Node // of the section
}

func (path iniFile) Read(_ context.Context, _ Listing, files *config.Files, p *config.Problems) Yield {
	text, place := files.LoadText(string(path), p)
	if place == nil {
		return Yield{}
	}
	r := iniReader{
		files: files, problems: p, place: place, root: mapping(),
		defined: map[string]bool{"all": true, "ungrouped": true}, waiting: map[string][]*yaml.Node{},
	}
	r.open("ungrouped", "hosts", 0)
	for line := range strings.Lines(text) {
		r.number, r.line = r.number+1, strings.TrimRight(line, " \t\r\n")
		r.read(strings.TrimSpace(line))
	}
	if r.failed {
		return Yield{}
	}
	r.needed = slices.DeleteFunc(r.needed, func(name *yaml.Node) bool { return r.defined[name.Value] })
	for _, name := range r.needed {
		r.release(name.Value)
	}
	return Yield{Groups: r.root, needed: r.needed}
}

func isRemark(line string) bool { return line == "" || line[0] == '#' || line[0] == ';' }

// placeAll gives a place to the nodes that have none.
func placeAll(n *yaml.Node, place config.Placer, line, column int) *yaml.Node {
	value.Walk(n, func(n *yaml.Node) {
		if n.Line == 0 {
			place(n, line, column)
		}
	})
	return n
}

// at places a node where the last bytes of the line begin.
func (r *iniReader) at(n *yaml.Node, last int) *yaml.Node {
	return placeAll(n, r.place, max(r.number, 1), utf8.RuneCountInString(r.line[:max(len(r.line)-last, 0)])+1)
}

func (r *iniReader) problem(last int, format string, args ...any) {
	r.problems.Add(r.files.Pos(r.at(value.Null(), last)), "", format, args...)
	r.failed = true
}

func (r *iniReader) read(line string) {
	switch header := iniSection.FindStringSubmatch(line); {
	case isRemark(line):
	case header != nil:
		r.section(header[1], header[2], len(line))
	case line[0] == '[' && !iniName.MatchString(strings.Fields(line)[0]), iniGroup.MatchString(line):
		r.problem(len(line), "a section is written [group], [group:vars] or [group:children], and only # may follow it")
	case r.part == "vars":
		r.variable(line)
	case r.part == "children":
		r.child(line)
	default:
		r.host(line)
	}
}

func (r *iniReader) section(group, part string, last int) {
	switch part {
	case "vars":
		r.needed = append(r.needed, r.at(value.Text(group), last))
		r.open(group, part, last)
		return
	case "":
		part = "hosts"
	case "hosts", "children":
	default:
		r.problem(last, "unknown kind of section %q%s", part, config.DidYouMean(part, []string{"vars", "children"}))
	}
	r.open(group, part, last)
	r.defined[group] = true
	r.release(group)
}

func (r *iniReader) open(group, part string, last int) {
	r.group, r.part, r.body = group, part, mapping()
	r.root.Content = append(r.root.Content, r.at(nested(r.body, group, part), last).Content...)
}

// release makes a group the child of those that have named it. Ansible lists children in this order.
func (r *iniReader) release(group string) {
	r.root.Content = append(r.root.Content, r.waiting[group]...)
	delete(r.waiting, group)
}

func (r *iniReader) child(line string) {
	found := iniChild.FindStringSubmatch(line)
	if found == nil {
		r.problem(len(line), "below [%s:children] each line is the name of one group", r.group)
		return
	}
	name := found[1]
	entry := r.at(nested(value.Null(), r.group, "children", name), len(line))
	r.waiting[name] = append(r.waiting[name], entry.Content...)
	r.needed = append(r.needed, r.at(value.Text(name), len(line)))
	if r.defined[name] {
		r.release(name)
	}
}

func (r *iniReader) variable(line string) {
	name, text, ok := strings.Cut(line, "=")
	if !ok || name == "" {
		r.problem(len(line), "below [%s:vars] each line is name=value", r.group)
		return
	}
	text = strings.TrimSpace(text)
	r.set(r.body, strings.TrimSpace(name), len(line), r.at(literal(text), len(text)))
}

func (r *iniReader) set(vars *yaml.Node, name string, last int, n *yaml.Node) {
	key := value.Text(name)
	key.Style = 0
	if earlier, _ := config.Get(vars, name); earlier != nil {
		vars.Content = config.Without(vars, name).Content
	}
	vars.Content = append(vars.Content, r.at(key, last), n)
}

func (r *iniReader) host(line string) {
	var host *yaml.Node
	vars := r.at(mapping(), len(line))
	for line != "" && line[0] != '#' {
		word, rest, err := cutWord(line)
		name, text, assigns := strings.Cut(word, "=")
		switch {
		case err != nil:
			r.problem(len(line), "%v", err)
			return
		case host == nil && assigns:
			r.problem(len(line), "a host is expected: the variables of a group belong below [%s:vars]", r.group)
			return
		case host == nil:
			host = r.at(value.Text(word), len(line))
		case !assigns: // it may be the rest of a password, and is not shown
			r.problem(len(line), "name=value is expected: write quotes around a value with spaces, and # before a comment")
			return
		default:
			r.set(vars, name, len(line), r.at(literal(text), len(line)-len(name)-1))
		}
		line = strings.TrimLeft(rest, " \t")
	}
	r.body.Content = append(r.body.Content, host, vars)
}

// cutWord takes the first word off a host's line, as Python's shlex does: # begins a comment also within a word.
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

// literal reads a value of an INI inventory: what Python takes for a literal has its type, and all else is a text.
func literal(text string) *yaml.Node {
	p := python{rest: text}
	if n := p.tuple(""); n != nil && text != "" && text[0] != '#' {
		return n
	}
	return value.Written(text)
}

// python reads literals. Its methods return nil for what is none.
type python struct {
	rest  string
	depth int
}

// takes skips a token if that is next. "" is the end, where a comment may be.
func (p *python) takes(token string) (taken bool) {
	if p.rest = strings.TrimLeft(p.rest, " \t"); token == "" {
		return p.rest == "" || p.rest[0] == '#'
	}
	p.rest, taken = strings.CutPrefix(p.rest, token)
	return taken
}

// tuple reads values with commas between them. One without a comma is only itself.
func (p *python) tuple(closes string) *yaml.Node {
	list, comma := p.items(value.List(), closes)
	if list != nil && len(list.Content) == 1 && !comma {
		return list.Content[0]
	}
	return list
}

func (p *python) items(into *yaml.Node, closes string) (_ *yaml.Node, comma bool) {
	if p.depth++; p.depth > maxLevels {
		return nil, false
	}
	for !p.takes(closes) {
		if len(into.Content) > 0 && !comma || !p.item(into) {
			return nil, false
		}
		comma = p.takes(",")
	}
	p.depth--
	return into, comma
}

func (p *python) item(into *yaml.Node) bool {
	n := p.value()
	if n != nil && value.IsMap(into) {
		if n.Kind != yaml.ScalarNode || !p.takes(":") {
			return false
		}
		into.Content, n = append(into.Content, n), p.value()
	}
	into.Content = append(into.Content, n)
	return n != nil
}

func (p *python) value() (n *yaml.Node) {
	switch {
	case p.takes("("):
		return p.tuple(")")
	case p.takes("["):
		n, _ = p.items(value.List(), "]")
		return n
	case p.takes("{"):
		n, _ = p.items(value.Map(), "}")
		return n
	}
	if quoted := pythonText.FindString(p.rest); quoted != "" {
		p.rest = p.rest[len(quoted):]
		return value.Written(unquote(quoted))
	}
	word := pythonWord.FindString(p.rest)
	p.rest = p.rest[len(word):]
	return constant(word)
}

func unquote(quoted string) string {
	text := quoted[strings.IndexAny(quoted, `'"`)+1 : len(quoted)-1]
	if quoted[0] == 'r' || quoted[0] == 'R' {
		return text
	}
	return pythonEscape.ReplaceAllStringFunc(text, func(escape string) string {
		character, _, _, err := strconv.UnquoteChar(escape, 0)
		if err != nil { // a quote
			return escape[1:]
		}
		return string(character)
	})
}

func constant(word string) *yaml.Node {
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
