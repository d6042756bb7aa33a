// Package override handles the refusals that an operator can overrule, as with -e force=true.
//
// A check never skips its work because an override is given. It adds each risk that it finds to a Risks, and goes on
// checking. What no override may accept, such as a second primary, is returned as a plain refusal.
package override

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/runner"
)

// Option is the variable that accepts a risk: -e Variable=Value. Several values are given with commas.
type Option struct {
	Variable string `json:"variable"`
	Value    string `json:"value"`
}

// Force returns the option -e force=true.
func Force() Option { return Option{Variable: "force", Value: "true"} }

// IsGiven reports whether the run has the option.
func (opt Option) IsGiven(o *runner.Observer) bool {
	return slices.Contains(strings.Split(o.Given[opt.Variable], ","), opt.Value)
}

// Risks collects what the checks of one action find. The zero value is empty.
type Risks struct {
	warnings []advice.Text
	open     Error
}

// Add records a risk, unless it is nil. Its What is the finding, its Why is what the override loses, and its Steps
// are the cure. The steps do not name the override: it is offered once, after all risks.
func (r *Risks) Add(o *runner.Observer, opt Option, risk *advice.Problem) {
	if risk == nil {
		return
	}
	if opt.IsGiven(o) {
		r.warnings = append(r.warnings, advice.Format("accepted by -e %s=%s: %s", opt.Variable, opt.Value, risk.Describe()))
		return
	}
	r.Refuse(o, opt.Variable, []string{opt.Value}, risk)
}

// Refuse records a risk that the run has not accepted, and that needs all the given values of a variable.
func (r *Risks) Refuse(o *runner.Observer, variable string, values []string, risk *advice.Problem) {
	r.open.risks = append(r.open.risks, risk)
	// The offer repeats the values that are given, since another -e replaces the variable.
	for _, value := range append(strings.Split(o.Given[variable], ","), values...) {
		if value != "" && value != "false" {
			r.open.addOption(Option{variable, value})
		}
	}
}

// Err returns one refusal with all risks that are not accepted, or nil. A gate, which cannot warn, returns it.
func (r *Risks) Err() error {
	if len(r.open.risks) == 0 {
		return nil
	}
	open := r.open
	return &open
}

// Settle warns of each accepted risk, and returns Err. Return that error from the action itself, not from a step: the
// controller then also lists the risks of the other hosts, and of the next plays with an action of the same name.
func (r *Risks) Settle(t *runner.Target) error {
	for _, warning := range r.warnings {
		t.Warn("%s", warning)
	}
	return r.Err()
}

// Preview is Settle for a run whose check mode must go on to show its plan: there it warns instead of refusing.
func (r *Risks) Preview(t *runner.Target) error {
	err := r.Settle(t)
	if err == nil {
		return nil
	}
	if !t.Check {
		return err
	}
	for _, risk := range r.open.risks {
		t.Warn("a real run would be refused now: %v", risk)
	}
	return nil
}

// Error is a refusal that its Options overrule.
type Error struct {
	risks   []*advice.Problem
	Options []Option
}

// FindSole returns the Error that err consists of, or nil. If err has other parts, the override may not accept them.
func FindSole(err error) *Error {
	switch err := err.(type) { // not errors.As: a wrapper is such a part
	case *Error:
		return err
	case interface{ Unwrap() []error }:
		if all := err.Unwrap(); len(all) == 1 {
			return FindSole(all[0])
		}
	}
	return nil
}

func (e *Error) addOption(opt Option) {
	e.Options = lists.AppendNew(e.Options, opt)
}

// WithoutOffer returns the risks and their cures as one refusal.
func (e *Error) WithoutOffer() *advice.Problem {
	if len(e.risks) == 1 {
		return e.risks[0]
	}
	all := runner.Refusing("%s", advice.Join(lists.Map(e.risks, (*advice.Problem).Describe), "\n"))
	for _, risk := range e.risks {
		all = all.Advise(risk.Steps...)
	}
	return all
}

func (e *Error) Error() string { return e.Unwrap().Error() }

// Unwrap returns the refusal with its offer.
func (e *Error) Unwrap() error { return e.WithoutOffer().Advise(Offer(e.Options)) }

// Offer returns the last step of a refusal, which names the options.
func Offer(options []Option) advice.Text {
	values := map[string][]string{}
	for _, opt := range options {
		values[opt.Variable] = lists.AppendNew(values[opt.Variable], opt.Value)
	}
	offer := "or, to accept all that is refused above, run this again with"
	for _, variable := range slices.Sorted(maps.Keys(values)) {
		offer += " -e " + variable + "=" + strings.Join(values[variable], ",")
	}
	return advice.Say(offer)
}
