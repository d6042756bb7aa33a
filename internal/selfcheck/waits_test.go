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
	"strings"
	"testing"
)

var waitReason = regexp.MustCompile(`(?m)^(Gauge|Bounded): \S+ \S+.*`)

// A fixed timeout on work that grows fails only on a large database, which no other test has. With -v, this test lists
// every wait.
func TestEveryWaitHasAGaugeOrAReason(t *testing.T) {
	count := 0
	for _, root := range []string{"internal", "modules", "roles", "runner"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				files := token.NewFileSet()
				file, err := parser.ParseFile(files, path, nil, parser.ParseComments)
				if err != nil {
					return err
				}
				for _, w := range listWaits(file) {
					count++
					w.report(t, files)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if count < 100 {
		t.Errorf("only %d waits were found", count)
	}
}

func TestWaitsAreFound(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "", `package p
func until() { _ = modules.Until{} }
func change() { _ = &modules.Change{Waits: true} }
func loop() { for { modules.Pause(ctx, 1) } }
func once() { modules.Pause(ctx, 1) }
// Bounded: one election.
func bounded() { _ = modules.Until{} }
func gauged() { _ = modules.Until{Met: func() { gauge.Report(ctx, r) }} }`, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, w := range listWaits(file) {
		got += w.function.Name.Name + "=" + w.reason + "|"
	}
	if want := "until=|change=|loop=|bounded=Bounded: one election.|gauged=Gauge: gauge.Report|"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

type wait struct {
	function *ast.FuncDecl
	reason   string
}

func (w wait) report(t *testing.T, files *token.FileSet) {
	t.Helper()
	place := files.Position(w.function.Pos()).String() + ": " + w.function.Name.Name
	if w.reason == "" {
		t.Errorf(`%s waits: name its gauge in a comment "Gauge: ...", or say why it cannot grow in "Bounded: ..."`, place)
	} else if testing.Verbose() {
		t.Logf("%s: %s", place, w.reason)
	}
}

func listWaits(file *ast.File) (waits []wait) {
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok || !hasWait(function) {
			continue
		}
		comments := function.Doc.Text()
		for _, c := range file.Comments {
			if function.Pos() < c.Pos() && c.End() < function.End() {
				comments += c.Text()
			}
		}
		reason := waitReason.FindString(comments)
		for _, name := range []string{"gauge.Report", "gauge.Watch"} {
			if reason == "" && hasCall(function, name) {
				reason = "Gauge: " + name
			}
		}
		waits = append(waits, wait{function, reason})
	}
	return waits
}

func hasWait(function *ast.FuncDecl) bool {
	for node := range ast.Preorder(function) {
		is := false
		switch n := node.(type) {
		case *ast.CompositeLit:
			is = n.Type != nil && (isNamed(n.Type, "Until") || isNamed(n.Type, "Change") && slices.ContainsFunc(n.Elts, isWaits))
		case *ast.ForStmt, *ast.RangeStmt:
			is = hasCall(n, "Pause") || hasCall(n, "pauseInRound")
		}
		if is {
			return true
		}
	}
	return hasCall(function, "gauge.Watch")
}

func isWaits(e ast.Expr) bool {
	field, ok := e.(*ast.KeyValueExpr)
	return ok && isNamed(field.Key, "Waits")
}

func hasCall(root ast.Node, name string) bool {
	for node := range ast.Preorder(root) {
		if call, ok := node.(*ast.CallExpr); ok && isNamed(call.Fun, name) {
			return true
		}
	}
	return false
}

func isNamed(e ast.Expr, name string) bool {
	return strings.TrimPrefix(types.ExprString(e), "modules.") == name
}
