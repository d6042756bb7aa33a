package postgresql

import (
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules/quote"
)

// QuoteString formats a literal that does not depend on standard_conforming_strings.
func QuoteString(text string) string {
	if strings.Contains(text, `\`) {
		return " " + quote.Literal(text) // as psycopg does, so that the E cannot join the word before a parameter
	}
	return quote.Literal(text)
}

func quoteList(items []string, format func(string) string) string {
	return lists.Join(items, ",", format)
}

// formatEquals compares a column by an operator that the owner of a database cannot replace.
func formatEquals(column, text string) string {
	return column + " OPERATOR(pg_catalog.=) " + QuoteString(text)
}

// formatClause returns an optional part of a statement, or "" if its argument is empty.
func formatClause(keyword, argument string, format func(string) string) string {
	if argument == "" {
		return ""
	}
	return " " + keyword + " " + format(argument)
}

// planComment returns the statement that sets an object's comment, if one is needed.
func planComment(kind, name, current string, wanted *string) []string {
	if wanted == nil || *wanted == current {
		return nil
	}
	return []string{"COMMENT ON " + kind + " " + quote.Identifier(name) + " IS " + QuoteString(*wanted)}
}
