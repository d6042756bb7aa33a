package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/pgrun/pgrun/modules/quote"
)

// Problem is an error or a warning about the input, with its position.
type Problem struct {
	Pos     Pos
	Path    string // "patroni.ttl"
	Message string // what is wrong and what to write instead
	Warning bool

	decoding bool // the value could not be decoded
	missing  bool // the problem is that something is missing, which another problem may explain
	plain    bool // a secret is written inline

	locked string // why encrypted data cannot be read
	absent string // a file that is missing together with all others of its directory
}

// IsPlainSecret reports whether this is the warning about a secret written inline.
func (p Problem) IsPlainSecret() bool { return p.plain }

// String returns one line: file:line:col: path: message.
func (p Problem) String() string {
	parts := []string{p.Message}
	if p.Path != "" {
		parts = slices.Insert(parts, 0, p.Path)
	}
	if pos := quote.Printable(p.Pos.String()); pos != "" {
		parts = slices.Insert(parts, 0, pos)
	}
	return strings.Join(parts, ": ")
}

// Problems collects errors and warnings, so that all are shown at once. The zero value is ready to use and safe for
// concurrent use.
type Problems struct {
	mu   sync.Mutex
	list []Problem
	seen map[key]bool
	lost map[location]string // paths of values that could not be decoded

	errors int // number of entries in list that are not warnings

	explained []string // paths where another problem explains a missing value
}

type location struct {
	file         string
	line, column int
}

type key struct {
	location
	path, message string
	warning       bool
}

func (p Pos) location() location { return location{p.File, p.Line, p.Column} }

func (p Problem) dedupKey() key { return key{p.Pos.location(), p.Path, p.Message, p.Warning} }

// Add adds a problem at a position. Use Pos{} for a flag, and Pos{File: ...} for a whole file.
func (p *Problems) Add(pos Pos, path, format string, args ...any) {
	p.addProblem(Problem{
		Pos: pos, Path: path, Message: fmt.Sprintf(format, args...), locked: findLocked(args), absent: findAbsent(args),
	})
}

// Warn adds a warning at a position.
func (p *Problems) Warn(pos Pos, path, format string, args ...any) {
	p.addProblem(Problem{Pos: pos, Path: path, Message: fmt.Sprintf(format, args...), Warning: true})
}

// addProblem records a problem unless it is a duplicate. Duplicates occur because settings that hosts share are decoded
// once per host.
func (p *Problems) addProblem(problem Problem) {
	p.mu.Lock()
	defer p.mu.Unlock()
	problem.Message = quote.Printable(problem.Pos.hideVaultValues(problem.Message))
	problem.Path = quote.Printable(problem.Pos.hideVaultValues(problem.Path))
	k, at := problem.dedupKey(), problem.Pos.location()
	if p.seen[k] || !problem.decoding && p.isConsequence(at, problem.Path) {
		return
	}
	if p.seen == nil {
		p.seen = map[key]bool{}
	}
	if p.lost == nil {
		p.lost = map[location]string{}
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

// markLost records that the value at a position was rejected. Later problems at that position are only consequences,
// and are dropped.
func (p *Problems) markLost(pos Pos, path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lost == nil {
		p.lost = map[location]string{}
	}
	p.lost[pos.location()] = path
}

func (p *Problems) isLost(pos Pos) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, lost := p.lost[pos.location()]
	return lost
}

// isConsequence reports whether a problem is only caused by a value that could not be decoded.
func (p *Problems) isConsequence(at location, path string) bool {
	lost, ok := p.lost[at]
	return ok && at.line > 0 && isWithin(path, lost)
}

// Forget removes all problems of a file.
func (p *Problems) Forget(file string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.list = slices.DeleteFunc(p.list, func(problem Problem) bool {
		if problem.Pos.File != file {
			return false
		}
		delete(p.seen, problem.dedupKey())
		if !problem.Warning {
			p.errors--
		}
		return true
	})
}

// Err returns an *Error with all problems; nil when there are only warnings.
func (p *Problems) Err() error {
	if list := p.sortedProblems(false); len(list) > 0 {
		return &Error{Problems: list}
	}
	return nil
}

// Absorb adds the problems that err contains, if err came from Problems.Err. Any other error is added as a single
// problem without a position.
func (p *Problems) Absorb(err error) {
	var list *Error
	switch {
	case err == nil:
	case errors.As(err, &list):
		for _, problem := range list.Problems {
			p.addProblem(problem)
		}
	default:
		p.Add(Pos{}, "", "%v", err)
	}
}

// Warnings returns the warnings, sorted.
func (p *Problems) Warnings() []Problem { return p.sortedProblems(true) }

func (p *Problems) sortedProblems(warnings bool) []Problem {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := p.rootCauses(warnings)
	slices.SortStableFunc(list, func(a, b Problem) int {
		return cmp.Or(
			cmp.Compare(a.Pos.File, b.Pos.File), cmp.Compare(a.Pos.Line, b.Pos.Line),
			cmp.Compare(a.Pos.Column, b.Pos.Column))
	})
	return dedupVaultProblems(list)
}

// Missing adds a problem about a missing value. The problem is suppressed if another problem, such as a mistyped key,
// explains why the value is missing.
func (p *Problems) Missing(pos Pos, path, format string, args ...any) {
	p.addProblem(Problem{Pos: pos, Path: path, Message: fmt.Sprintf(format, args...), missing: true})
}

// Explain suppresses "missing value" problems at or below path. Call it after reporting their cause, such as a mistyped
// key. An empty path means all paths.
func (p *Problems) Explain(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.explained, path) {
		p.explained = append(p.explained, path)
	}
}

// rootCauses returns the warnings if the argument is true, and the errors otherwise. It omits "missing value" problems
// that follow from another mistake, but keeps them if they are the only problems.
func (p *Problems) rootCauses(warnings bool) []Problem {
	var list, follow []Problem
	for _, problem := range p.list {
		switch {
		case problem.Warning != warnings:
		case warnings && !problem.decoding && p.isConsequence(problem.Pos.location(), problem.Path): // an error says more
		case problem.missing &&
			slices.ContainsFunc(p.explained, func(path string) bool { return isWithin(problem.Path, path) }):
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

// isWithin reports whether a key path equals another one or is below it.
func isWithin(path, above string) bool {
	rest, ok := strings.CutPrefix(path, above)
	return ok && (above == "" || rest == "" || rest[0] == '.' || rest[0] == '[')
}
