package selfcheck_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A program outside the module cannot import an internal package, so it could neither name nor build such a type.
func TestNoPublicSignatureHasAnInternalType(t *testing.T) {
	files := token.NewFileSet()
	err := filepath.WalkDir(".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "integration", "internal", "testdata"}, entry.Name()) {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil || file.Name.Name == "main" {
			return err
		}
		for _, use := range internalTypesInAPI(file) {
			t.Errorf("%s: %s.%s is internal", files.Position(use.Pos()), use.X, use.Sel)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// internalTypesInAPI returns the names from internal packages in a file's exported declarations.
func internalTypesInAPI(file *ast.File) (uses []*ast.SelectorExpr) {
	internal := map[string]bool{}
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(imported)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		internal[name] = strings.Contains(imported, "/internal/")
	}
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			if node.Name.IsExported() && (node.Recv == nil || isExportedType(node.Recv.List[0].Type)) {
				ast.Inspect(node.Type, visit)
			}
			return false
		case *ast.TypeSpec:
			return node.Name.IsExported()
		case *ast.ValueSpec:
			if node.Type != nil && slices.ContainsFunc(node.Names, (*ast.Ident).IsExported) {
				ast.Inspect(node.Type, visit)
			}
			return false
		case *ast.StructType:
			for _, field := range node.Fields.List {
				if field.Names == nil || slices.ContainsFunc(field.Names, (*ast.Ident).IsExported) {
					ast.Inspect(field.Type, visit)
				}
			}
			return false
		case *ast.SelectorExpr:
			if qualifier, ok := node.X.(*ast.Ident); ok && internal[qualifier.Name] {
				uses = append(uses, node)
			}
		}
		return true
	}
	ast.Inspect(file, visit)
	return uses
}

// isExportedType reports whether a receiver's type is exported. Its name comes before any type parameter.
func isExportedType(receiver ast.Expr) bool {
	for node := range ast.Preorder(receiver) {
		if name, ok := node.(*ast.Ident); ok {
			return name.IsExported()
		}
	}
	return false
}
