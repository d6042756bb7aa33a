package pyregexp

import (
	"errors"
	"path"
	"strings"
	"testing"
	"time"
)

func replaceAll(t *testing.T, flags Flags, pattern, with, text string) string {
	t.Helper()
	re, err := Compile(pattern, flags)
	if err != nil {
		t.Fatal(err)
	}
	replacement, err := re.ParseReplacement(with)
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := re.Replace(text, replacement, 0, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// The results are those of re.sub in Python 3.11.
func TestReplaceAsPython(t *testing.T) {
	for _, c := range []struct{ pattern, with, text, want string }{
		{`^a{,2}`, `x`, `aaaa`, `xaa`},
		{`(.*)`, `#\1`, `a`, `#a#`},
		{`user=\w+`, `user=app`, `user=müller`, `user=app`},
		{`(?a)\w+\b`, `x`, `müller`, `xüx`},
		{`^|\w+`, `-`, `ab c`, `-- -`},
		{`.*?`, `-`, `ab`, `-----`},
		{`^(?!#)(.*trust)$`, `#\1`, "all trust\n", "#all trust\n"},
		{`(?<=port=)\d+`, `\g<0>0`, `port=5 6`, `port=50 6`},
		{`(?P<a>x)(y)(?P=a)`, `\2\g<a>\1`, `xyx`, `yxx`},
		{`(<)?(a)(?(1)>)(b)`, `\3`, `<a>b ab`, `b b`},
		{`[[:alpha:]]`, `-`, `a] :] b`, `- - b`},
		{`[a-c-[x]+`, `.`, `a-[xd`, `.d`},
		{`a\Z`, `b`, "a\n", "a\n"},
		{`a$`, `b`, "a\n", "b\n"},
		{"(?x) a \\  b # (c\n (d)", `\1`, `a bd`, `d`},
		{`\<1\>\_\ä`, `-`, `<1>_ä`, `-`},
		{`(?i)Ä(b)?`, `[\1]\t\101\&`, `öäü`, "ö[]\tA\\&ü"},
		{`[\w\-.]+\S`, `-`, `a-b. c`, `- c`},
		{`[]\]a]`, `-`, `]ab`, `--b`},
		{`x{,}y{}`, `-`, `xxy{}`, `-`},
		{`(?#(a)(b)`, `\1\1`, `b`, `bb`},
		{`(?m)^\s*$`, `-`, "a\n\nb\n", "a\n-\nb\n-"},
		{`\bb`, `-`, `ab b`, `ab -`},
		{`[+\-/]`, `_`, `+,-./`, `_,_._`},
	} {
		if got := replaceAll(t, Flags{}, c.pattern, c.with, c.text); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestBytesSurvive(t *testing.T) {
	if got := replaceAll(t, Flags{}, `(.)=`, `\1:`, "ä\xfc=\xff"); got != "ä\xfc:\xff" {
		t.Errorf("%q", got)
	}
	if got := replaceAll(t, Flags{Bytes: true}, `\w+|ö`, "-", "müller ö"); got != "-ü- -" {
		t.Errorf("%q", got)
	}
}

func TestEndlessBacktrackingEnds(t *testing.T) {
	re, err := Compile(`(a+)+$`, Flags{})
	if err != nil {
		t.Fatal(err)
	}
	re.Deadline = time.Now().Add(50 * time.Millisecond)
	if _, err := re.Search(strings.Repeat("a", 99) + "!"); !errors.Is(err, errTooSlow) {
		t.Error(err)
	}
}

func TestGlobAsPython(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{`[!a]*.x`, `a.x`, false},
		{`[!a]*.x`, `b.x`, true},
		{`[^a]`, `b`, false},
		{`[^a]`, `^`, true},
		{`a[`, `a[`, true},
		{`a\*`, `a\b`, true},
		{`[]a-]`, `-`, true},
		{`[a-c]`, `b`, true},
	} {
		if got, err := path.Match(TranslateGlob(c.pattern), c.name); got != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestARepeatedGroupSpansALongText(t *testing.T) {
	re, err := Compile(`BEGIN(.|\n)*END`, Flags{})
	if err != nil {
		t.Fatal(err)
	}
	if matches, err := re.Matches("BEGIN" + strings.Repeat("a line\n", 20_000) + "END"); !matches {
		t.Errorf("no match: %v", err)
	}
}
