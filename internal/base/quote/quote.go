// Package quote quotes words for a shell and names for SQL.
package quote

import "strings"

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
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	if strings.Contains(text, `\`) {
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return quoted
}
