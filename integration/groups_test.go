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

// The tests of this file need no hosts. They see to it that no other test is left out.

func fileText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// grouping is a test's place in groups.txt.
type grouping struct{ group, test string }

func groupings(t *testing.T) (list []grouping) {
	t.Helper()
	for line := range strings.Lines(fileText(t, "groups.txt")) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		for _, test := range words[1:] {
			list = append(list, grouping{words[0], test})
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

func TestEveryTestIsInOneGroup(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var tests []string
	for _, file := range files {
		text := fileText(t, file)
		if expr := buildConstraint(t, text); expr == nil || !builtWith(expr, "integration") {
			continue
		}
		for _, found := range regexp.MustCompile(`(?m)^func (Test\w+)\(`).FindAllStringSubmatch(text, -1) {
			tests = append(tests, found[1])
		}
	}
	for _, g := range groupings(t) {
		i := slices.Index(tests, g.test)
		if i < 0 {
			t.Errorf("groups.txt: %s has %s, which is no test or is in another group too", g.group, g.test)
			continue
		}
		tests = slices.Delete(tests, i, i+1)
	}
	if len(tests) > 0 {
		t.Errorf("nothing runs %v: add them to a group in groups.txt", tests)
	}
}

func TestContributingNamesEveryGroup(t *testing.T) {
	text := fileText(t, "../CONTRIBUTING.md")
	for _, g := range groupings(t) {
		if !strings.Contains(text, "\n| `"+g.group+"` |") {
			t.Fatalf("CONTRIBUTING.md has no row for the group %s", g.group)
		}
	}
}

// make vet knows the tags integration and bench. A test with another would never be compiled.
func TestEveryBuildTagIsVetted(t *testing.T) {
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		expr := buildConstraint(t, fileText(t, path))
		if expr == nil || builtWith(expr, "") {
			return nil
		}
		if filepath.Dir(path) != "../integration" || !builtWith(expr, "integration") && !builtWith(expr, "bench") {
			t.Errorf("%s: make neither vets nor runs a test with %q there", path, expr)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
