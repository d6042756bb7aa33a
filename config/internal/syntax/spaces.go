package syntax

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// oddSpaces look like a space, or like nothing, but are letters to YAML. Web pages and word processors have them.
const oddSpaces = `[\x{a0}\x{2000}-\x{200d}\x{202f}\x{205f}\x{2060}\x{3000}]`

var (
	oddSpace = regexp.MustCompile(oddSpaces)
	// oddSeparator matches one in the indentation, or else after a colon or comma that is in no comment or quotes.
	oddSeparator = regexp.MustCompile(`(?m)^(?:[ \t-]*|[^#"'\n]*?[:,] *)` + oddSpaces)
)

// findOddSpace finds such a character where YAML needs a space, if the parser gets further with real spaces.
func (m *mistake) findOddSpace() (at int, what string) {
	found := oddSeparator.FindAllStringIndex(string(m.lines[:m.to]), -1)
	if len(found) == 0 {
		return 0, ""
	}
	mended := mistake{lines: lines(oddSpace.ReplaceAllStringFunc(string(m.lines), func(odd string) string {
		if strings.ContainsAny(odd, "\u200b\u200c\u200d\u2060") { // these have no width
			return ""
		}
		return " "
	}))}
	countLines := func(text []byte) int { return bytes.Count(text, []byte("\n")) }
	if !mended.parsesUpTo(len(mended.lines)) &&
		countLines(mended.lines[:mended.failureOffset()]) <= countLines(m.lines[:m.to]) {
		return 0, ""
	}
	end := found[len(found)-1][1]
	r, size := utf8.DecodeLastRune(m.lines[:end])
	name := "an invisible character"
	if r == '\u00a0' || r == '\u202f' {
		name = "a no-break space"
	}
	return end - size, fmt.Sprintf("%s (%U), which is no space in YAML: replace all of them by ordinary spaces", name, r)
}
