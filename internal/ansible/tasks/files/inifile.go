package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/pgrun/pgrun/internal/ansible/tasks/module"
	"github.com/pgrun/pgrun/internal/base/lists"
)

// iniOption names an option and its values.
type iniOption struct {
	Option string   `param:"option"`
	Value  *string  `param:"value"`
	Values []string `param:"values"`
}

type iniFile struct {
	Ownership
	iniOption
	Path         module.Path `param:"path|dest,required"`
	Section      string      `param:"section"`
	SectionHas   []iniOption `param:"section_has_values"`
	State        string      `param:"state" choices:"present,absent"`
	Exclusive    bool        `param:"exclusive"`
	NoSpaces     bool        `param:"no_extra_spaces"`
	IgnoreSpaces bool        `param:"ignore_spaces"`
	AllowNoValue bool        `param:"allow_no_value"`
	Inactive     bool        `param:"modify_inactive_option"`
	Create       bool        `param:"create"`
	Follow       bool        `param:"follow"`
	Backup       bool        `param:"backup"`
	Unsafe       bool        `param:"unsafe_writes"`
}

type iniResult struct {
	fileResult
	Written
	RC int `json:"rc,omitempty"`
}

func newIniFile() module.Module {
	return &iniFile{State: "present", Exclusive: true, Inactive: true, Create: true}
}

func (m *iniFile) Validate() error {
	switch {
	case m.Value != nil && m.Values != nil:
		return errors.New(`set either "value" or "values", not both`)
	case m.State == "present" && !m.AllowNoValue && len(m.listValues()) == 0:
		return errors.New(`state "present" needs "value" or "values", or allow_no_value: true`)
	case slices.ContainsFunc(m.SectionHas, func(o iniOption) bool { return o.Option == "" }):
		return errors.New(`each item of section_has_values needs "option"`)
	}
	return nil
}

func (m *iniFile) Run(ctx context.Context, c *module.Call) (module.Outcome, error) {
	out := &iniResult{fileResult: fileResult{Path: string(m.Path)}}
	return runJob(c, out, func(j job) error {
		name, _, err := j.resolvePath(ctx, out.Path, m.Follow)
		if err != nil {
			return err
		}
		before, exists, err := j.readText(ctx, name)
		if err != nil {
			return err
		}
		if !exists && !m.Create {
			out.Failed, out.RC, out.Msg = true, 257, name+" does not exist: set create: true to create it"
			return nil
		}
		defer func() { out.Placed, out.State = j.pathAttributes(ctx, out.Path) }()
		if before, _, err = transform.String(unicode.BOMOverride(transform.Nop), before); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		before = cmp.Or(normalizeLineEnds(before), "\n")
		lines, msg := m.editLines(splitLines(strings.TrimSuffix(before, "\n") + "\n"))
		after := strings.Join(lines, "")
		if out.Msg = msg; after == before {
			return j.setOwnership(ctx, name, m.Ownership)
		}
		if err := j.makeDirs(ctx, path.Dir(name), Ownership{}); err != nil {
			return err
		}
		writing := Writing{Ownership: m.Ownership, Backup: m.Backup, Unsafe: m.Unsafe}
		return j.ensureContent(ctx, name, bytesContent([]byte(after)), writing, &out.Written)
	})
}

// listValues returns the distinct values.
func (o iniOption) listValues() (list []string) {
	if o.Value != nil {
		return []string{*o.Value}
	}
	for _, text := range o.Values {
		list = lists.AppendNew(list, text)
	}
	return list
}

// parseLine returns the value, if the line sets this option. With inactive, the line may be commented out.
func (o iniOption) parseLine(line string, inactive bool) (text string, ok bool) {
	line = strings.TrimLeft(strings.TrimSuffix(line, "\n"), " \t")
	if inactive && strings.IndexAny(line, "#;") == 0 && !strings.HasPrefix(line, o.Option) {
		line = strings.TrimLeft(line[1:], " \t")
	}
	rest, named := strings.CutPrefix(line, o.Option)
	text, assigned := strings.CutPrefix(strings.TrimLeft(rest, " \t"), "=")
	return strings.TrimLeft(text, " \t"), named && (assigned || text == "")
}

func (o iniOption) isSetIn(lines []string) bool {
	wanted := o.listValues()
	return slices.ContainsFunc(lines, func(line string) bool {
		text, ok := o.parseLine(line, true)
		return ok && (len(wanted) == 0 || slices.Contains(wanted, text))
	})
}

// findSection returns the range of the section's lines, without its header.
func (m *iniFile) findSection(lines []string) (from, to int, found bool) {
	named := m.Section == ""
	for at, line := range append(slices.Clone(lines), "[") {
		header, isHeader := strings.CutPrefix(line, "[")
		if !isHeader {
			continue
		}
		if named && !slices.ContainsFunc(m.SectionHas, func(o iniOption) bool { return !o.isSetIn(lines[from:at]) }) {
			return from, at, true
		}
		rest, ok := strings.CutPrefix(strings.TrimSpace(header), strings.TrimSpace(m.Section))
		from, named = at+1, ok && strings.HasPrefix(strings.TrimSpace(rest), "]")
	}
	return 0, 0, false
}

func (m *iniFile) editLines(lines []string) (edited []string, msg string) {
	from, to, found := m.findSection(lines)
	body, msg := slices.Clone(lines[from:to]), "option changed"
	switch {
	case !found && m.State == "present":
		return m.appendSection(lines)
	case m.State == "absent" && m.Option == "":
		from, body, msg = max(from-1, 0), nil, "section removed"
	case m.State == "absent":
		body = slices.DeleteFunc(body, func(line string) bool {
			text, ok := m.parseLine(line, false)
			return ok && (m.Exclusive || slices.Contains(m.listValues(), text))
		})
	case m.Option != "":
		if body = m.setOption(body); len(body) > to-from {
			msg = "option added"
		}
	}
	if slices.Equal(body, lines[from:to]) {
		msg = "OK"
	}
	return slices.Replace(lines, from, to, body...), msg
}

func (m *iniFile) appendSection(lines []string) (edited []string, msg string) {
	lines = append(lines, "["+m.Section+"]\n")
	own := iniOption{Values: m.listValues()}
	for _, required := range m.SectionHas {
		if required.Option != m.Option {
			lines = append(lines, m.formatOption(required.Option, required.listValues()...)...)
		} else if !m.Exclusive {
			own.Values = append(own.Values, required.listValues()...)
		}
	}
	if m.Option == "" {
		return lines, "only section added"
	}
	return append(lines, m.formatOption(m.Option, own.listValues()...)...), "section and option added"
}

func (m *iniFile) formatOption(option string, values ...string) (lines []string) {
	if len(values) == 0 && m.AllowNoValue {
		return []string{option + "\n"}
	}
	separator := " = "
	if m.NoSpaces {
		separator = "="
	}
	for _, text := range values {
		lines = append(lines, option+separator+text+"\n")
	}
	return lines
}

// setOption edits the body of a section. Lines that have a wanted value keep their place.
func (m *iniFile) setOption(body []string) []string {
	missing, isSet := m.listValues(), false
	var others []int
	for at, line := range body {
		text, ok := m.parseLine(line, m.Inactive)
		switch wanted := slices.Index(missing, text); {
		case !ok:
		case wanted >= 0:
			body[at], missing, isSet = m.rewriteLine(line, text), slices.Delete(missing, wanted, wanted+1), true
		case len(missing) == 0 && !isSet:
			body[at], isSet = m.rewriteLine(line, ""), true
		case m.Exclusive && !m.AllowNoValue:
			others = append(others, at)
		}
	}
	for _, at := range others {
		if body[at] = ""; len(missing) > 0 {
			body[at], missing, isSet = m.formatOption(m.Option, missing[0])[0], missing[1:], true
		}
	}
	if isSet && len(missing) == 0 {
		return body
	}
	return slices.Insert(body, findEndOfOptions(body), m.formatOption(m.Option, missing...)...)
}

func (m *iniFile) rewriteLine(line, wanted string) string {
	switch text, active := m.parseLine(line, false); {
	case m.IgnoreSpaces && active && text == wanted:
		return line
	case wanted == "" && m.AllowNoValue:
		return m.Option + "\n"
	}
	return m.formatOption(m.Option, wanted)[0]
}

// findEndOfOptions returns where the blank lines and comments at the end of a section begin.
func findEndOfOptions(body []string) int {
	end := len(body)
	for end > 0 && strings.IndexAny(strings.TrimLeft(body[end-1], " \t"), "#;\n") == 0 {
		end--
	}
	return end
}
