package openssh

import (
	"errors"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/base/shellwords"
)

// arguments holds the options of an ssh command line, for example from ansible_ssh_common_args or a ProxyCommand.
type arguments struct {
	settings
	forward  bool     // accept -W and a host, for a ProxyCommand
	forwards string   // the value of -W
	operands []string // the host
}

// parse reads the words after "ssh".
func (a *arguments) parse(words []string) error {
	for len(words) > 0 {
		word := words[0]
		words = words[1:]
		if len(word) < 2 || word[0] != '-' {
			if !a.forward {
				return fmt.Errorf("%q is not an option of ssh", word)
			}
			a.operands = append(a.operands, word)
			continue
		}
		letter, value := word[1], word[2:]
		if strings.IndexByte("qvTCaxA46", letter) >= 0 {
			if err := checkFlags(word); err != nil {
				return err
			}
			continue
		}
		if value == "" {
			if len(words) == 0 {
				return fmt.Errorf("%s: the value is missing", word)
			}
			value, words = words[0], words[1:]
		}
		if err := a.parseOption(letter, value); err != nil {
			return err
		}
	}
	return nil
}

// checkFlags checks a group of flags without a value, such as -qC. It accepts only flags that pgrun can safely ignore.
// -4 and -6 would change how it connects, so they are errors.
func checkFlags(word string) error {
	for _, letter := range word[1:] {
		if letter == 'A' {
			return errors.New("-A: pgrun never forwards the agent; remove the option")
		}
		if !strings.ContainsRune("qvTCax", letter) {
			return fmt.Errorf("-%c: %w", letter, errOption)
		}
	}
	return nil
}

func (a *arguments) parseOption(letter byte, value string) error {
	switch letter {
	case 'o':
		return a.parseKeyword(value)
	case 'i':
		return a.set("IdentityFile", []string{value})
	case 'p':
		return a.set("Port", []string{value})
	case 'l':
		return a.set("User", []string{value})
	case 'J':
		return a.set("ProxyJump", []string{value})
	case 'F':
		setOnce(&a.configFile, value)
		return nil
	case 'W':
		if a.forward {
			a.forwards = value
			return nil
		}
	}
	return fmt.Errorf("-%c: %w", letter, errOption)
}

// parseKeyword reads the value of -o: Key=Value or Key Value.
func (a *arguments) parseKeyword(text string) error {
	key, values, err := parseLine(text)
	if err != nil {
		return fmt.Errorf("-o %s: %w", text, err)
	}
	if err := a.set(key, values); err != nil {
		return fmt.Errorf("-o %w", err)
	}
	return nil
}

// parseLine splits a line of ssh_config into a keyword and its arguments, which may be quoted. Whitespace or one "="
// separates the keyword from the arguments. The argument of ProxyCommand is the rest of the line. For an empty line or
// a comment, the keyword is "".
func parseLine(line string) (key string, values []string, err error) {
	line = strings.TrimSpace(line)
	if strings.HasPrefix(line, "#") {
		return "", nil, nil
	}
	end := strings.IndexAny(line, " \t=")
	if end <= 0 {
		return line, nil, nil
	}
	key, rest := line[:end], strings.TrimLeft(line[end:], " \t")
	rest = strings.TrimLeft(strings.TrimPrefix(rest, "="), " \t")
	if strings.EqualFold(key, "ProxyCommand") {
		return key, []string{trimQuotes(rest)}, nil
	}
	values, err = shellwords.SplitBeforeComment(rest)
	return key, values, err
}
