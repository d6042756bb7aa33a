package docs_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	codeSpan  = regexp.MustCompile("`[^`\n]*`")
	link      = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading   = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInSlug = regexp.MustCompile(`[^\pL\pN _-]`)
	// A page of docs/, with the section that a message quotes before it, or an anchor after it.
	namedPage = regexp.MustCompile(`(?:"([^"\\\n]+)\\?" in )?\b(docs/[\w/-]+\.md(?:#[\w-]+)?)`)
)

func TestLinksResolve(t *testing.T) {
	for _, broken := range brokenLinks(t, os.DirFS("..")) {
		t.Error(broken)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	got := brokenLinks(t, fstest.MapFS{
		"README.md": {Data: []byte("# Top\n[a](docs/a.md#the-ca-key) [b](#top) [c](https://example.com/x) `[d](code)`\n" +
			"[e](docs/b.md) [f](docs/a.md#comment) [g](#bottom)\n")},
		"docs/a.md": {Data: []byte("## The CA, `key`\n```sh\n# comment\n[h](code)\n```\n[i](../README.md) [j](README.md)\n")},
		"a.go":      {Data: []byte(`"see \"The CA, key\" in docs/a.md, and \"Gone\" in docs/a.md"`)},
		"a.tmpl":    {Data: []byte("# docs/c.md")},
	})
	want := []string{
		"README.md: there is no docs/b.md",
		"README.md: docs/a.md has no heading #comment",
		"README.md: README.md has no heading #bottom",
		"a.go: docs/a.md has no heading #gone",
		"a.tmpl: there is no docs/c.md",
		"docs/a.md: there is no docs/README.md",
	}
	if !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}

// brokenLinks looks at the links of Markdown files, and at the pages that sources and templates name.
func brokenLinks(t *testing.T, root fs.FS) []string {
	t.Helper()
	var broken []string
	for _, name := range texts(t, root) {
		text, err := fs.ReadFile(root, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, target := range targets(name, string(text)) {
			if err := resolve(root, target); err != nil {
				broken = append(broken, fmt.Sprintf("%s: %v", name, err))
			}
		}
	}
	return broken
}

// texts leaves out what is built, the tests of the last release, and
// the test data and examples of broken links.
func texts(t *testing.T, root fs.FS) []string {
	t.Helper()
	kinds := []string{".md", ".go", ".tmpl", ".yml", ".json", ".sh"}
	others := []string{".git", ".lab", "bin", "dist", "testdata", "lastrelease"}
	var names []string
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains(others, entry.Name()) {
			return fs.SkipDir
		}
		if slices.Contains(kinds, path.Ext(name)) && name != "docs/links_test.go" {
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// targets are what a file refers to, as paths from the root, each with its anchor if it has one.
func targets(name, text string) []string {
	var found []string
	if path.Ext(name) != ".md" {
		for _, match := range namedPage.FindAllStringSubmatch(text, -1) {
			target := match[2]
			if section := match[1]; section != "" {
				target += "#" + slug(section)
			}
			found = append(found, target)
		}
		return found
	}
	prose := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(text, ""), "")
	for _, match := range link.FindAllStringSubmatch(prose, -1) {
		switch target := match[1]; {
		case strings.HasPrefix(target, "#"):
			found = append(found, name+target)
		case !strings.Contains(target, ":"):
			found = append(found, path.Join(path.Dir(name), target))
		}
	}
	return found
}

func resolve(root fs.FS, target string) error {
	name, anchor, _ := strings.Cut(target, "#")
	if _, err := fs.Stat(root, name); err != nil {
		return fmt.Errorf("there is no %s", name)
	}
	if anchor == "" {
		return nil
	}
	text, err := fs.ReadFile(root, name)
	if err != nil {
		return err
	}
	if strings.Contains(string(text), `<a id="`+anchor+`">`) { // of a section that has moved
		return nil
	}
	for _, match := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
		if slug(match[1]) == anchor {
			return nil
		}
	}
	return fmt.Errorf("%s has no heading #%s", name, anchor)
}

// slug is the anchor that GitHub gives a heading.
func slug(title string) string {
	return strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}
