// Package syntax parses YAML and explains its syntax errors. At best, yaml.v3 reports a line: either where the broken
// construct starts or where the parser gave up. So this package rescans the text to find the actual mistake.
package syntax

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// Messages for mistakes that can also occur in valid YAML.
const (
	TooDeep      = "is nested more than %d levels deep"
	BareTemplate = `a value that begins with {{ needs quotes: "{{ name }}"`
	UnknownTag   = "an unknown tag: the known tags are !env NAME, !file path, !command [argv], !ssm NAME and " +
		"!secretsmanager NAME, which fetch secrets, and !unsafe; quote a value that begins with !"
)

// SecondDocumentError means that a file has more than one document.
type SecondDocumentError struct{ Line, Column int }

func (SecondDocumentError) Error() string {
	return "a second YAML document begins here: write one document per file"
}

// Parse parses a single document, and returns nil if the text is empty. It recovers from panics, in case user input
// triggers one in yaml.v3.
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

// Explain returns the byte offset of the mistake that made Parse fail, and advice on how to fix it. If secret is true,
// the advice quotes nothing from the text.
func Explain(text []byte, err error, secret bool) (at int, advice string) {
	m := mistake{lines: bytes.ReplaceAll(text, []byte("\r\n"), []byte(" \n"))}
	m.message = strings.TrimPrefix(err.Error(), "yaml: ")
	line := 0
	if found := errorLine.FindStringSubmatch(m.message); found != nil {
		line, _ = strconv.Atoi(found[1])
		m.message = m.message[len(found[0]):]
	}
	if strings.Contains(m.message, "exceeded max depth") { // the search below would hit the same depth on every attempt
		return m.startBefore(m.failureOffset()), fmt.Sprintf(TooDeep, yamlnode.MaxDepth)
	}
	if anchor, ok := strings.CutPrefix(m.message, "unknown anchor '"); ok {
		name, _, _ := strings.Cut(anchor, "'")
		if at := bytes.Index(text, []byte("*"+name)); at >= 0 {
			return at, adviceFor(m.message)
		}
	}
	if !m.locateLines() {
		for m.from = 0; line > 1; line-- {
			m.from = min(m.from+len(m.lineFrom(m.from))+1, len(m.lines))
		}
	}
	if at, advice = m.diagnose(); secret {
		advice = adviceFor(m.message)
	}
	return at, advice
}

var errorLine = regexp.MustCompile(`^line (\d+): `)

// mistake is a syntax error that lies between two byte offsets. The text before m.from parses, and the parser never
// read past m.to.
type mistake struct {
	lines
	from, to int
	message  string // from yaml.v3
}

// locateLines finds the lines with the mistake. It returns false if the text is too long to search.
func (m *mistake) locateLines() bool {
	budget := 8 << 20 // budget of bytes to parse
	m.to = m.failureOffset()
	for m.from = m.startBefore(m.to); m.from > 0 && !m.parsesUpTo(m.from); m.from = m.startBefore(m.from) {
		if budget -= m.from; budget < 0 {
			return false
		}
	}
	return true
}

// failureOffset returns how far the parser reads before it fails.
func (m *mistake) failureOffset() int {
	reader := &lineReader{rest: m.lines}
	_, _ = Parse(reader)
	return len(m.lines) - len(reader.rest)
}

// parsesUpTo reports whether the text up to an offset is valid YAML.
func (m *mistake) parsesUpTo(to int) bool {
	_, err := Parse(bytes.NewReader(m.lines[:to]))
	return err == nil
}

// lineReader feeds the parser one line at a time, to track how far it has read.
type lineReader struct{ rest lines }

func (r *lineReader) Read(into []byte) (int, error) {
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	size := copy(into, r.rest[:min(len(r.rest.lineFrom(0))+1, len(r.rest))])
	r.rest = r.rest[size:]
	return size, nil
}

// diagnose returns the offset of the mistake, and advice on how to fix it.
func (m *mistake) diagnose() (at int, what string) {
	for _, find := range []func() (int, string){
		m.findFence, m.findOddSpace, m.strayTab, m.findMissingColon, m.tooDeep, m.findMisaligned,
	} {
		if at, what := find(); what != "" {
			return at, what
		}
	}
	c := scanner{lines: m.lines[:m.to], at: m.from}
	if c.scan() {
		return c.flaw, c.what
	}
	from := m.nextNonBlank(m.from)
	line := m.lineFrom(from)
	begin := from + len(line) - len(strings.TrimLeft(line, " "))
	switch {
	case strings.HasPrefix(line[begin-from:], "\t"):
		return begin, "a tab: indent with spaces"
	case strings.Contains(m.message, "expected key") || strings.Contains(m.message, "'-' indicator"):
		return begin, adviceFor(m.message)
	}
	return m.findRejectedToken(from, from+len(line)), adviceFor(m.message)
}

var markdownFence = regexp.MustCompile("(?m)^(?:```|~~~)")

// findFence finds the fence of a code block that was copied with the YAML. An indented one may be part of a string.
func (m *mistake) findFence() (at int, what string) {
	found := markdownFence.FindStringIndex(string(m.lines[:m.to]))
	if found == nil {
		return 0, ""
	}
	return found[0], "a Markdown code fence: remove the fences, and keep only the YAML between them"
}

// findRejectedToken returns the start of the token that the parser rejected in a line. To find the token, it shortens
// the line from the end until parsing no longer fails.
func (m *mistake) findRejectedToken(from, end int) int {
	budget := 2 << 20 // budget of bytes to parse; each attempt parses everything before the line too
	for ; end > from && !m.parsesUpTo(end-1); end-- {
		if budget -= end; budget < 0 {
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

const missingColon = "a key without a colon: write \"name: value\", or \"name:\" followed by indented lines"

// adviceFor translates a yaml.v3 error into plain advice.
func adviceFor(message string) string {
	for _, known := range [][2]string{
		{"found character that cannot start any token", "a value cannot begin with this character: quote the value"},
		{"mapping values are not allowed", "a second \": \" in a value that is not quoted, or a line that is indented too " +
			"far"},
		{"mapping keys are not allowed", "a value cannot begin with \"? \": quote the value"},
		{"block sequence entries are not allowed", "a list item is not allowed here: write each \"- item\" on a line of " +
			"its own, below the list's key"},
		{"did not find expected key", "this line fits neither the mapping above it nor the enclosing mapping: check its " +
			"indentation and quotes"},
		{"expected '-' indicator", "a list ends here: check the indentation, or begin the line with \"- \""},
		{"expected ',' or ']'", "the list is not closed, or lacks a comma"},
		{"expected ',' or '}'", "the mapping is not closed, or lacks a comma"},
		{"expected node content", "a value is missing here, or begins with a character that is special in YAML: quote the " +
			"value"},
		{"expected whitespace or line break", "a space is missing here: write \"!env NAME\", and quote a value that " +
			"begins with !, & or *"},
		{"expected comment or line break", "nothing may follow | or > on its line: write the text on the lines below, or " +
			"quote the value"},
		{"expected alphabetic or numeric character", "quote a value that begins with & or *"},
		{"expected <document start>", "this line belongs to nothing above it: a file must contain a single mapping or list"},
		{"unexpected document indicator", "a line of --- or ... within a quoted string: close the quote before it"},
		{"unexpected end of stream", "a quote is not closed: write the closing quote after the value"},
		{"tab character", "a tab: indent with spaces"},
		{"control characters", "a control character: delete it, or write it as \"\\e\" in double quotes"},
		{"unknown escape character", "an unknown escape in double quotes: use single quotes, or write \\\\"},
		{"hexdecimal number", "an incomplete escape in double quotes: use single quotes, or write \\\\"},
		{"could not find expected ':'", missingColon},
		{"unknown anchor", "an alias to an unknown anchor: quote a value that begins with *"},
		{"undefined tag handle", UnknownTag},
		{"URI", "a tag that cannot be read: quote a value that begins with !"},
		{"while parsing a tag", "a tag that cannot be read: quote a value that begins with !"},
		{"indentation indicator", "an indentation of 0 after | or >: leave the number out"},
		{"%", "a line cannot begin with %: quote it, or indent it"},
	} {
		if strings.Contains(message, known[0]) {
			return known[1]
		}
	}
	return "is not YAML (" + message + "): quote the value, or check the indentation"
}
