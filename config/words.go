package config

import (
	"errors"
	"strings"
)

// Words splits a line as a shell does: blanks separate words, quotes and
// backslashes protect them; nothing is expanded.
func Words(line string) ([]string, error) { return words(line, false, "") }

// WordsBeforeComment is Words up to a word that begins with #.
func WordsBeforeComment(line string) ([]string, error) { return words(line, true, "") }

// Assignments is Words for name=value ..., where a backslash stays unless it protects a
// blank, a quote or a backslash: that of a domain's user, or of a password, is meant.
func Assignments(line string) ([]string, error) { return words(line, false, blanks+`'"\`) }

// words splits a line. Outside of quotes, a backslash protects the characters of escaped,
// or any if that is empty.
func words(line string, comments bool, escaped string) ([]string, error) {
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
			case escaped != "" && (line == "" || strings.IndexByte(escaped, line[0]) < 0): // it is only itself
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

// cutDouble reads up to the closing double quote. Before it, a backslash
// protects only the characters that would mean something there.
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
