package searchpath

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// kind is the catalog in which a name is looked up.
type kind string

const (
	kindFunction kind = "function"
	kindRelation kind = "relation"
	kindType     kind = "type"
)

// reference is a name in the body of a function.
type reference struct {
	kind   kind
	schema string // "" if the search path decides
	name   string
}

// token matches a comment, a string, an identifier, a cast, the delimiter of a dollar-quoted string, or another
// character.
var token = regexp.MustCompile(`(?s)--[^\n]*|/\*.*?\*/|[eE]'(?:[^'\\]|\\.|'')*'|'(?:[^']|'')*'|"(?:[^"]|"")*"|` +
	`[\pL_][\pL\pN_]*|::|\$[\pL_]*\$|\S`)

var identifier = regexp.MustCompile(`^["\pL_]`)

// splitTokens drops comments and strings, but reads the strings of an EXECUTE as SQL. It folds names to lower case.
func splitTokens(body string) (tokens []string) {
	isDynamic, delimiter := false, ""
	for _, t := range token.FindAllString(body, -1) {
		switch {
		case len(t) > 1 && t[0] == '$' && (delimiter == "" || delimiter == t):
			delimiter = strings.TrimPrefix(t, delimiter)
		case delimiter != "" && !isDynamic, strings.HasPrefix(t, "--"), strings.HasPrefix(t, "/*"):
		case len(t) > 1 && strings.HasSuffix(t, "'"):
			if isDynamic {
				_, text, _ := strings.Cut(t[:len(t)-1], "'")
				tokens = append(tokens, splitTokens(strings.ReplaceAll(text, "''", "'"))...)
			}
			tokens = append(tokens, "'")
		case t[0] == '"':
			tokens = append(tokens, t)
		default:
			t = strings.ToLower(t)
			isDynamic = t == "execute" || isDynamic && t != ";"
			tokens = append(tokens, t)
		}
	}
	return tokens
}

func unquote(name string) string {
	if len(name) < 2 || name[0] != '"' {
		return name
	}
	return strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
}

var setsOwnPath = regexp.MustCompile(`(?i)\bset\s+(local\s+)?search_path\b|set_config\s*\(\s*'search_path'`)

// findReferences returns what may be the functions, relations and types that a body in SQL or PL/pgSQL uses. It reads
// all branches, which no call does. A keyword or variable among them is harmless, since the catalogs do not have it.
func findReferences(body string) (found []reference) {
	if setsOwnPath.MatchString(body) {
		return nil
	}
	tokens := slices.Concat([]string{";", ";"}, splitTokens(body), []string{";", ";"})
	var queries []reference // of WITH
	for i := 2; i < len(tokens)-2; i++ {
		if !identifier.MatchString(tokens[i]) {
			continue
		}
		r := reference{kind: classify(tokens[i-2], tokens[i-1], tokens[i+1]), name: unquote(tokens[i])}
		if tokens[i-1] == "." {
			r.schema = unquote(tokens[i-2])
		}
		if tokens[i+1] == "as" && slices.Contains([]string{"(", "materialized", "not"}, tokens[i+2]) {
			queries = append(queries, reference{kind: kindRelation, name: r.name})
		}
		if r.kind != "" && !slices.Contains(found, r) {
			found = append(found, r)
		}
	}
	return slices.DeleteFunc(found, func(r reference) bool { return slices.Contains(queries, r) })
}

// classify returns the kind of a name from the two tokens before it and the one after it.
func classify(second, previous, next string) kind {
	switch {
	case next == ".":
		return ""
	case previous == "::":
		return kindType
	case previous == "into" && second == "insert":
		return kindRelation
	case next == "(":
		return kindFunction
	case previous == "from" && second != "distinct", previous == "join", previous == "update":
		return kindRelation
	}
	return ""
}
