package docs_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// These are read from top to bottom; details belong in a page of docs/.
func TestFrontPagesAreShort(t *testing.T) {
	const limit = 8000
	read := func(name string) string {
		text, err := os.ReadFile("../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	parts := map[string]string{"README.md": read("README.md")}
	for release := range strings.SplitSeq(read("CHANGELOG.md"), "\n## ") {
		title, _, _ := strings.Cut(release, "\n")
		parts["CHANGELOG.md, "+title] = withoutUpgradeSteps(release)
	}
	for name, text := range parts {
		if len(text) > limit {
			t.Errorf("%s has %d bytes, more than %d: move details to docs/", name, len(text), limit)
		}
	}
}

// withoutUpgradeSteps removes the subsection "Upgrading", which has no limit because no step may be left out.
func withoutUpgradeSteps(release string) string {
	const heading = "\n### "
	isUpgrading := func(section string) bool { return strings.HasPrefix(section, "Upgrading") }
	return strings.Join(slices.DeleteFunc(strings.Split(release, heading), isUpgrading), heading)
}

func TestWrittenPagesAreShort(t *testing.T) {
	const limit = 300_000
	generated := []string{"alerts.md", "limits.md", "roles.md", "troubleshooting.md"}
	pages, err := filepath.Glob("*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages were found: %v", err)
	}
	var total int64
	for _, page := range pages {
		if slices.Contains(generated, page) {
			continue
		}
		info, err := os.Stat(page)
		if err != nil {
			t.Fatal(err)
		}
		total += info.Size()
	}
	if total > limit {
		t.Errorf("the written pages have %d bytes, more than %d: leave out what pgrun explains itself", total, limit)
	}
}
