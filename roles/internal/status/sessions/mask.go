package sessions

import (
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

var (
	// A quote within a quoted name begins no string, and neither does a $ within a word.
	sqlName     = regexp.MustCompile(`^(?:"[^"]*"?|[A-Za-z_[:^ascii:]][\w$[:^ascii:]]*)`)
	lineComment = regexp.MustCompile(`^--[^\r\n]*`)
	sqlString   = regexp.MustCompile(`^(?:'[^']*'?)+`)
	dollarQuote = regexp.MustCompile(`^\$(?:[A-Za-z_[:^ascii:]][\w[:^ascii:]]*)?\$`)
)

// maskStrings returns a query on one line, without its string constants and comments. Any of them may hold a password,
// as in crypt('secret', salt). The query may be cut off anywhere.
func maskStrings(query string) string {
	var masked strings.Builder
	for query != "" {
		shown, length := scanToken(query)
		masked.WriteString(shown)
		query = query[length:]
	}
	return hostlog.Truncate(strings.Join(strings.Fields(masked.String()), " "))
}

// scanToken returns what is shown for the token at the start of a query, and the token's length.
func scanToken(query string) (shown string, length int) {
	const mask = "'...'"
	if name := sqlName.FindString(query); name != "" {
		return name, len(name)
	}
	if constant := sqlString.FindString(query); strings.Contains(constant, `\'`) {
		return mask, len(query) // where it ends depends on the session's standard_conforming_strings
	} else if constant != "" {
		return mask, len(constant)
	}
	if tag := dollarQuote.FindString(query); tag != "" {
		_, rest, _ := strings.Cut(query[len(tag):], tag)
		return mask, len(query) - len(rest)
	}
	if comment := lineComment.FindString(query); comment != "" {
		return " ", len(comment)
	}
	if strings.HasPrefix(query, "/*") {
		return " ", measureComment(query)
	}
	return query[:1], 1
}

// measureComment returns the length of the block comment at the start of a query. Such comments nest.
func measureComment(query string) int {
	for i, depth := 0, 0; i+1 < len(query); i++ {
		switch query[i : i+2] {
		case "/*":
			i, depth = i+1, depth+1
		case "*/":
			if i, depth = i+1, depth-1; depth == 0 {
				return i + 1
			}
		}
	}
	return len(query)
}
