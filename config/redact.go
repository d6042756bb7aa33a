package config

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pgrun/pgrun/config/internal/syntax"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

var (
	soundsSecret = regexp.MustCompile(`(?i)passw|passphrase|pass$|pass[_-]|pasw|psw|pwd|secret|token|credential|(?:private|api|access|ca)[_-]?key`)
	harmless     = regexp.MustCompile(`(?i)[_-](?:file|path|encryption)$|bypass$`)

	keyBefore = regexp.MustCompile(`([\w.-]+)["']?\s*[:=]\s*`)
	keyAlone  = regexp.MustCompile(`^\s*(?:- +)*([\w.-]+) +(?:[^\s:#]|#\S)`)
	keyQuoted = regexp.MustCompile(`([\w.-]+) +["']`)
	keyFirst  = regexp.MustCompile(`^\s*(?:- +)*["']?[\w.-]+["']?\s*:(?:\s|$)`)
	origin    = regexp.MustCompile(`^!(?:env|file|command|vault|ssm|secretsmanager)\b`)
	inStore   = regexp.MustCompile(`!(?:ssm|secretsmanager) +["']?[\w/+=.@:#-]+`)
	quoted    = regexp.MustCompile(`^(?:"(?:\\.|[^"\\])*"|'(?:''|[^'])*')(?:\s*(?:[,}\]]|$)|\s+#)`)
)

// SoundsSecret reports whether the values of a key are hidden because of its
// name.
func SoundsSecret(name string) bool {
	return soundsSecret.MatchString(name) && !harmless.MatchString(name)
}

// Revealing returns the first line of a text, from 1, that has or may have a secret in
// clear text, and 0 if there is none.
func Revealing(text []byte) int {
	for i, line := range strings.Split(string(text), "\n") {
		if len(secretsAt(line, nil)) > 0 {
			return i + 1
		}
	}
	return 0
}

// conceal hides what is or may be secret in a line, and returns the new column
// of a place in it. Secrets begin at the columns in from.
func conceal(line string, column int, from []int) (string, int) {
	caret, end := offset(line, column), 0
	var shown strings.Builder
	for _, at := range secretsAt(line, from) {
		if at < end {
			continue
		}
		shown.WriteString(line[end:at])
		end = at + secretEnd(line[at:])
		switch {
		case caret >= end: // moves with the text that is hidden before it
			column -= utf8.RuneCountInString(line[at:end]) - len(hidden)
		case caret > at:
			column = utf8.RuneCountInString(shown.String()) + 1
		}
		shown.WriteString(hidden)
	}
	return shown.String() + line[end:], column
}

// secretsAt returns the bytes at which secrets begin, in order: the columns,
// and the values of keys that sound secret.
func secretsAt(line string, columns []int) []int {
	var begins []int
	for _, c := range columns {
		begins = append(begins, offset(line, c))
	}
	// An ARN has "secret:" in it, and is none.
	line = inStore.ReplaceAllStringFunc(line, func(name string) string {
		return "!ssm" + strings.Repeat(" ", len(name)-len("!ssm"))
	})
	for _, at := range keyBefore.FindAllStringSubmatchIndex(line, -1) {
		if at[1] < len(line) && SoundsSecret(line[at[2]:at[3]]) && !origin.MatchString(line[at[1]:]) {
			begins = append(begins, at[1])
		}
	}
	// Keys without a colon.
	for _, alone := range []*regexp.Regexp{keyAlone, keyQuoted} {
		if at := alone.FindStringSubmatchIndex(line); at != nil && SoundsSecret(line[at[2]:at[3]]) {
			begins = append(begins, at[3]+1)
		}
	}
	slices.Sort(begins)
	return begins
}

// offset returns the byte at a column, which counts characters from 1.
func offset(line string, column int) int {
	for at := range line {
		if column--; column < 1 {
			return at
		}
	}
	return len(line)
}

// secretEnd returns where the value at the beginning of a text ends. Only
// quotes that close before the next value show the end, since a password may
// contain any character.
func secretEnd(text string) int {
	if !quoted.MatchString(text) {
		return len(text)
	}
	return strings.LastIndexByte(quoted.FindString(text), text[0]) + 1
}

// continues reports whether a line belongs to the value of a key that
// sounds secret: a text of several lines, or one that is indented
// wrongly.
func (s *source) continues(number int) bool {
	const most = 100
	line, _ := s.line(number)
	own := keyFirst.MatchString(line)
	for n := number - 1; n > max(0, number-most); n-- {
		above, _ := s.line(n)
		keys := keyBefore.FindAllStringSubmatchIndex(above, -1)
		if len(keys) == 0 || own && syntax.Indent(above) >= syntax.Indent(line) {
			continue
		}
		last := keys[len(keys)-1]
		return SoundsSecret(above[last[2]:last[3]]) && !origin.MatchString(above[last[1]:])
	}
	return false
}

// keyAndValue is a name with what follows it, in the forms of most files:
// YAML, JSON, "name = value", "name value".
var keyAndValue = regexp.MustCompile(`([\w.-]+)["']?(?:\s*[:=]\s*|\s+)`)

// userInfo matches the user in a URL, often with a password. It reaches to the
// last @, since a password may contain one.
var userInfo = regexp.MustCompile(`([A-Za-z][\w+.-]*://)[^\s"'<>]*@`)

// HideByKey hides the values of keys that sound secret in a text that somebody
// else wrote, with secrets that pgrun does not know. It hides the rest of the
// line, the lines below that are indented deeper (a block, a mapping, a list),
// and the users in URLs. Lines for which known is true are shown as they are.
// instead is written in place of what is hidden.
func HideByKey(text, instead string, known func(line string) bool) string {
	lines := strings.Split(text, "\n")
	below := -1 // the indentation of a secret's key: deeper lines belong to it
	for i, line := range lines {
		if below >= 0 && (strings.TrimSpace(line) == "" || syntax.Indent(line) > below) {
			if strings.TrimSpace(line) != "" {
				lines[i] = line[:syntax.Indent(line)] + instead
			}
			continue
		}
		below = -1
		at := secretValue(line)
		if at >= 0 {
			below = syntax.Indent(line)
		}
		switch {
		case known(line):
		case at >= 0:
			lines[i] = line[:at] + instead
		default:
			lines[i] = userInfo.ReplaceAllString(line, "${1}"+strings.ReplaceAll(instead, "$", "$$")+"@")
		}
	}
	return strings.Join(lines, "\n")
}

// secretValue returns where the first value begins whose key sounds secret, or
// -1. A key without a value counts too, since the value may be below it.
func secretValue(line string) int {
	for _, at := range keyAndValue.FindAllStringSubmatchIndex(line+" ", -1) {
		if SoundsSecret(line[at[2]:at[3]]) {
			return min(at[1], len(line))
		}
	}
	return -1
}
