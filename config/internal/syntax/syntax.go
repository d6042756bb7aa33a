// Package syntax parses YAML, and explains its syntax errors. yaml.v3 gives the line at best: that where the
// broken construct begins, or where the parser gave up. So the text is scanned again for the mistake.
package syntax

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// MaxDepth limits nesting. No sensible inventory comes near it.
const MaxDepth = 100

// Advice for mistakes that can also be in a text that parses.
const (
	TooDeep      = "is nested more than %d levels deep"
	BareTemplate = `a value that begins with {{ needs quotes: "{{ name }}"`
	UnknownTag   = "an unknown tag: known are !env NAME, !file path, !command [argv], !ssm NAME and " +
		"!secretsmanager NAME, which fetch secrets, and !unsafe; quote a value that begins with !"
)

// SecondDocumentError says that a file has several documents.
type SecondDocumentError struct{ Line, Column int }

func (SecondDocumentError) Error() string {
	return "a second YAML document begins here: write one document a file"
}

// Parse parses a text of one document, and returns nil when the text is
// empty. yaml.v3 is not trusted never to panic on what a user wrote.
func Parse(text io.Reader) (root *yaml.Node, err error) {
	defer func() {
		if r := recover(); r != nil {
			root, err = nil, fmt.Errorf("yaml: cannot be read: %v", r)
		}
	}()
	decoder := yaml.NewDecoder(text)
	var document, second yaml.Node
	if err := decoder.Decode(&document); err != nil {
		if errors.Is(err, io.EOF) {
			return nil, nil
		}
		return nil, err
	}
	switch err := decoder.Decode(&second); {
	case err == nil:
		return nil, SecondDocumentError{second.Line, second.Column}
	case !errors.Is(err, io.EOF):
		return nil, err
	}
	if document.Kind == yaml.DocumentNode {
		if len(document.Content) == 0 {
			return nil, nil
		}
		return document.Content[0], nil
	}
	return &document, nil
}

// Explain returns the byte at which a text has the mistake that Parse failed at, and what to write there.
// The advice for a secret text quotes nothing of it.
func Explain(text []byte, err error, secret bool) (at int, advice string) {
	m := mistake{lines: bytes.ReplaceAll(text, []byte("\r\n"), []byte(" \n"))}
	m.message = strings.TrimPrefix(err.Error(), "yaml: ")
	line := 0
	if found := errorLine.FindStringSubmatch(m.message); found != nil {
		line, _ = strconv.Atoi(found[1])
		m.message = m.message[len(found[0]):]
	}
	if strings.Contains(m.message, "exceeded max depth") { // the search below would go as deep with each try
		return m.before(m.reached()), fmt.Sprintf(TooDeep, MaxDepth)
	}
	if anchor, ok := strings.CutPrefix(m.message, "unknown anchor '"); ok {
		name, _, _ := strings.Cut(anchor, "'")
		if at := bytes.Index(text, []byte("*"+name)); at >= 0 {
			return at, plainly(m.message)
		}
	}
	if !m.locate() {
		for m.from = 0; line > 1; line-- {
			m.from = min(m.from+len(m.line(m.from))+1, len(m.lines))
		}
	}
	if at, advice = m.flaw(); secret {
		advice = plainly(m.message)
	}
	return at, advice
}

var errorLine = regexp.MustCompile(`^line (\d+): `)

// mistake is in the lines of a text between two places: everything above them
// can be parsed, and everything below was not read.
type mistake struct {
	lines
	from, to int
	message  string // of yaml.v3
}

// locate finds the lines. It gives up in a text that is too long for that.
func (m *mistake) locate() bool {
	most := 8 << 20 // the bytes that may be parsed for this
	m.to = m.reached()
	for m.from = m.before(m.to); m.from > 0 && !m.parses(m.from); m.from = m.before(m.from) {
		if most -= m.from; most < 0 {
			return false
		}
	}
	return true
}

// reached returns how far the parser reads before it fails.
func (m *mistake) reached() int {
	reader := &lineReader{rest: m.lines}
	_, _ = Parse(reader)
	return len(m.lines) - len(reader.rest)
}

// parses reports whether the text up to a place is sound.
func (m *mistake) parses(to int) bool {
	_, err := Parse(bytes.NewReader(m.lines[:to]))
	return err == nil
}

// lineReader gives a parser one line at a time, and so knows how far the parser
// got.
type lineReader struct{ rest lines }

func (r *lineReader) Read(into []byte) (int, error) {
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	size := copy(into, r.rest[:min(len(r.rest.line(0))+1, len(r.rest))])
	r.rest = r.rest[size:]
	return size, nil
}

// flaw returns the place of the mistake, and what to write there.
func (m *mistake) flaw() (at int, what string) {
	for _, find := range []func() (int, string){m.strayTab, m.keyless, m.tooDeep, m.askew} {
		if at, what := find(); what != "" {
			return at, what
		}
	}
	c := construct{lines: m.lines[:m.to], at: m.from}
	if c.scan() {
		return c.flaw, c.what
	}
	from := m.written(m.from)
	line := m.line(from)
	begin := from + len(line) - len(strings.TrimLeft(line, " "))
	switch {
	case strings.HasPrefix(line[begin-from:], "\t"):
		return begin, "a tab: indent with spaces"
	case strings.Contains(m.message, "expected key") || strings.Contains(m.message, "'-' indicator"):
		return begin, plainly(m.message)
	}
	return m.givesUp(from, from+len(line)), plainly(m.message)
}

// givesUp returns where the last token of a line begins that the parser did not
// take: the shortest beginning of the line that fails as all longer ones do.
func (m *mistake) givesUp(from, end int) int {
	most := 2 << 20 // the bytes that may be parsed for this: each try parses everything before it
	for ; end > from && !m.parses(end-1); end-- {
		if most -= end; most < 0 {
			return from
		}
	}
	at := max(end-1, from)
	for at > from && strings.IndexByte(" \n", m.lines[at]) >= 0 {
		at--
	}
	for at > from && m.lines[at]&0xc0 == 0x80 {
		at--
	}
	return at
}

const missingColon = "a key without a colon: write \"name: value\", or \"name:\" above what is indented below it"

// plainly says what an error of yaml.v3 means, and what to write.
func plainly(message string) string {
	for _, known := range [][2]string{
		{"found character that cannot start any token", "a value cannot begin with this character: quote the value"},
		{"mapping values are not allowed", "a second \": \" in a value that is not quoted, or a line that is indented too far"},
		{"mapping keys are not allowed", "a value cannot begin with \"? \": quote the value"},
		{"block sequence entries are not allowed", "a list item cannot stand here: write each \"- item\" on a line of its own, below the list's key"},
		{"did not find expected key", "this line fits neither the mapping above nor the one around it: check its indentation and quotes"},
		{"expected '-' indicator", "a list ends here: check the indentation, or begin the line with \"- \""},
		{"expected ',' or ']'", "the list is not closed, or lacks a comma"},
		{"expected ',' or '}'", "the mapping is not closed, or lacks a comma"},
		{"expected node content", "a value is missing here, or begins with a character that means something else: quote it"},
		{"expected whitespace or line break", "a space is missing here: write \"!env NAME\", and quote a value that begins with !, & or *"},
		{"expected comment or line break", "nothing may follow | or > on its line: write the text on the lines below, or quote the value"},
		{"expected alphabetic or numeric character", "quote a value that begins with & or *"},
		{"expected <document start>", "this line belongs to nothing above it: a file is one mapping or list"},
		{"unexpected document indicator", "a line of --- or ... within a quoted text: close the quote before it"},
		{"unexpected end of stream", "a quote is not closed: write it after the value"},
		{"tab character", "a tab: indent with spaces"},
		{"control characters", "a control character: delete it, or write it as \"\\e\" in double quotes"},
		{"unknown escape character", "an unknown escape in double quotes: use single quotes, or write \\\\"},
		{"hexdecimal number", "an escape in double quotes that is not complete: use single quotes, or write \\\\"},
		{"could not find expected ':'", missingColon},
		{"unknown anchor", "an alias to an unknown anchor: quote a value that begins with *"},
		{"undefined tag handle", UnknownTag},
		{"URI", "a tag that cannot be read: quote a value that begins with !"},
		{"while parsing a tag", "a tag that cannot be read: quote a value that begins with !"},
		{"indentation indicator", "an indentation of 0 behind | or >: leave the number out"},
		{"%", "a line that begins with %: quote it, or indent it"},
	} {
		if strings.Contains(message, known[0]) {
			return known[1]
		}
	}
	return "is not YAML (" + message + "): quote the value, or check the indentation"
}
