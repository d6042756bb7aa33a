package pyregexp

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

var replacementPart = regexp.MustCompile(`(?s)\\(?:g<[^>]*>|0[0-7]{0,2}|[0-3][0-7]{2}|\d\d?|.|$)|[^\\]+`)

// Replacement is a parsed replacement string, which may have \1 and \g<name>.
type Replacement struct {
	parts []textOrGroup
	// Unknown is the first escape that Python rejects, such as \d. It stays as written.
	Unknown string
}

type textOrGroup struct {
	text  string
	group int // if text is empty
}

// ParseReplacement parses a replacement string for this pattern.
func (re *Regexp) ParseReplacement(text string) (Replacement, error) {
	var r Replacement
	for _, part := range replacementPart.FindAllString(text, -1) {
		rest, escaped := strings.CutPrefix(part, `\`)
		parsed := textOrGroup{text: part}
		switch character := decodeEscape(rest); {
		case !escaped:
		case character != "":
			parsed.text = character
		case strings.HasPrefix(rest, "g<"), strings.IndexAny(rest, "123456789") == 0:
			group, err := re.ParseReference(part)
			if err != nil {
				return r, err
			}
			parsed = textOrGroup{group: group}
		case r.Unknown == "" && strings.Contains("abcdefghijklmnopqrstuvwxyz", strings.ToLower(rest)):
			r.Unknown = part
		}
		r.parts = append(r.parts, parsed)
	}
	return r, nil
}

// decodeEscape returns the character that the text after a backslash stands for, or "".
func decodeEscape(rest string) string {
	if at := strings.Index(`abfnrtv\`, rest); at >= 0 && len(rest) == 1 {
		return "\a\b\f\n\r\t\v\\"[at : at+1]
	}
	code, err := strconv.ParseUint(rest, 8, 8)
	if err != nil {
		return ""
	}
	if rest[0] != '0' && len(rest) < 3 { // a group
		return ""
	}
	return string(rune(code))
}

// ParseReference returns the number of the group that \1 or \g<name> means.
func (re *Regexp) ParseReference(written string) (int, error) {
	name, escaped := strings.CutPrefix(written, `\`)
	name = strings.TrimSuffix(strings.TrimPrefix(name, "g<"), ">")
	if !escaped || name == "" {
		return 0, fmt.Errorf(`%q is not a group reference: use \1 or \g<name>`, written)
	}
	group, err := strconv.Atoi(name)
	if err != nil {
		group = slices.Index(re.Names, name)
	}
	if group < 0 || group >= len(re.Names) {
		return 0, fmt.Errorf(`the regular expression has no group %s: write \\ for a backslash`, written)
	}
	return group, nil
}

// Expand appends the replacement for one match. It fails if the result grows beyond maxSize.
func (r Replacement) Expand(result *strings.Builder, m *Match, maxSize int) error {
	for _, part := range r.parts {
		if part.text == "" {
			part.text = m.Group(part.group)
		}
		if result.Len()+len(part.text) > maxSize {
			return fmt.Errorf("the result of the replacement is too large: the limit is %d MB", maxSize>>20)
		}
		result.WriteString(part.text)
	}
	return nil
}

// Replace replaces at most limit matches, or all if limit is 0. It also returns how many it replaced.
func (re *Regexp) Replace(text string, with Replacement, limit, maxSize int) (string, int, error) {
	var result strings.Builder
	done, count := 0, 0
	for m, err := range re.FindAll(text) {
		if err != nil {
			return "", 0, err
		}
		from, to := m.Span(0)
		result.WriteString(text[done:from])
		if err := with.Expand(&result, m, maxSize); err != nil {
			return "", 0, err
		}
		if done, count = to, count+1; count == limit {
			break
		}
	}
	return result.String() + text[done:], count, nil
}
