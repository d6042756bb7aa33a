package modules

import (
	"cmp"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Verb says what a change does. It is an English infinitive, such as "create", "roll back" or "stop and disable". The
// output puts it into the past tense once the change is made.
type Verb string

// The most common verbs. A step that does something else names its own, as in Verb("promote").
const (
	VerbCreate  Verb = "create"
	VerbUpdate  Verb = "update"
	VerbRemove  Verb = "remove"
	VerbInstall Verb = "install"
	VerbStart   Verb = "start"
	VerbStop    Verb = "stop"
	VerbReload  Verb = "reload"
	VerbRestart Verb = "restart"
	VerbDrop    Verb = "drop"
	// VerbWait takes an object that begins with "for" or "until".
	VerbWait Verb = "wait"
)

// Label is how a change reads on the screen: "reloaded patroni.service: config.yml has changed".
type Label struct {
	Verb Verb `json:"verb,omitempty"`
	// Object completes the verb. The default is the step's name.
	Object string `json:"object,omitempty"`
	// Reason is set only if it tells the operator more than the verb and the object do.
	Reason string `json:"reason,omitempty"`
	// IsInternal marks pgrun's own bookkeeping, such as a marker file. It is shown only with -v.
	IsInternal bool `json:"internal,omitempty"`
}

// Of returns the label of a change that does this to an object.
func (v Verb) Of(object string) Label { return Label{Verb: v, Object: object} }

// Because returns the label with a reason.
func (l Label) Because(reason string) Label {
	l.Reason = reason
	return l
}

// Internal returns the label marked as pgrun's own bookkeeping.
func (l Label) Internal() Label {
	l.IsInternal = true
	return l
}

// applyTo gives a change the label, unless the label is empty. A label without a verb only marks the change as
// internal.
func (l Label) applyTo(change *Change, err error) (*Change, error) {
	if change == nil {
		return nil, err
	}
	if l.Verb != "" {
		l.Reason = cmp.Or(l.Reason, change.Label.Reason)
		change.Label = l
	}
	change.Label.IsInternal = change.Label.IsInternal || l.IsInternal
	return change, err
}

// labelPath returns the label of a change to a file, directory or link. Whatever pgrun keeps in /run is internal.
func labelPath(verb Verb, kind, path string) Label {
	label := verb.Of(kind + " " + path)
	label.IsInternal = strings.HasPrefix(path+"/", "/run/pgrun/") || strings.HasPrefix(path, "/run/pgrun-")
	return label
}

var driftSummary = regexp.MustCompile(`^(\S+) is (.*), not (.*)$`)

// describeDrift turns summaries such as "mode is 0644, not 0600" into a reason that is still true after the change:
// "mode 0644 -> 0600".
func describeDrift(summaries []string) string {
	reasons := make([]string, len(summaries))
	for i, summary := range summaries {
		reasons[i] = driftSummary.ReplaceAllString(summary, "$1 $2 -> $3")
		if groups, found := strings.CutPrefix(summary, "not in "); found {
			reasons[i] = "joins " + groups
		}
	}
	return strings.Join(reasons, ", ")
}
