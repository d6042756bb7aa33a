package report

import (
	"fmt"
	"math"
	"strings"
	"time"
	"unicode"

	eastasian "golang.org/x/text/width"

	"github.com/pgrun/pgrun/runner"
)

// width returns how many columns of a terminal a text takes.
func width(s string) int {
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

// fitting returns how many bytes of a text fit into a width.
func fitting(s string, room int) int {
	for at, r := range s {
		if room -= columnsOf(r); room < 0 {
			return at
		}
	}
	return len(s)
}

// cut shortens a text to a width.
func cut(s string, to int) string {
	if fitting(s, to) == len(s) {
		return s
	}
	if to < 1 {
		return ""
	}
	return s[:fitting(s, to-1)] + "~"
}

func pad(s string, to int) string { return s + strings.Repeat(" ", max(0, to-width(s))) }

// narrow is the smallest room in which a text is wrapped.
const narrow = 20

// room returns how many columns are left after those that are used. Without a
// limit on the length of lines that is a very large number.
func (v *view) room(used int) int {
	if v.columns == nil {
		return math.MaxInt32
	}
	return v.columns() - used
}

// wrap splits a text into lines and breaks those that do not fit into the room.
func wrap(text string, room int) []string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	if room < narrow {
		return lines
	}
	var wrapped []string
	for _, l := range lines {
		for {
			head, tail := split(l, room)
			wrapped = append(wrapped, head)
			if tail == "" {
				break
			}
			l = tail
		}
	}
	return wrapped
}

// split breaks a line at the last space that fits, or in a word if there is
// none.
func split(line string, room int) (head, tail string) {
	end := fitting(line, room)
	if end == len(line) {
		return line, ""
	}
	if at := strings.LastIndexByte(line[:end+1], ' '); at > end/2 {
		return line[:at], line[at+1:]
	}
	return line[:end], line[end:]
}

// indented puts a prefix before each line of a text.
func (v *view) indented(text, prefix string) string {
	var b strings.Builder
	for _, l := range wrap(text, v.room(len(prefix))) {
		b.WriteString(strings.TrimRight(prefix+l, " ") + "\n")
	}
	return b.String()
}

// title returns "role: step" or "role action: step".
func title(e runner.Event) string {
	name := e.Role
	if e.Action != "" {
		name += " " + e.Action
	}
	switch {
	case name == "":
		return e.Step
	case e.Step == "":
		return name
	}
	return name + ": " + e.Step
}

func because(why string) string {
	if why == "" {
		return ""
	}
	return " (" + why + ")"
}

// took returns how long a step took, or "" if it was less than a second.
func took(ms int64) string {
	if ms < 1000 {
		return ""
	}
	return seconds(milliseconds(ms))
}

func seconds(d time.Duration) string {
	switch {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	}
	return fmt.Sprintf("%d min %02d s", int(d.Minutes()), int(d.Seconds())%60)
}

// Count writes a number of things: 1 host, 2 hosts.
func Count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
