package modules_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

func lineCases() []conformanceCase {
	put := func(content string) func(*fake.Host) { return func(h *fake.Host) { h.Put("/etc/x.conf", content) } }
	line := modules.LineInFile{Path: "/etc/x.conf", Line: "a = 1", Regexp: `^#?a\s*=`}
	owned, absent, bare := line, line, modules.LineInFile{Path: "/etc/x.conf", Line: "a = 1"}
	owned.Attributes = modules.Attributes{Owner: "root", Group: "adm", Mode: 0o640}
	absent.Absent = true
	return []conformanceCase{
		{"line", line, nil},
		{"line with other value", line, put("a = 0\nb = 2\n")},
		{"line twice", line, put("a = 0\na = 2\n")},
		{"line that the expression does not match", modules.LineInFile{Path: "/etc/x.conf", Line: "a = 1", Regexp: "^#a"}, put("#a\n#a\n")},
		{"line in a file of another owner", owned, put("a = 1\n")},
		{"line absent", absent, put("a = 0\na = 2\n")},
		{"line after a text without an end", bare, put("b = 2")},
	}
}

func TestLineInFile(t *testing.T) {
	for name, c := range map[string]struct {
		module       modules.LineInFile
		before, want string
	}{
		"appended":                {modules.LineInFile{Line: "x"}, "a\nb\n", "a\nb\nx\n"},
		"appended to an open end": {modules.LineInFile{Line: "x"}, "a", "a\nx\n"},
		"replaced":                {modules.LineInFile{Line: "x=1", Regexp: "^#?x="}, "a\n#x=0\nx=2\nb\n", "a\n#x=0\nx=1\nb\n"},
		"replaced, not inserted":  {modules.LineInFile{Line: "x=1", Regexp: "^x=", InsertAfter: "a"}, "a\nb\nx=2\n", "a\nb\nx=1\n"},
		"after the last":          {modules.LineInFile{Line: "x", InsertAfter: "^a"}, "a1\na2\nb\n", "a1\na2\nx\nb\n"},
		"before the last":         {modules.LineInFile{Line: "x", InsertBefore: "^a"}, "a1\na2\nb\n", "a1\nx\na2\nb\n"},
		"before nothing":          {modules.LineInFile{Line: "x", InsertBefore: "^c"}, "a\nb\n", "a\nb\nx\n"},
		"at the beginning":        {modules.LineInFile{Line: "x", InsertBefore: "BOF"}, "a\n", "x\na\n"},
		"there already":           {modules.LineInFile{Line: "x", InsertBefore: "BOF"}, "a\nx", ""},
		"removed":                 {modules.LineInFile{Line: "x", Absent: true}, "x\nax\nx\n", "ax\n"},
		"removed by expression":   {modules.LineInFile{Regexp: "^x", Absent: true}, "x1\n\nx2\na\n", "\na\n"},
		"nothing to remove":       {modules.LineInFile{Line: "x", Absent: true}, "a\n", ""},
	} {
		h := fake.New()
		h.Put("/etc/x", c.before)
		c.module.Path = "/etc/x"
		change := moduletest.Check(t, h, c.module)
		switch {
		case change == nil && c.want != "":
			t.Errorf("%s: no change", name)
		case change != nil && (string(change.After) != c.want || string(change.Before) != c.before):
			t.Errorf("%s: %q became %q, want %q", name, change.Before, change.After, c.want)
		}
	}
}

func TestLineInFileTreatsLineLiterally(t *testing.T) {
	for _, text := range moduletest.Hostile() {
		h := fake.New()
		m := modules.LineInFile{Path: "/etc/x", Line: text}
		change, err := m.Check(context.Background(), h)
		if strings.Contains(text, "\n") {
			if err == nil {
				t.Errorf("%q was taken for one line", text)
			}
			continue
		}
		if err != nil || string(change.After) != text+"\n" {
			t.Errorf("%q: %v, %v", text, change, err)
		}
	}
}

func TestLineInFileRefuses(t *testing.T) {
	for fails, m := range map[string]modules.LineInFile{
		`"" is not a single line`:                    {Path: "/etc/x"},
		"a line or a regular expression is required": {Path: "/etc/x", Absent: true},
		"missing closing":                            {Path: "/etc/x", Line: "x", Regexp: "("},
		"not both":                                   {Path: "/etc/x", Line: "x", InsertAfter: "a", InsertBefore: "b"},
		"symbolic link":                              {Path: "/etc/link", Line: "x"},
	} {
		h := fake.New()
		h.Put("/etc/y", "a\n")
		h.PutLink("/etc/link", "/etc/y")
		if _, err := m.Check(context.Background(), h); err == nil || !strings.Contains(err.Error(), fails) {
			t.Errorf("error %v, want one with %q", err, fails)
		}
	}
}
