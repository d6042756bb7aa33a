package manual_test

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/pgrun/pgrun/integration/manual"
)

func writePage(t *testing.T, text string) manual.Pages {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.md"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return manual.Pages(dir)
}

func wantPage(t *testing.T, pages manual.Pages, want string) {
	t.Helper()
	got, err := os.ReadFile(filepath.Join(string(pages), "a.md"))
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("the page is\n%s\nwant\n%s", got, want)
	}
}

func TestBlocksOfOnePageAreFilledAtOnce(t *testing.T) {
	const blocks = 20
	before, after := "# A\n", "# A\n"
	for i := range blocks {
		before += fmt.Sprintf("```console b%d\n%s```\ntext\n", i, []string{"", "old\n"}[i%2])
		after += fmt.Sprintf("```console b%d\n$ new %[1]d\n```\ntext\n", i)
	}
	pages := writePage(t, before)
	var writers sync.WaitGroup
	for i := range blocks {
		writers.Go(func() {
			if err := pages.Fill(fmt.Sprint("b", i), func(string) string { return fmt.Sprintf("$ new %d\n", i) }); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	wantPage(t, pages, after)
}

func TestMissingAndUnclosedBlocksAreRefused(t *testing.T) {
	const text = "# A\n```console first\ntext\n```console last\n```\n```console open\n"
	pages := writePage(t, text)
	for _, block := range []string{"missing", "first", "open"} {
		if err := pages.Fill(block, func(string) string { return "new\n" }); err == nil {
			t.Errorf("the block %s was filled", block)
		}
	}
	wantPage(t, pages, text)
}
