package report

import (
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Clean removes everything from an event that could move the cursor or hide
// text: escape sequences, control bytes, invalid UTF-8 and characters that
// change the direction of writing. Names become one line each.
func Clean(e runner.Event) runner.Event {
	e.Host, e.Play, e.Role, e.Action, e.Step = cleanLine(e.Host), cleanLine(e.Play), cleanLine(e.Role),
		cleanLine(e.Action), cleanLine(e.Step)
	e.State, e.Change = runner.State(cleanLine(string(e.State))), cleanChange(e.Change)
	if e.Finding.Problem = cleanProblem(e.Finding.Problem); len(e.Finding.What) > 0 {
		e.Why = e.Finding.String() // cleaning may change the quoting
	}
	e.Why, e.Diff, e.Output = cleanText(e.Why), cleanText(e.Diff), cleanText(e.Output)
	e.Record = record.MapStrings(e.Record, cleanText)
	e.Finding.Hosts, e.Finding.Link.To = cleanAll(e.Finding.Hosts), cleanLine(e.Finding.Link.To)
	e.Finding.Code, e.Finding.Object = fault.Code(cleanLine(string(e.Finding.Code))), cleanLine(e.Finding.Object)
	e.Finding.Query, e.Finding.Harm = cleanText(e.Finding.Query), cleanLine(e.Finding.Harm)
	e.Label.Verb, e.Title = modules.Verb(cleanLine(string(e.Label.Verb))), cleanLine(e.Title)
	e.Label.Object, e.Label.Reason = cleanLine(e.Label.Object), cleanText(e.Label.Reason)
	if e.Failure != nil {
		f := *e.Failure
		f.Problem, f.Output, f.Argv = cleanProblem(f.Problem), cleanText(f.Output), cleanAll(f.Argv)
		e.Failure = &f
	}
	return record.MapFields(e, cleanLine)
}

func cleanProblem(p advice.Problem) advice.Problem {
	p.Kind = advice.Kind(cleanLine(string(p.Kind)))
	return p.MapTexts(func(text advice.Text) advice.Text { return text.MapStrings(cleanText) })
}

func cleanAll(list []string) []string {
	return lists.Map(list, cleanText)
}

// cleanLine cleans a string and joins it into one line.
func cleanLine(s string) string {
	return strings.Join(strings.FieldsFunc(cleanText(s), func(r rune) bool { return r == '\n' || r == '\t' }), " ")
}

// cleanText cleans a string that may have several lines. It keeps tabs.
func cleanText(s string) string {
	if isClean(s) {
		return s
	}
	s = strings.ReplaceAll(strings.ToValidUTF8(s, "\uFFFD"), "\r\n", "\n")
	var b strings.Builder
	b.Grow(len(s))
	runes := []rune(s)
	e := escapeScanner{text: runes}
	for i := 0; i < len(runes); i++ {
		switch r := runes[i]; {
		case r == 0x1b:
			i += e.sequenceLength(i) - 1
		case r == '\r':
			b.WriteByte('\n')
		case !isHarmful(r):
			b.WriteRune(r)
		}
	}
	return b.String()
}

func isClean(s string) bool {
	for _, r := range s {
		if r == unicode.ReplacementChar || isHarmful(r) {
			return false
		}
	}
	return true
}

func isHarmful(r rune) bool {
	if r < 0x7f {
		return r < 0x20 && r != '\n' && r != '\t'
	}
	return r <= 0x9f || isBidiControl(r) || isInvisible(r)
}

// isBidiControl reports whether a character changes the direction of writing.
func isBidiControl(r rune) bool {
	return r == 0x061c || r == 0x200e || r == 0x200f || r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069
}

// isInvisible reports whether a character is invisible or separates lines. Two strings that look the same could differ
// in such characters.
func isInvisible(r rune) bool {
	return r == 0x2028 || r == 0x2029 || r == 0x00ad || r >= 0xe0000 && r <= 0xe007f
}

// escapeScanner measures the escape sequences in a string. A compromised host may send thousands of unterminated ones,
// so the scanner remembers how far it has searched and reads each character only once.
type escapeScanner struct {
	text       []rune
	searchedTo int // no control string is terminated before this index
}

// sequenceLength returns the length of the escape sequence that starts at the given index. The length is 2 unless the
// sequence is a complete control sequence or control string.
func (e *escapeScanner) sequenceLength(at int) int {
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
func (e *escapeScanner) controlString(at int) int {
	i := max(at+2, e.searchedTo)
	for ; i < len(e.text) && e.text[i] != '\n'; i++ {
		if e.text[i] == 0x07 {
			return i + 1 - at
		}
		if e.text[i] == 0x1b && i+1 < len(e.text) && e.text[i+1] == '\\' {
			return i + 2 - at
		}
	}
	e.searchedTo = i
	return 0
}
