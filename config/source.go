package config

import (
	"bytes"
	"path/filepath"
	"slices"
	"sync"
	"unicode/utf8"

	"gopkg.in/yaml.v3"
)

// source is a file that was read, or a text with a name.
type source struct {
	name  string
	text  []byte
	sent  bool   // from Encode
	holds string // what to write when it is empty; "" allows that
	split sync.Once
	lines [][]byte // for excerpts

	problems  *Problems                // of parsing; warnings of its secrets join them
	colonless map[*yaml.Node]colonless // by key; does not change after parsing

	vaulted bool          // the file is encrypted: nothing of its text is shown
	private []privateText // its values; does not change after parsing

	closed  bool // not YAML and perhaps a secret: nothing of it is shown
	mu      sync.Mutex
	secrets map[int][]int // columns at which secrets begin, by line
}

// conceal remembers that a secret is written in plain text at a place.
func (p Pos) conceal() {
	if p.source == nil {
		return
	}
	p.source.mu.Lock()
	defer p.source.mu.Unlock()
	if p.source.secrets == nil {
		p.source.secrets = map[int][]int{}
	}
	if !slices.Contains(p.source.secrets[p.Line], p.Column) {
		p.source.secrets[p.Line] = append(p.source.secrets[p.Line], p.Column)
	}
}

func (s *source) secretsOf(line int) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.secrets[line])
}

// calledYAML reports whether a file is meant to be YAML, going by its
// name. A folder of inventories or variables may have other files, with
// secrets in them.
func (s *source) calledYAML() bool {
	return s.name == "-e" || slices.Contains([]string{".yml", ".yaml", ".json"}, filepath.Ext(s.name))
}

// clean reports what cannot be in a YAML text, or at its beginning.
func (s *source) clean(p *Problems) bool {
	text := s.text
	if wide := wideEncoding(text); wide != "" {
		p.Add(Pos{File: s.name}, "", "is %s: save it as UTF-8", wide)
		return false
	}
	if at := bytes.IndexByte(text, 0); at >= 0 {
		s.closed = true
		p.Add(s.at(at), "", "a NUL byte: this is not a text file")
		return false
	}
	if utf8.Valid(text) {
		return true
	}
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			p.Add(s.at(at), "", "the byte 0x%02x is not UTF-8: save the file as UTF-8", text[at])
			break
		}
		at += size
	}
	return false
}

// at returns the place of a byte.
func (s *source) at(offset int) Pos {
	offset = min(max(offset, 0), len(s.text))
	before := s.text[:offset]
	begin := bytes.LastIndexByte(before, '\n') + 1
	return Pos{
		File: s.name, Line: bytes.Count(before, []byte("\n")) + 1,
		Column: utf8.RuneCount(before[begin:]) + 1, source: s,
	}
}

// line returns the text of a line, counted from 1.
func (s *source) line(n int) (string, bool) {
	s.split.Do(func() { s.lines = bytes.Split(s.text, []byte("\n")) })
	if n < 1 || n > len(s.lines) {
		return "", false
	}
	return string(bytes.TrimRight(s.lines[n-1], "\r")), true
}

// pos returns the place of one of its nodes.
func (s *source) pos(n *yaml.Node) Pos {
	return Pos{File: s.name, Line: n.Line, Column: n.Column, source: s}
}

// bom is the byte order mark, which programs of Windows write at the beginning of UTF-8.
const bom = "\ufeff"

func withoutBOM(text []byte) []byte { return bytes.TrimPrefix(text, []byte(bom)) }

// wideEncoding returns UTF-16 or UTF-32 for a text that is written so, and "" for any other. Without a byte order
// mark it goes by the first two characters, which in such a text are ASCII.
func wideEncoding(text []byte) string {
	begins := func(mark string) bool { return bytes.HasPrefix(text, []byte(mark)) }
	ascii := func(character, zero byte) bool { return zero == 0 && character >= '\t' && character <= '~' }
	switch {
	case begins("\xff\xfe\x00\x00"), begins("\x00\x00\xfe\xff"):
		return "UTF-32"
	case begins("\xff\xfe"), begins("\xfe\xff"):
		return "UTF-16"
	case len(text) < 4:
	case ascii(text[0], text[1]) && ascii(text[2], text[3]), ascii(text[1], text[0]) && ascii(text[3], text[2]):
		return "UTF-16"
	}
	return ""
}
