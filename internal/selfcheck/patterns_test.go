package selfcheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// A pattern compiled inside a function would be recompiled on every call, for every host and line.
func TestPatternsAreCompiledOnce(t *testing.T) {
	files, functions := token.NewFileSet(), 0
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isTest := strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "integration/internal/")
		if isTest || !strings.HasSuffix(path, ".go") {
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, 0)
		if err != nil {
			return err
		}
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if !ok {
				continue
			}
			functions++
			ast.Inspect(function, func(n ast.Node) bool {
				if call, ok := n.(*ast.SelectorExpr); ok && call.Sel.Name == "MustCompile" {
					t.Errorf("%s: compile the pattern outside of %s", files.Position(call.Pos()), function.Name.Name)
				}
				return true
			})
		}
		return nil
	})
	if err != nil || functions < 1000 {
		t.Errorf("%d functions: %v", functions, err)
	}
}
