package system

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// fstabEntry is a line of an fstab file.
type fstabEntry struct {
	Fstab   string      `param:"fstab" json:"fstab"`
	Src     module.Path `param:"src" json:"src,omitempty"`
	Path    module.Path `param:"path|name,required" json:"name"`
	Type    string      `param:"fstype" json:"fstype,omitempty"`
	Options string      `param:"opts" json:"opts"`
	Dump    string      `param:"dump" json:"dump"`
	Pass    string      `param:"passno" json:"passno"`
}

func escapeFstab(field string) string {
	return strings.NewReplacer(`\`, `\134`, " ", `\040`, "&", `\046`, "\t", `\011`, "\n", `\012`).Replace(field)
}

func (e fstabEntry) formatFields() []string {
	fields := []string{string(e.Src), string(e.Path), e.Type, e.Options, e.Dump, e.Pass}
	for at, field := range fields {
		fields[at] = escapeFstab(field)
	}
	return fields
}

// matchLine returns the fields of a line if it is about this mount point, and otherwise nil.
func (e fstabEntry) matchLine(line string) []string {
	fields := strings.Fields(line)
	if comment := slices.IndexFunc(fields, func(field string) bool { return field[0] == '#' }); comment >= 0 {
		fields = fields[:comment]
	}
	switch {
	case len(fields) < 4 || len(fields) > 6 || fields[1] != escapeFstab(string(e.Path)):
		return nil
	case e.Path == "none" && fields[2] == "swap" && e.Src != "" && fields[0] != escapeFstab(string(e.Src)):
		return nil // all swap areas have this mount point
	}
	return fields
}

func (e fstabEntry) addTo(fstab string) string {
	lines, wanted, found := lists.Lines(fstab), e.formatFields(), false
	for at, line := range lines {
		if fields := e.matchLine(line); fields != nil {
			if found = true; !slices.Equal(fields, wanted) {
				lines[at] = strings.Join(wanted, " ")
			}
		}
	}
	return joinLines(appendIf(lines, !found, strings.Join(wanted, " ")))
}

// removeFrom removes the entry. As in Ansible, only a line of exactly six fields is removed.
func (e fstabEntry) removeFrom(fstab string) (after string) {
	for line := range strings.Lines(fstab) {
		if e.matchLine(line) == nil || len(strings.Fields(line)) != 6 {
			after += line
		}
	}
	return after
}
