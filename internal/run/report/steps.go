package report

import (
	"cmp"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// withVerb returns the event with its label in place of the step's name: "restarted etcd.service".
func withVerb(e runner.Event, inflect tense) runner.Event {
	if e.Label.Verb != "" {
		e.Step = conjugate(e.Label.Verb, inflect) + " " + cmp.Or(e.Label.Object, e.Step)
	}
	return e
}

// outcomeTense returns the tense of a step that has ended. Check mode has done nothing.
func (v *view) outcomeTense() tense {
	if v.Check {
		return infinitive
	}
	return pastTense
}

// describeStep returns the text of a step that has ended without a failure.
func (v *view) describeStep(e runner.Event) string {
	if e.Label.Verb == "" {
		return stepTitle(e) + inParens(e.Why)
	}
	e = withVerb(e, v.outcomeTense())
	if missing, isWait := strings.CutPrefix(e.Why, "would wait: "); isWait {
		e.Step = "would " + e.Step
		return stepTitle(e) + inParens(missing)
	}
	if e.Label.Reason == "" {
		return stepTitle(e)
	}
	return stepTitle(e) + ": " + e.Label.Reason
}

// isHidden reports whether a step is bookkeeping that the operator has not asked to see.
func (v *view) isHidden(e runner.Event) bool {
	return e.Label.IsInternal && !v.Verbose && e.State != runner.Failed
}

// formatHiddenChanges explains why the recap counts more changes than the screen has shown.
func (v *view) formatHiddenChanges() string {
	if v.hiddenChanges == 0 {
		return ""
	}
	text := "includes " + Count(v.hiddenChanges, "change") + " to pgrun's own bookkeeping, shown with -v"
	return v.indentText(text, "  ")
}
