package syntax

import (
	"bytes"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/textpos"
)

// scanner rescans the lines where the parser failed, to find an unmatched bracket or quote. Unlike the parser, it
// assumes that a value ends where its indentation ends.
type scanner struct {
	lines
	at   int
	open []int // offsets of the open brackets

	flaw int
	what string
}

func (c *scanner) setError(at int, what string) bool {
	c.flaw, c.what = at, what
	return true
}

// scan searches the text for a syntax error, and reports whether it found one.
func (c *scanner) scan() bool {
	for c.at < len(c.lines) {
		if c.readLine() {
			return true
		}
	}
	return len(c.open) > 0 && c.notClosed()
}

// readLine scans one line, and the following lines while a bracket or quote is open.
func (c *scanner) readLine() bool {
	begin := c.at
	for c.at < len(c.lines) {
		switch ch := c.lines[c.at]; {
		case ch == '\n':
			c.at++
			if len(c.open) == 0 {
				return false
			}
			if c.endsAbove() {
				return c.notClosed()
			}
		case ch == ' ' || ch == '\t':
			c.at++
		case ch == '#' && c.spaceBefore():
			c.at += len(c.lineFrom(c.at))
		default:
			if c.scanToken(begin) {
				return true
			}
		}
	}
	return false
}

// scanToken scans a bracket, a quoted string or a plain scalar.
func (c *scanner) scanToken(begin int) bool {
	inside := len(c.open) > 0
	switch ch := c.lines[c.at]; ch {
	case '{', '[':
		c.open = append(c.open, c.at)
		c.at++
		return false
	case '}', ']':
		return c.scanClosingBracket(begin)
	case '"', '\'':
		return c.scanQuoted()
	case '!', '&':
		return c.scanTag()
	case '|', '>':
		if !inside {
			c.skipBlockScalar(begin)
			return false
		}
	case ',', ':':
		if ch == ',' && inside || ch == ':' && c.spaceAfter(c.at) {
			c.at++
			return false
		}
	}
	return c.scanPlain()
}

const noColon = "\": \" is missing before this"

// missing matches a key and a value separated only by a space.
var missing = regexp.MustCompile(`^ *(?:- +)*[\w.-]+ +[\[{"']`)

func (c *scanner) scanClosingBracket(begin int) bool {
	opening := map[byte]byte{'}': '{', ']': '['}[c.lines[c.at]]
	last := len(c.open) - 1
	switch {
	case last >= 0 && c.lines[c.open[last]] == opening:
		from := c.open[last]
		c.open = c.open[:last]
		c.at++
		if last == 0 {
			return c.afterValue(from)
		}
		return false
	case slices.ContainsFunc(c.open, func(at int) bool { return c.lines[at] == opening }):
		return c.notClosed()
	}
	if at := missing.FindIndex(c.lines[begin:c.at]); at != nil {
		return c.setError(begin+at[1]-1, noColon)
	}
	return c.setError(c.at, "a "+string(c.lines[c.at])+" without the "+string(opening)+
		" that it closes: add the opening bracket, or delete this one")
}

// notClosed reports the innermost bracket that is open.
func (c *scanner) notClosed() bool {
	at := c.open[len(c.open)-1]
	switch {
	case bytes.HasPrefix(c.lines[at:], []byte("{{")) || at > 0 && bytes.HasPrefix(c.lines[at-1:], []byte("{{")):
		return c.setError(at, BareTemplate)
	case c.lines[at] == '[':
		return c.setError(at, "the list that begins here is not closed: write ] after its last value")
	}
	return c.setError(at, "the mapping that begins here is not closed: write } after its last value")
}

// endsAbove guesses from the indentation whether the innermost open bracket should have been closed on an earlier line.
// The scanner must be at the start of a line.
func (c *scanner) endsAbove() bool {
	at := c.open[len(c.open)-1]
	if strings.TrimSpace(comment.ReplaceAllString(c.lineFrom(at+1), "")) == "" {
		return false
	}
	line := c.lineFrom(c.nextNonBlank(c.at))
	if isBlank(line) || strings.IndexByte("]},", strings.TrimSpace(line)[0]) >= 0 {
		return false
	}
	return textpos.Indent(line) <= textpos.Indent(c.lineFrom(c.startBefore(at+1)))
}

var comment = regexp.MustCompile(`(?:^|\s)#.*`)

// afterValue checks what follows a value outside of brackets.
func (c *scanner) afterValue(from int) bool {
	rest := comment.ReplaceAllString(c.lineFrom(c.at), "")
	trimmed := strings.TrimLeft(rest, " \t")
	at := c.at + len(rest) - len(trimmed)
	switch {
	case trimmed == "" || trimmed[0] == ':':
		return false
	case bytes.HasPrefix(c.lines[from:], []byte("{{")):
		return c.setError(from, BareTemplate)
	case strings.ContainsRune("]}", rune(trimmed[0])):
		return false // scanClosingBracket reports it
	}
	return c.setError(at, "nothing may follow the value: quote all of it, or begin a new line")
}

func (c *scanner) spaceAfter(at int) bool {
	return at+1 >= len(c.lines) || strings.IndexByte(" \t\n", c.lines[at+1]) >= 0 ||
		len(c.open) > 0 && strings.IndexByte(",]}", c.lines[at+1]) >= 0
}

func (c *scanner) spaceBefore() bool {
	return c.at == 0 || strings.IndexByte(" \t\n", c.lines[c.at-1]) >= 0
}

func (c *scanner) scanQuoted() bool {
	from, mark := c.at, c.lines[c.at]
	own := textpos.Indent(c.lineFrom(c.startBefore(from + 1)))
	for c.at++; c.at < len(c.lines); c.at++ {
		switch ch := c.lines[c.at]; {
		case ch == '\\' && mark == '"':
			if c.at++; !c.isValidEscape() {
				return c.setError(c.at-1, "an unknown escape in double quotes: use single quotes, or write \\\\")
			}
		case ch == '\n' && c.isDedented(own):
			return c.quoteOpen(from)
		case ch != mark:
		case mark == '\'' && c.at+1 < len(c.lines) && c.lines[c.at+1] == mark:
			c.at++
		default:
			c.at++
			return c.afterQuote(from)
		}
	}
	return c.quoteOpen(from)
}

// isValidEscape reports whether the current character may follow a backslash.
func (c *scanner) isValidEscape() bool {
	return c.at >= len(c.lines) || strings.IndexByte("0abt\tnvfre \"/\\N_LPxuU\n", c.lines[c.at]) >= 0
}

// isDedented is called at the end of a line. It reports whether the next line is indented no deeper than the value's
// first line.
func (c *scanner) isDedented(own int) bool {
	line := c.lineFrom(c.nextNonBlank(c.at + 1))
	return strings.TrimSpace(line) != "" && textpos.Indent(line) <= own
}

func (c *scanner) quoteOpen(from int) bool {
	return c.setError(from, "the quote that begins here is not closed: write "+string(c.lines[from])+" after the value")
}

// afterQuote checks the text after a closing quote.
func (c *scanner) afterQuote(from int) bool {
	// Unexpected text after a multi-line string suggests that the string was never closed, and that this quote opens
	// another string.
	rest := strings.TrimLeft(comment.ReplaceAllString(c.lineFrom(c.at), ""), " \t")
	lines := strings.Contains(string(c.lines[from:c.at]), "\n")
	switch {
	case rest == "" || rest[0] == ':' || len(c.open) > 0 && strings.IndexByte(",]}", rest[0]) >= 0:
		return false
	case lines:
		return c.quoteOpen(from)
	case strings.IndexByte("[{", rest[0]) >= 0:
		return c.setError(c.at+strings.IndexByte(c.lineFrom(c.at), rest[0]), noColon)
	case strings.IndexByte("]}", rest[0]) >= 0:
		return false // scanClosingBracket reports it
	case c.lines[from] == '\'':
		return c.setError(c.at-1, "the value ends with this quote: write '' for a quote inside the value")
	}
	return c.setError(c.at-1, "the value ends with this quote: write \\\" for a quote inside the value")
}

var tagName = regexp.MustCompile(`^[!&][^\s,\[\]{}]*`)

// scanTag scans a tag or an anchor, which must be followed by a space.
func (c *scanner) scanTag() bool {
	from := c.at
	c.at += len(tagName.Find(c.lines[c.at:]))
	if c.at < len(c.lines) && strings.IndexByte(",]}[{", c.lines[c.at]) >= 0 {
		return c.setError(from, "a tag takes a space and a value after it: !env NAME, !file path, !command [argv]; "+
			"quote a value that begins with ! or &")
	}
	return false
}

func (c *scanner) skipBlockScalar(begin int) {
	own := textpos.Indent(c.lineFrom(begin))
	for c.at += len(c.lineFrom(c.at)) + 1; c.at < len(c.lines); c.at += len(c.lineFrom(c.at)) + 1 {
		if line := c.lineFrom(c.at); strings.TrimSpace(line) != "" && textpos.Indent(line) <= own {
			break
		}
	}
	c.at = min(c.at, len(c.lines))
}

// scanPlain scans an unquoted scalar.
func (c *scanner) scanPlain() bool {
	for from := c.at; c.at < len(c.lines) && c.lines[c.at] != '\n'; c.at++ {
		ch := c.lines[c.at]
		switch {
		case ch == ':' && c.spaceAfter(c.at):
			return c.checkSecondColon(from)
		case ch == '#' && c.spaceBefore():
			return false
		case len(c.open) == 0:
			continue
		}
		switch ch {
		case ',', ']', '}':
			return false
		case '[', '{':
			if c.lines[c.at-1] == ':' {
				return c.setError(c.at-1, "a space is missing after this colon")
			}
			if c.spaceBefore() {
				return c.setError(c.at, noColon+", or a comma")
			}
			return c.setError(from, "this name or value contains a bracket: put it in quotes")
		}
	}
	return false
}

// checkSecondColon reports a second colon in an entry. Only the first one separates key and value.
func (c *scanner) checkSecondColon(from int) bool {
	line := string(c.lines[c.startBefore(from+1):from])
	if len(c.open) == 0 {
		before := strings.TrimLeft(listItem.ReplaceAllString(line, ""), " ")
		if before != "" && strings.HasSuffix(strings.TrimRight(before, " "), ":") {
			return c.setError(c.at, `a second ": " in a value that is not quoted, or a line that is indented too far`)
		}
		return false
	}
	before := strings.TrimRight(string(c.lines[c.open[len(c.open)-1]+1:from]), " \n")
	if strings.HasSuffix(before, ":") {
		return c.setError(c.at, `a second ": " in a value: a comma is missing before the key, or the value needs quotes`)
	}
	return false
}

var listItem = regexp.MustCompile(`^ *(?:- +)*`)
