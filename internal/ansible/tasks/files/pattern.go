package files

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	// patternPart finds what Python and Go may read differently: escapes, classes, lookarounds, {,n} and $.
	patternPart = regexp.MustCompile(`(?s)\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\(\?(?:<?[=!]|P=|[>(])|\{,\d+\}|\$`)
	classPart   = regexp.MustCompile(`(?s)\\(.)|(\[)`)
	multiline   = regexp.MustCompile(`^\(\?[a-z]*m[a-z]*\)`)
	escape      = regexp.MustCompile(`(?s)\\(?:g<[^>]*>|0[0-7]{0,2}|[0-3][0-7]{2}|\d\d?|.|$)`)
)

// compile reads a regular expression of Python. end is what $ becomes: in Python it also matches before a
// newline at the end.
func compile(pattern, end string) (*regexp.Regexp, error) {
	var lacking string
	translated := patternPart.ReplaceAllStringFunc(pattern, func(part string) string {
		switch {
		case part == "$":
			return end
		case part == `\Z`:
			return `\z`
		case part[0] == '{':
			return "{0" + part[1:]
		case part[0] == '[':
			return "[" + classPart.ReplaceAllString(part[1:], `\$1$2`) // Python has no [:alpha:]
		case part[0] == '(' || part[1] >= '1' && part[1] <= '9':
			lacking = part
		}
		return part
	})
	if lacking != "" {
		return nil, fmt.Errorf("the regular expression %q has %s: pgrun has no lookahead, lookbehind or backreference "+
			`in a pattern; match that text in a group, and put it back with \1`, pattern, lacking)
	}
	compiled, err := regexp.Compile(translated)
	if err != nil {
		return nil, fmt.Errorf("pgrun cannot read the regular expression %q: %w", pattern, err)
	}
	return compiled, nil
}

// compileLine reads a pattern for one line with its newline.
func compileLine(pattern string) (*regexp.Regexp, error) { return compile(pattern, `(?m:$)`) }

// replacement turns Python's text with \1 and \g<name> into a template of package regexp.
func replacement(re *regexp.Regexp, text string) (string, error) {
	var err error
	template := escape.ReplaceAllStringFunc(strings.ReplaceAll(text, "$", "$$"), func(part string) string {
		meaning, ok := unescape(re, part[1:])
		if !ok {
			err = fmt.Errorf(`%s in %q is no group of the regular expression and no escape: write \\ for a backslash`,
				part, text)
		}
		return meaning
	})
	return template, err
}

// unescape returns the template for what follows a backslash.
func unescape(re *regexp.Regexp, rest string) (string, bool) {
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
