package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"path/filepath"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config/internal/syntax"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
)

// parseText returns the root of the text, or nil if it is empty. As in Ansible, valid JSON is read as JSON, whatever
// the file's name: YAML has other escapes and numbers. The second result is false after a syntax error.
func (s *source) parseText(p *Problems) (*yaml.Node, bool) {
	if json.Valid(s.text) {
		return s.parseJSON(p)
	}
	// As YAML, a list that lacks a comma would silently have other items.
	if filepath.Ext(s.name) == ".json" && len(bytes.TrimSpace(s.text)) > 0 {
		s.closed = !s.hasYAMLName()
		pos, reason := s.findJSONError()
		p.Add(pos, "", "is not valid JSON: %s. If the file is meant to be YAML, rename it to .yml", reason)
		return nil, false
	}
	root, err := syntax.Parse(bytes.NewReader(s.text))
	if err != nil {
		s.closed = !s.hasYAMLName()
		s.reportSyntaxError(err, p)
	}
	return root, err == nil
}

func (s *source) parseJSON(p *Problems) (*yaml.Node, bool) {
	at, line, column := 0, 1, 1
	root, err := yamlnode.ParseJSON(s.text, func(n *yaml.Node, offset int) error {
		passed := s.text[at:offset]
		if end := bytes.LastIndexByte(passed, '\n'); end >= 0 {
			line, column, passed = line+bytes.Count(passed, []byte("\n")), 1, passed[end+1:]
		}
		at, column = offset, column+utf8.RuneCount(passed)
		n.Line, n.Column = line, column
		return nil
	})
	if err != nil { // valid JSON can only be too deep
		p.Add(s.posAt(at), "", syntax.TooDeep, yamlnode.MaxDepth)
		return nil, false
	}
	yamlnode.RestoreTags(root)
	return root, true
}

func (s *source) findJSONError() (pos Pos, reason string) {
	at, reason := 0, "a syntax error"
	if fault, is := errors.AsType[*json.SyntaxError](json.Unmarshal(s.text, &struct{}{})); is {
		at = int(fault.Offset) - 1
		if !s.vaulted { // the reason quotes a character
			reason = fault.Error()
		}
	}
	return s.posAt(at), reason
}
