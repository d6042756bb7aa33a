package manual_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/manual"
)

const twoSections = "# A\n## One\n```console\n$ a\n```\n## Two\n```console named\n$ n\n```\n```diff\n+x\n```\n" +
	"```console\n$ b\nold\n$ c\n```\n"

func TestNamedBlocksAreNotFollowed(t *testing.T) {
	blocks := manual.Blocks(manual.Sections("a.md", twoSections)[1].Text)
	if want := []manual.Block{{IsDiff: true, Text: "+x\n"}, {Text: "$ b\nold\n$ c\n"}}; !slices.Equal(blocks, want) {
		t.Fatalf("the blocks are %+v, want %+v", blocks, want)
	}
	want := []manual.Command{{Line: "b", Shown: "old"}, {Line: "c"}}
	if got := manual.Commands(blocks[1].Text); !slices.Equal(got, want) {
		t.Errorf("the commands are %q, want %q", got, want)
	}
}

func TestRewriteChangesOneBlock(t *testing.T) {
	pages, tasks := writePage(t, twoSections), manual.Sections("a.md", twoSections)
	if err := pages.Rewrite(tasks[1], 1, "$ b\nnew\n$ c\n"); err != nil {
		t.Fatal(err)
	}
	if pages.Rewrite(tasks[0], 1, "") == nil {
		t.Error("a block of the next section was rewritten")
	}
	wantPage(t, pages, strings.Replace(twoSections, "old", "new", 1))
}
