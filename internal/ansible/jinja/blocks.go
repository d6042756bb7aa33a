package jinja

import (
	"errors"

	"gopkg.in/yaml.v3"
)

// layout is the state of one template together with the templates that it extends.
type layout struct {
	top    *frame
	blocks map[string][]block // by name; that of the extending template comes first
	parent string             // the template to render next, or ""
	tag    *node              // the extends tag that names it
	depth  int
}

// block is one definition of a block.
type block struct {
	*node
	file string // "" for the template that is being evaluated
}

// superCall is what super() renders in a block: the definitions that it overrides.
type superCall struct {
	blocks []block
	frame  *frame
}

func (p *parser) blockTag() *node {
	n := p.newNode(kindBlock, p.parseName())
	failUnless(p.blocks[n.name] == nil, "the block %q is defined twice", n.name)
	if p.blocks == nil {
		p.blocks = map[string]*node{}
	}
	if p.blocks[n.name] = n; p.accept("scoped") {
		n.keys = []string{"scoped"}
	}
	n.args = []*node{p.parseBlock("endblock")}
	p.accept(n.name)
	return n
}

func (p *parser) extendsTag() *node {
	p.mutates = true // the other template shares the variables
	return p.newNode(kindExtends, "", p.parseExpression())
}

func (l *layout) addBlocks(t *Template, file string) {
	for name, n := range t.blocks {
		if l.blocks == nil {
			l.blocks = map[string][]block{}
		}
		l.blocks[name] = append(l.blocks[name], block{n, file})
	}
}

// execTemplate renders a template, and then the chain of templates that it extends.
func (r *run) execTemplate(t *Template, file string, f *frame) {
	l := &layout{top: f}
	f.layout = l
	l.addBlocks(t, file)
	r.execNode(t.body, f)
	for l.parent != "" {
		parent := l.parent
		l.parent, l.depth, r.out.muted = "", l.depth+1, false
		failUnless(l.depth < maxDepth, "a template extends itself endlessly")
		r.execInFile(l.tag, parent, func() { r.execNode(r.included[parent].body, f) })
	}
}

func (f *frame) findLayout() *layout {
	for f.layout == nil {
		f = f.outer
	}
	return f.layout
}

// execExtends mutes the rest of the template, which then only defines blocks, macros and variables.
func (r *run) execExtends(n *node, f *frame) {
	l := f.findLayout()
	failUnless(l.parent == "", "a template can extend only one other")
	l.parent, l.tag = r.loadFirstIncluded([]string{Str(r.requireAllDefined(r.evalNode(n.args[0], f)))}, false), n
	l.addBlocks(r.included[l.parent], l.parent)
	r.out.muted = true
}

// execBlock renders the last override of a block. Unless the block is scoped, it sees no variables of loops around it.
func (r *run) execBlock(n *node, f *frame) {
	if l := f.findLayout(); !r.out.muted {
		r.execFirstBlock(n, superCall{l.blocks[n.name], ifElse(n.keys == nil, l.top, f)})
	}
}

func (r *run) execFirstBlock(at *node, c superCall) {
	failUnless(len(c.blocks) > 0, "super() is called in a block that overrides none")
	defer r.enterNesting()()
	first, inner := c.blocks[0], &frame{outer: c.frame, super: &superCall{c.blocks[1:], c.frame}}
	if first.file == "" && inner.findLayout().depth == 0 {
		r.execNode(first.args[0], inner)
		return
	}
	r.execInFile(at, first.file, func() { r.execNode(first.args[0], inner) })
}

func (r *run) callSuper(n *node, f *frame) *yaml.Node {
	for f != nil && f.super == nil {
		f = f.outer
	}
	failUnless(f != nil, "super() is called outside a block")
	return r.captureWrites(func() { r.execFirstBlock(n, *f.super) })
}

// execInFile runs a part of another file. An error is reported at the position of the tag that leads there. The message
// also gives the position in the innermost file.
func (r *run) execInFile(tag *node, name string, exec func()) {
	err := catchFailure(exec)
	at := r.at
	r.at = tag
	if _, named := errors.AsType[*includedError](err); err != nil && !named {
		panic(&includedError{name, at.line, err})
	}
	failOnError(err)
}
