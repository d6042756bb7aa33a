package revision

import (
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/runner"
)

// State is the inventory as it was last applied to one host.
type State struct {
	// Latest is the newest revision that the host knows of.
	Latest Origin `json:"latest"`
	// Release has last applied roles to the host.
	Release string `json:"release"`
	Salt    string `json:"salt"`
	// Sections are those whose keys are recorded. A key of another section is unknown, rather than not set.
	Sections []string         `json:"sections"`
	Values   map[string]Value `json:"values"`
	// Replaced has the former values of each key, the oldest first.
	Replaced map[string][]Replacement `json:"replaced,omitempty"`
	// Open is the ID of a revision that has not finished here. Pending has the values from before it.
	Open    string           `json:"open,omitempty"`
	Pending map[string]Value `json:"pending,omitempty"`
}

// IsEmpty reports whether nothing is known of the host.
func (s State) IsEmpty() bool { return s.Latest.ID == "" }

// Value is the recorded value of a key. The zero value stands for a key that is not set.
type Value struct {
	Text   string `json:"text,omitempty"`
	Digest string `json:"digest,omitempty"` // of a secret, which has no Text
	// File has the key, and Include is the argument of its !file. Both are relative to the inventory's directory.
	File    string `json:"file,omitempty"`
	Include string `json:"include,omitempty"`
}

func (v Value) isSet() bool { return v.Text != "" || v.Digest != "" }

// Replacement is a value that a revision has replaced.
type Replacement struct {
	Old Value  `json:"old,omitzero"`
	By  string `json:"by"` // the ID of the revision
	// Commit is the last one of the key's files. It is empty if the new value was not committed.
	Commit Commit `json:"commit,omitzero"`
}

// maxReplacements is how many former values of a key are kept.
const maxReplacements = 20

// Comparison is a host's state beside the keys that a run would apply to the host.
type Comparison struct {
	State   State
	Keys    Keys
	Digests *Digests
}

// listKeys returns the keys that can be compared, sorted.
func (c Comparison) listKeys() []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(c.State.Values)), maps.Keys(c.Keys.leaves))
	keys = slices.AppendSeq(keys, maps.Keys(c.State.Pending))
	slices.Sort(keys)
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool {
		return !slices.Contains(c.Keys.sections, sectionOf(key)) || c.Keys.leaves[key].isUnread
	})
}

func sectionOf(key string) string {
	section, _, _ := strings.Cut(key, ".")
	return section
}

// hasValue reports whether the inventory gives a key a recorded value.
func (c Comparison) hasValue(key string, v Value) bool {
	text := c.Keys.leaves[key].text
	if v.Digest == "" || text == "" {
		return v.Digest == "" && v.Text == text
	}
	return v.Digest == c.Digests.compute(c.State.Salt, key, text)
}

// CanCompare reports whether the run applies the section of a key to the host, and the section is recorded there.
func (c Comparison) CanCompare(key string) bool {
	return slices.Contains(c.State.Sections, sectionOf(key)) && slices.Contains(c.Keys.sections, sectionOf(key))
}

func (c Comparison) isChanged(key string) bool {
	return c.CanCompare(key) && !c.hasValue(key, c.State.Values[key])
}

// HasChangedKeys reports whether a key differs from the last revision, whether or not that has finished.
func (c Comparison) HasChangedKeys() bool { return slices.ContainsFunc(c.listKeys(), c.isChanged) }

// IsPartial reports whether the run applies a section that is not recorded.
func (c Comparison) IsPartial() bool {
	return slices.ContainsFunc(c.Keys.sections, func(s string) bool { return !slices.Contains(c.State.Sections, s) })
}

// ListChanges returns the keys that differ, and those that an unfinished run may not have applied yet.
func (c Comparison) ListChanges() (changes []runner.KeyChange) {
	for _, key := range c.listKeys() {
		if old, isPending := c.State.Pending[key]; c.isChanged(key) {
			changes = append(changes, c.describeChange(key, c.State.Values[key]))
		} else if isPending && !c.hasValue(key, old) {
			changes = append(changes, c.describeChange(key, old))
		}
	}
	return changes
}

func (c Comparison) describeChange(key string, old Value) runner.KeyChange {
	l := c.Keys.leaves[key]
	change := runner.KeyChange{Key: key, Kind: KeyChanged, IsSecret: l.isSecret || old.Digest != ""}
	if !old.isSet() {
		change.Kind = KeyAdded
	} else if l.text == "" {
		change.Kind = KeyRemoved
	}
	if !change.IsSecret {
		change.Old, change.New = old.Text, l.text
	}
	return change
}

// Begin returns the state of the host while a revision is being applied.
func (c Comparison) Begin(by Origin, checkout *Checkout) State {
	next := c.State
	next.Latest, next.Open, next.Release = by, by.ID, by.Release
	next.Sections = slices.Compact(slices.Sorted(slices.Values(slices.Concat(next.Sections, c.Keys.sections))))
	next.Values, next.Pending, next.Replaced = copyMap(next.Values), copyMap(next.Pending), copyMap(next.Replaced)
	for _, key := range c.listKeys() {
		l, old := c.Keys.leaves[key], c.State.Values[key]
		if c.isChanged(key) {
			if _, isPending := next.Pending[key]; !isPending {
				next.Pending[key] = old
			}
			r := Replacement{Old: old, By: by.ID}
			if files := c.listFiles(key); checkout.isCommitted(files) {
				r.Commit = checkout.findLastCommit(files...)
			}
			all := append(slices.Clip(next.Replaced[key]), r)
			next.Replaced[key] = all[max(0, len(all)-maxReplacements):]
		}
		v := Value{Text: l.text, File: l.file, Include: l.include}
		if l.isSecret {
			v.Text, v.Digest = "", c.Digests.compute(c.State.Salt, key, l.text)
		}
		if next.Values[key] = v; !v.isSet() {
			delete(next.Values, key)
		}
	}
	return next
}

func copyMap[V Value | []Replacement](from map[string]V) map[string]V {
	to := make(map[string]V, len(from))
	maps.Copy(to, from)
	return to
}

// Finish returns the state of a host to which the run has applied its sections.
func (c Comparison) Finish() State {
	next := c.State
	next.Pending = copyMap(next.Pending)
	maps.DeleteFunc(next.Pending, func(key string, _ Value) bool {
		return slices.Contains(c.Keys.sections, sectionOf(key)) && !slices.Contains(c.Keys.InPart, sectionOf(key))
	})
	if len(next.Pending) == 0 {
		next.Open = ""
	}
	return next
}
