package pyregexp

import (
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

var (
	globPart    = regexp.MustCompile(`\[(?:![^/]|[^!/])[^\]/]*\]|[\[\\]`)
	globInClass = regexp.MustCompile(`^-|-$|[\\^\]]`)
)

// TranslateGlob rewrites a pattern of Python's fnmatch for path.Match: there, ! negates a class, and nothing escapes.
func TranslateGlob(pattern string) string {
	return globPart.ReplaceAllStringFunc(pattern, func(part string) string {
		if len(part) == 1 {
			return `\` + part
		}
		class, negated := strings.CutPrefix(part[1:len(part)-1], "!")
		if class = globInClass.ReplaceAllString(class, `\$0`); negated {
			class = "^" + class
		}
		return "[" + class + "]"
	})
}
