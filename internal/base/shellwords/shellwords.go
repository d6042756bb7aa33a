// Package shellwords splits a line into words, with the quotes of a shell.
package shellwords

import (
	"errors"
	"strings"
)

// Split splits a line like a shell: whitespace separates words unless it is quoted or escaped. Nothing is expanded.
func Split(line string) ([]string, error) { return splitWords(line, false, "") }

// SplitBeforeComment is like Words, but stops at a word that begins with #.
func SplitBeforeComment(line string) ([]string, error) { return splitWords(line, true, "") }

// SplitAssignments is like Words, for name=value pairs. A backslash is literal unless it escapes whitespace, a quote or
// a backslash, so that the backslashes in DOMAIN\user and in passwords are kept.
func SplitAssignments(line string) ([]string, error) { return splitWords(line, false, blanks+`'"\`) }

// splitWords splits a line into words. Outside quotes, a backslash escapes only the characters listed in the "escaped"
// argument. If that argument is empty, a backslash escapes any character.
func splitWords(line string, comments bool, escaped string) ([]string, error) {
	var list []string
	for {
		line = strings.TrimLeft(line, blanks)
		if line == "" || comments && line[0] == '#' {
			return list, nil
		}
		word, rest, err := cutWord(line, escaped)
		if err != nil {
			return nil, err
		}
		list, line = append(list, word), rest
	}
}

const blanks = " \t\n"

var errOpenQuote = errors.New("a quote is not closed")

// cutWord takes the first word off a line.
func cutWord(line, escaped string) (word, rest string, err error) {
	for line != "" && strings.IndexByte(blanks, line[0]) < 0 {
		part := line[:1]
		switch line = line[1:]; part {
		case "'":
			part, line, err = cutSingle(line)
		case `"`:
			part, line, err = cutDouble(line)
		case `\`:
			switch {
			case escaped != "" && (line == "" || strings.IndexByte(escaped, line[0]) < 0): // a literal backslash
			case line == "":
				return "", "", errors.New("a backslash has nothing after it")
			default:
				part, line = line[:1], line[1:]
			}
		}
		if err != nil {
			return "", "", err
		}
		word += part
	}
	return word, line, nil
}

func cutSingle(line string) (part, rest string, err error) {
	part, rest, closed := strings.Cut(line, "'")
	if !closed {
		err = errOpenQuote
	}
	return part, rest, err
}

// cutDouble reads up to the closing double quote. Inside the quotes, a backslash escapes only the characters that are
// special there.
func cutDouble(line string) (part, rest string, err error) {
	for at := 0; at < len(line); at++ {
		switch {
		case line[at] == '"':
			return part, line[at+1:], nil
		case line[at] == '\\' && at+1 < len(line) && strings.IndexByte("\"\\$`", line[at+1]) >= 0:
			at++
		}
		part += line[at : at+1]
	}
	return "", "", errOpenQuote
}
