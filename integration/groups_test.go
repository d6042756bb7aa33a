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

// grouping is a test's entry in groups.txt.
type grouping struct{ group, dir, test string }

func readGroupings(t *testing.T) (list []grouping) {
	t.Helper()
	for line := range strings.Lines(readFile(t, "groups.txt")) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		if len(words) < 3 {
			t.Fatalf("groups.txt: want a group, a directory and tests: %s", line)
		}
		for _, test := range words[2:] {
			list = append(list, grouping{words[0], words[1], test})
		}
	}
	return list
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
		i := slices.Index(tests, filepath.Join(g.dir, g.test))
		if i < 0 {
			t.Errorf("groups.txt: %s has %s, which is not a test in %s or is in another group too", g.group, g.test, g.dir)
			continue
		}
		tests = slices.Delete(tests, i, i+1)
	}
	if len(tests) > 0 {
		t.Errorf("nothing runs %v: add them to a group in groups.txt", tests)
	}
}

// make test-all runs only the first directory of a group.
func TestEveryGroupIsInOneDirectory(t *testing.T) {
	dirs := map[string]string{}
	for _, g := range readGroupings(t) {
		if dir, ok := dirs[g.group]; ok && dir != g.dir {
			t.Errorf("groups.txt: %s is in both %s and %s", g.group, dir, g.dir)
		}
		dirs[g.group] = g.dir
	}
}

func TestContributingNamesEveryGroup(t *testing.T) {
	text := readFile(t, "../CONTRIBUTING.md")
	for _, g := range readGroupings(t) {
		if !strings.Contains(text, "\n| `"+g.group+"` |") {
			t.Fatalf("CONTRIBUTING.md has no row for the group %s", g.group)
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
		if filepath.Dir(path) == "../integration/bench" {
			tag = "bench"
		}
		if !strings.HasPrefix(path, "../integration/") || !builtWith(expr, tag) {
			t.Errorf("%s: make neither vets nor runs a test with %q there", path, expr)
		}
	}
}
