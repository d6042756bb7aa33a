package files

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	// patternPart matches syntax that may differ between Python and Go: escapes, classes, lookarounds, {,n} and $.
	patternPart = regexp.MustCompile(`(?s)\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\(\?(?:<?[=!]|P=|[>(])|\{,\d+\}|\$`)
	classPart   = regexp.MustCompile(`(?s)\\(.)|(\[)`)
	multiline   = regexp.MustCompile(`^\(\?[a-z]*m[a-z]*\)`)
	escape      = regexp.MustCompile(`(?s)\\(?:g<[^>]*>|0[0-7]{0,2}|[0-3][0-7]{2}|\d\d?|.|$)`)
)

// compilePython compiles a Python regular expression. Each $ anchor is replaced with the pattern in "end".
func compilePython(pattern, end string) (*regexp.Regexp, error) {
	var unsupported string
	translated := patternPart.ReplaceAllStringFunc(pattern, func(part string) string {
		switch {
		case part == "$":
			// Unlike Go's $, Python's $ also matches before a trailing newline.
			return end
		case part == `\Z`:
			return `\z`
		case part[0] == '{':
			return "{0" + part[1:]
		case part[0] == '[':
			return "[" + classPart.ReplaceAllString(part[1:], `\$1$2`) // Python has no [:alpha:]
		case part[0] == '(' || part[1] >= '1' && part[1] <= '9':
			unsupported = part
		}
		return part
	})
	if unsupported != "" {
		return nil, fmt.Errorf("the regular expression %q contains %s, but pgrun supports no lookahead, lookbehind or "+
			"backreference "+
			`in a pattern; match that text in a group, and reinsert it with \1`, pattern, unsupported)
	}
	compiled, err := regexp.Compile(translated)
	if err != nil {
		return nil, fmt.Errorf("pgrun cannot parse the regular expression %q: %w", pattern, err)
	}
	return compiled, nil
}

// compileLine compiles a pattern that is matched against one line, including its newline.
func compileLine(pattern string) (*regexp.Regexp, error) { return compilePython(pattern, `(?m:$)`) }

// convertReplacement converts a Python replacement string with \1 and \g<name> to a template for package regexp.
func convertReplacement(re *regexp.Regexp, text string) (string, error) {
	var err error
	template := escape.ReplaceAllStringFunc(strings.ReplaceAll(text, "$", "$$"), func(part string) string {
		meaning, ok := convertEscape(re, part[1:])
		if !ok {
			err = fmt.Errorf(`%s in %q is neither a group of the regular expression nor an escape: write \\ for a backslash`,
				part, text)
		}
		return meaning
	})
	return template, err
}

// convertEscape returns the regexp template for the text after a backslash.
func convertEscape(re *regexp.Regexp, rest string) (string, bool) {
	if rest == "" {
		return "", false
	}
	if code, err := strconv.ParseUint(rest, 8, 8); err == nil && (rest[0] == '0' || len(rest) == 3) {
		return strings.ReplaceAll(string(rune(code)), "$", "$$"), true
	}
	group := rest
	if strings.HasPrefix(rest, "g<") {
		group = rest[2 : len(rest)-1]
	}
	if number, err := strconv.ParseUint(group, 10, 16); err == nil {
		return fmt.Sprintf("${%d}", number), int(number) <= re.NumSubexp()
	}
	if group != rest {
		return "${" + group + "}", re.SubexpIndex(group) > 0
	}
	if at := strings.Index(`abfnrtv\`, rest); at >= 0 {
		return "\a\b\f\n\r\t\v\\"[at : at+1], true
	}
	letter := rest[0] | 0x20
	return `\` + rest, letter < 'a' || letter > 'z'
}
