// Package options checks pgbackrest.options, and merges them into the configuration files that pgrun writes.
package options

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/runner"
)

const global = "global"

// Sections has the options as the inventory gives them, by command and name. A value is a scalar, a secret or a list.
type Sections map[string]map[string]any

// option is one entry of a section. Each value is a line of the configuration.
type option struct {
	section, name string
	values        []value
}

type value struct {
	text               string
	isSecret, isNested bool
}

func (o option) key() string { return "options." + o.section + "." + o.name }

// list returns the options in a fixed order. One that is null is left out, so a host can undo its group's.
func (s Sections) list() (list []option) {
	for _, section := range slices.Sorted(maps.Keys(s)) {
		for _, name := range slices.Sorted(maps.Keys(s[section])) {
			given, o := s[section][name], option{section: section, name: name}
			items, isList := given.([]any)
			if !isList && given != nil {
				items = []any{given}
			}
			for _, item := range items {
				o.values = append(o.values, convertValue(item))
			}
			if len(o.values) > 0 {
				list = append(list, o)
			}
		}
	}
	return list
}

func convertValue(given any) value {
	switch given := given.(type) {
	case config.Secret:
		return value{text: given.Reveal(), isSecret: true}
	case nil, []any, map[string]any:
		return value{isNested: true}
	}
	text := fmt.Sprint(given)
	switch strings.ToLower(text) {
	case "true", "yes", "on":
		text = "y"
	case "false", "no", "off":
		text = "n"
	}
	return value{text: text}
}

// Find returns the value that an option has for a command, or "".
func (s Sections) Find(command, name string) (text string) {
	for _, o := range s.list() {
		if o.name == name && (o.section == command || o.section == global && text == "") {
			text = o.values[0].text
		}
	}
	return text
}

// FindProcesses returns a command's process-max, or 0.
func (s Sections) FindProcesses(command string) int {
	count, _ := strconv.Atoi(s.Find(command, "process-max"))
	return count
}

// Published is the part of the role's published values that a restore reads. A clone runs in another role.
type Published struct {
	RestoreProcesses int `json:"restore_processes,omitempty"`
}

// ChooseRestoreProcesses returns the processes that the inventory sets for restores on this host, or else automatic.
func ChooseRestoreProcesses(v *runner.View, automatic int) int {
	p, _ := runner.Published[Published](v.Host, "pgbackrest")
	return cmp.Or(p.RestoreProcesses, automatic)
}

// KeepDiff is the option that limits the number of differential backups.
const KeepDiff = "repo-retention-diff"
