package report

import (
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/runner"
)

// Clean removes everything from an event that could move the cursor or hide
// text: escape sequences, control bytes, invalid UTF-8 and characters that
// change the direction of writing. Names become one line each.
func Clean(e runner.Event) runner.Event {
	e.Host, e.Play, e.Role, e.Action, e.Step = line(e.Host), line(e.Play), line(e.Role), line(e.Action), line(e.Step)
	e.State = runner.State(line(string(e.State)))
	e.Why, e.Diff, e.Output = text(e.Why), text(e.Diff), text(e.Output)
	if e.Failure != nil {
		f := *e.Failure
		f.Kind, f.Error, f.Output, f.Hint = line(f.Kind), text(f.Error), text(f.Output), text(f.Hint)
		f.What, f.Why, f.Next, f.Argv = text(f.What), text(f.Why), texts(f.Next), texts(f.Argv)
		e.Failure = &f
	}
	return e
}

func texts(list []string) (cleaned []string) {
	for _, s := range list {
		cleaned = append(cleaned, text(s))
	}
	return cleaned
}

// line cleans a text and makes it one line.
func line(s string) string {
	return strings.Join(strings.FieldsFunc(text(s), func(r rune) bool { return r == '\n' || r == '\t' }), " ")
}

// text cleans a text that may have several lines. It keeps tabs.
func text(s string) string {
	if isClean(s) {
		return s
	}
	s = strings.ReplaceAll(strings.ToValidUTF8(s, "\uFFFD"), "\r\n", "\n")
	var b strings.Builder
	b.Grow(len(s))
	runes := []rune(s)
	e := escapes{text: runes}
	for i := 0; i < len(runes); i++ {
		switch r := runes[i]; {
		case r == 0x1b:
			i += e.length(i) - 1
		case r == '\r':
			b.WriteByte('\n')
		case !harmful(r):
			b.WriteRune(r)
		}
	}
	return b.String()
}

func isClean(s string) bool {
	for _, r := range s {
		if r == unicode.ReplacementChar || harmful(r) {
			return false
		}
	}
	return true
}

func harmful(r rune) bool {
	if r < 0x7f {
		return r < 0x20 && r != '\n' && r != '\t'
	}
	return r <= 0x9f || redirects(r) || invisible(r)
}

// redirects reports whether a character changes the direction of writing.
func redirects(r rune) bool {
	return r == 0x061c || r == 0x200e || r == 0x200f || r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069
}

// invisible reports whether a character cannot be seen or separates lines. Two
// texts that look the same could differ in such characters.
func invisible(r rune) bool {
	return r == 0x2028 || r == 0x2029 || r == 0x00ad || r >= 0xe0000 && r <= 0xe007f
}

// escapes measures the escape sequences of a text. A compromised host may begin
// thousands of them and end none. escapes remembers how far it has searched for
// an end, so that it reads each character once.
type escapes struct {
	text    []rune
	endless int // there is no end of a control string before this
}

// length returns the length of the escape sequence at a place: a control
// sequence, a control string, or two characters. If a sequence does not end,
// only its first two characters count.
func (e *escapes) length(at int) int {
	s := e.text[at:]
	if len(s) < 2 || s[1] == '\n' {
		return 1
	}
	length := 0
	switch s[1] {
	case '[':
		length = controlSequence(s)
	case ']', 'P', '_', '^', 'X':
		length = e.controlString(at)
	}
	return max(2, length)
}

// controlSequence returns the length of ESC [ ... letter, or 0 if it does not
// end.
func controlSequence(s []rune) int {
	for i := 2; i < len(s) && s[i] >= 0x20 && s[i] < 0x7f; i++ {
		if s[i] >= 0x40 {
			return i + 1
		}
	}
	return 0
}

// controlString returns the length of ESC ] ... BEL or ESC ] ... ESC \, or 0 if
// it does not end.
func (e *escapes) controlString(at int) int {
	i := max(at+2, e.endless)
	for ; i < len(e.text) && e.text[i] != '\n'; i++ {
		if e.text[i] == 0x07 {
			return i + 1 - at
		}
		if e.text[i] == 0x1b && i+1 < len(e.text) && e.text[i+1] == '\\' {
			return i + 2 - at
		}
	}
	e.endless = i
	return 0
}
