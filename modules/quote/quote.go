// Package quote quotes words for a shell and names for SQL.
package quote

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// Shell returns a word in single quotes.
func Shell(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// ShellIfNeeded is like Shell, but leaves a word bare if no shell reads anything into it.
func ShellIfNeeded(word string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_@%+=:,./-"
	if word != "" && strings.Trim(word, plain) == "" {
		return word
	}
	return Shell(word)
}

// Identifier returns a name in double quotes, as PostgreSQL and PgBouncer read it.
func Identifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// Literal returns text as an SQL string, which does not depend on standard_conforming_strings.
func Literal(text string) string {
	quoted := StandardLiteral(text)
	if strings.Contains(text, `\`) {
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return quoted
}

// StandardLiteral returns text as an SQL string in the form that a server prints with standard_conforming_strings on.
// It is for text that is compared with the server's, or is shown to the operator. Other statements use Literal.
func StandardLiteral(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// Conninfo returns a value for a connection string of libpq.
func Conninfo(value string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
}

// ShownIdentifier is Identifier for a statement that a message shows.
func ShownIdentifier(name string) string { return Shown(Identifier(name)) }

var quotedName = regexp.MustCompile(`(?:"[^"]*")+`)

// Shown returns SQL without string literals in a form that a message can hold, and that still names the same objects. A
// quoted name gets Unicode escapes for what a terminal would obey or hide, for blanks at which a line may be wrapped or
// joined, and for backticks, which mark a command.
func Shown(sql string) string {
	return quotedName.ReplaceAllStringFunc(sql, func(name string) string {
		isOdd := func(c rune) bool { return c == '`' || !unicode.IsPrint(c) }
		if !strings.ContainsFunc(name, isOdd) && !strings.Contains(name, "  ") {
			return name
		}
		escaped := []byte("U&")
		for _, c := range name {
			if isOdd(c) || c == ' ' || c == '\\' {
				escaped = fmt.Appendf(escaped, `\+%06X`, c)
			} else {
				escaped = append(escaped, string(c)...)
			}
		}
		return string(escaped)
	})
}
