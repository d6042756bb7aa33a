package jinja

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

// Limits that stop a runaway template.
const (
	maxDepth      = 200
	maxItems      = 1_000_000
	maxBytes      = 32 << 20  // per value
	maxTotalBytes = 512 << 20 // total of all values that a template creates
	itemBytes     = maxBytes / maxItems
	renderTimeout = 2 * time.Second
)

// run holds the state of one evaluation of a template.
type run struct {
	scope             Scope
	template          *Template
	inventory         bool
	at                *node
	out               *output
	depth, totalBytes int
	hashes            int
	slowLookups       int
	deadline          time.Time
	variables         map[string]*yaml.Node
	causes            map[*yaml.Node]error // why the scope reported a value as undefined
	macros            map[*yaml.Node]macro
	included          map[string]*Template
	library           library
	former            *yaml.Node // see formerResult
	formerExtent      extent
	index             *itemIndex
}

type output struct {
	first *yaml.Node // the first value written; it keeps its type if it is the only one
	rest  strings.Builder
	parts int
	muted bool // after an extends tag
}

func (o *output) String() string {
	if o.first == nil {
		return ""
	}
	return ifElse(isOmit(o.first), "", Str(o.first)) + o.rest.String()
}

// frame holds the variables that the template itself sets.
type frame struct {
	names  map[string]*yaml.Node
	outer  *frame
	layout *layout    // set in the outermost frame of a template
	super  *superCall // set in the frame of a block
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

func (r *run) initState(t *Template) {
	r.template, r.at, r.out, r.deadline = t, t.body, &output{}, time.Now().Add(renderTimeout)
	r.variables, r.causes = map[string]*yaml.Node{}, map[*yaml.Node]error{}
	r.macros, r.included = map[*yaml.Node]macro{}, map[string]*Template{}
	r.takeFormer()
}

// chargeBytes counts size bytes against the template's memory limit, and checks the time limit. Call it before
// allocating a value, and in slow loops.
func (r *run) chargeBytes(size int) {
	r.totalBytes += size
	checkSize(size)
	failUnless(r.totalBytes <= maxTotalBytes, "the template produces too much data: look for an endless loop")
	failUnless(time.Now().Before(r.deadline), "the template takes more than %s: look for an endless loop", renderTimeout)
}

func checkSize(size int) {
	if size < 0 || size > maxBytes {
		failWith("a value in the template is too large: the limit is %d MB, or %d items", maxBytes>>20, maxItems)
	}
}

// findUndefined returns the first undefined value within v. It fails if v is too large to walk.
func (r *run) findUndefined(v *yaml.Node) *yaml.Node {
	missing, _ := r.measure(v)
	r.chargeBytes(0)
	return missing
}

func (r *run) requireDefined(v *yaml.Node) *yaml.Node {
	if v.Tag == tagUndefined {
		failOnError(r.causes[v])
		if partial, is := r.scope.(Partial); is {
			failOnError(partial.Cause(v))
		}
		panic(&UndefinedError{Name: v.Value})
	}
	return v
}

// requireAllDefined is like requireDefined, but also checks all nested values.
func (r *run) requireAllDefined(v *yaml.Node) *yaml.Node {
	if missing := r.findUndefined(v); missing != nil {
		r.requireDefined(missing)
	}
	return v
}

func (r *run) evalCondition(n *node, f *frame) bool { return Truth(r.requireDefined(r.evalNode(n, f))) }

func (r *run) execNode(n *node, f *frame) {
	if n == nil {
		return
	}
	switch r.at = n; n.kind {
	case kindOutput:
		if !r.out.muted {
			r.writeValue(r.evalNode(n.args[0], f))
		}
	case kindBlock:
		r.execBlock(n, f)
	case kindExtends:
		r.execExtends(n, f)
	case kindIf:
		r.execNode(n.args[ifElse(r.evalCondition(n.args[0], f), 1, 2)], f)
	case kindFor:
		r.execFor(n, f)
	case kindSet:
		r.assignTarget(n.args[0], r.evalNode(n.args[1], f), f)
	case kindWith:
		r.execNode(n.args[0], &frame{outer: f})
	case kindMacro:
		v := &yaml.Node{Kind: yaml.ScalarNode, Tag: tagMacro, Value: n.name}
		r.macros[v] = macro{n, f}
		f.set(n.name, v)
	case kindInclude, kindImport:
		r.execInclude(n, f)
	default:
		r.chargeBytes(0)
		for _, statement := range n.args {
			r.execNode(statement, f)
		}
	}
}

// writeValue appends a value to the output. It skips None, as Ansible does.
func (r *run) writeValue(v *yaml.Node) {
	if value.IsNull(r.requireAllDefined(v)) {
		return
	}
	if r.out.parts++; r.out.parts == 1 {
		r.out.first = r.copyResult(v)
		return
	}
	written := ifElse(isOmit(v), "", Str(dropOmitted(plainCopy(v))))
	r.chargeBytes(len(written))
	r.out.rest.WriteString(written)
	checkSize(len(r.out.first.Value) + r.out.rest.Len())
}

func (r *run) enterNesting() (leave func()) {
	r.depth++
	failUnless(r.depth < maxDepth, "a macro or an included template calls itself endlessly")
	return func() { r.depth-- }
}

// captureOutput executes a body and returns its output. A single value keeps its type.
func (r *run) captureOutput(body *node, f *frame) *yaml.Node {
	return r.captureWrites(func() { r.execNode(body, f) })
}

func (r *run) captureWrites(exec func()) *yaml.Node {
	defer r.enterNesting()()
	outer, inner := r.out, &output{}
	r.out = inner
	exec()
	r.out = outer
	if inner.parts < 2 {
		return cmp.Or(inner.first, value.Null())
	}
	written := inner.String()
	r.chargeBytes(len(written))
	return stringNode(written)
}

func (r *run) assignTarget(target *node, v *yaml.Node, f *frame) {
	switch target.kind {
	case kindName:
		f.set(target.name, v)
	case kindItem:
		object := r.requireDefined(r.evalNode(target.args[0], f))
		failUnless(object.Anchor == markNamespace, "{%% set %%} can assign to an attribute only if the object is a "+
			"namespace()")
		setItem(object, target.args[1].literal, v)
	default:
		parts := itemsOf(r.requireDefined(v))
		failUnless(len(parts) == len(target.args), "%d values cannot be unpacked into %d names", len(parts), len(target.args))
		for at, part := range parts {
			r.assignTarget(target.args[at], part, f)
		}
	}
}

func (r *run) execFor(n *node, f *frame) {
	with := func(item *yaml.Node) *frame {
		r.chargeBytes(0)
		inner := &frame{outer: f}
		r.assignTarget(n.args[0], item, inner)
		return inner
	}
	all := slices.DeleteFunc(itemsOf(r.requireDefined(r.evalNode(n.args[1], f))), func(item *yaml.Node) bool {
		return n.args[2] != nil && !r.evalCondition(n.args[2], with(item))
	})
	for at, item := range all {
		inner := with(item)
		inner.set("loop", &yaml.Node{Tag: tagLoop, Line: at, Content: all})
		r.execNode(n.args[3], inner)
	}
	if len(all) == 0 {
		r.execNode(n.args[4], &frame{outer: f})
	}
}

// loopAttribute returns an attribute of the loop variable, or nil.
func loopAttribute(loop *yaml.Node, name string) *yaml.Node {
	at, length := loop.Line, len(loop.Content)
	switch name {
	case "first", "last":
		return value.Bool(at == ifElse(name == "first", 0, length-1))
	case "previtem":
		return ifElse(at > 0, loop.Content[max(at-1, 0)], nil)
	case "nextitem":
		return ifElse(at+1 < length, loop.Content[min(at+1, length-1)], nil)
	}
	number, has := map[string]int{
		"index": at + 1, "index0": at, "revindex": length - at, "revindex0": length - at - 1, "length": length,
		"depth": 1, "depth0": 0,
	}[name]
	return ifElse(has, value.Int(number), nil)
}

// loadFirstIncluded parses the first of the templates that exists, and returns its name, or "".
func (r *run) loadFirstIncluded(names []string, optional bool) string {
	for index, name := range names {
		if r.included[name] != nil {
			return name
		}
		began := time.Now()
		source, err := r.scope.Include(name)
		r.deadline = r.deadline.Add(time.Since(began))
		if errors.Is(err, fs.ErrNotExist) {
			if optional || index < len(names)-1 {
				continue
			}
		}
		failOnError(err)
		o := r.template.options
		o.Form = InFile
		t, err := Parse(source, o)
		if at, ok := errors.AsType[*Error](err); ok {
			failWith("%s:%d:%d: %w", name, at.Line, at.Column, at.Err)
		}
		r.included[name] = t
		return name
	}
	return ""
}

func (r *run) execInclude(n *node, f *frame) {
	names := flattenList([]*yaml.Node{r.requireAllDefined(r.evalNode(n.args[0], f))}, 1, false)
	name := r.loadFirstIncluded(toStrings(names), n.name != "")
	if name == "" {
		return
	}
	inner := &frame{outer: f}
	written := r.captureWrites(func() {
		r.execInFile(n, name, func() { r.execTemplate(r.included[name], name, inner) })
	})
	if n.kind == kindInclude {
		r.writeValue(written)
	}
	exported := value.Map()
	for key, v := range inner.names {
		setItem(exported, stringNode(key), v)
	}
	for pair := range slices.Chunk(n.keys, 2) {
		f.set(pair[1], ifElse(pair[0] == "", exported, getItem(exported, stringNode(pair[0]))))
	}
}

func catchFailure(do func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = panicToError(cause)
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
	return ifElse(e.name == "", "line ", e.name+":") + value.Int(e.line).Value + ": " + e.err.Error()
}

func (e *includedError) Unwrap() error { return e.err }
