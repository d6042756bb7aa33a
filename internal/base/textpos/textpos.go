// Package textpos finds positions in a line of text.
package textpos

import "strings"

// Indent returns how many blanks and tabs a line begins with.
func Indent(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }

// ByteOffset converts a column, counted in characters from 1, to a byte offset.
func ByteOffset(line string, column int) int {
	for at := range line {
		if column--; column < 1 {
			return at
		}
	}
	return len(line)
}
