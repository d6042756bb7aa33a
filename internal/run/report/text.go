package report

import (
	"fmt"
	"math"
	"strings"
	"unicode"

	eastasian "golang.org/x/text/width"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/runner"
)

// displayWidth returns how many terminal columns a string takes.
func displayWidth(s string) int {
	sum := 0
	for _, r := range s {
		sum += columnsOf(r)
	}
	return sum
}

func columnsOf(r rune) int {
	switch {
	case r < 0x300:
		return 1
	case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		return 0
	}
	switch eastasian.LookupRune(r).Kind() {
	case eastasian.EastAsianWide, eastasian.EastAsianFullwidth:
		return 2
	default:
		return 1
	}
}

// bytesThatFit returns how many bytes of a string fit into a width.
func bytesThatFit(s string, room int) int {
	for at, r := range s {
		if room -= columnsOf(r); room < 0 {
			return at
		}
	}
	return len(s)
}

// truncateTo shortens a string to a width.
func truncateTo(s string, to int) string {
	if bytesThatFit(s, to) == len(s) {
		return s
	}
	if to < 1 {
		return ""
	}
	return s[:bytesThatFit(s, to-1)] + "~"
}

func padRight(s string, to int) string { return s + strings.Repeat(" ", max(0, to-displayWidth(s))) }

// minWrapWidth is the smallest width at which text is wrapped.
const minWrapWidth = 20

// columnsLeft returns how many columns remain after the used ones, or a very large number if lines are not wrapped.
func (v *view) columnsLeft(used int) int {
	if v.columns == nil {
		return math.MaxInt32
	}
	return v.columns() - used
}

// wrapText splits text into lines and breaks those that are wider than room.
func wrapText(text string, room int) []string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if room < minWrapWidth {
		return lines
	}
	var wrapped []string
	for _, l := range lines {
		for {
			head, tail := breakLine(l, room)
			wrapped = append(wrapped, head)
			if tail == "" {
				break
			}
			l = tail
		}
	}
	return wrapped
}

// breakLine breaks a line at the last space that fits, or in a word if there is
// none. It never breaks a command in backticks, which could then not be pasted.
func breakLine(line string, room int) (head, tail string) {
	end := bytesThatFit(line, room)
	if end == len(line) {
		return line, ""
	}
	gap := 0
	if at := strings.LastIndexByte(line[:end+1], ' '); at > end/2 {
		end, gap = at, 1
	}
	length := strings.IndexByte(line[end:], '`')
	if strings.Count(line[:end], "`")%2 == 0 || length < 0 {
		return line[:end], line[end+gap:]
	}
	if begin := strings.LastIndexByte(line[:end], '`'); begin > 0 {
		return strings.TrimRight(line[:begin], " "), line[begin:]
	}
	last, tail, _ := strings.Cut(line[end+length:], " ") // the terminal wraps a command that is wider than a line
	return line[:end+length] + last, tail
}

// indentText puts a prefix before each line of text.
func (v *view) indentText(text, prefix string) string {
	var b strings.Builder
	for _, l := range wrapText(text, v.columnsLeft(len(prefix))) {
		b.WriteString(strings.TrimRight(prefix+l, " ") + "\n")
	}
	return b.String()
}

// stepTitle returns "role: step" or "role action: step".
func stepTitle(e runner.Event) string {
	name := e.Role
	if e.Action != "" {
		name += " " + e.Action
	}
	switch {
	case name == "":
		return e.Step
	case e.Step == "" || e.Step == e.Action && e.Failure != nil:
		return name
	}
	return name + ": " + e.Step
}

func inParens(why string) string {
	if why == "" {
		return ""
	}
	return " (" + why + ")"
}

// formatElapsed returns how long a step took, or "" if it was less than a second.
func formatElapsed(ms int64) string {
	if ms < 1000 {
		return ""
	}
	return duration.Measured(fromMillis(ms))
}

// Count formats a count with its noun: 1 host, 2 hosts.
func Count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
