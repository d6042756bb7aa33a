package playbooks

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/ansible/tasks/taskload"
)

// Playbook is a parsed playbook, its imports in place.
type Playbook struct {
	Path    string // as it was named
	BuiltIn bool   // it is the one that pgrun carries
	Plays   []Play
	// Library has what the tasks of all plays share. Package control reads it.
	Library *taskload.Library
}

// WithoutTasks returns the playbook with only the roles that are written in Go.
func (b *Playbook) WithoutTasks() *Playbook {
	roles := *b
	roles.Plays = slices.Clone(b.Plays)
	for i := range roles.Plays {
		roles.Plays[i].Tasks = nil
	}
	return &roles
}

// Play is a play: roles, actions and tasks for the hosts of a pattern.
type Play struct {
	Name           string // its pattern, when it has no name
	Hosts          string // pattern
	Roles          []RoleEntry
	Serial         Serial
	AnyErrorsFatal bool
	RemoteUser     string   // who logs in to hosts without ansible_user
	Tags           []string // its own, and those of the import that brought it
	Pos            config.Pos
	HostsPos       config.Pos // of the pattern
	SerialPos      config.Pos
	BuiltIn        bool // it is in a playbook that pgrun carries
	// Tasks has the tasks, handlers and role folders; nil for a play without any. Package control reads it.
	Tasks *taskload.Play
}

// Empty reports whether the play has nothing to run.
func (p Play) Empty() bool { return len(p.Roles) == 0 && p.Tasks == nil }

// single reports whether the play has one entry, and nothing else.
func (p Play) single() bool { return len(p.Roles) == 1 && p.Tasks == nil }

// Steps returns how many tasks, blocks and role folders the play has at its top.
func (p Play) Steps() int {
	if p.Tasks == nil {
		return 0
	}
	return p.Tasks.Steps()
}

// RoleEntry is a role of a play, or one of its actions.
type RoleEntry struct {
	Role   string   // "": every role that has the action
	Action string   // "": Apply
	Tags   []string // its own and those of its play
	With   []string // variables of the action that -e may give
	Pos    config.Pos
	// ActionPos is the place of the action's name.
	ActionPos config.Pos
	WithPos   config.Pos
	// After is how many steps of the play come before the entry.
	After int
}

// String names the entry as operators do: "etcd" or "etcd: restart".
func (e RoleEntry) String() string {
	switch {
	case e.Action == "":
		return e.Role
	case e.phase():
		return e.Action
	}
	return e.Role + ": " + e.Action
}

// Serial is how many hosts of a play work at a time: one batch after the
// other, the last size repeated. Empty: all hosts at once.
type Serial []Batch

// Batch is the size of a batch: a number of hosts, or a percentage of the
// play's hosts (rounded down, at least one host).
type Batch struct {
	Hosts   int
	Percent int
}

func (b Batch) size(hosts int) int {
	if b.Percent > 0 {
		return max(1, hosts*b.Percent/100)
	}
	return b.Hosts
}

// Split returns the sizes of the batches that a number of hosts falls into.
func (s Serial) Split(hosts int) []int {
	var sizes []int
	for i, left := 0, hosts; left > 0; i++ {
		size := left
		if len(s) > 0 {
			size = min(left, s[min(i, len(s)-1)].size(hosts))
		}
		sizes = append(sizes, size)
		left -= size
	}
	return sizes
}

// one reports whether the batches are of one host each.
func (s Serial) one() bool {
	for _, b := range s {
		if b.Hosts != 1 {
			return false
		}
	}
	return true
}

const tagAlways = tasks.TagAlways

// Selected reports whether -t/--tags (only) and --skip-tags (skip) let an
// entry run. No only means "all". Ansible's rules: "always" runs unless
// skipped, "never" runs only when one of the entry's tags is asked for,
// "tagged" and "untagged" are every entry with or without tags.
func (e RoleEntry) Selected(only, skip []string) bool {
	return tasks.Selection{Only: only, Skip: skip}.Selects(e.Tags)
}

// Select returns the play with the entries that the tags let run.
func (p Play) Select(only, skip []string) Play {
	var selected []RoleEntry
	for _, e := range p.Roles {
		if e.Selected(only, skip) {
			selected = append(selected, e)
		}
	}
	p.Roles = selected
	if p.Tasks != nil && !p.Tasks.Selected(only, skip) {
		p.Tasks = nil
	}
	return p
}

// Tags returns all tags of the playbook, each once, sorted.
func (b *Playbook) Tags() []string {
	var tags []string
	if b.Library != nil {
		tags = slices.Clone(b.Library.Tags)
	}
	for _, p := range b.Plays {
		tags = append(tags, p.Tags...)
		for _, e := range p.Roles {
			tags = append(tags, e.Tags...)
		}
	}
	slices.Sort(tags)
	return slices.Compact(tags)
}

// UnknownTags returns those of the asked for tags that select nothing because
// no entry has them, each with the nearest known one ("" when none is near).
func (b *Playbook) UnknownTags(asked []string) map[string]string {
	known := append(b.Tags(), tagAlways, tasks.TagNever, tasks.TagTagged, tasks.TagUntagged, tasks.TagAll)
	unknown := map[string]string{}
	for _, tag := range asked {
		if !slices.Contains(known, tag) {
			unknown[tag] = config.Nearest(tag, known)
		}
	}
	return unknown
}

// SplitTags splits tags written with commas.
func SplitTags(text string) []string {
	var tags []string
	for tag := range strings.SplitSeq(text, ",") {
		if tag = strings.TrimSpace(tag); tag != "" {
			tags = append(tags, tag)
		}
	}
	return tags
}
