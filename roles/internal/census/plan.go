package census

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/runner"
)

// Change is a difference that a procedure expects. The zero value expects and announces nothing.
type Change struct {
	Kind      Kind
	Property  Property // "" matches any property
	Labels    []string // see Object.Label; nil matches all objects of the kind
	Text      string   // for the operator; "" if the change is not announced
	LosesData bool
}

// Covers reports whether the change accounts for a difference.
func (c Change) Covers(d Difference) bool {
	return c.Kind == d.Kind && (c.Property == "" || c.Property == d.Property) &&
		(c.Labels == nil || slices.Contains(c.Labels, d.Label()))
}

// Plan lists everything that a procedure expects to change.
type Plan []Change

// Announce reports the planned changes to the operator. With --check they appear in the printed plan; otherwise they
// are warnings.
func (p Plan) Announce(t *runner.Target) {
	for _, change := range p {
		switch {
		case change.Text == "":
		case t.Check:
			t.Plan(0, "%s", change.Text)
		default:
			t.Warn("%s", change.Text)
		}
	}
}

// RequireConsent refuses a plan that loses data unless consent was given. name is the value to suggest for -e consent.
func (p Plan) RequireConsent(given bool, name string) error {
	var losses []string
	for _, change := range p {
		if change.LosesData {
			losses = append(losses, change.Text)
		}
	}
	if given || len(losses) == 0 {
		return nil
	}
	return runner.Refusing("data would be lost, which needs your consent").Because("%s", strings.Join(losses, "; ")).
		Next("save any data that you need, and run this again %s", advice.Consent(name))
}

// Unannounced returns the differences that the plan does not cover. It ignores new objects: clients may have created
// them after the first snapshot, and no procedure creates objects by accident.
func (p Plan) Unannounced(before, after *Census) []Difference {
	return slices.DeleteFunc(Compare(before, after), func(d Difference) bool {
		return d.IsAddition() || slices.ContainsFunc(p, func(c Change) bool { return c.Covers(d) })
	})
}

// ErrUnannounced is the cause of Verify's error.
var ErrUnannounced = errors.New("the result differs from the plan")

// Verify returns an error that lists the differences that the plan does not cover. The caller adds advice on how to
// proceed.
func (p Plan) Verify(before, after *Census) error {
	var lines []string
	for _, d := range p.Unannounced(before, after) {
		lines = append(lines, d.String())
	}
	if len(lines) == 0 {
		return nil
	}
	if len(lines) > maxListed {
		lines = append(lines[:maxListed], fmt.Sprintf("and %d more", len(lines)-maxListed))
	}
	return fmt.Errorf("%w: %s", ErrUnannounced, strings.Join(lines, "; "))
}

// UnloggedWithData returns the labels of the unlogged tables and sequences that a promotion would reset.
func (c *Census) UnloggedWithData() (labels []string) {
	for _, d := range c.Databases {
		for _, u := range d.Unlogged {
			if u.HasData {
				labels = append(labels, u.labelIn(d.Name))
			}
		}
	}
	return labels
}

// EmptyUnlogged returns the Change that announces that unlogged tables will lose their rows, which happens when a
// replica or a restored backup is promoted.
func (c *Census) EmptyUnlogged() Change {
	labels := c.UnloggedWithData()
	if len(labels) == 0 {
		return Change{}
	}
	return Change{Kind: KindUnlogged, Property: Data, Labels: labels, LosesData: true,
		Text: "these unlogged tables lose their rows, because the WAL does not contain them: " + List(labels)}
}

// LoseSlots returns the Change that announces the loss of the named logical slots, ignoring those that do not exist. It
// needs no further consent, because the operator has listed the slots in patroni.lose_slots.
func (c *Census) LoseSlots(names []string) Change {
	var lost []string
	for _, slot := range c.Slots {
		if slices.Contains(names, slot.Name) {
			lost = append(lost, slot.Name)
		}
	}
	if len(lost) == 0 {
		return Change{}
	}
	return Change{Kind: KindSlot, Labels: lost,
		Text: "these logical slots lose their position, so their clients miss unread changes: " + List(lost)}
}

// MD5Roles returns the login roles whose password is stored as an MD5 hash, which SCRAM authentication cannot verify.
func (c *Census) MD5Roles() (names []string) {
	for _, r := range c.Roles {
		if r.Password == "md5" && slices.Contains(r.Attributes, "LOGIN") {
			names = append(names, r.Name)
		}
	}
	return names
}

// InvalidDatabases returns the databases on which DROP DATABASE has begun.
func (c *Census) InvalidDatabases() (names []string) {
	for _, d := range c.Databases {
		if d.IsInvalid() {
			names = append(names, d.Name)
		}
	}
	return names
}

// ListSubscriptions returns the labels of all subscriptions, or only of the enabled ones.
func (c *Census) ListSubscriptions(onlyEnabled bool) (labels []string) {
	for _, d := range c.Databases {
		for _, s := range d.Subscriptions {
			if s.Enabled || !onlyEnabled {
				labels = append(labels, Object{Database: d.Name, Name: s.Name}.Label())
			}
		}
	}
	return labels
}
