package advice

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Problem says what is wrong, why that matters, and what to do. Errors, refusals, warnings and findings all have one,
// and the output shows each of its parts on a line of its own.
//
//	return advice.Errorf("%s has another system identifier", host).
//		Because("it would not follow the leader").
//		Next("run `pgrun reinit.yml -e host=%s`", host)
type Problem struct {
	Kind Kind `json:"kind,omitempty"`
	// What is a short headline, and Why the reason or the figures.
	What Text `json:"what,omitempty"`
	Why  Text `json:"why,omitempty"`
	// Steps are what to do, in order. They begin in lower case, and an alternative with "or".
	Steps []Text `json:"steps,omitempty"`
	// IsHint is set if the steps are a hint, which is no part of the error's message. A caller may have a better one.
	IsHint bool `json:"hint,omitempty"`
	// Cause is the error that the problem wraps, or nil.
	Cause error `json:"-"`
}

// Kind is how a problem ends a run. Test for one with errors.Is.
type Kind string

// The kinds, with their exit codes. A problem without a kind counts as KindFailed.
const (
	KindFailed      Kind = "failed"      // 2
	KindUnreachable Kind = "unreachable" // 3
	KindLocked      Kind = "locked"      // 5
	KindRefused     Kind = "refused"     // 6: a safety check has failed
	KindInterrupted Kind = "interrupted" // 130
	KindInternal    Kind = "internal"    // 1
)

func (k Kind) Error() string { return string(k) }

// Wrap returns an error as a problem of this kind.
func (k Kind) Wrap(err error) *Problem {
	p := From(err)
	p.Kind, p.IsHint = k, p.IsHint && k != KindRefused
	return p
}

// Errorf is fmt.Errorf with the commands of Format. A problem that it wraps at its end keeps its parts.
func Errorf(format string, args ...any) *Problem {
	p := From(fmt.Errorf(format, args...))
	if len(p.Why) == 0 && (p.IsHint || len(p.Steps) == 0) {
		p.What = expand(format, args)
	}
	return p
}

// From returns any error as a problem with the same message. If the error ends with a problem, that one's parts stay
// apart, and what was wrapped around it joins the first and the last of them.
func From(err error) *Problem {
	p := split(err)
	p.Cause = err
	// What has ended the run outweighs a refusal.
	for _, kind := range []Kind{KindInterrupted, KindUnreachable, KindLocked, KindInternal, KindRefused} {
		if errors.Is(err, kind) {
			p.Kind = kind
			break
		}
	}
	return &p
}

// split finds the wrapped errors in a message, since fmt.Errorf keeps the words around them nowhere else.
func split(err error) (p Problem) {
	var causes []error
	switch err := err.(type) { // the place in the tree matters
	case *Problem:
		return *err
	case interface{ Unwrap() error }:
		causes = []error{err.Unwrap()}
	case interface{ Unwrap() []error }:
		causes = err.Unwrap()
	}
	var hint []Text
	rest := err.Error()
	for _, cause := range causes {
		if cause == nil {
			continue
		}
		inner := split(cause)
		if inner.IsHint && hint == nil {
			hint = inner.Steps
		}
		if before, after, found := strings.Cut(rest, inner.Error()); found {
			inner.What = p.message().Say(before).Add(inner.What)
			p, rest = inner, after
		}
	}
	if p.IsHint || len(p.Steps) == 0 {
		p.Steps, p.IsHint = hint, hint != nil
	}
	return p.endWith(rest)
}

func (p Problem) endWith(words string) Problem {
	switch last := len(p.Steps) - 1; {
	case last >= 0 && !p.IsHint:
		p.Steps = append(p.Steps[:last:last], p.Steps[last].Say(words))
	case len(p.Why) > 0 && words != "":
		p.Why = p.Why.TrimSuffix(".").Say(words)
	default:
		p.What = p.What.Say(words)
	}
	return p
}

// Because returns a copy with one more reason, such as the harm that a refusal prevents. See Format.
func (p *Problem) Because(format string, args ...any) *Problem {
	changed := *p
	changed.Why = Join([]Text{p.Why.TrimSuffix("."), Format(format, args...)}, ": ")
	return &changed
}

// Next returns a copy with one more step. See Format.
func (p *Problem) Next(format string, args ...any) *Problem { return p.Advise(Format(format, args...)) }

// Advise returns a copy with more steps. It omits those that are empty, or that the problem has already.
func (p *Problem) Advise(steps ...Text) *Problem {
	changed := *p
	for _, step := range steps {
		if len(step) > 0 && !slices.ContainsFunc(changed.Steps, step.Equal) {
			changed.Steps = append(slices.Clip(changed.Steps), step)
		}
	}
	return &changed
}

// Hint returns a copy with a hint, which replaces an earlier one. After other steps it is just one more.
func (p *Problem) Hint(hint Text) *Problem {
	changed := *p
	if p.Kind != KindRefused && (p.IsHint || len(p.Steps) == 0) && len(hint) > 0 {
		changed.Steps, changed.IsHint = nil, true
	}
	return changed.Advise(hint)
}

// Describe returns "what: why", without the steps.
func (p Problem) Describe() Text { return Join([]Text{p.What, p.Why.TrimSuffix(".")}, ": ") }

// Advice returns "step; step".
func (p Problem) Advice() Text { return Join(p.Steps, "; ") }

// Text returns all parts in one sentence: "what: why: step; step".
func (p Problem) Text() Text { return Join([]Text{p.Describe(), p.Advice()}, ": ") }

func (p Problem) String() string { return p.Text().String() }

func (p Problem) message() Text {
	if p.IsHint {
		return p.Describe()
	}
	return p.Text()
}

func (p *Problem) Error() string { return p.message().String() }

// Unwrap returns the cause.
func (p *Problem) Unwrap() error { return p.Cause }

// Is reports whether target is the problem's kind.
func (p *Problem) Is(target error) bool { return p.Kind != "" && target == p.Kind }

// MapTexts returns a copy in which change has replaced the headline, the reason and each step.
func (p Problem) MapTexts(change func(Text) Text) Problem {
	p.What, p.Why, p.Steps = change(p.What), change(p.Why), slices.Clone(p.Steps)
	for i, step := range p.Steps {
		p.Steps[i] = change(step)
	}
	return p
}

// Code names a kind of fault for scripts, in lower case with dashes: "disk-full".
type Code string
