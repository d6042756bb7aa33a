package shell

import (
	"os"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Line is a command line that is being typed, without the program's name.
type Line struct {
	Before []string
	Word   string // up to the cursor
	After  []string
}

var (
	// A word may have an unclosed quote, because it is still being typed.
	word       = regexp.MustCompile(`(?s)(?:\\.?|'[^']*'?|"(?:\\.?|[^"\\])*"?|[^\s\\'"])+`)
	piece      = regexp.MustCompile(`(?s)\\.?|'[^']*'?|"(?:\\.?|[^"\\])*"?|[^\\'"]+`)
	inQuotes   = regexp.MustCompile("\\\\[\\\\\"$`]|\"|\\$\\w+|\\$\\{\\w+\\}")
	assignment = regexp.MustCompile(`^\w+=`)
)

// Read splits the text before and after the cursor as a shell would. It expands ~ and exported variables, but runs no
// commands.
func Read(before, after string) Line {
	text := before + after
	var line Line
	for _, at := range word.FindAllStringIndex(text, -1) {
		raw := text[at[0]:at[1]]
		switch {
		case at[0] > len(before):
			line.After = append(line.After, unquoteWord(raw))
		case at[1] >= len(before):
			line.Word = unquoteWord(before[at[0]:])
		case raw == "\\\n", len(line.Before) == 0 && assignment.MatchString(raw):
		default:
			line.Before = append(line.Before, unquoteWord(raw))
		}
	}
	if len(line.Before) > 0 {
		line.Before = line.Before[1:]
	}
	return line
}

func unquoteWord(raw string) string {
	home := ""
	if strings.HasPrefix(raw, "~/") {
		home, raw = os.Getenv("HOME"), raw[1:]
	}
	return home + piece.ReplaceAllStringFunc(raw, func(text string) string {
		switch text[0] {
		case '\\':
			return strings.TrimPrefix(text[1:], "\n")
		case '\'':
			return strings.Trim(text, "'")
		case '"':
			return inQuotes.ReplaceAllStringFunc(text, unquoteDouble)
		}
		return os.ExpandEnv(text)
	})
}

// unquoteDouble expands one match of inQuotes: a variable, an escaped character or a double quote.
func unquoteDouble(text string) string {
	if text[0] == '$' {
		return os.ExpandEnv(text)
	}
	return text[1:]
}
