package jinja

import (
	"slices"
	"strconv"
	"strings"

	"github.com/nikolalohinski/gonja/v2/tokens"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// kind says what a node is. The comments list its args; those that are left out in the source are nil.
type kind int

const (
	kindLiteral kind = iota
	kindName
	kindList    // items; also a tuple
	kindDict    // key, value, ...
	kindItem    // object, key
	kindSlice   // object, start, stop, step
	kindChoice  // condition, then, else
	kindUnary   // operand
	kindBinary  // left, right
	kindBuiltin // input of a filter or test, arguments
	kindMethod  // object, arguments
	kindCall    // nil, arguments
	kindBody    // statements
	kindCapture // body, whose output is the value
	kindOutput  // expression
	kindIf      // condition, body, else
	kindFor     // target, items, condition, body, else
	kindSet     // target, value
	kindWith    // body
	kindMacro   // body, default of each parameter
	kindInclude // file
	kindImport  // file
)

type node struct {
	kind         kind
	name         string
	args         []*node
	keys         []string // of the last args; a macro's parameters; an import's names and what it calls them
	literal      *yaml.Node
	builtin      builtin
	line, column int
}

type parser struct {
	options                Options
	tokens                 []*token
	at                     *token // where a failure is
	lines, columns, offset int
	depth                  int
	trim                   bool // the last tag ended with a minus
	verbatim               bool // backslashes are no escapes
	mutates                bool
	library                library
}

var identifier = regexp.MustCompile(`^[\pL_][\pL\pN_]*$`)

func (p *parser) next() *token {
	if p.at = p.tokens[0]; len(p.tokens) > 1 {
		p.tokens = p.tokens[1:]
	}
	return p.at
}

func (p *parser) sees(texts ...string) bool {
	return p.tokens[0].kind != tokens.Data && slices.Contains(texts, p.tokens[0].text)
}

func (p *parser) second() string { return p.tokens[min(1, len(p.tokens)-1)].text }

func (p *parser) takes(texts ...string) bool { return p.sees(texts...) && p.next() != nil }

func (p *parser) expect(wanted string) {
	if !p.takes(wanted) {
		fail("syntax error near %q: %s is missing", p.next().text, pick(wanted == ")", "a parenthesis", wanted))
	}
}

func (p *parser) name() string {
	need(identifier.MatchString(p.next().text), "syntax error near %q: a name or a value is missing", p.at.text)
	return p.at.text
}

func (p *parser) node(k kind, name string, args ...*node) *node {
	return &node{kind: k, name: name, args: args, line: p.at.line, column: p.at.column}
}

func (p *parser) literal(v *yaml.Node) *node {
	n := p.node(kindLiteral, "")
	n.literal = v
	return n
}

// nest keeps the parser's stack small.
func (p *parser) nest() func() {
	p.depth++
	need(p.depth < deepest, "the template is nested too deeply")
	return func() { p.depth-- }
}

// tuple reads items with commas between them. One item without a comma is itself.
func (p *parser) tuple(item func() *node) *node {
	first := item()
	if !p.sees(",") {
		return first
	}
	n := p.node(kindList, "(", first)
	for p.takes(",") && !p.sees(")", "}}", "%}", "in", "=") {
		n.args = append(n.args, item())
	}
	return n
}

func (p *parser) until(end string, item func()) {
	for !p.takes(end) {
		if item(); !p.takes(",") {
			p.expect(end)
			return
		}
	}
}

func (p *parser) expression() *node {
	n := p.or()
	for p.takes("if") {
		n = p.node(kindChoice, "", p.or(), n, nil)
		if p.takes("else") {
			n.args[2] = p.expression()
		}
	}
	return n
}

func (p *parser) binary(operand func() *node, operators ...string) *node {
	n := operand()
	for p.takes(operators...) {
		n = p.node(kindBinary, p.at.text, n)
		n.args = append(n.args, operand())
	}
	return n
}

func (p *parser) or() *node      { return p.binary(p.and, "or") }
func (p *parser) and() *node     { return p.binary(p.not, "and") }
func (p *parser) sum() *node     { return p.binary(p.concat, "+", "-") }
func (p *parser) concat() *node  { return p.binary(p.product, "~") }
func (p *parser) product() *node { return p.binary(p.power, "*", "/", "//", "%") }
func (p *parser) power() *node   { return p.binary(func() *node { return p.filters(p.unary()) }, "**") }

func (p *parser) not() *node {
	defer p.nest()()
	if p.takes("not") {
		return p.node(kindUnary, "not", p.not())
	}
	left := p.sum()
	n := left
	for chained := false; p.sees("==", "!=", "<", "<=", ">", ">=", "in", "not"); chained = true {
		negated := p.takes("not")
		need(!negated || p.sees("in"), `syntax error near "not": in is missing`)
		one := p.node(kindBinary, p.next().text, left)
		left = p.sum()
		one.args = append(one.args, left)
		one = pick(negated, p.node(kindUnary, "not", one), one)
		n = pick(chained, p.node(kindBinary, "and", n, one), one)
	}
	return n
}

func (p *parser) unary() *node {
	defer p.nest()()
	if p.takes("-", "+") {
		sign := p.at.text
		return p.node(kindUnary, sign, p.unary())
	}
	return p.postfix(p.primary())
}

func (p *parser) primary() *node {
	switch {
	case p.takes("("):
		if p.takes(")") {
			return p.node(kindList, "(")
		}
		n := p.tuple(p.expression)
		p.expect(")")
		return n
	case p.takes("["):
		n := p.node(kindList, "[")
		p.until("]", func() { n.args = append(n.args, p.expression()) })
		return n
	case p.takes("{"):
		n := p.node(kindDict, "")
		p.until("}", func() {
			key := p.expression()
			p.expect(":")
			n.args = append(n.args, key, p.expression())
		})
		return n
	}
	if v := p.constant(); v != nil {
		return p.literal(v)
	}
	n := p.node(kindName, p.name())
	if p.sees("(") {
		n.kind, n.args = kindCall, []*node{nil}
		p.arguments(n)
		p.checkLookup(n)
	}
	return n
}

func (p *parser) constant() *yaml.Node {
	switch next := p.tokens[0].kind; {
	case next == tokens.String:
		joined := ""
		for p.tokens[0].kind == tokens.String {
			quoted := p.next().text
			need(strings.ContainsAny(quoted[:1], `'"`), "syntax error near %q", quoted)
			inner := quoted[1 : len(quoted)-1]
			joined += pick(p.verbatim, inner, unescape(inner))
		}
		return text(joined)
	case next == tokens.Integer:
		return value.Int(int(must(strconv.ParseInt(p.next().text, 0, 64))))
	case next == tokens.Float:
		return decimal(must(strconv.ParseFloat(strings.ReplaceAll(p.next().text, "_", ""), 64)))
	case p.takes("true", "True", "false", "False"):
		return value.Bool(strings.EqualFold(p.at.text, "true"))
	case p.takes("none", "None"):
		return value.Null()
	}
	return nil
}

func (p *parser) postfix(n *node) *node {
	for p.takes(".", "[") {
		switch {
		case p.at.text == "[":
			n = p.subscript(n)
		case p.tokens[0].kind == tokens.Integer || p.tokens[0].kind == tokens.Float:
			for digits := range strings.SplitSeq(p.next().text, ".") { // a.0.1
				n = p.node(kindItem, "", n, p.literal(value.Int(must(strconv.Atoi(digits)))))
			}
		case p.second() == "(":
			n = p.node(kindMethod, p.name(), n)
			_, changes := mutators()[n.name]
			p.mutates = p.mutates || changes
			p.arguments(n)
		default:
			n = p.node(kindItem, "", n, p.literal(text(p.name())))
		}
	}
	return n
}

func (p *parser) subscript(object *node) *node {
	n := p.node(kindItem, "", object, nil, nil, nil)
	for at := 1; at < len(n.args); at++ {
		if !p.sees(":", "]") {
			n.args[at] = p.expression()
		}
		if !p.takes(":") {
			break
		}
		n.kind = kindSlice
	}
	p.expect("]")
	need(n.kind == kindSlice || n.args[1] != nil, "syntax error: [] has no key")
	return n
}

func (p *parser) arguments(n *node) {
	p.expect("(")
	p.until(")", func() {
		if p.second() == "=" {
			n.keys = append(n.keys, p.name())
			p.next()
		} else {
			need(len(n.keys) == 0, "syntax error: an argument without a name follows one with a name")
		}
		n.args = append(n.args, p.expression())
	})
}

func (p *parser) filters(n *node) *node {
	for p.takes("|", "is") {
		if p.at.text == "|" {
			n = p.apply(aFilter, n)
			continue
		}
		negated := p.takes("not")
		n = p.apply(aTest, n)
		n = pick(negated, p.node(kindUnary, "not", n), n)
	}
	return n
}

// apply reads a filter or a test.
func (p *parser) apply(what string, input *node) *node {
	n := p.node(kindBuiltin, p.name(), input)
	first := p.at
	for p.takes(".") {
		n.name += "." + p.name()
	}
	p.at = first
	n.builtin = p.library.find(what, n.name)
	operand := []tokens.Type{
		tokens.Name, tokens.String, tokens.Integer, tokens.Float, tokens.LeftBracket, tokens.LeftBrace,
	}
	if p.sees("(") {
		p.arguments(n)
	} else if what == aTest && slices.Contains(operand, p.tokens[0].kind) && !p.sees("else", "if", "or", "and", "is") {
		n.args = append(n.args, p.postfix(p.primary()))
	}
	p.checkNamed(n)
	return n
}

// checkNamed finds the filter or test that map, select and the like name.
func (p *parser) checkNamed(n *node) {
	at := map[string]int{"map": 1, "select": 1, "reject": 1, "selectattr": 2, "rejectattr": 2}[short(n.name)]
	if at > 0 && at < len(n.args)-len(n.keys) && n.args[at].kind == kindLiteral {
		p.at = &token{line: n.args[at].line, column: n.args[at].column}
		p.library.find(pick(short(n.name) == "map", aFilter, aTest), n.args[at].literal.Value)
	}
}

func isLookup(n *node) bool {
	return n.kind == kindCall && (n.name == "lookup" || n.name == "query" || n.name == "q")
}

// checkLookup lets Uses know every plugin.
func (p *parser) checkLookup(n *node) {
	if isLookup(n) {
		need(len(n.args)-len(n.keys) > 1 && n.args[1].kind == kindLiteral, "%s takes a plugin's name in quotes", n.name)
	}
}
