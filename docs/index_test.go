package docs_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestIndexLinksEveryPage(t *testing.T) {
	index, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob("*.md")
	if err != nil {
		t.Fatal(err)
	}
	unlisted := []string{"README.md"}
	for _, page := range pages {
		if !slices.Contains(unlisted, page) && !strings.Contains(string(index), "]("+page+")") {
			t.Errorf("docs/README.md does not link %s", page)
		}
	}
}
