package integration

import (
	"go/build/constraint"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/suite"
)

// The tests in this file need no hosts. They check that every other test is compiled and run by some make target.

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func readGroupings(t *testing.T) []suite.Test {
	t.Helper()
	tests, err := suite.Read("groups.txt")
	if err != nil {
		t.Fatal(err)
	}
	return tests
}

// buildConstraint returns nil for a file that has none.
func buildConstraint(t *testing.T, text string) constraint.Expr {
	t.Helper()
	line := regexp.MustCompile(`(?m)^//go:build .*`).FindString(text)
	if line == "" {
		return nil
	}
	expr, err := constraint.Parse(line)
	if err != nil {
		t.Fatal(err)
	}
	return expr
}

func builtWith(expr constraint.Expr, tag string) bool {
	return expr.Eval(func(name string) bool { return name == tag || name == "linux" || name == "unix" })
}

func listTestFiles(t *testing.T, root string) (files []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, "_test.go") {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestEveryTestIsInOneGroup(t *testing.T) {
	var tests []string // as directory/name
	for _, file := range listTestFiles(t, ".") {
		text := readFile(t, file)
		if expr := buildConstraint(t, text); expr == nil || !builtWith(expr, "integration") {
			continue
		}
		for _, found := range regexp.MustCompile(`(?m)^func (Test\w+)\(`).FindAllStringSubmatch(text, -1) {
			tests = append(tests, filepath.Join(filepath.Dir(file), found[1]))
		}
	}
	for _, g := range readGroupings(t) {
		i := slices.Index(tests, filepath.Join("tests", g.Dir, g.Name))
		if i < 0 {
			t.Errorf("groups.txt: %s has %s, which is not a test in %s", g.Group, g.Name, g.Dir)
			continue
		}
		tests = slices.Delete(tests, i, i+1)
	}
	if len(tests) > 0 {
		t.Errorf("nothing runs %v: add them to a group in groups.txt", tests)
	}
}

func TestEveryGroupIsDescribed(t *testing.T) {
	tests, groups, err := suite.ReadWithGroups("groups.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range tests {
		if !slices.ContainsFunc(groups, func(g suite.Group) bool {
			return g.Name == test.Group && len(g.Shows) > 0 && len(g.After) > 0
		}) {
			t.Fatalf(`groups.txt: the group %s needs the lines "shows:" and "after:"`, test.Group)
		}
	}
}

// make vet uses the tags integration and bench. A test with any other tag would never be compiled.
func TestEveryBuildTagIsVetted(t *testing.T) {
	for _, path := range listTestFiles(t, "..") {
		expr := buildConstraint(t, readFile(t, path))
		if expr == nil || builtWith(expr, "") {
			continue
		}
		tag := "integration"
		if filepath.Dir(path) == "../integration/tests/bench" {
			tag = "bench"
		}
		if !strings.HasPrefix(path, "../integration/") || !builtWith(expr, tag) {
			t.Errorf("%s: make neither vets nor runs a test with %q there", path, expr)
		}
	}
}
