package playbooks

import (
	"slices"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/ansible/tasks"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
)

// Playbook is a parsed playbook with its imports expanded.
type Playbook struct {
	Path    string // the name as given
	BuiltIn bool   // embedded in pgrun
	Plays   []Play
	// Library holds the state that the tasks of all plays share.
	Library Library
}

// Library is the shared state of a playbook's tasks. Only Load makes one.
type Library interface {
	// TaskTags returns the tags of all tasks.
	TaskTags() []string
}

// Tasks are the tasks, handlers and role directories of a play. Only Load makes them.
type Tasks interface {
	// Steps returns the number of top-level tasks, blocks and role directories.
	Steps() int
	// Selected reports whether --tags and --skip-tags leave a task to run.
	Selected(only, skip []string) bool
	// SkipUntil skips the tasks before the named one, and reports whether the play has that task.
	SkipUntil(task string) bool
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
	Name           string // defaults to the pattern
	Hosts          string // pattern
	Roles          []RoleEntry
	Serial         Serial
	AnyErrorsFatal bool
	RemoteUser     string   // login user for hosts without ansible_user
	Tags           []string // its own tags and those of its import
	Pos            config.Pos
	HostsPos       config.Pos // position of the pattern
	SerialPos      config.Pos
	BuiltIn        bool // the play is from a built-in playbook
	// Title says what a built-in play does. It is the comment "# title: ..." after the name, or else the name.
	// Ansible's plays have no key for it.
	Title string
	// Tasks is nil if the play has none.
	Tasks Tasks
}

// Empty reports whether the play has nothing to run.
func (p Play) Empty() bool { return len(p.Roles) == 0 && p.Tasks == nil }

// hasSingleEntry reports whether the play has exactly one role entry and no tasks.
func (p Play) hasSingleEntry() bool { return len(p.Roles) == 1 && p.Tasks == nil }

// Steps returns the number of top-level tasks, blocks and role directories in the play.
func (p Play) Steps() int {
	if p.Tasks == nil {
		return 0
	}
	return p.Tasks.Steps()
}

// RoleEntry is a role of a play, or one of its actions.
type RoleEntry struct {
	Role   string   // "" means every role that has the action
	Action string   // "" means Apply
	Tags   []string // its own and those of its play
	With   []string // variables of the action that can be set with -e
	Pos    config.Pos
	// ActionPos is the position of the action's name.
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
	case e.isPhase():
		return e.Action
	}
	return e.Role + ": " + e.Action
}

// Serial lists the batch sizes of a play. Batches run one after another, and the last size repeats. If it is empty, all
// hosts run at once.
type Serial []Batch

// Batch is the size of a batch: a number of hosts, or a percentage of the
// play's hosts (rounded down, at least one host).
type Batch struct {
	Hosts   int
	Percent int
}

func (b Batch) hostCount(hosts int) int {
	if b.Percent > 0 {
		return max(1, hosts*b.Percent/100)
	}
	return b.Hosts
}

// Split returns the batch sizes for a number of hosts.
func (s Serial) Split(hosts int) []int {
	var sizes []int
	for i, left := 0, hosts; left > 0; i++ {
		size := left
		if len(s) > 0 {
			size = min(left, s[min(i, len(s)-1)].hostCount(hosts))
		}
		sizes = append(sizes, size)
		left -= size
	}
	return sizes
}

// isOneByOne reports whether every batch has exactly one host.
func (s Serial) isOneByOne() bool {
	for _, b := range s {
		if b.Hosts != 1 {
			return false
		}
	}
	return true
}

const tagAlways = tasks.TagAlways

// Selected reports whether an entry runs with the given --tags (only) and --skip-tags (skip). If no --tags are given,
// "all" is assumed. The rules are Ansible's: "always" runs unless skipped, "never" runs only if one of the entry's tags
// is requested, and "tagged" and "untagged" select the entries with and without tags.
func (e RoleEntry) Selected(only, skip []string) bool {
	return tasks.Selection{Only: only, Skip: skip}.Selects(e.Tags)
}

// Select returns the play with only the entries that the tags select.
func (p Play) Select(only, skip []string) Play {
	selected := lists.Filter(p.Roles, func(e RoleEntry) bool { return e.Selected(only, skip) })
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
		tags = b.Library.TaskTags()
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

// UnknownTags returns the requested tags that the playbook does not have. Each maps to the closest existing tag, or to
// "" if none is close.
func (b *Playbook) UnknownTags(asked []string) map[string]string {
	known := append(b.Tags(), tagAlways, tasks.TagNever, tasks.TagTagged, tasks.TagUntagged, tasks.TagAll)
	unknown := map[string]string{}
	for _, tag := range asked {
		if !slices.Contains(known, tag) {
			unknown[tag] = spelling.Nearest(tag, known)
		}
	}
	return unknown
}
