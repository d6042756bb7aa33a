package engine

import (
	"slices"
	"strings"

	udiff "github.com/aymanbagabas/go-udiff"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner/wire"
)

// diff returns the difference between the texts of a change, with secrets
// masked; "" for a change without texts.
func (e *Engine) diff(c *modules.Change) string {
	if c.Before == nil && c.After == nil {
		return ""
	}
	before, after := e.sides(withoutKeys(string(c.Before)), withoutKeys(string(c.After)))
	if strings.ContainsRune(before+after, 0) {
		return "(binary)\n"
	}
	return head(udiff.Unified("before", "after", before, after), wire.MaxDiff)
}

var privateKey = regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(-----END [A-Z ]*PRIVATE KEY-----|$)`)

// withoutKeys hides private keys, including those that pgrun does not know.
func withoutKeys(text string) string { return privateKey.ReplaceAllString(text, "$1 *** $2") }

// anotherValue replaces a secret that has been replaced.
const anotherValue = "*** (another value)"

// sides masks both texts. The masker does not know earlier secrets, so the old
// text needs rules of its own:
//
//   - A value is hidden if its key sounds secret.
//   - If the new text holds a secret, an old line is hidden that begins like the
//     line with the secret. If a whole line is the secret, every old line that is
//     gone is hidden.
//   - If the new text holds a secret and pgrun did not write the old one, every
//     old line that is gone is hidden.
func (e *Engine) sides(before, after string) (string, string) {
	old, masked := e.Masked(before), e.Masked(after)
	kept, starts := e.secretLines(after)
	if masked != after {
		old = hideAlike(old, kept, starts, !ownText(before))
	}
	if old != "" {
		old = config.HideByKey(old, anotherValue, func(line string) bool { return kept[line] || strings.Contains(line, anotherValue) })
	}
	return old, masked
}

// ownText reports whether pgrun wrote a text, which its first line says.
func ownText(text string) bool {
	first, _, _ := strings.Cut(text, "\n")
	return strings.HasPrefix(first, "#") && strings.Contains(first, "pgrun")
}

// secretLines returns the lines of a text as they are shown. For each line that
// holds a secret it also returns what stands around the secret, by the first
// word of the line.
func (e *Engine) secretLines(text string) (kept map[string]bool, starts map[string]around) {
	kept, starts = map[string]bool{}, map[string]around{}
	for line := range strings.SplitSeq(text, "\n") {
		covered := e.Masked(line)
		kept[covered] = true
		if start, rest, hidden := strings.Cut(covered, "***"); hidden && covered != line {
			found := around{start: start}
			if rest != "" && strings.ContainsRune(`"'`, rune(rest[0])) {
				found.closing = rest[:1]
			}
			starts[firstWord(start)] = found
		}
	}
	return kept, starts
}

// around is what stands before a secret in its line, and the quote that closes
// it.
type around struct{ start, closing string }

func hideAlike(text string, kept map[string]bool, starts map[string]around, all bool) string {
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

// hideLine hides all but the key of a line that begins like one with a secret.
func hideLine(line string, starts map[string]around) (shown string, alike bool) {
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

// head keeps the beginning of a text that is too long. The text must be masked
// already: the masker does not recognise half a secret.
func head(text string, most int) string {
	if len(strings.TrimSuffix(text, wire.CutMark)) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + wire.CutMark
}

// tail keeps the end of a text that is too long: commands say there what went
// wrong.
func tail(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return wire.CutMark + strings.ToValidUTF8(text[len(text)-most:], "")
}
