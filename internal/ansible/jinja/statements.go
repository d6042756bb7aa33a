package jinja

import (
	"maps"
	"slices"

	"github.com/nikolalohinski/gonja/v2/tokens"
	"github.com/pgrun/pgrun/config"
)

func (p *parser) template() *node {
	n := p.body()
	need(p.options.Form != Bare || len(n.args) == 1, "}} ends the expression too early")
	return n
}

// body reads up to the name of one of the tags that end it.
func (p *parser) body(ends ...string) *node {
	defer p.nest()()
	n, opened := p.node(kindBody, ""), p.at
	for {
		switch t := p.next(); t.kind {
		case tokens.EOF:
			if len(ends) > 0 {
				p.at = opened
				fail("syntax error: {%% %s %%} is missing", ends[0])
			}
			return n
		case tokens.Data:
			if t.text != "" {
				n.args = append(n.args, p.node(kindOutput, "", p.literal(text(t.text))))
			}
		case tokens.VariableBegin:
			p.verbatim = p.options.Form == InValue
			n.args = append(n.args, p.node(kindOutput, "", p.tuple(p.expression)))
			p.expect("}}")
		default:
			if p.verbatim = false; p.takes(ends...) {
				return n
			}
			n.args = append(n.args, p.statement())
			p.expect("%}")
		}
	}
}

// block reads the end of a tag, and a body.
func (p *parser) block(ends ...string) *node {
	p.expect("%}")
	return p.body(ends...)
}

func (p *parser) statement() *node {
	all := map[string]func(*parser) *node{
		"if": (*parser).ifTag, "for": (*parser).forTag, "set": (*parser).setTag, "with": (*parser).withTag,
		"macro": (*parser).macroTag, "filter": (*parser).filterTag, "include": (*parser).includeTag,
		"import": (*parser).importTag, "from": (*parser).importTag,
		"raw": func(p *parser) *node { return p.block("endraw") },
	}
	name := p.name()
	if all[name] == nil {
		fail("the tag %q is out of place, or pgrun does not have it%s", name,
			config.DidYouMean(name, slices.Sorted(maps.Keys(all))))
	}
	return all[name](p)
}

func (p *parser) ifTag() *node {
	n := p.node(kindIf, "", p.expression(), p.block("endif", "elif", "else"), nil)
	switch p.at.text {
	case "elif":
		n.args[2] = p.ifTag()
	case "else":
		n.args[2] = p.block("endif")
	}
	return n
}

func (p *parser) target() *node {
	defer p.nest()()
	if p.takes("(") {
		n := p.tuple(p.target)
		p.expect(")")
		return n
	}
	n := p.node(kindName, p.name())
	if p.takes(".") {
		return p.node(kindItem, "", n, p.literal(text(p.name())))
	}
	return n
}

func (p *parser) forTag() *node {
	n := p.node(kindFor, "", p.tuple(p.target), nil, nil, nil, nil)
	p.expect("in")
	n.args[1] = p.tuple(p.or)
	if p.takes("if") {
		n.args[2] = p.expression()
	}
	if n.args[3] = p.block("endfor", "else"); p.at.text == "else" {
		n.args[4] = p.block("endfor")
	}
	return n
}

func (p *parser) setTag() *node {
	target := p.tuple(p.target)
	if p.takes("=") {
		return p.node(kindSet, "", target, p.tuple(p.expression))
	}
	captured := p.node(kindCapture, "")
	n := p.node(kindSet, "", target, p.filters(captured))
	captured.args = []*node{p.block("endset")}
	return n
}

func (p *parser) filterTag() *node {
	captured := p.node(kindCapture, "")
	n := p.node(kindOutput, "", p.filters(p.apply(aFilter, captured)))
	captured.args = []*node{p.block("endfilter")}
	return n
}

func (p *parser) withTag() *node {
	body := p.node(kindBody, "")
	p.until("%}", func() {
		target := p.target()
		p.expect("=")
		body.args = append(body.args, p.node(kindSet, "", target, p.expression()))
	})
	body.args = append(body.args, p.body("endwith"))
	return p.node(kindWith, "", body)
}

func (p *parser) macroTag() *node {
	n := p.node(kindMacro, p.name(), nil)
	p.expect("(")
	p.until(")", func() {
		n.keys, n.args = append(n.keys, p.name()), append(n.args, nil)
		if p.takes("=") {
			n.args[len(n.keys)] = p.expression()
		}
	})
	n.args[0] = p.block("endmacro")
	return n
}

func (p *parser) includeTag() *node {
	n := p.node(kindInclude, "", p.expression())
	if p.takes("ignore") {
		p.expect("missing")
		n.name = "ignore missing"
	}
	p.context()
	return n
}

func (p *parser) importTag() *node {
	whole := p.at.text == "import"
	n := p.node(kindImport, "", p.expression())
	p.expect(pick(whole, "as", "import"))
	for more := true; more; more = !whole && p.takes(",") {
		name := p.name()
		if n.keys = append(n.keys, pick(whole, "", name), name); p.takes("as") {
			n.keys[len(n.keys)-1] = p.name()
		}
	}
	p.context()
	return n
}

// context ends a tag that names another template, which always sees the variables and may change them.
func (p *parser) context() {
	if p.mutates = true; p.takes("with", "without") {
		p.expect("context")
	}
}
