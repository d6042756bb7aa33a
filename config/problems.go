package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Problem is something wrong with the input, at its place.
type Problem struct {
	Pos     Pos
	Path    string // "patroni.ttl"
	Message string // what is wrong and what to write instead
	Warning bool

	decoding bool // the value could not be decoded
	missing  bool // something is missing, which another problem may explain
}

// String returns one line: file:line:col: path: message.
func (p Problem) String() string {
	parts := []string{p.Message}
	if p.Path != "" {
		parts = slices.Insert(parts, 0, p.Path)
	}
	if pos := Printable(p.Pos.String()); pos != "" {
		parts = slices.Insert(parts, 0, pos)
	}
	return strings.Join(parts, ": ")
}

// Problems collects what is wrong, so that all of it is shown at once. The zero
// value is ready to use, also by several goroutines.
type Problems struct {
	mu   sync.Mutex
	list []Problem
	seen map[key]bool
	lost map[place]string // paths of values that could not be decoded

	errors int // in list, without the warnings

	explained []string // paths where other problems explain what is missing
}

type place struct {
	file         string
	line, column int
}

type key struct {
	place
	path, message string
	warning       bool
}

func (p Pos) place() place { return place{p.File, p.Line, p.Column} }

func (p Problem) key() key { return key{p.Pos.place(), p.Path, p.Message, p.Warning} }

// Add adds a problem at a place: Pos{} is nowhere (a flag), Pos{File: ...} a
// whole file.
func (p *Problems) Add(pos Pos, path, format string, args ...any) {
	p.add(Problem{Pos: pos, Path: path, Message: fmt.Sprintf(format, args...)})
}

// Warn adds a warning at a place.
func (p *Problems) Warn(pos Pos, path, format string, args ...any) {
	p.add(Problem{Pos: pos, Path: path, Message: fmt.Sprintf(format, args...), Warning: true})
}

// add keeps the first of equal problems: a section that many hosts share is
// decoded for each of them.
func (p *Problems) add(problem Problem) {
	p.mu.Lock()
	defer p.mu.Unlock()
	problem.Message = Printable(problem.Pos.censor(problem.Message))
	problem.Path = Printable(problem.Pos.censor(problem.Path))
	k, at := problem.key(), problem.Pos.place()
	if p.seen[k] || !problem.decoding && p.follows(at, problem.Path) {
		return
	}
	if p.seen == nil {
		p.seen = map[key]bool{}
	}
	if p.lost == nil {
		p.lost = map[place]string{}
	}
	p.seen[k] = true
	if problem.decoding {
		p.lost[at] = problem.Path
	}
	p.list = append(p.list, problem)
	if !problem.Warning {
		p.errors++
	}
}

// Count returns how many problems there are so far, without the warnings.
func (p *Problems) Count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.errors
}

// lose remembers a place whose value was refused, so it is not known. What is
// reported there later only follows from that.
func (p *Problems) lose(pos Pos, path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost == nil {
		p.lost = map[place]string{}
	}
	p.lost[pos.place()] = path
}

func (p *Problems) isLost(pos Pos) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, lost := p.lost[pos.place()]
	return lost
}

// follows reports whether a problem only follows from a value that could not
// be decoded.
func (p *Problems) follows(at place, path string) bool {
	lost, ok := p.lost[at]
	return ok && at.line > 0 && within(path, lost)
}

// Forget removes what was said of a file.
func (p *Problems) Forget(file string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.list = slices.DeleteFunc(p.list, func(problem Problem) bool {
		if problem.Pos.File != file {
			return false
		}
		delete(p.seen, problem.key())
		if !problem.Warning {
			p.errors--
		}
		return true
	})
}

// Err returns an *Error with all problems; nil when there are only warnings.
func (p *Problems) Err() error {
	if list := p.sorted(false); len(list) > 0 {
		return &Error{Problems: list}
	}
	return nil
}

// Absorb adds the problems of an error that another collection returned. An
// error of another kind becomes a problem without a place.
func (p *Problems) Absorb(err error) {
	var list *Error
	switch {
	case err == nil:
	case errors.As(err, &list):
		for _, problem := range list.Problems {
			p.add(problem)
		}
	default:
		p.Add(Pos{}, "", "%v", err)
	}
}

// Warnings returns the warnings, sorted.
func (p *Problems) Warnings() []Problem { return p.sorted(true) }

func (p *Problems) sorted(warnings bool) []Problem {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := p.causes(warnings)
	slices.SortStableFunc(list, func(a, b Problem) int {
		return cmp.Or(
			cmp.Compare(a.Pos.File, b.Pos.File), cmp.Compare(a.Pos.Line, b.Pos.Line),
			cmp.Compare(a.Pos.Column, b.Pos.Column))
	})
	return lockedOnce(list)
}

// Printable replaces the characters that could confuse a terminal.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' || r >= 0x7f && r < 0xa0 {
			return '?'
		}
		return r
	}, text)
}

// Missing adds the problem that something is missing. It is shown only if no
// other problem explains it.
func (p *Problems) Missing(pos Pos, path, format string, args ...any) {
	p.add(Problem{Pos: pos, Path: path, Message: fmt.Sprintf(format, args...), missing: true})
}

// Explain says that a problem that was added explains why something is missing
// at a path or below it: a key with a typo in its name, for example. "" is all
// paths.
func (p *Problems) Explain(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.explained, path) {
		p.explained = append(p.explained, path)
	}
}

// causes returns the problems, or the warnings, without those that only follow
// from others. If there are no others, it returns what is missing.
func (p *Problems) causes(warnings bool) []Problem {
	var list, follow []Problem
	for _, problem := range p.list {
		switch {
		case problem.Warning != warnings:
		case problem.missing && slices.ContainsFunc(p.explained, func(path string) bool { return within(problem.Path, path) }):
			follow = append(follow, problem)
		default:
			list = append(list, problem)
		}
	}
	if len(list) == 0 {
		return follow
	}
	return list
}

// within reports whether a path is the same as another one or below it.
func within(path, above string) bool {
	rest, ok := strings.CutPrefix(path, above)
	return ok && (above == "" || rest == "" || rest[0] == '.' || rest[0] == '[')
}
