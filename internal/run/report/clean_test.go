package report

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

func TestTextIsCleaned(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"plain ümlaut\n\ttab", "plain ümlaut\n\ttab"},
		{"\x1b[31mred\x1b[0m", "red"},
		{"\x1b[2J\x1b[1;1Hgone", "gone"},
		{"\x1b]0;title\x07text", "text"},
		{"\x1b]8;;http://x\x1b\\link\x1b]8;;\x1b\\", "link"},
		{"\x1b]never ends", "never ends"},
		{"\x1b", ""},
		{"\x1b[", ""},
		{"a\x1b\nb", "a\nb"},
		{"10%\r20%\r\ndone", "10%\n20%\ndone"},
		{"a\x00b\x07c\x7fd", "abcd"},
		{"c1 \u009b31m", "c1 31m"},
		{"bad \xff utf", "bad \uFFFD utf"},
		{"\u202egnp.exe", "gnp.exe"},
		{"\u2066x\u2069 \u2028", "x "},
		{"soft\u00adhyphen \U000E0041", "softhyphen "},
		{"\x1b]a\x1b]b\x07c", "c"},
		{"\x1b]a\x1b]b\n\x1b]c\x07d", "ab\nd"},
		{"\x1b]\x1b\\x", "x"},
	} {
		if got := cleanText(c.in); got != c.want {
			t.Errorf("%q: got %q, want %q", c.in, got, c.want)
		}
	}
}

func TestEventIsCleaned(t *testing.T) {
	f := &runner.Failure{Output: "a\x07", Argv: []string{"a\x1b[1m"}, Problem: advice.Problem{Kind: "\x1b[2Jk",
		What: advice.Say("\x1b[1mx"), Steps: []advice.Text{advice.Say("\x00")}, IsHint: true}}
	e := Clean(runner.Event{Host: "db1\nRECAP", Step: "a\nb\n", State: "\u009b2Jx\u202e", Why: "\x1b[1mw", Diff: "+\x1b[1md\n", Failure: f})
	if e.Host != "db1 RECAP" || e.Step != "a b" || e.Why != "w" || e.Diff != "+d\n" {
		t.Errorf("got %+v", e)
	}
	if e.State != "2Jx" || e.Failure.Kind != "k" {
		t.Errorf("state %q, kind %q", e.State, e.Failure.Kind)
	}
	if e.Failure.Error() != "x" || e.Failure.Output != "a" || e.Failure.Argv[0] != "a" || e.Failure.Advice().
		String() != "" {
		t.Errorf("got %+v", e.Failure)
	}
	if f.Argv[0] == "a" {
		t.Error("the event that was given is changed")
	}
}

// hostileTexts are as long as a frame, and every escape sequence in them needs
// a search for its end.
func hostileTexts() (texts []string) {
	parts := []string{"\x1b]", "\x1bP", "\x1b[", "\x1b[1;", "\x1b", "\x1b]\x1b", "\r", "\u202e", "\xff", "\x1b]\n"}
	for _, part := range parts {
		texts = append(texts, strings.Repeat(part, 1<<20/len(part)))
	}
	return texts
}

func TestHostileTextsAreCleaned(t *testing.T) {
	for _, hostile := range hostileTexts() {
		if got := cleanText(hostile); strings.ContainsAny(got, "\x1b\r\u202e") || !utf8.ValidString(got) {
			t.Errorf("%.8q becomes %.40q", hostile, got)
		}
	}
}

// They must be cleaned quickly: all reporters wait for that. It takes 20 to 60 ms.
func BenchmarkHostileTexts(b *testing.B) {
	for _, hostile := range hostileTexts() {
		b.Run(fmt.Sprintf("%.4q", hostile), func(b *testing.B) {
			for b.Loop() {
				_ = cleanText(hostile)
			}
			if each := b.Elapsed() / time.Duration(b.N); each > 250*time.Millisecond {
				b.Errorf("%s, allowed are 250 ms", each)
			}
		})
	}
}

// The table must agree with Unicode's.
func TestHarmfulCharacters(t *testing.T) {
	for r := rune(0); r <= unicode.MaxRune; r++ {
		want := unicode.IsControl(r) && r != '\n' && r != '\t' || unicode.Is(unicode.Bidi_Control, r) || isInvisible(r)
		if isHarmful(r) != want {
			t.Errorf("%U: harmful %v, want %v", r, isHarmful(r), want)
		}
	}
}

func FuzzText(f *testing.F) {
	f.Add("\x1b[31m\xff\x1b]")
	f.Fuzz(func(t *testing.T, s string) {
		if got := cleanText(s); got != cleanText(got) {
			t.Errorf("%q: not clean after once: %q", s, got)
		}
	})
}
