package modules_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func newBlock(text string) modules.BlockInFile {
	return modules.BlockInFile{Path: "/etc/x", Begin: "# begin", End: "# end", Block: text}
}

func blockCases() []conformanceCase {
	put := func(content string) func(*fake.Host) { return func(h *fake.Host) { h.Put("/etc/x", content) } }
	owned, absent, first := newBlock("a\n"), newBlock(""), newBlock("a")
	owned.Attributes = modules.Attributes{Owner: "root", Group: "adm", Mode: 0o640}
	absent.Absent = true
	first.InsertBefore = "BOF"
	return []conformanceCase{
		{"block", newBlock("a\nb\n"), nil},
		{"block without lines", newBlock(""), nil},
		{"block with other lines", newBlock("a\nb\n"), put("x\n# begin\nc\n# end\ny\n")},
		{"block in a file of another owner", owned, put("# begin\na\n# end\n")},
		{"block at the beginning", first, put("x")},
		{"block absent", absent, put("# begin\na\n# end\n")},
	}
}

func TestBlockInFile(t *testing.T) {
	after, noted, absent := newBlock("a"), newBlock("a"), newBlock("")
	after.InsertAfter, noted.Note, absent.Absent = "^x", "orders", true
	const text = "# begin\na\n# end\n"
	for name, c := range map[string]struct {
		module       modules.BlockInFile
		before, want string
	}{
		"new":                   {newBlock("a\n"), "x\n", "x\n" + text},
		"after a line":          {after, "x\ny\n", "x\n" + text + "y\n"},
		"in its place":          {after, "# begin\nb\nc\n# end\nx\n", text + "x\n"},
		"there already":         {newBlock("a"), "x\n" + text + "y", ""},
		"with a note":           {noted, "x\n", "x\n# begin: orders\na\n# end\n"},
		"with another note":     {noted, "# begin: billing\na\n# end\nx\n", "# begin: orders\na\n# end\nx\n"},
		"beside another marker": {newBlock("a"), "# beginning\nb\n# end\n", "# beginning\nb\n# end\n" + text},
		"taken away":            {absent, "x\n" + text + "y\n", "x\ny\n"},
		"nothing to take away":  {absent, "x", ""},
	} {
		h := fake.New()
		h.Put("/etc/x", c.before)
		change := moduletest.Check(t, h, c.module)
		switch {
		case change == nil && c.want != "":
			t.Errorf("%s: no change", name)
		case change != nil && string(change.After) != c.want:
			t.Errorf("%s: %q became %q, want %q", name, c.before, change.After, c.want)
		}
	}
}

func TestBlockInFileRefuses(t *testing.T) {
	oneMarker, split := newBlock("a"), newBlock("a")
	oneMarker.End, split.Note = oneMarker.Begin, "a\nb"
	for name, c := range map[string]struct {
		module        modules.BlockInFile
		before, fails string
	}{
		"no markers":          {modules.BlockInFile{Path: "/etc/x", Block: "a"}, "", "not valid markers"},
		"one marker":          {oneMarker, "", "not valid markers"},
		"a marker of 2 lines": {split, "", "not valid markers"},
		"a marker inside":     {newBlock("a\n# end\nb"), "", "one of its own markers"},
		"no end":              {newBlock("a"), "# begin\nx\n", `/etc/x: the end marker "# end" is missing`},
		"twice":               {newBlock("a"), "# begin\n# end\n# begin\n# end\n", "twice"},
	} {
		h := fake.New()
		h.Put("/etc/x", c.before)
		if _, err := c.module.Check(context.Background(), h); err == nil || !strings.Contains(err.Error(), c.fails) {
			t.Errorf("%s: error %v, want one with %q", name, err, c.fails)
		}
	}
}
