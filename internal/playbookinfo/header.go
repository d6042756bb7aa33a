package playbookinfo

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/playbooks"
)

// Header is the comment with which a playbook begins. Its first line is the summary. A line that begins with a label,
// such as "Deletes:", sets that field, and may continue on indented lines.
type Header struct {
	Name    string // the playbook's
	Summary string
	Text    []string // the lines that have no label; "" separates paragraphs

	Purpose    string // the heading under which the general help lists the playbook
	Interrupts string
	Deletes    string
	Examples   []string // each is labelled "Example:"
	Manual     string   // where to read more
}

// ParseHeader returns the header of a playbook's text.
func ParseHeader(name string, source []byte) Header {
	h := Header{Name: name}
	var field *string // the one that an indented line continues
	for _, line := range readComment(string(source)) {
		label, value, _ := strings.Cut(line, ": ")
		switch labelled := h.findField(label); {
		case labelled != nil:
			field, *labelled = labelled, value
		case field != nil && strings.HasPrefix(line, " "):
			*field += " " + strings.TrimSpace(line)
		case h.Summary == "":
			h.Summary = line
		default:
			field, h.Text = nil, append(h.Text, line)
		}
	}
	text := strings.Trim(strings.Join(h.Text, "\n"), "\n")
	if h.Text = nil; text != "" {
		h.Text = strings.Split(text, "\n")
	}
	return h
}

// Phrase returns the summary as an entry of a list: in lower case, and without the full stop.
func (h Header) Phrase() string {
	first := min(1, len(h.Summary))
	return strings.ToLower(h.Summary[:first]) + strings.TrimSuffix(h.Summary[first:], ".")
}

// findField returns the field that a label sets, or nil. For an example, it adds one.
func (h *Header) findField(label string) *string {
	switch label {
	case "Purpose":
		return &h.Purpose
	case "Interrupts":
		return &h.Interrupts
	case "Deletes":
		return &h.Deletes
	case "Manual":
		return &h.Manual
	case "Example":
		h.Examples = append(h.Examples, "")
		return &h.Examples[len(h.Examples)-1]
	}
	return nil
}

// readComment returns the lines of the first comment of a YAML file, if that comes before any content.
func readComment(text string) []string {
	var lines []string
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \t\r\n")
		comment, isComment := strings.CutPrefix(line, "#")
		switch {
		case strings.HasPrefix(line, "#!"), line == "---", line == "" && len(lines) == 0:
		case isComment:
			lines = append(lines, strings.TrimPrefix(comment, " "))
		default:
			return lines
		}
	}
	return lines
}

// Group is the built-in playbooks of one purpose.
type Group struct {
	Purpose   string
	Playbooks []Header
}

// BuiltIns returns the headers of the built-in playbooks by purpose. Within a purpose, they are sorted by name.
func BuiltIns() []Group {
	groups := []Group{
		{Purpose: "Build and change"}, {Purpose: "Maintain"}, {Purpose: "Upgrade"}, {Purpose: "Back up and restore"},
		{Purpose: "Recover, and change region"},
	}
	names := playbooks.BuiltIns()
	slices.SortFunc(names, func(a, b string) int { // backup.yml before backup-verify.yml
		return strings.Compare(strings.TrimSuffix(a, ".yml"), strings.TrimSuffix(b, ".yml"))
	})
	for _, name := range names {
		text, _ := playbooks.BuiltIn(name) // it was just listed
		h := ParseHeader(name, text)
		at := slices.IndexFunc(groups, func(g Group) bool { return g.Purpose == h.Purpose })
		if at < 0 {
			at, groups = len(groups), append(groups, Group{Purpose: h.Purpose})
		}
		groups[at].Playbooks = append(groups[at].Playbooks, h)
	}
	return groups
}
