package shellwords_test

import (
	"path"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/base/shellwords"
	"github.com/pgrun/pgrun/internal/base/wildcard"
)

func TestWords(t *testing.T) {
	for line, want := range map[string]string{
		"":                                 "",
		" -o  A=b\t-C ":                    "-o|A=b|-C",
		`-o ProxyCommand="ssh -W %h:%p j"`: "-o|ProxyCommand=ssh -W %h:%p j",
		`a 'b "c' "d 'e" f\ g "\$h\i" ''`:  `a|b "c|d 'e|f g|$h\i|`,
		"-J u@h:22 $(id) `x`":              "-J|u@h:22|$(id)|`x`",
		"a#b #c":                           "a#b|#c",
	} {
		got, err := shellwords.Split(line)
		if err != nil || strings.Join(got, "|") != want {
			t.Errorf("%s is %q, %v", line, got, err)
		}
	}
	for _, line := range []string{`a 'b`, `"a\"`, `a\`} {
		if got, err := shellwords.Split(line); err == nil {
			t.Errorf("%s is %q", line, got)
		}
	}
	got, err := shellwords.SplitBeforeComment(`a#b "#c" # don't`)
	if err != nil || strings.Join(got, "|") != "a#b|#c" {
		t.Errorf("before a comment: %q, %v", got, err)
	}
}

// A password or a domain's user keeps its backslash.
func TestAssignments(t *testing.T) {
	for line, want := range map[string]string{
		`user=A\b`:                  `user=A\b`,
		`path=C:\\new b='x\y' c=\`:  `path=C:\new|b=x\y|c=\`,
		`a=x\ y b=\"z\" c="d\\e f"`: `a=x y|b="z"|c=d\e f`,
	} {
		if got, err := shellwords.SplitAssignments(line); err != nil || strings.Join(got, "|") != want {
			t.Errorf("%s is %q, %v", line, got, err)
		}
	}
}

// The standard library has the same patterns for paths, but for [^abc].
func FuzzGlob(f *testing.F) {
	f.Add("db[1-3]*", "db2.example.org")
	f.Add("*[a-c]?", "xaby")
	f.Fuzz(func(t *testing.T, pattern, name string) {
		if strings.ContainsAny(pattern, `\/^!]-`) || strings.ContainsAny(name, "/") || strings.ContainsFunc(pattern+name, func(r rune) bool { return r > 126 }) {
			return
		}
		want, err := path.Match(pattern, name)
		if got := wildcard.Match(pattern, name); err == nil && got != want {
			t.Errorf("%q, %q: %v", pattern, name, got)
		}
	})
}
