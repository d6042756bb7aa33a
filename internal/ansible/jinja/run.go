package jinja

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"
)

// The limits that end a template without end.
const (
	deepest   = 200
	mostItems = 1_000_000
	mostBytes = 32 << 20  // of one value
	mostMade  = 512 << 20 // of all values that a template makes
	itemBytes = mostBytes / mostItems
	longest   = 2 * time.Second
)

// run is one evaluation of a template.
type run struct {
	scope       Scope
	template    *Template
	inventory   bool
	at          *node
	out         *output
	depth, made int
	hashes      int
	deadline    time.Time
	variables   map[string]*yaml.Node
	causes      map[*yaml.Node]error // why the scope calls a value undefined
	macros      map[*yaml.Node]macro
	included    map[string]*Template
	library     library
}

type output struct {
	first *yaml.Node // it keeps its type while nothing follows
	rest  strings.Builder
	parts int
}

func (o *output) String() string {
	if o.first == nil {
		return ""
	}
	return Str(o.first) + o.rest.String()
}

// frame has the names that a template sets itself.
type frame struct {
	names map[string]*yaml.Node
	outer *frame
}

type macro struct {
	*node
	frame *frame
}

func (f *frame) set(name string, v *yaml.Node) {
	if f.names == nil {
		f.names = map[string]*yaml.Node{}
	}
	f.names[name] = v
}

func (f *frame) get(name string) *yaml.Node {
	for ; f != nil; f = f.outer {
		if v := f.names[name]; v != nil {
			return v
		}
	}
	return nil
}

func (r *run) begin(t *Template) {
	r.template, r.at, r.out, r.deadline = t, t.body, &output{}, time.Now().Add(longest)
	r.variables, r.causes = map[string]*yaml.Node{}, map[*yaml.Node]error{}
	r.macros, r.included = map[*yaml.Node]macro{}, map[string]*Template{}
}

// spend is called before a value of a size is made, and wherever time passes.
func (r *run) spend(size int) {
	r.made += size
	fits(size)
	need(r.made <= mostMade, "the template makes too much data: look for a loop without end")
	need(time.Now().Before(r.deadline), "the template takes more than %s: look for a loop without end", longest)
}

func fits(size int) {
	if size < 0 || size > mostBytes {
		fail("a value of the template is too large: the most is %d MB, or %d items", mostBytes>>20, mostItems)
	}
}

// weigh fails for a value that is too large to walk, and returns the first undefined one in it.
func (r *run) weigh(v *yaml.Node) (missing *yaml.Node) {
	size := 0
	var walk func(*yaml.Node, int)
	walk = func(v *yaml.Node, depth int) {
		size += len(v.Value) + itemBytes
		fits(size)
		need(depth < deepest, "a value is nested too deeply, or contains itself")
		if missing == nil && v.Tag == tagUndefined {
			missing = v
		}
		for _, item := range v.Content {
			walk(item, depth+1)
		}
	}
	walk(v, 0)
	r.spend(0)
	return missing
}

func (r *run) defined(v *yaml.Node) *yaml.Node {
	if v.Tag == tagUndefined {
		check(r.causes[v])
		if partial, is := r.scope.(Partial); is {
			check(partial.Cause(v))
		}
		panic(&UndefinedError{Name: v.Value})
	}
	return v
}

// whole is defined for a value and all in it.
func (r *run) whole(v *yaml.Node) *yaml.Node {
	if missing := r.weigh(v); missing != nil {
		r.defined(missing)
	}
	return v
}

func (r *run) truth(n *node, f *frame) bool { return Truth(r.defined(r.eval(n, f))) }

func (r *run) exec(n *node, f *frame) {
	if n == nil {
		return
	}
	switch r.at = n; n.kind {
	case kindOutput:
		r.write(r.eval(n.args[0], f))
	case kindIf:
		r.exec(n.args[pick(r.truth(n.args[0], f), 1, 2)], f)
	case kindFor:
		r.loop(n, f)
	case kindSet:
		r.assign(n.args[0], r.eval(n.args[1], f), f)
	case kindWith:
		r.exec(n.args[0], &frame{outer: f})
	case kindMacro:
		v := &yaml.Node{Kind: yaml.ScalarNode, Tag: tagMacro, Value: n.name}
		r.macros[v] = macro{n, f}
		f.set(n.name, v)
	case kindInclude, kindImport:
		r.include(n, f)
	default:
		r.spend(0)
		for _, statement := range n.args {
			r.exec(statement, f)
		}
	}
}

// write leaves out none, as Ansible does.
func (r *run) write(v *yaml.Node) {
	if value.IsNull(r.whole(v)) {
		return
	}
	if r.out.parts++; r.out.parts == 1 {
		r.out.first = plain(v)
		return
	}
	written := Str(plain(v))
	r.spend(len(written))
	r.out.rest.WriteString(written)
	fits(len(r.out.first.Value) + r.out.rest.Len())
}

func (r *run) enter() (leave func()) {
	r.depth++
	need(r.depth < deepest, "a macro or an included template calls itself without end")
	return func() { r.depth-- }
}

// capture returns what a body writes.
func (r *run) capture(body *node, f *frame) *yaml.Node {
	defer r.enter()()
	outer, inner := r.out, &output{}
	r.out = inner
	r.exec(body, f)
	r.out = outer
	written := inner.String()
	r.spend(len(written))
	return text(written)
}

func (r *run) assign(target *node, v *yaml.Node, f *frame) {
	switch target.kind {
	case kindName:
		f.set(target.name, v)
	case kindItem:
		object := r.defined(r.eval(target.args[0], f))
		need(object.Anchor == isNamespace, "set can change an attribute only of a namespace()")
		put(object, target.args[1].literal, v)
	default:
		parts := items(r.defined(v))
		need(len(parts) == len(target.args), "%d values cannot be unpacked into %d names", len(parts), len(target.args))
		for at, part := range parts {
			r.assign(target.args[at], part, f)
		}
	}
}

func (r *run) loop(n *node, f *frame) {
	with := func(item *yaml.Node) *frame {
		r.spend(0)
		inner := &frame{outer: f}
		r.assign(n.args[0], item, inner)
		return inner
	}
	all := slices.DeleteFunc(items(r.defined(r.eval(n.args[1], f))), func(item *yaml.Node) bool {
		return n.args[2] != nil && !r.truth(n.args[2], with(item))
	})
	for at, item := range all {
		inner := with(item)
		inner.set("loop", &yaml.Node{Tag: tagLoop, Line: at, Content: all})
		r.exec(n.args[3], inner)
	}
	if len(all) == 0 {
		r.exec(n.args[4], &frame{outer: f})
	}
}

// ofLoop returns an attribute of the variable loop, or nil.
func ofLoop(loop *yaml.Node, name string) *yaml.Node {
	at, length := loop.Line, len(loop.Content)
	switch name {
	case "first", "last":
		return value.Bool(at == pick(name == "first", 0, length-1))
	case "previtem":
		return pick(at > 0, loop.Content[max(at-1, 0)], nil)
	case "nextitem":
		return pick(at+1 < length, loop.Content[min(at+1, length-1)], nil)
	}
	number, has := map[string]int{
		"index": at + 1, "index0": at, "revindex": length - at, "revindex0": length - at - 1, "length": length,
		"depth": 1, "depth0": 0,
	}[name]
	return pick(has, value.Int(number), nil)
}

func (r *run) include(n *node, f *frame) {
	name := Str(r.whole(r.eval(n.args[0], f)))
	if r.included[name] == nil {
		source, err := r.scope.Include(name)
		if n.name != "" && errors.Is(err, fs.ErrNotExist) {
			return
		}
		check(err)
		o := r.template.options
		o.Form = InFile
		t, err := Parse(source, o)
		if at, ok := errors.AsType[*Error](err); ok {
			fail("%s:%d:%d: %w", name, at.Line, at.Column, at.Err)
		}
		r.included[name] = t
	}
	inner := &frame{outer: f}
	written := r.captureIncluded(n, name, inner)
	if n.kind == kindInclude {
		r.write(written)
	}
	exported := value.Map()
	for key, v := range inner.names {
		put(exported, text(key), v)
	}
	for pair := range slices.Chunk(n.keys, 2) {
		f.set(pair[1], pick(pair[0] == "", exported, item(exported, text(pair[0]))))
	}
}

// captureIncluded places a failure at the tag, and names the place in the innermost file.
func (r *run) captureIncluded(tag *node, name string, f *frame) *yaml.Node {
	var written *yaml.Node
	err := attempt(func() { written = r.capture(r.included[name].body, f) })
	at := r.at
	r.at = tag
	if _, named := errors.AsType[*includedError](err); err != nil && !named {
		panic(&includedError{name, at.line, err})
	}
	check(err)
	return written
}

func attempt(do func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = caught(cause)
		}
	}()
	do()
	return nil
}

type includedError struct {
	name string
	line int
	err  error
}

func (e *includedError) Error() string {
	return e.name + ":" + value.Int(e.line).Value + ": " + e.err.Error()
}

func (e *includedError) Unwrap() error { return e.err }
