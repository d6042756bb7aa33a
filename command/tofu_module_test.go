package command

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/tryfunc"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
	ctyjson "github.com/zclconf/go-cty/cty/json"
	"gopkg.in/yaml.v3"
)

// tofuModule evaluates the OpenTofu code of a directory as a plan does, but without a provider: all that is known
// of a resource is the keys of its instances, unless an account answers for it.
type tofuModule struct {
	t      *testing.T
	folder string
	blocks []*hclsyntax.Block
	named  map[string]func() cty.Value // var.x, local.x, TYPE.NAME and data.TYPE.NAME
	values map[string]cty.Value        // of those that something refers to
	unmet  []string                    // the messages of conditions

	account *tofuAccount // nil: nothing is known
}

func parseTofu(t *testing.T, path string) *hclsyntax.Body {
	t.Helper()
	text := []byte(readText(t, path))
	file, problems := hclsyntax.ParseConfig(text, filepath.Base(path), hcl.InitialPos)
	if problems.HasErrors() {
		t.Fatal(problems)
	}
	if formatted := hclwrite.Format(text); !bytes.Equal(formatted, text) {
		t.Errorf("%s is not as tofu fmt writes it:\n%s", path, formatted)
	}
	return file.Body.(*hclsyntax.Body)
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func openTofu(t *testing.T, dir string) *tofuModule {
	t.Helper()
	m := &tofuModule{t: t, folder: dir, named: map[string]func() cty.Value{}, values: map[string]cty.Value{}}
	given := parseTofu(t, filepath.Join(dir, "cluster.auto.tfvars")).Attributes
	files, _ := filepath.Glob(filepath.Join(dir, "*.tf"))
	for _, file := range files {
		m.blocks = append(m.blocks, parseTofu(t, file).Blocks...)
	}
	for _, b := range m.blocks {
		switch b.Type {
		case "variable":
			m.declare("var."+b.Labels[0], func() cty.Value { return m.variable(b, given[b.Labels[0]]) })
		case "locals":
			for name, a := range b.Body.Attributes {
				m.declare("local."+name, func() cty.Value { return m.eval(a.Expr, nil) })
			}
		case "resource":
			m.declare(b.Labels[0]+"."+b.Labels[1], func() cty.Value { return m.resource(b) })
		case "data":
			m.declare("data."+b.Labels[0]+"."+b.Labels[1], func() cty.Value { return m.resource(b) })
		}
	}
	for name := range given {
		if m.named["var."+name] == nil {
			t.Errorf("cluster.auto.tfvars sets %s, which is no variable", name)
		}
	}
	return m
}

func (m *tofuModule) declare(name string, value func() cty.Value) {
	if m.named[name] != nil {
		m.t.Errorf("%s is declared twice", name)
	}
	m.named[name] = value
}

func (m *tofuModule) value(name string) cty.Value {
	if m.named[name] == nil {
		m.t.Fatalf("%s is not declared", name)
	}
	if _, known := m.values[name]; !known {
		m.values[name] = m.named[name]()
	}
	return m.values[name]
}

func (m *tofuModule) variable(b *hclsyntax.Block, given *hclsyntax.Attribute) cty.Value {
	if given == nil {
		given = b.Body.Attributes["default"]
	}
	if given == nil {
		m.t.Fatalf("var.%s has no value", b.Labels[0])
	}
	kind, defaults, problems := typeexpr.TypeConstraintWithDefaults(b.Body.Attributes["type"].Expr)
	if problems.HasErrors() {
		m.t.Fatal(problems)
	}
	value := m.eval(given.Expr, nil)
	if defaults != nil {
		value = defaults.Apply(value)
	}
	value, err := convert.Convert(value, kind)
	if err != nil {
		m.t.Fatalf("var.%s: %v", b.Labels[0], err)
	}
	return value
}

func (m *tofuModule) resource(b *hclsyntax.Block) cty.Value {
	if count := b.Body.Attributes["count"]; count != nil {
		n, _ := m.eval(count.Expr, nil).AsBigFloat().Int64()
		return cty.TupleVal(slices.Repeat([]cty.Value{cty.DynamicVal}, int(n)))
	}
	if each := b.Body.Attributes["for_each"]; each != nil {
		instances := map[string]cty.Value{}
		all := m.eval(each.Expr, nil)
		if !all.IsKnown() { // it follows from a data source, and there is no account
			return cty.DynamicVal
		}
		for key, value := range all.Elements() {
			instances[key.AsString()] = m.askAccount(b, eachScope(key, value))
		}
		return cty.ObjectVal(instances)
	}
	return m.askAccount(b, nil)
}

// eval evaluates an expression. scope has each, and the names of dynamic blocks.
func (m *tofuModule) eval(e hcl.Expression, scope map[string]cty.Value) cty.Value {
	roots := map[string]cty.Value{"path": cty.ObjectVal(map[string]cty.Value{"module": cty.StringVal(m.folder)})}
	maps.Copy(roots, scope)
	for _, reference := range e.Variables() {
		root := reference.RootName()
		if _, inScope := scope[root]; inScope || root == "path" {
			continue
		}
		path := []string{reference[1].(hcl.TraverseAttr).Name}
		name := root + "." + path[0]
		if root == "data" {
			path = append(path, reference[2].(hcl.TraverseAttr).Name)
			name += "." + path[1]
		}
		roots[root] = withAttribute(roots[root], path, m.value(name))
	}
	value, problems := e.Value(&hcl.EvalContext{Variables: roots, Functions: m.functions()})
	if problems.HasErrors() {
		m.t.Fatal(problems)
	}
	return value
}

func withAttribute(object cty.Value, path []string, value cty.Value) cty.Value {
	if len(path) == 0 {
		return value
	}
	attributes := map[string]cty.Value{}
	if !object.IsNull() {
		attributes = object.AsValueMap()
	}
	attributes[path[0]] = withAttribute(attributes[path[0]], path[1:], value)
	return cty.ObjectVal(attributes)
}

// plan evaluates every argument of every instance of every block.
func (m *tofuModule) plan() {
	for _, b := range m.blocks {
		switch b.Type {
		case "locals": // they are evaluated where they are used
		case "variable":
			for _, validation := range b.Body.Blocks {
				m.walk(validation, nil)
			}
		default:
			m.walk(b, nil)
		}
	}
}

func (m *tofuModule) walk(b *hclsyntax.Block, outer map[string]cty.Value) {
	if count := b.Body.Attributes["count"]; count != nil && m.resource(b).LengthInt() == 0 {
		return
	}
	each := b.Body.Attributes["for_each"]
	if each == nil {
		m.arguments(b, outer)
		return
	}
	all := m.eval(each.Expr, outer)
	if !all.IsKnown() && m.account == nil && b.Type == "data" {
		return
	}
	for key, value := range all.Elements() {
		scope, name := map[string]cty.Value{}, "each"
		maps.Copy(scope, outer)
		if b.Type == "dynamic" {
			name = b.Labels[0]
		}
		scope[name] = cty.ObjectVal(map[string]cty.Value{"key": key, "value": value})
		m.arguments(b, scope)
	}
}

func (m *tofuModule) arguments(b *hclsyntax.Block, scope map[string]cty.Value) {
	for name, a := range b.Body.Attributes {
		if name == "ignore_changes" { // which names arguments
			continue
		}
		if value := m.eval(a.Expr, scope); name == "condition" && value.RawEquals(cty.False) {
			m.unmet = append(m.unmet, m.eval(b.Body.Attributes["error_message"].Expr, scope).AsString())
		}
	}
	for _, inner := range b.Body.Blocks {
		m.walk(inner, scope)
	}
}

// tofuFunction makes a function of one or more arguments that are known.
func tofuFunction(f func(first cty.Value) cty.Value) function.Function {
	return function.New(&function.Spec{
		VarParam: &function.Parameter{Type: cty.DynamicPseudoType},
		Type:     function.StaticReturnType(cty.DynamicPseudoType),
		Impl:     func(args []cty.Value, _ cty.Type) (cty.Value, error) { return f(args[0]), nil },
	})
}

func stringFunction(f func(args ...string) (cty.Value, error)) function.Function {
	return function.New(&function.Spec{
		VarParam: &function.Parameter{Type: cty.String},
		Type:     function.StaticReturnType(cty.DynamicPseudoType),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			var texts []string
			for _, arg := range args {
				texts = append(texts, arg.AsString())
			}
			return f(texts...)
		},
	})
}

func fileFunction(encode func([]byte) string) function.Function {
	return stringFunction(func(args ...string) (cty.Value, error) {
		text, err := os.ReadFile(args[0])
		return cty.StringVal(encode(text)), err
	})
}

// listFileSet is fileset for a pattern that ends in /**.
func listFileSet(args ...string) (cty.Value, error) {
	var names []cty.Value
	add := func(path string, entry fs.DirEntry, err error) error {
		if entry != nil && !entry.IsDir() {
			names = append(names, cty.StringVal(path))
		}
		return err
	}
	err := fs.WalkDir(os.DirFS(args[0]), strings.TrimSuffix(args[1], "/**"), add)
	return cty.SetVal(names), err
}

func (m *tofuModule) functions() map[string]function.Function {
	unknown := tofuFunction(func(cty.Value) cty.Value { return cty.DynamicVal })
	return map[string]function.Function{
		"base64gzip": unknown, "cidrsubnet": unknown, "yamlencode": unknown,
		"coalesce": stdlib.CoalesceFunc, "concat": stdlib.ConcatFunc, "contains": stdlib.ContainsFunc,
		"flatten": stdlib.FlattenFunc, "join": stdlib.JoinFunc, "jsonencode": stdlib.JSONEncodeFunc,
		"keys": stdlib.KeysFunc, "length": stdlib.LengthFunc, "merge": stdlib.MergeFunc,
		"replace": stdlib.ReplaceFunc, "sort": stdlib.SortFunc, "toset": stdlib.MakeToFunc(cty.Set(cty.String)),
		"distinct": stdlib.DistinctFunc, "values": stdlib.ValuesFunc,
		"try": tryfunc.TryFunc, "jsondecode": stdlib.JSONDecodeFunc, "yamldecode": tofuFunction(m.decodeYAML),
		"file":       fileFunction(func(text []byte) string { return string(text) }),
		"filebase64": fileFunction(base64.StdEncoding.EncodeToString),
		"filesha256": fileFunction(func(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }),
		"fileset":    stringFunction(listFileSet),
		"strcontains": stringFunction(func(args ...string) (cty.Value, error) {
			return cty.BoolVal(strings.Contains(args[0], args[1])), nil
		}),
		"alltrue": tofuFunction(func(list cty.Value) cty.Value {
			if !list.IsWhollyKnown() {
				return cty.UnknownVal(cty.Bool)
			}
			return cty.BoolVal(!slices.ContainsFunc(list.AsValueSlice(), cty.Value.False))
		}),
	}
}

func (m *tofuModule) decodeYAML(text cty.Value) cty.Value {
	var document any
	if err := yaml.Unmarshal([]byte(text.AsString()), &document); err != nil {
		m.t.Fatal(err)
	}
	encoded, err := json.Marshal(document)
	if err != nil {
		m.t.Fatal(err)
	}
	var value ctyjson.SimpleJSONValue
	if err := value.UnmarshalJSON(encoded); err != nil {
		m.t.Fatal(err)
	}
	return value.Value
}
