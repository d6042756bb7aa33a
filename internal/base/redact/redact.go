// Package redact keeps secrets out of output: known ones by their values, and others by the names of their keys.
package redact

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/textpos"
)

var (
	soundsSecret = regexp.MustCompile(`(?i)passw|passphrase|pass$|pass[_-]|pasw|psw|pwd|` +
		`secret|token|credential|(?:private|api|access|ca)[_-]?key`)
	harmless = regexp.MustCompile(`(?i)[_-](?:file|path|encryption)$|bypass$`)

	keyBefore = regexp.MustCompile(`([\w.-]+)["']?\s*[:=]\s*`)
	keyAlone  = regexp.MustCompile(`^\s*(?:- +)*([\w.-]+) +(?:[^\s:#]|#\S)`)
	keyQuoted = regexp.MustCompile(`([\w.-]+) +["']`)
	keyFirst  = regexp.MustCompile(`^\s*(?:- +)*["']?[\w.-]+["']?\s*:(?:\s|$)`)
	origin    = regexp.MustCompile(`^!(?:env|file|command|vault|ssm|secretsmanager)\b`)
	inStore   = regexp.MustCompile(`!(?:ssm|secretsmanager) +["']?[\w/+=.@:#-]+`)
	publicKey = regexp.MustCompile(`\b(?:ssh|ecdsa|sk)-[\w@.-]+ AAAA[\w+/]+=*`)
	quoted    = regexp.MustCompile(`^(?:"(?:\\.|[^"\\])*"|'(?:''|[^'])*')(?:\s*(?:[,}\]]|$)|\s+#)`)
)

// SoundsSecret reports whether a key's name suggests a secret, so that its value must be hidden.
func SoundsSecret(name string) bool {
	return soundsSecret.MatchString(name) && !harmless.MatchString(name)
}

// Revealing returns the number of the first line that may contain a secret in clear text, or 0 if there is none. Lines
// start at 1.
func Revealing(text []byte) int {
	for i, line := range strings.Split(string(text), "\n") {
		if len(secretsAt(line, nil)) > 0 {
			return i + 1
		}
	}
	return 0
}

// Line hides possible secrets in a line. It returns the new line and the column's position in it. The "from"
// argument lists the columns where known secrets start.
func Line(line string, column int, from []int) (string, int) {
	caret, end := textpos.ByteOffset(line, column), 0
	var shown strings.Builder
	for _, at := range secretsAt(line, from) {
		if at < end {
			continue
		}
		shown.WriteString(line[end:at])
		end = at + secretEnd(line[at:])
		switch {
		case caret >= end: // the caret shifts when text before it is hidden
			column -= utf8.RuneCountInString(line[at:end]) - len(Hidden)
		case caret > at:
			column = utf8.RuneCountInString(shown.String()) + 1
		}
		shown.WriteString(Hidden)
	}
	return shown.String() + line[end:], column
}

// secretsAt returns the sorted byte offsets where secrets start: at the given columns, and at the values of keys that
// look secret.
func secretsAt(line string, columns []int) []int {
	var begins []int
	for _, c := range columns {
		begins = append(begins, textpos.ByteOffset(line, c))
	}
	// An ARN contains "secret:" but is not a secret.
	line = inStore.ReplaceAllStringFunc(line, func(name string) string {
		return "!ssm" + strings.Repeat(" ", len(name)-len("!ssm"))
	})
	// The base64 of an SSH key may spell "pwd" before its padding.
	line = publicKey.ReplaceAllStringFunc(line, func(key string) string { return strings.Repeat("x", len(key)) })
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

// secretEnd returns the end offset of the secret that text begins with. A properly quoted secret ends at its closing
// quote. Any other secret extends to the end of the line, because a password may contain any character.
func secretEnd(text string) int {
	if !quoted.MatchString(text) {
		return len(text)
	}
	return strings.LastIndexByte(quoted.FindString(text), text[0]) + 1
}

// ContinuesSecret reports whether a line continues the value of a secret-looking key on an earlier line. This happens
// in a multi-line string, or if the indentation is wrong.
func ContinuesSecret(lineText func(number int) (string, bool), number int) bool {
	const limit = 100
	line, _ := lineText(number)
	own := keyFirst.MatchString(line)
	for n := number - 1; n > max(0, number-limit); n-- {
		above, _ := lineText(n)
		keys := keyBefore.FindAllStringSubmatchIndex(above, -1)
		if len(keys) == 0 || own && textpos.Indent(above) >= textpos.Indent(line) {
			continue
		}
		last := keys[len(keys)-1]
		return SoundsSecret(above[last[2]:last[3]]) && !origin.MatchString(above[last[1]:])
	}
	return false
}

// keyAndValue matches a name and the separator after it in most file formats: YAML, JSON, "name = value", "name value".
var keyAndValue = regexp.MustCompile(`([\w.-]+)["']?(?:\s*[:=]\s*|\s+)`)

// userInfo matches the user and password in a URL. It extends to the last @, because a password may contain one.
var userInfo = regexp.MustCompile(`([A-Za-z][\w+.-]*://)[^\s"'<>]*@`)

// HideByKey redacts output of other programs, whose secrets pgrun does not know. After a key that looks secret, it
// hides the rest of the line and any following lines that are indented further. It also hides the user info in URLs.
// The "instead" argument is the replacement text. A line is left unchanged if known(line) is true.
func HideByKey(text, instead string, known func(line string) bool) string {
	lines := strings.Split(text, "\n")
	below := -1 // indentation of the current secret key; lines indented further belong to it
	for i, line := range lines {
		if below >= 0 && (strings.TrimSpace(line) == "" || textpos.Indent(line) > below) {
			if strings.TrimSpace(line) != "" {
				lines[i] = line[:textpos.Indent(line)] + instead
			}
			continue
		}
		below = -1
		at := secretValue(line)
		if at >= 0 {
			below = textpos.Indent(line)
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

// secretValue returns the offset of the first value whose key looks secret, or -1. A key without a value counts too,
// because the value may be on the next line.
func secretValue(line string) int {
	for _, at := range keyAndValue.FindAllStringSubmatchIndex(line+" ", -1) {
		if SoundsSecret(line[at[2]:at[3]]) {
			return min(at[1], len(line))
		}
	}
	return -1
}

// assigned matches a name and its value, as in KEY=value.
var assigned = regexp.MustCompile(`([\w.-]+)["']?\s*[:=]\s*(?:"([^"]*)"|'([^']*)'|([^\s"']+))`)

// FindInText returns the values in a text whose keys look secret, and the user info of its URLs.
func FindInText(text string) (values []string) {
	for _, found := range assigned.FindAllStringSubmatch(text, -1) {
		if SoundsSecret(found[1]) {
			values = append(values, found[2]+found[3]+found[4])
		}
	}
	for _, found := range userInfo.FindAllStringSubmatch(text, -1) {
		values = append(values, found[0][len(found[1]):len(found[0])-1])
	}
	return values
}

// LacksColon reports whether a text begins with a key that looks secret, and then a value without a colon.
func LacksColon(text string) bool {
	at := keyAlone.FindStringSubmatch(text)
	return at != nil && SoundsSecret(at[1])
}
