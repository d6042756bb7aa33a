package importer

import (
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// quotedName matches a quoted identifier, and plainName one that needs its quotes only if it is a keyword.
var (
	quotedName = regexp.MustCompile(`(?:"[^"]*")+`)
	plainName  = regexp.MustCompile(`^"[a-z_][a-z0-9_]*"$`)
)

// normalizeNames removes the quotes that a server puts around its keywords, since each version has other keywords.
func normalizeNames(text string) string {
	return quotedName.ReplaceAllStringFunc(text, func(name string) string {
		if plainName.MatchString(name) {
			return name[1 : len(name)-1]
		}
		return name
	})
}

// quoteRelation makes a qualified name fit for a statement of any version. After the dot, no word is reserved.
func quoteRelation(name string) string {
	if strings.HasPrefix(name, `"`) {
		return name
	}
	return `"` + strings.Replace(name, ".", `".`, 1)
}

// intersect returns the names that the second list has too.
func intersect(names, others []string) []string { return subtract(names, subtract(names, others)) }
