package secretuse_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/pgrun/pgrun/"

// graph records which functions and fields each function of the roles refers to. It follows every branch, so it finds
// the secrets that an action uses only in a rare case, which no test on hosts may reach.
type graph struct {
	info     types.Info
	compiled types.Importer
	packages map[string]*types.Package
	edges    map[types.Object][]edge
	methods  map[string][]types.Object // by name
}

// edge is a reference. Within the literal of a runner.Action, it counts only for that action.
type edge struct {
	to     types.Object
	action string
}

type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles, Imports        []string
}

func loadGraph(t *testing.T) *graph {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-export",
		"-json=ImportPath,Dir,Export,GoFiles,Imports", module+"roles").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, exports := token.NewFileSet(), map[string]string{}
	g := &graph{
		info: types.Info{
			Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{},
		},
		compiled: importer.ForCompiler(files, "gc", func(p string) (io.ReadCloser, error) { return os.Open(exports[p]) }),
		packages: map[string]*types.Package{}, edges: map[types.Object][]edge{}, methods: map[string][]types.Object{},
	}
	for list := json.NewDecoder(bytes.NewReader(out)); list.More(); {
		var p listedPackage
		if err := list.Decode(&p); err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath] = p.Export
		usesRoles := slices.ContainsFunc(p.Imports, func(path string) bool { return g.packages[path] != nil })
		if usesRoles || strings.HasPrefix(p.ImportPath, module+"roles/") {
			g.addPackage(t, files, p)
		}
	}
	return g
}

func (g *graph) Import(path string) (*types.Package, error) {
	if p := g.packages[path]; p != nil {
		return p, nil
	}
	return g.compiled.Import(path)
}

func (g *graph) addPackage(t *testing.T, files *token.FileSet, p listedPackage) {
	t.Helper()
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		parsed = append(parsed, file)
	}
	checked, err := (&types.Config{Importer: g}).Check(p.ImportPath, files, parsed, &g.info)
	if err != nil {
		t.Fatal(err)
	}
	g.packages[p.ImportPath] = checked
	for _, file := range parsed {
		for _, decl := range file.Decls {
			if f, is := decl.(*ast.FuncDecl); is {
				ast.Walk(visitor{graph: g, from: g.info.Defs[f.Name]}, f.Body)
				if f.Recv != nil {
					g.methods[f.Name.Name] = append(g.methods[f.Name.Name], g.info.Defs[f.Name])
				}
			}
		}
	}
}

type visitor struct {
	*graph
	from   types.Object
	action string
}

func (v visitor) Visit(n ast.Node) ast.Visitor {
	switch n := n.(type) {
	case *ast.Ident:
		// A restore passes the passwords of the host's own configuration, in the type that postgres.roles has too.
		if v.from.Name() != "syncPatroniPasswords" || n.Name != "Admitted" {
			v.addEdge(v.info.Uses[n])
		}
	case *ast.SelectorExpr:
		if n.Sel.Name == "IsSet" { // it works without the value
			return nil
		}
	case *ast.CompositeLit:
		// The engine calls a module's Check.
		check, _, _ := types.LookupFieldOrMethod(v.info.TypeOf(n), true, nil, "Check")
		v.addEdge(check)
		v.action = cmp.Or(v.findActionName(n), v.action)
	case *ast.CallExpr:
		v.addConversion(n)
		v.action = cmp.Or(v.findNameArgument(n), v.action)
	case *ast.KeyValueExpr:
		if key, is := n.Key.(*ast.Ident); is {
			v.visitStored(v.info.Uses[key], n.Value)
			return nil
		}
	case *ast.AssignStmt:
		if field, is := n.Lhs[0].(*ast.SelectorExpr); is && len(n.Lhs) == 1 {
			v.visitStored(v.info.Uses[field.Sel], n.Rhs[0])
			return nil
		}
	}
	return v
}

// visitStored visits a value that is stored in a field. A secret or a method that is only passed on in a role's own
// struct is used by whoever reads that field.
func (v visitor) visitStored(field types.Object, value ast.Expr) {
	selector, isSelector := value.(*ast.SelectorExpr)
	if isSelector && v.isOwnField(field) {
		visitor{graph: v.graph, from: field}.addEdge(v.info.Uses[selector.Sel])
		value = selector.X
	}
	ast.Walk(v, value)
}

// isOwnField is false for the fields of package service, which would mix up the roles that share it.
func (g *graph) isOwnField(o types.Object) bool {
	field, is := o.(*types.Var)
	return is && field.IsField() && g.packages[field.Pkg().Path()] != nil && field.Pkg().Name() != "service"
}

func (v visitor) addEdge(to types.Object) {
	switch to := to.(type) {
	case *types.Func:
		v.edges[v.from] = append(v.edges[v.from], edge{to.Origin(), v.action})
	case *types.Var:
		v.edges[v.from] = append(v.edges[v.from], edge{to.Origin(), v.action})
	}
}

// addConversion links the fields of a struct to those of the struct that it is converted from.
func (g *graph) addConversion(call *ast.CallExpr) {
	if !g.info.Types[call.Fun].IsType() {
		return
	}
	to, isToStruct := g.info.TypeOf(call).Underlying().(*types.Struct)
	from, isFromStruct := g.info.TypeOf(call.Args[0]).Underlying().(*types.Struct)
	for i := 0; isToStruct && isFromStruct && i < to.NumFields(); i++ {
		visitor{graph: g, from: to.Field(i)}.addEdge(from.Field(i))
	}
}

func (g *graph) findActionName(literal *ast.CompositeLit) string {
	if g.info.TypeOf(literal).String() != module+"runner.Action" {
		return ""
	}
	for _, element := range literal.Elts {
		pair, is := element.(*ast.KeyValueExpr)
		if is && types.ExprString(pair.Key) == "Name" && g.info.Types[pair.Value].Value != nil {
			return constant.StringVal(g.info.Types[pair.Value].Value)
		}
	}
	return ""
}

// findNameArgument returns the name that a call passes to a constructor of an action, or "".
func (g *graph) findNameArgument(call *ast.CallExpr) string {
	f, is := g.info.TypeOf(call.Fun).(*types.Signature)
	if !is || len(call.Args) == 0 || g.info.TypeOf(call).String() != module+"runner.Action" {
		return ""
	}
	if name := g.info.Types[call.Args[0]].Value; name != nil && f.Params().At(0).Name() == "name" {
		return constant.StringVal(name)
	}
	return ""
}

// reach returns all that a function refers to for an action, directly or not, each with a path to it.
func (g *graph) reach(root types.Object, action string) map[types.Object]string {
	paths := map[types.Object]string{root: root.Name()}
	for queue := []types.Object{root}; len(queue) > 0; queue = queue[1:] {
		for _, e := range append(g.listImplementations(queue[0]), g.edges[queue[0]]...) {
			if paths[e.to] == "" && (e.action == "" || e.action == action) {
				paths[e.to], queue = paths[queue[0]]+" > "+e.to.Name(), append(queue, e.to)
			}
		}
	}
	return paths
}

// listImplementations returns the methods that may stand behind a method of one of the roles' own interfaces.
func (g *graph) listImplementations(o types.Object) (list []edge) {
	f, is := o.(*types.Func)
	if !is || f.Pkg() == nil || g.packages[f.Pkg().Path()] == nil || f.Signature().Recv() == nil ||
		!types.IsInterface(f.Signature().Recv().Type()) {
		return nil
	}
	for _, method := range g.methods[f.Name()] {
		list = append(list, edge{to: method})
	}
	return list
}
