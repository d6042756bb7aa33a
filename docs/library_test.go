package docs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The gate compiles and tests the programs in library/, so a block that is one of their excerpts works.
func TestTheGuideQuotesItsPrograms(t *testing.T) {
	files, _ := filepath.Glob("library/*/*.go")
	var source []byte
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	guide, err := os.ReadFile("../LIBRARY.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(guide), -1)
	if len(blocks) == 0 {
		t.Fatal("the guide has no Go")
	}
	for _, block := range blocks {
		if !strings.Contains(string(source), block[1]) {
			t.Errorf("no program has this block:\n%s", block[1])
		}
	}
}
