// Package pyregexp gives regular expressions the meaning that they have in Python.
package pyregexp

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dlclark/regexp2/v2"
)

// The time that a search may take, since a pattern can backtrack for ever.
const (
	baseTimeout    = 2 * time.Second
	timeoutPerByte = time.Microsecond
)

// Flags change the meaning of a pattern.
type Flags struct {
	IgnoreCase, Multiline, DotAll bool
	// Bytes matches bytes instead of characters, so that \w and \d are ASCII.
	Bytes bool
}

// Regexp is a compiled pattern. It is not safe for concurrent use.
type Regexp struct {
	Flags
	Source string
	Names  []string // of the groups by number; "" for a group without a name
	// Deadline, if set, ends all searches.
	Deadline time.Time

	anywhere *regexp2.Regexp
	nonEmpty *regexp2.Regexp // matches only at the starting position
}

// Compile parses a pattern.
func Compile(pattern string, flags Flags) (*Regexp, error) {
	t := translator{Flags: flags, names: []string{""}}
	translated := t.translatePattern(string(decodeText(pattern, flags.Bytes).runes))
	re := &Regexp{Flags: t.Flags, Source: pattern, Names: t.names}
	// The default would end a repeated group after some thousand rounds. The deadline bounds a search instead.
	anyDepth := regexp2.OptionMaxBacktrackingStackSize(-1)
	var err error
	if re.anywhere, err = regexp2.Compile(translated, t.options(), anyDepth); err != nil {
		why, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "error parsing regexp: "), " in `")
		return nil, fmt.Errorf("pgrun cannot parse the regular expression %q: %s", pattern,
			strings.Replace(why, "not enough )'s", "missing closing )", 1))
	}
	re.nonEmpty, err = regexp2.Compile(`\G(?:`+translated+`)(?!\G)`, t.options(), anyDepth)
	return re, err
}

// subject is a text as regexp2 reads it. Results are cut from the original, so bytes that are not UTF-8 survive.
type subject struct {
	text    string
	runes   []rune
	offsets []int32 // of each rune in text; nil if each is one byte
}

// rawBytes is where bytes that are no characters lie among the private code points.
const rawBytes = 0xf700

func decodeText(text string, asBytes bool) *subject {
	s := &subject{text: text, runes: make([]rune, 0, len(text))}
	wide := !asBytes && utf8.RuneCountInString(text) != len(text)
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRuneInString(text[at:])
		if r >= utf8.RuneSelf && (asBytes || size == 1) {
			r, size = rawBytes+rune(text[at]), 1
		}
		if s.runes = append(s.runes, r); wide {
			s.offsets = append(s.offsets, int32(at))
		}
		at += size
	}
	return s
}

func (s *subject) byteOffset(index int) int {
	switch {
	case index == len(s.runes):
		return len(s.text)
	case s.offsets == nil:
		return index
	}
	return int(s.offsets[index])
}

// Match is one match of a pattern.
type Match struct {
	subject *subject
	found   *regexp2.Match
}

// Span returns the byte range of a group, or -1 twice if the group took no part. Group 0 is the whole match.
func (m *Match) Span(group int) (from, to int) {
	g := m.found.GroupByNumber(group)
	if g == nil || len(g.Captures) == 0 {
		return -1, -1
	}
	return m.subject.byteOffset(g.RuneIndex), m.subject.byteOffset(g.RuneIndex + g.RuneLength)
}

// Group returns the text of a group, or "" if the group took no part.
func (m *Match) Group(group int) string {
	from, to := m.Span(group)
	return m.subject.text[max(from, 0):max(to, 0)]
}

// Search returns the first match, or nil.
func (re *Regexp) Search(text string) (*Match, error) {
	for m, err := range re.FindAll(text) {
		return m, err
	}
	return nil, nil
}

// Matches reports whether the pattern is found anywhere in the text.
func (re *Regexp) Matches(text string) (bool, error) {
	m, err := re.Search(text)
	return m != nil, err
}

// LimitTime sets one deadline for all searches in a text of that size.
func (re *Regexp) LimitTime(size int) { re.Deadline = deadlineFor(size) }

func deadlineFor(size int) time.Time {
	return time.Now().Add(baseTimeout + time.Duration(size)*timeoutPerByte)
}

// FindAll yields the matches that do not overlap. An error ends them.
func (re *Regexp) FindAll(text string) iter.Seq2[*Match, error] {
	return func(yield func(*Match, error) bool) {
		s, deadline := decodeText(text, re.Bytes), re.Deadline
		if deadline.IsZero() {
			deadline = deadlineFor(len(text))
		}
		for at, engine := 0, re.anywhere; at <= len(s.runes); {
			found, err := findBefore(deadline, engine, s.runes, at)
			if err != nil {
				yield(nil, err)
				return
			}
			switch {
			case found == nil && engine == re.nonEmpty:
				at, engine = at+1, re.anywhere
			case found == nil, !yield(&Match{s, found}, nil):
				return
			case found.RuneLength == 0: // Python tries a longer match at the same place
				at, engine = found.RuneIndex, re.nonEmpty
			default:
				at, engine = found.RuneIndex+found.RuneLength, re.anywhere
			}
		}
	}
}

// errTooSlow replaces regexp2's error, which quotes the text. That may be a secret.
var errTooSlow = errors.New("the regular expression takes more than " + baseTimeout.String() + ": make it simpler")

func findBefore(deadline time.Time, engine *regexp2.Regexp, runes []rune, at int) (*regexp2.Match, error) {
	if engine.MatchTimeout = time.Until(deadline); engine.MatchTimeout <= 0 {
		return nil, errTooSlow
	}
	found, err := engine.FindRunesMatchStartingAt(runes, at)
	if err != nil {
		return nil, errTooSlow
	}
	return found, nil
}
