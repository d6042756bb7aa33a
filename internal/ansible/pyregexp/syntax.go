package pyregexp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/dlclark/regexp2/v2"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

const (
	escapeSyntax = `\\U[0-9a-fA-F]{8}|\\.`
	// partSyntax matches what regexp2 reads differently, and what has to be skipped to find it.
	partSyntax = `(?s)` + escapeSyntax + `|\[\^?\]?(?:\\.|[^\]\\])*\]|\{,\d*\}|` +
		`\(\?P?<\w+>|\(\?(?:P=|\()\w+\)|\(\?#[^)]*\)|\(\??`
)

var (
	leadingFlags = regexp.MustCompile(`^(?:\(\?[aimsux]+\))+`)
	patternPart  = regexp.MustCompile(partSyntax)
	verbosePart  = regexp.MustCompile(partSyntax + `|\s|#[^\n]*`)
	classPart    = regexp.MustCompile(`(?s)` + escapeSyntax + `|\[`)
)

// translator rewrites a pattern from Python's dialect to that of regexp2.
type translator struct {
	Flags
	ascii bool
	names []string
}

func (t *translator) options() (all regexp2.RegexOptions) {
	for option, set := range map[regexp2.RegexOptions]bool{
		regexp2.IgnoreCase: t.IgnoreCase, regexp2.Multiline: t.Multiline, regexp2.Singleline: t.DotAll,
	} {
		if set {
			all |= option
		}
	}
	return all
}

func (t *translator) translatePattern(pattern string) string {
	flags, parts := leadingFlags.FindString(pattern), patternPart
	has := func(letter string) bool { return strings.Contains(flags, letter) }
	t.IgnoreCase, t.Multiline, t.DotAll = t.IgnoreCase || has("i"), t.Multiline || has("m"), t.DotAll || has("s")
	if t.ascii = has("a"); has("x") {
		parts = verbosePart
	}
	return parts.ReplaceAllStringFunc(pattern[len(flags):], t.translatePart)
}

func (t *translator) translatePart(part string) string {
	switch part[0] {
	case '(':
		return t.translateGroup(part)
	case '{':
		return "{0" + part[1:]
	case '[':
		return "[" + classPart.ReplaceAllStringFunc(part[1:], t.translateInClass)
	case '\\':
		return t.translateEscape(part)
	}
	return "" // a blank or a comment of a verbose pattern
}

// translateGroup replaces names with numbers, because regexp2 numbers named groups after the others.
func (t *translator) translateGroup(part string) string {
	number := func(name string) string {
		if at := slices.Index(t.names, name); at > 0 {
			return strconv.Itoa(at)
		}
		return name
	}
	switch {
	case part == "(", strings.HasSuffix(part, ">"):
		_, name, _ := strings.Cut(strings.TrimSuffix(part, ">"), "<")
		t.names = append(t.names, name)
		return "("
	case strings.HasPrefix(part, "(?P="):
		return `\k<` + number(part[4:len(part)-1]) + ">"
	case strings.HasPrefix(part, "(?("):
		return "(?(" + number(part[3:len(part)-1]) + ")"
	}
	return part
}

func (t *translator) translateEscape(part string) string {
	const word = "[0-9A-Za-z_]"
	const boundary = "(?:(?<=" + word + ")(?!" + word + ")|(?<!" + word + ")(?=" + word + "))"
	switch {
	case part == `\Z`:
		return `\z`
	case strings.Contains(`\w\d\s`, part):
		return "[" + t.translateInClass(part) + "]"
	case strings.Contains(`\W\D\S`, part):
		return "[^" + t.translateInClass(strings.ToLower(part)) + "]"
	case part == `\b` && t.ascii:
		return boundary
	case part == `\B` && t.ascii:
		return "(?!" + boundary + ")"
	}
	return t.translateInClass(part)
}

func (t *translator) translateInClass(part string) string {
	if part == "[" { // Python has no [:alpha:], and no subtraction of classes
		return `\[`
	}
	ascii := map[string]string{`\w`: "0-9A-Z_a-z", `\d`: "0-9", `\s`: ` \t-\r`}[part]
	switch letter := []rune(part)[1]; {
	case t.ascii && ascii != "":
		return ascii
	case letter == 'U' && len(part) > 2:
		code, _ := strconv.ParseUint(part[2:], 16, 32) // eight hex digits
		return regexp2.Escape(string(rune(code)))
	case letter > unicode.MaxASCII:
		return part[1:]
	case !unicode.IsLetter(letter) && !unicode.IsDigit(letter): // regexp2 gives \< a meaning, and rejects \_
		return fmt.Sprintf(`\x%02x`, letter)
	}
	return part
}
