package engine

import (
	"slices"
	"strings"

	udiff "github.com/aymanbagabas/go-udiff"

	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
)

// maskedDiff returns the diff of a change with secrets masked, or "" if the change has no content.
func (e *Engine) maskedDiff(c *modules.Change, settings SecretSettings) string {
	if c.Before == nil && c.After == nil {
		return ""
	}
	before, after := e.maskBothSides(withoutKeys(string(c.Before)), withoutKeys(string(c.After)))
	if strings.ContainsRune(before+after, 0) {
		return "(binary)\n"
	}
	before, after = settings.hideInDiff(before, after)
	return keepHead(udiff.Unified("before", "after", before, after), wire.MaxDiff)
}

var privateKey = regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(-----END [A-Z ]*PRIVATE KEY-----|$)`)

// withoutKeys masks all PEM private keys in text, even those that are not registered as secrets.
func withoutKeys(text string) string { return privateKey.ReplaceAllString(text, "$1 *** $2") }

// anotherValue is shown in place of the old value of a changed secret.
const anotherValue = "*** (another value)"

// maskBothSides masks the old and the new content. The masker does not know previous secrets, so the old content needs
// extra rules:
//
//   - A value is hidden if its key looks like the name of a secret.
//   - If a new line contains a secret, old lines that begin the same way are hidden. If the secret is a whole line,
//     all removed lines are hidden.
//   - If the new content contains a secret and pgrun did not write the old content, all removed lines are hidden.
func (e *Engine) maskBothSides(before, after string) (string, string) {
	old, masked := e.Masked(before), e.Masked(after)
	kept, starts := e.secretLines(after)
	if masked != after {
		old = hideSimilarLines(old, kept, starts, !isWrittenByPgrun(before))
	}
	if old != "" {
		old = redact.HideByKey(old, anotherValue, func(line string) bool {
			return kept[line] || strings.Contains(line, anotherValue)
		})
	}
	return old, masked
}

// isWrittenByPgrun reports whether the first line marks the content as written by pgrun.
func isWrittenByPgrun(text string) bool {
	first, _, _ := strings.Cut(text, "\n")
	return strings.HasPrefix(first, "#") && strings.Contains(first, "pgrun")
}

// secretLines masks the secrets in text and indexes its lines. The result "kept" is the set of lines after masking. The
// result "starts" maps the first word of each line that has a secret to the text around that secret.
func (e *Engine) secretLines(text string) (kept map[string]bool, starts map[string]secretContext) {
	kept, starts = map[string]bool{}, map[string]secretContext{}
	for line := range strings.SplitSeq(text, "\n") {
		covered := e.Masked(line)
		kept[covered] = true
		if start, rest, hidden := strings.Cut(covered, "***"); hidden && covered != line {
			found := secretContext{start: start}
			if rest != "" && strings.ContainsRune(`"'`, rune(rest[0])) {
				found.closing = rest[:1]
			}
			starts[firstWord(start)] = found
		}
	}
	return kept, starts
}

// secretContext is the text before a secret in its line, and the closing quote.
type secretContext struct{ start, closing string }

func hideSimilarLines(text string, kept map[string]bool, starts map[string]secretContext, all bool) string {
	_, whole := starts[""]
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if kept[line] || line == "" {
			continue
		}
		if shown, alike := hideLine(line, starts); alike {
			lines[i] = shown
		} else if all || whole {
			lines[i] = anotherValue
		}
	}
	return strings.Join(slices.CompactFunc(lines, func(a, b string) bool { return a == anotherValue && b == a }), "\n")
}

// hideLine masks the value in a line on the old side of a diff, if a line on the new side begins the same way and
// contains a secret.
func hideLine(line string, starts map[string]secretContext) (shown string, alike bool) {
	word := firstWord(line)
	secret, alike := starts[word]
	switch {
	case !alike || word == "":
		return "", false
	case strings.HasPrefix(line, secret.start):
		return secret.start + anotherValue + secret.closing, true
	}
	return line[:strings.Index(line, word)+len(word)] + " " + anotherValue, true
}

// firstWord returns the first word of a line. In most files that is a name: a
// key, a variable or a user.
func firstWord(line string) string {
	line = strings.TrimLeft(line, " \t-\"'{[")
	if end := strings.IndexAny(line, " \t=:\"',"); end >= 0 {
		line = line[:end]
	}
	return line
}

// keepHead truncates a string, keeping its beginning. The string must already be masked, because the masker does not
// recognize half a secret.
func keepHead(text string, maxLen int) string {
	if len(strings.TrimSuffix(text, wire.CutMark)) <= maxLen {
		return text
	}
	return strings.ToValidUTF8(text[:maxLen], "") + wire.CutMark
}

// keepTail truncates a string, keeping its end, where commands print their errors.
func keepTail(text string, maxLen int) string {
	if len(text) <= maxLen {
		return text
	}
	return wire.CutMark + strings.ToValidUTF8(text[len(text)-maxLen:], "")
}
