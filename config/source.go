package config

import (
	"bytes"
	"path/filepath"
	"slices"
	"sync"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/inputfile"
)

// source is a file that was read, or a named in-memory text.
type source struct {
	name        string
	text        []byte
	sent        bool   // produced by Encode
	emptyHint   string // hint to show if the text is empty; "" means that it may be empty
	lastKeyWins bool   // a key may be given twice, as in Ansible
	split       sync.Once
	lines       [][]byte // for excerpts

	problems  *Problems                // receives parse problems, and later warnings about its secrets
	colonless map[*yaml.Node]colonless // by key; does not change after parsing

	vaulted bool          // the file is encrypted, so its text is never shown
	private []privateText // values of an encrypted file; does not change after parsing

	closed  bool // not YAML and possibly a secret, so its text is never shown
	mu      sync.Mutex
	secrets map[int][]int // columns at which secrets begin, by line
}

// markSecret records that a plain-text secret starts at the position.
func (p Pos) markSecret() {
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

// hasYAMLName reports whether the file's name marks it as YAML. Any other file in an inventory directory must be
// treated as a possible secret.
func (s *source) hasYAMLName() bool {
	return s.name == "-e" || slices.Contains([]string{".yml", ".yaml", ".json"}, filepath.Ext(s.name))
}

// checkEncoding reports whether the text is UTF-8 without NUL bytes, and adds a problem if it is not.
func (s *source) checkEncoding(p *Problems) bool {
	text := s.text
	if at := bytes.IndexByte(text, 0); at >= 0 {
		s.closed = true
		p.Add(s.posAt(at), "", inputfile.NULByte)
		return false
	}
	if utf8.Valid(text) {
		return true
	}
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size == 1 {
			p.Add(s.posAt(at), "", "the byte 0x%02x is not UTF-8: save the file as UTF-8", text[at])
			break
		}
		at += size
	}
	return false
}

// posAt returns the position of a byte offset.
func (s *source) posAt(offset int) Pos {
	offset = min(max(offset, 0), len(s.text))
	before := s.text[:offset]
	begin := bytes.LastIndexByte(before, '\n') + 1
	return Pos{
		File: s.name, Line: bytes.Count(before, []byte("\n")) + 1,
		Column: utf8.RuneCount(before[begin:]) + 1, source: s,
	}
}

// lineText returns the text of line n, counted from 1.
func (s *source) lineText(n int) (string, bool) {
	s.split.Do(func() { s.lines = bytes.Split(s.text, []byte("\n")) })
	if n < 1 || n > len(s.lines) {
		return "", false
	}
	return string(bytes.TrimRight(s.lines[n-1], "\r")), true
}

func (s *source) posOf(n *yaml.Node) Pos {
	return Pos{File: s.name, Line: n.Line, Column: n.Column, source: s}
}
