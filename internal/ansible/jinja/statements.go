package jinja

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/nikolalohinski/gonja/v2/tokens"

	"github.com/pgrun/pgrun/internal/base/spelling"
)

func (p *parser) parseTemplate() *node {
	n := p.parseBody()
	failUnless(p.options.Form != Bare || len(n.args) == 1, "}} ends the expression too early")
	return n
}

// parseBody parses statements until it reaches one of the given end tags, and consumes that tag's name.
func (p *parser) parseBody(ends ...string) *node {
	defer p.enterNesting()()
	n, opened := p.newNode(kindBody, ""), p.at
	for {
		switch t := p.next(); t.kind {
		case tokens.EOF:
			if len(ends) > 0 {
				p.at = opened
				failWith("syntax error: {%% %s %%} is missing", ends[0])
			}
			return n
		case tokens.Data:
			if t.text != "" {
				text := strings.ReplaceAll(t.text, "\n", cmp.Or(p.options.Newline, "\n"))
				n.args = append(n.args, p.newNode(kindOutput, "", p.newLiteral(stringNode(text))))
			}
		case tokens.VariableBegin:
			p.verbatim = p.options.Form == InValue
			n.args = append(n.args, p.newNode(kindOutput, "", p.parseTuple(p.parseExpression)))
			p.expect("}}")
		default:
			if p.verbatim = false; p.accept(ends...) {
				return n
			}
			n.args = append(n.args, p.parseStatement())
			p.expect("%}")
		}
	}
}

// parseBlock parses the closing delimiter of a tag, and then a body.
func (p *parser) parseBlock(ends ...string) *node {
	p.expect("%}")
	return p.parseBody(ends...)
}

func (p *parser) parseStatement() *node {
	all := map[string]func(*parser) *node{
		"if": (*parser).ifTag, "for": (*parser).forTag, "set": (*parser).setTag, "with": (*parser).withTag,
		"macro": (*parser).macroTag, "filter": (*parser).filterTag, "include": (*parser).includeTag,
		"import": (*parser).importTag, "from": (*parser).importTag, "block": (*parser).blockTag,
		"extends": (*parser).extendsTag,
		"raw":     func(p *parser) *node { return p.parseBlock("endraw") },
	}
	name := p.parseName()
	if all[name] == nil {
		failWith("the tag %q is out of place, or pgrun does not support it%s", name,
			spelling.DidYouMean(name, slices.Sorted(maps.Keys(all))))
	}
	return all[name](p)
}

func (p *parser) ifTag() *node {
	n := p.newNode(kindIf, "", p.parseExpression(), p.parseBlock("endif", "elif", "else"), nil)
	switch p.at.text {
	case "elif":
		n.args[2] = p.ifTag()
	case "else":
		n.args[2] = p.parseBlock("endif")
	}
	return n
}

func (p *parser) parseTarget() *node {
	defer p.enterNesting()()
	if p.accept("(") {
		n := p.parseTuple(p.parseTarget)
		p.expect(")")
		return n
	}
	n := p.newNode(kindName, p.parseName())
	if p.accept(".") {
		return p.newNode(kindItem, "", n, p.newLiteral(stringNode(p.parseName())))
	}
	return n
}

func (p *parser) forTag() *node {
	n := p.newNode(kindFor, "", p.parseTuple(p.parseTarget), nil, nil, nil, nil)
	p.expect("in")
	n.args[1] = p.parseTuple(p.parseOr)
	if p.accept("if") {
		n.args[2] = p.parseExpression()
	}
	if n.args[3] = p.parseBlock("endfor", "else"); p.at.text == "else" {
		n.args[4] = p.parseBlock("endfor")
	}
	return n
}

func (p *parser) setTag() *node {
	target := p.parseTuple(p.parseTarget)
	if p.accept("=") {
		return p.newNode(kindSet, "", target, p.parseTuple(p.parseExpression))
	}
	captured := p.newNode(kindCapture, "")
	n := p.newNode(kindSet, "", target, p.parseFilters(captured))
	captured.args = []*node{p.parseBlock("endset")}
	return n
}

func (p *parser) filterTag() *node {
	captured := p.newNode(kindCapture, "")
	n := p.newNode(kindOutput, "", p.parseFilters(p.parseBuiltin(builtinFilter, captured)))
	captured.args = []*node{p.parseBlock("endfilter")}
	return n
}

func (p *parser) withTag() *node {
	body := p.newNode(kindBody, "")
	p.parseListUntil("%}", func() {
		target := p.parseTarget()
		p.expect("=")
		body.args = append(body.args, p.newNode(kindSet, "", target, p.parseExpression()))
	})
	body.args = append(body.args, p.parseBody("endwith"))
	return p.newNode(kindWith, "", body)
}

func (p *parser) macroTag() *node {
	n := p.newNode(kindMacro, p.parseName(), nil)
	p.expect("(")
	p.parseListUntil(")", func() {
		n.keys, n.args = append(n.keys, p.parseName()), append(n.args, nil)
		if p.accept("=") {
			n.args[len(n.keys)] = p.parseExpression()
		}
	})
	n.args[0] = p.parseBlock("endmacro")
	return n
}

func (p *parser) includeTag() *node {
	n := p.newNode(kindInclude, "", p.parseExpression())
	if p.accept("ignore") {
		p.expect("missing")
		n.name = "ignore missing"
	}
	p.parseContext()
	return n
}

func (p *parser) importTag() *node {
	whole := p.at.text == "import"
	n := p.newNode(kindImport, "", p.parseExpression())
	p.expect(ifElse(whole, "as", "import"))
	for more := true; more; more = !whole && p.accept(",") {
		name := p.parseName()
		if n.keys = append(n.keys, ifElse(whole, "", name), name); p.accept("as") {
			n.keys[len(n.keys)-1] = p.parseName()
		}
	}
	p.parseContext()
	return n
}

// parseContext parses the optional "with context" or "without context" of an include or import. Either way, the
// included template can read and modify the variables of the including one.
func (p *parser) parseContext() {
	if p.mutates = true; p.accept("with", "without") {
		p.expect("context")
	}
}
