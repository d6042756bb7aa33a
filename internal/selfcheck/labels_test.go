package selfcheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Without a label the screen shows the old state, which reads as the opposite of what was done.
func TestEveryChangeHasALabel(t *testing.T) {
	files := token.NewFileSet()
	check := func(path string, _ fs.DirEntry, err error) error {
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, at := range listUnlabeled(file) {
			t.Errorf(`%s: say what the step does, as in Label: modules.VerbCreate.Of("role app")`, files.Position(at))
		}
		return nil
	}
	for _, root := range []string{"modules", "roles", "internal/service"} {
		if err := filepath.WalkDir(root, check); err != nil {
			t.Fatal(err)
		}
	}
}

func TestUnlabeledChangesAreFound(t *testing.T) {
	for source, want := range map[string]int{
		`package p; var a, b = &modules.Change{Summary: "x"}, modules.Run{}`: 2,
		`package p; var a, b = modules.Change{Label: l}, Change{}`:           0,
		`package modules; var a, b = Change{}, Run{Label: l}`:                1,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(listUnlabeled(file)); got != want {
			t.Errorf("%s: got %d, want %d", source, got, want)
		}
	}
}

// listUnlabeled returns the literals of modules.Change and modules.Run that set no Label.
func listUnlabeled(file *ast.File) (found []token.Pos) {
	names := []string{"modules.Change", "modules.Run"}
	if file.Name.Name == "modules" {
		names = []string{"Change", "Run"}
	}
	isLabel := func(element ast.Expr) bool {
		pair, ok := element.(*ast.KeyValueExpr)
		return ok && types.ExprString(pair.Key) == "Label"
	}
	for node := range ast.Preorder(file) {
		literal, ok := node.(*ast.CompositeLit)
		if ok && literal.Type != nil && slices.Contains(names, types.ExprString(literal.Type)) &&
			!slices.ContainsFunc(literal.Elts, isLabel) {
			found = append(found, literal.Pos())
		}
	}
	return found
}
