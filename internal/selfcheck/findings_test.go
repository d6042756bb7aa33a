package selfcheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Most faults need a broken cluster to show, so this reads the source. Other modules' roles may leave the code out.
func TestBuiltInFindingsHaveCodesAndAdviceAsValues(t *testing.T) {
	count := 0
	for _, root := range []string{"roles", "runner/worker", "runner/control", "internal/service",
		"internal/status/diagnosis"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
			if err != nil {
				return err
			}
			count++
			for function, flaw := range listFindingFlaws(file) {
				t.Errorf("%s: %s %s", path, function, flaw)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if count < 100 {
		t.Errorf("only %d files were read", count)
	}
}

const (
	lacksCode   = "makes a finding without a Code: see internal/fault"
	isPlainCure = "gives advice as a string: use Cure and advice.Run"
)

func TestFindingFlawsAreFound(t *testing.T) {
	for body, want := range map[string]string{
		`_ = runner.Finding{Broken: true}`:       lacksCode,
		`_ = []runner.Finding{{Text: "x"}}`:      lacksCode,
		`_ = runner.Finding{}.With("x")`:         lacksCode,
		`f := runner.Finding{}`:                  lacksCode,
		"t.Report(\"run `pgrun site.yml`\", 0)":  isPlainCure,
		`f.With("x: run site.yml")`:              isPlainCure,
		"advice.Say(`or ` + \"`pgrun status`\")": isPlainCure,
		`return runner.Finding{}`:                "",
		`_ = runner.Finding{Code: c}.Cure(w, a)`: "",
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+body+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := listFindingFlaws(file)["f"]; got != want {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

// listFindingFlaws returns a flaw for each function that has any.
func listFindingFlaws(file *ast.File) map[string]string {
	flaws := map[string]string{}
	for _, declaration := range file.Decls {
		if function, is := declaration.(*ast.FuncDecl); is {
			for node := range ast.Preorder(function) {
				if flaw := findFlaw(node); flaw != "" {
					flaws[function.Name.Name] = flaw
				}
			}
		}
	}
	return flaws
}

func findFlaw(node ast.Node) string {
	switch n := node.(type) {
	case *ast.CompositeLit:
		return findLiteralFlaw(n)
	case *ast.AssignStmt:
		return findAssignmentFlaw(n)
	case *ast.CallExpr:
		return findCallFlaw(n)
	}
	return ""
}

func findLiteralFlaw(literal *ast.CompositeLit) string {
	switch types.ExprString(literal.Type) {
	case "runner.Finding":
		if len(literal.Elts) > 0 && !setsField(literal, "Code") {
			return lacksCode
		}
	case "[]runner.Finding":
		for _, element := range literal.Elts {
			if inner, is := element.(*ast.CompositeLit); is && !setsField(inner, "Code") {
				return lacksCode
			}
		}
	}
	return ""
}

func setsField(literal *ast.CompositeLit, name string) bool {
	return slices.ContainsFunc(literal.Elts, func(element ast.Expr) bool {
		pair, is := element.(*ast.KeyValueExpr)
		return is && types.ExprString(pair.Key) == name
	})
}

func isEmptyFinding(e ast.Expr) bool { return types.ExprString(e) == "runner.Finding{}" }

func findAssignmentFlaw(assignment *ast.AssignStmt) string {
	if assignment.Tok == token.DEFINE && slices.ContainsFunc(assignment.Rhs, isEmptyFinding) {
		return lacksCode
	}
	return ""
}

var commandInWords = regexp.MustCompile("`pgrun |\\b[Rr]un [a-z-]+\\.yml")

func findCallFlaw(call *ast.CallExpr) string {
	method, is := call.Fun.(*ast.SelectorExpr)
	switch {
	case !is:
	case isEmptyFinding(method.X):
		return lacksCode
	case slices.Contains([]string{"Sprintf", "Report", "Measured"}, method.Sel.Name) && len(call.Args) > 0 &&
		strings.Contains(types.ExprString(call.Args[0]), "run `pgrun "):
		return isPlainCure
	case slices.Contains([]string{"With", "Say", "Cure"}, method.Sel.Name) && len(call.Args) > 0:
		for node := range ast.Preorder(call.Args[0]) {
			if literal, is := node.(*ast.BasicLit); is {
				if text, _ := strconv.Unquote(literal.Value); commandInWords.MatchString(text) {
					return isPlainCure
				}
			}
		}
	}
	return ""
}
