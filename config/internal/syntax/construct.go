package syntax

import (
	"bytes"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// construct reads the lines in which the parser found a mistake, as far as
// their brackets and quotes go, and finds the one that lacks its counterpart.
// It knows what the parser does not: a value ends where the indentation does.
type construct struct {
	lines
	at   int
	open []int // where the open brackets are

	flaw int
	what string
}

func (c *construct) found(at int, what string) bool {
	c.flaw, c.what = at, what
	return true
}

// scan reports whether there is a flaw.
func (c *construct) scan() bool {
	for c.at < len(c.lines) {
		if c.readLine() {
			return true
		}
	}
	return len(c.open) > 0 && c.notClosed()
}

// readLine reads a line, and those below it as far as brackets and quotes reach.
func (c *construct) readLine() bool {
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
			c.at += len(c.line(c.at))
		default:
			if c.token(begin) {
				return true
			}
		}
	}
	return false
}

// token reads a bracket, a quote or a plain text.
func (c *construct) token(begin int) bool {
	inside := len(c.open) > 0
	switch ch := c.lines[c.at]; ch {
	case '{', '[':
		c.open = append(c.open, c.at)
		c.at++
		return false
	case '}', ']':
		return c.closes(begin)
	case '"', '\'':
		return c.quote()
	case '!', '&':
		return c.tag()
	case '|', '>':
		if !inside {
			c.block(begin)
			return false
		}
	case ',', ':':
		if ch == ',' && inside || ch == ':' && c.spaceAfter(c.at) {
			c.at++
			return false
		}
	}
	return c.plain()
}

const noColon = "\": \" is missing before this"

// missing matches a key and a value with only a space between.
var missing = regexp.MustCompile(`^ *(?:- +)*[\w.-]+ +[\[{"']`)

// closes takes a closing bracket.
func (c *construct) closes(begin int) bool {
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
		return c.found(begin+at[1]-1, noColon)
	}
	return c.found(c.at, "a "+string(c.lines[c.at])+" without the "+string(opening)+" that it closes: "+
		"write the one or delete the other")
}

// notClosed reports the innermost bracket that is open.
func (c *construct) notClosed() bool {
	at := c.open[len(c.open)-1]
	switch {
	case bytes.HasPrefix(c.lines[at:], []byte("{{")) || at > 0 && bytes.HasPrefix(c.lines[at-1:], []byte("{{")):
		return c.found(at, BareTemplate)
	case c.lines[at] == '[':
		return c.found(at, "the list that begins here is not closed: write ] after its last value")
	}
	return c.found(at, "the mapping that begins here is not closed: write } after its last value")
}

// endsAbove says, at the beginning of a line, whether the innermost bracket
// should have been closed above it: the line is indented no deeper than the
// line of that bracket. A bracket at the end of a line may have such lines
// below it.
func (c *construct) endsAbove() bool {
	at := c.open[len(c.open)-1]
	if strings.TrimSpace(comment.ReplaceAllString(c.line(at+1), "")) == "" {
		return false
	}
	line := c.line(c.written(c.at))
	if isBlank(line) || strings.IndexByte("]},", strings.TrimSpace(line)[0]) >= 0 {
		return false
	}
	return Indent(line) <= Indent(c.line(c.before(at+1)))
}

var comment = regexp.MustCompile(`(?:^|\s)#.*`)

// afterValue checks what follows a value outside of brackets.
func (c *construct) afterValue(from int) bool {
	rest := comment.ReplaceAllString(c.line(c.at), "")
	trimmed := strings.TrimLeft(rest, " \t")
	at := c.at + len(rest) - len(trimmed)
	switch {
	case trimmed == "" || trimmed[0] == ':':
		return false
	case bytes.HasPrefix(c.lines[from:], []byte("{{")):
		return c.found(from, BareTemplate)
	case strings.ContainsRune("]}", rune(trimmed[0])):
		return false // closes reports it
	}
	return c.found(at, "nothing may follow the value: quote all of it, or begin a new line")
}

func (c *construct) spaceAfter(at int) bool {
	return at+1 >= len(c.lines) || strings.IndexByte(" \t\n", c.lines[at+1]) >= 0 ||
		len(c.open) > 0 && strings.IndexByte(",]}", c.lines[at+1]) >= 0
}

func (c *construct) spaceBefore() bool {
	return c.at == 0 || strings.IndexByte(" \t\n", c.lines[c.at-1]) >= 0
}

// quote reads a quoted text.
func (c *construct) quote() bool {
	from, mark := c.at, c.lines[c.at]
	own := Indent(c.line(c.before(from + 1)))
	for c.at++; c.at < len(c.lines); c.at++ {
		switch ch := c.lines[c.at]; {
		case ch == '\\' && mark == '"':
			if c.at++; !c.escaped() {
				return c.found(c.at-1, "an unknown escape in double quotes: use single quotes, or write \\\\")
			}
		case ch == '\n' && c.dedented(own):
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

// escaped reports whether a backslash may stand before this character.
func (c *construct) escaped() bool {
	return c.at >= len(c.lines) || strings.IndexByte("0abt\tnvfre \"/\\N_LPxuU\n", c.lines[c.at]) >= 0
}

// dedented says, at the end of a line, whether the next line is indented no
// deeper than the value's own.
func (c *construct) dedented(own int) bool {
	line := c.line(c.written(c.at + 1))
	return strings.TrimSpace(line) != "" && Indent(line) <= own
}

func (c *construct) quoteOpen(from int) bool {
	return c.found(from, "the quote that begins here is not closed: write "+string(c.lines[from])+" after the value")
}

// afterQuote checks what follows a closing quote. If the quote is on a later
// line than the opening one, it is more likely an opening quote itself.
func (c *construct) afterQuote(from int) bool {
	rest := strings.TrimLeft(comment.ReplaceAllString(c.line(c.at), ""), " \t")
	lines := strings.Contains(string(c.lines[from:c.at]), "\n")
	switch {
	case rest == "" || rest[0] == ':' || len(c.open) > 0 && strings.IndexByte(",]}", rest[0]) >= 0:
		return false
	case lines:
		return c.quoteOpen(from)
	case strings.IndexByte("[{", rest[0]) >= 0:
		return c.found(c.at+strings.IndexByte(c.line(c.at), rest[0]), noColon)
	case strings.IndexByte("]}", rest[0]) >= 0:
		return false // closes reports it
	case c.lines[from] == '\'':
		return c.found(c.at-1, "the value ends with this quote: write '' for a quote in it")
	}
	return c.found(c.at-1, "the value ends with this quote: write \\\" for a quote in it")
}

var tagName = regexp.MustCompile(`^[!&][^\s,\[\]{}]*`)

// tag reads a tag or an anchor. A space must follow it.
func (c *construct) tag() bool {
	from := c.at
	c.at += len(tagName.Find(c.lines[c.at:]))
	if c.at < len(c.lines) && strings.IndexByte(",]}[{", c.lines[c.at]) >= 0 {
		return c.found(from, "a tag takes a space and a value after it: !env NAME, !file path, !command [argv]; "+
			"quote a value that begins with ! or &")
	}
	return false
}

// block skips a text of several lines.
func (c *construct) block(begin int) {
	own := Indent(c.line(begin))
	for c.at += len(c.line(c.at)) + 1; c.at < len(c.lines); c.at += len(c.line(c.at)) + 1 {
		if line := c.line(c.at); strings.TrimSpace(line) != "" && Indent(line) <= own {
			break
		}
	}
	c.at = min(c.at, len(c.lines))
}

// plain reads a text without quotes.
func (c *construct) plain() bool {
	for from := c.at; c.at < len(c.lines) && c.lines[c.at] != '\n'; c.at++ {
		ch := c.lines[c.at]
		switch {
		case ch == ':' && c.spaceAfter(c.at):
			return c.second(from)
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
				return c.found(c.at-1, "a space is missing after this colon")
			}
			if c.spaceBefore() {
				return c.found(c.at, noColon+", or a comma")
			}
			return c.found(from, "a name or value with a bracket in it: write quotes around it")
		}
	}
	return false
}

// second checks a colon: only the first one on a line makes a key.
func (c *construct) second(from int) bool {
	line := string(c.lines[c.before(from+1):from])
	if len(c.open) == 0 {
		before := strings.TrimLeft(listItem.ReplaceAllString(line, ""), " ")
		if before != "" && strings.HasSuffix(strings.TrimRight(before, " "), ":") {
			return c.found(c.at, `a second ": " in a value that is not quoted, or a line that is indented too far`)
		}
		return false
	}
	before := strings.TrimRight(string(c.lines[c.open[len(c.open)-1]+1:from]), " \n")
	if strings.HasSuffix(before, ":") {
		return c.found(c.at, `a second ": " in a value: a comma is missing before the key, or quotes around the value`)
	}
	return false
}

var listItem = regexp.MustCompile(`^ *(?:- +)*`)
