package jinja

import (
	"slices"
	"strconv"
	"strings"

	"github.com/nikolalohinski/gonja/v2/tokens"
	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// kind is the type of a syntax node. The comments below list each kind's args; args omitted in the source are nil.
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
	kindExtends // file
	kindBlock   // body
)

type node struct {
	kind         kind
	name         string
	args         []*node
	keys         []string // the names of keyword arguments, a macro's parameters, or an import's names and aliases
	literal      *yaml.Node
	builtin      builtin
	unknown      *Error // pgrun lacks this filter or test
	line, column int
}

type parser struct {
	options                Options
	tokens                 []*token
	at                     *token // the position to report on failure
	lines, columns, offset int
	depth                  int
	trim                   bool // the last tag ended with a minus
	verbatim               bool // backslashes are literal, not escapes
	mutates                bool
	lacksBuiltins          bool
	library                library
	blocks                 map[string]*node
}

var identifier = regexp.MustCompile(`^[\pL_][\pL\pN_]*$`)

func (p *parser) next() *token {
	if p.at = p.tokens[0]; len(p.tokens) > 1 {
		p.tokens = p.tokens[1:]
	}
	return p.at
}

func (p *parser) isNext(texts ...string) bool {
	return p.tokens[0].kind != tokens.Data && slices.Contains(texts, p.tokens[0].text)
}

func (p *parser) peekSecond() string { return p.tokens[min(1, len(p.tokens)-1)].text }

func (p *parser) accept(texts ...string) bool { return p.isNext(texts...) && p.next() != nil }

func (p *parser) expect(wanted string) {
	if !p.accept(wanted) {
		failWith("syntax error near %q: %s is missing", p.next().text, ifElse(wanted == ")", "a parenthesis", wanted))
	}
}

func (p *parser) parseName() string {
	failUnless(identifier.MatchString(p.next().text), "syntax error near %q: a name or a value is missing", p.at.text)
	return p.at.text
}

func (p *parser) newNode(k kind, name string, args ...*node) *node {
	return &node{kind: k, name: name, args: args, line: p.at.line, column: p.at.column}
}

func (p *parser) newLiteral(v *yaml.Node) *node {
	n := p.newNode(kindLiteral, "")
	n.literal = v
	return n
}

// enterNesting limits the parser's recursion depth. Defer the function that it returns.
func (p *parser) enterNesting() func() {
	p.depth++
	failUnless(p.depth < maxDepth, "the template is nested too deeply")
	return func() { p.depth-- }
}

// parseTuple parses comma-separated items. A single item without a comma is returned unwrapped.
func (p *parser) parseTuple(item func() *node) *node {
	first := item()
	if !p.isNext(",") {
		return first
	}
	n := p.newNode(kindList, "(", first)
	for p.accept(",") && !p.isNext(")", "}}", "%}", "in", "=") {
		n.args = append(n.args, item())
	}
	return n
}

func (p *parser) parseListUntil(end string, item func()) {
	for !p.accept(end) {
		if item(); !p.accept(",") {
			p.expect(end)
			return
		}
	}
}

func (p *parser) parseExpression() *node {
	n := p.parseOr()
	for p.accept("if") {
		n = p.newNode(kindChoice, "", p.parseOr(), n, nil)
		if p.accept("else") {
			n.args[2] = p.parseExpression()
		}
	}
	return n
}

func (p *parser) parseBinary(operand func() *node, operators ...string) *node {
	n := operand()
	for p.accept(operators...) {
		n = p.newNode(kindBinary, p.at.text, n)
		n.args = append(n.args, operand())
	}
	return n
}

func (p *parser) parseOr() *node      { return p.parseBinary(p.parseAnd, "or") }
func (p *parser) parseAnd() *node     { return p.parseBinary(p.parseNot, "and") }
func (p *parser) parseSum() *node     { return p.parseBinary(p.parseConcat, "+", "-") }
func (p *parser) parseConcat() *node  { return p.parseBinary(p.parseProduct, "~") }
func (p *parser) parseProduct() *node { return p.parseBinary(p.parsePower, "*", "/", "//", "%") }
func (p *parser) parsePower() *node {
	return p.parseBinary(func() *node { return p.parseFilters(p.parseUnary()) }, "**")
}

func (p *parser) parseNot() *node {
	defer p.enterNesting()()
	if p.accept("not") {
		return p.newNode(kindUnary, "not", p.parseNot())
	}
	left := p.parseSum()
	n := left
	for chained := false; p.isNext("==", "!=", "<", "<=", ">", ">=", "in", "not"); chained = true {
		negated := p.accept("not")
		failUnless(!negated || p.isNext("in"), `syntax error near "not": "in" is missing`)
		one := p.newNode(kindBinary, p.next().text, left)
		left = p.parseSum()
		one.args = append(one.args, left)
		one = ifElse(negated, p.newNode(kindUnary, "not", one), one)
		n = ifElse(chained, p.newNode(kindBinary, "and", n, one), one)
	}
	return n
}

func (p *parser) parseUnary() *node {
	defer p.enterNesting()()
	if p.accept("-", "+") {
		sign := p.at.text
		return p.newNode(kindUnary, sign, p.parseUnary())
	}
	return p.parsePostfix(p.parsePrimary())
}

func (p *parser) parsePrimary() *node {
	switch {
	case p.accept("("):
		if p.accept(")") {
			return p.newNode(kindList, "(")
		}
		n := p.parseTuple(p.parseExpression)
		p.expect(")")
		return n
	case p.accept("["):
		n := p.newNode(kindList, "[")
		p.parseListUntil("]", func() { n.args = append(n.args, p.parseExpression()) })
		return n
	case p.accept("{"):
		n := p.newNode(kindDict, "")
		p.parseListUntil("}", func() {
			key := p.parseExpression()
			p.expect(":")
			n.args = append(n.args, key, p.parseExpression())
		})
		return n
	}
	if v := p.parseConstant(); v != nil {
		return p.newLiteral(v)
	}
	n := p.newNode(kindName, p.parseName())
	if p.isNext("(") {
		n.kind, n.args = kindCall, []*node{nil}
		p.parseArguments(n)
		p.checkLookup(n)
	}
	return n
}

func (p *parser) parseConstant() *yaml.Node {
	switch next := p.tokens[0].kind; {
	case next == tokens.String:
		joined := ""
		for p.tokens[0].kind == tokens.String {
			quoted := p.next().text
			failUnless(strings.ContainsAny(quoted[:1], `'"`), "syntax error near %q", quoted)
			inner := quoted[1 : len(quoted)-1]
			joined += ifElse(p.verbatim, inner, decodeEscapes(inner))
		}
		return stringNode(joined)
	case next == tokens.Integer:
		return value.Int(int(must(strconv.ParseInt(p.next().text, 0, 64))))
	case next == tokens.Float:
		return floatNode(must(strconv.ParseFloat(strings.ReplaceAll(p.next().text, "_", ""), 64)))
	case p.accept("true", "True", "false", "False"):
		return value.Bool(strings.EqualFold(p.at.text, "true"))
	case p.accept("none", "None"):
		return value.Null()
	}
	return nil
}

func (p *parser) parsePostfix(n *node) *node {
	for p.accept(".", "[") {
		switch {
		case p.at.text == "[":
			n = p.parseSubscript(n)
		case p.tokens[0].kind == tokens.Integer || p.tokens[0].kind == tokens.Float:
			for digits := range strings.SplitSeq(p.next().text, ".") { // a.0.1
				n = p.newNode(kindItem, "", n, p.newLiteral(value.Int(must(strconv.Atoi(digits)))))
			}
		case p.peekSecond() == "(":
			n = p.newNode(kindMethod, p.parseName(), n)
			_, changes := mutatingMethods()[n.name]
			p.mutates = p.mutates || changes
			p.parseArguments(n)
		default:
			n = p.newNode(kindItem, "", n, p.newLiteral(stringNode(p.parseName())))
		}
	}
	return n
}

func (p *parser) parseSubscript(object *node) *node {
	n := p.newNode(kindItem, "", object, nil, nil, nil)
	for at := 1; at < len(n.args); at++ {
		if !p.isNext(":", "]") {
			n.args[at] = p.parseExpression()
		}
		if !p.accept(":") {
			break
		}
		n.kind = kindSlice
	}
	p.expect("]")
	failUnless(n.kind == kindSlice || n.args[1] != nil, "syntax error: [] has no key")
	return n
}

func (p *parser) parseArguments(n *node) {
	p.expect("(")
	p.parseListUntil(")", func() {
		switch {
		case p.accept("*", "**"):
			n.keys = append(n.keys, p.at.text)
		case p.peekSecond() == "=":
			n.keys = append(n.keys, p.parseName())
			p.next()
		default:
			failUnless(len(n.keys) == 0, "syntax error: a positional argument follows a keyword argument")
		}
		n.args = append(n.args, p.parseExpression())
	})
}

func (p *parser) parseFilters(n *node) *node {
	for p.accept("|", "is") {
		if p.at.text == "|" {
			n = p.parseBuiltin(builtinFilter, n)
			continue
		}
		negated := p.accept("not")
		n = p.parseBuiltin(builtinTest, n)
		n = ifElse(negated, p.newNode(kindUnary, "not", n), n)
	}
	return n
}

// parseBuiltin parses a filter or a test.
func (p *parser) parseBuiltin(what string, input *node) *node {
	n := p.newNode(kindBuiltin, p.parseName(), input)
	first := p.at
	for p.accept(".") {
		n.name += "." + p.parseName()
	}
	p.at = first
	n.builtin = p.findBuiltin(n, what, n.name)
	operand := []tokens.Type{
		tokens.Name, tokens.String, tokens.Integer, tokens.Float, tokens.LeftBracket, tokens.LeftBrace,
	}
	if p.isNext("(") {
		p.parseArguments(n)
	} else if what == builtinTest && slices.Contains(operand, p.tokens[0].kind) &&
		!p.isNext("else", "if", "or", "and", "is") {
		n.args = append(n.args, p.parsePostfix(p.parsePrimary()))
	}
	p.checkNamedBuiltin(n)
	return n
}

// checkNamedBuiltin handles filters such as map and select, which receive the name of another filter or test. It fails
// if that name is unknown.
func (p *parser) checkNamedBuiltin(n *node) {
	if at := indexOfNamedBuiltin(n); at > 0 {
		p.at = &token{line: n.args[at].line, column: n.args[at].column}
		p.findBuiltin(n, ifElse(shortName(n.name) == "map", builtinFilter, builtinTest), n.args[at].literal.Value)
	}
}

func isLookup(n *node) bool {
	return n.kind == kindCall && (n.name == "lookup" || n.name == "query" || n.name == "q")
}

// checkLookup requires a lookup's plugin name to be a literal, so that [Template.Uses] can list every plugin.
func (p *parser) checkLookup(n *node) {
	if isLookup(n) {
		failUnless(len(n.args)-len(n.keys) > 1 && n.args[1].kind == kindLiteral, "%s requires the plugin's name in quotes",
			n.name)
	}
}
