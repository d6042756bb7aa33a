package jinja

import (
	"cmp"
	"strconv"
	"strings"
	"unicode"

	gonja "github.com/nikolalohinski/gonja/v2/config"
	"github.com/nikolalohinski/gonja/v2/tokens"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

const (
	blanks   = " \t\r\n\v\f"
	tokenEnd = "the end"
)

var (
	escapedQuote = regexp.MustCompile(`\\[\\'"]`)
	escape       = regexp.MustCompile(`(?s)\\(?:[0-7]{1,3}|x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|.)`)
	setting      = regexp.MustCompile(`\s*(\w+)\s*:\s*('[^']*'|"[^"]*"|\w+)\s*,?`)
)

// token holds its source text, except that custom tag delimiters are normalized to {{, }}, {% and %}.
type token struct {
	kind         tokens.Type
	text         string
	line, column int
}

// tokenize splits the source into tokens, and returns the number of trailing newlines.
func (p *parser) tokenize(source string) int {
	c := gonja.New()
	c.TrimBlocks, c.KeepTrailingNewline = !p.options.KeepBlocks, true
	o := p.options
	c.VariableStartString, c.VariableEndString = cmp.Or(o.VariableStart, "{{"), cmp.Or(o.VariableEnd, "}}")
	c.BlockStartString, c.BlockEndString = cmp.Or(o.BlockStart, "{%"), cmp.Or(o.BlockEnd, "%}")
	c.CommentStartString, c.CommentEndString = cmp.Or(o.CommentStart, "{#"), cmp.Or(o.CommentEnd, "#}")
	source = strings.ReplaceAll(strings.ReplaceAll(source, "\r\n", "\n"), "\r", "\n")
	if p.options.Form == Bare {
		source, p.columns = "{{ "+source+" }}", -len("{{ ")
	}
	if rest, has := strings.CutPrefix(source, "#jinja2:"); has {
		var header string
		header, source, _ = strings.Cut(rest, "\n")
		p.parseHeader(header, c)
	}
	newlines := trailingNewlines(source)
	source = strings.TrimSuffix(source, "\n") // Jinja strips it, and Ansible restores it
	// gonja mishandles escaped quotes, so it gets a copy of the source in which they are masked. The text of each token is
	// then taken from the original source.
	stream := tokens.LexAll(escapedQuote.ReplaceAllLiteralString(source, "__"), c)
	for !stream.End() {
		p.addToken(stream.Next(), source)
	}
	if stream.IsError() {
		failWith("syntax error: a quote, parenthesis, bracket or comment is not closed, or a character is out of place")
	}
	p.tokens = append(p.tokens, &token{tokens.EOF, tokenEnd, p.at.line, p.at.column})
	return newlines
}

func (p *parser) parseHeader(line string, c *gonja.Config) {
	p.lines = 1
	failUnless(strings.TrimSpace(setting.ReplaceAllString(line, "")) == "",
		`the #jinja2: header accepts only settings such as "trim_blocks: False"`)
	flags := map[string]*bool{"trim_blocks": &c.TrimBlocks, "lstrip_blocks": &p.options.LstripBlocks}
	texts := map[string]*string{
		"variable_start_string": &c.VariableStartString, "variable_end_string": &c.VariableEndString,
		"block_start_string": &c.BlockStartString, "block_end_string": &c.BlockEndString,
		"comment_start_string": &c.CommentStartString, "comment_end_string": &c.CommentEndString,
	}
	for _, pair := range setting.FindAllStringSubmatch(line, -1) {
		name, given := pair[1], strings.Trim(pair[2], `'"`)
		if flag := flags[name]; flag != nil {
			*flag = strings.EqualFold(given, "true")
			continue
		}
		failUnless(texts[name] != nil && given != "", `pgrun does not support the setting "%s: %s" in the #jinja2: header`,
			name, pair[2])
		*texts[name] = given
	}
}

func (p *parser) addToken(from *tokens.Token, source string) {
	end := from.Pos + len(from.Val) + ifElse(from.Type == tokens.String, 2, 0)
	t := &token{from.Type, source[from.Pos:end], from.Line + p.lines, from.Col + ifElse(from.Line == 1, p.columns, 0)}
	before, skipped := p.at, source[min(p.offset, from.Pos):from.Pos]
	p.at, p.offset = t, end
	failUnless(strings.TrimSpace(skipped) == "", "syntax error near %q", strings.TrimSpace(skipped))
	p.restoreLineEndAfterRaw(source[:from.Pos])
	switch t.kind {
	case tokens.Data:
		if before.kind == tokens.CommentBegin {
			return
		}
		t.text = ifElse(p.trim, strings.TrimLeft(t.text, blanks), t.text)
	case tokens.VariableBegin, tokens.BlockBegin, tokens.CommentBegin:
		p.stripBefore(t, before, source[:from.Pos])
		t.text = ifElse(t.kind == tokens.BlockBegin, "{%", "{{")
	case tokens.VariableEnd, tokens.BlockEnd, tokens.CommentEnd:
		p.trim = strings.HasPrefix(strings.TrimSpace(t.text), "-")
		t.text = ifElse(t.kind == tokens.BlockEnd, "%}", "}}")
	default:
		t.text = strings.TrimSpace(t.text)
	}
	if t.text != "" && t.kind != tokens.CommentBegin && t.kind != tokens.CommentEnd {
		p.tokens = append(p.tokens, t)
	}
}

// stripBefore applies {%- and lstrip_blocks to the text before a tag.
func (p *parser) stripBefore(tag, data *token, source string) {
	switch {
	case data.kind != tokens.Data, strings.HasSuffix(tag.text, "+"):
	case strings.HasSuffix(tag.text, "-"):
		data.text = strings.TrimRight(data.text, blanks)
	case p.options.LstripBlocks && tag.kind != tokens.VariableBegin:
		rest := strings.TrimRightFunc(source, func(r rune) bool { return r != '\n' && unicode.IsSpace(r) })
		if rest == "" || strings.HasSuffix(rest, "\n") {
			data.text = strings.TrimSuffix(data.text, source[len(rest):])
		}
	}
}

// decodeEscapes decodes backslash escapes as Python does: unknown escapes are kept.
func decodeEscapes(s string) string {
	return escape.ReplaceAllStringFunc(s, func(found string) string {
		if code, err := strconv.ParseUint(found[1:], 8, 16); err == nil {
			return string(rune(code))
		}
		if r, _, _, err := strconv.UnquoteChar(found, ifElse[byte](found == `\'`, '\'', '"')); err == nil {
			return string(r)
		}
		return ifElse(found == "\\\n", "", found)
	})
}

// restoreLineEndAfterRaw undoes gonja's trim_blocks, which Jinja does not apply to that tag.
func (p *parser) restoreLineEndAfterRaw(read string) {
	last := p.tokens[max(0, len(p.tokens)-3):]
	if len(last) == 3 && last[0].kind == tokens.BlockBegin && last[1].text == "raw" && !p.trim &&
		strings.HasSuffix(read, "\n") {
		p.tokens = append(p.tokens, &token{tokens.Data, "\n", p.at.line, p.at.column})
	}
}
