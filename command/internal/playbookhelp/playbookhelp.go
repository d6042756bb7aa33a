// Package playbookhelp writes the help of a playbook, and the list of the built-in ones.
package playbookhelp

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/playbookinfo"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

const (
	width      = 79
	termColumn = 27       // where the description of a list entry begins, as in the general help
	maxHeader  = 16 << 10 // bytes of a file that are searched for its header
)

// Help is what pgrun knows of a playbook without an inventory.
type Help struct {
	playbookinfo.Header
	Variables       []runner.Variable
	IsForOneCluster bool
}

// Describe returns the help of a playbook that was loaded.
func Describe(book *playbooks.Playbook, registry runner.Registry) Help {
	book = book.Expand(control.Catalog(registry))
	return Help{
		Header: ReadHeader(book), Variables: playbookinfo.Variables(book, registry),
		IsForOneCluster: playbookinfo.IsForOneCluster(book, registry),
	}
}

// DescribeBuiltIn returns the help of a built-in playbook, even if the working directory has a file of its name.
func DescribeBuiltIn(name string, registry runner.Registry) Help {
	return Describe(playbooks.LoadWith(name, playbooks.Options{BuiltIn: true}, &config.Files{}, &config.Problems{}),
		registry)
}

// ReadHeader returns the header of a playbook. It is empty if the file cannot be read again.
func ReadHeader(book *playbooks.Playbook) playbookinfo.Header {
	if book.BuiltIn {
		text, _ := playbooks.BuiltIn(book.Path) // it was loaded
		return playbookinfo.ParseHeader(book.Path, text)
	}
	text, _ := readStart(book.Path) // the loader reports what is wrong with the file
	return playbookinfo.ParseHeader(book.Path, inputfile.UnifyLineEnds(inputfile.Decode(text)))
}

// readStart returns the start of a regular file. A pipe would block.
func readStart(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxHeader))
}

// Usage returns the command line, with the variables that are required.
func (h Help) Usage() string {
	usage := "pgrun " + h.Name
	for _, v := range h.Variables {
		if v.Required {
			usage += " " + formatTerm(v)
		}
	}
	return usage + " [flags]"
}

// Body returns all that follows the usage, in a form that package helptext can parse.
func (h Help) Body() string {
	lines := append([]string{h.Summary}, h.Text...)
	if h.IsForOneCluster {
		lines = append(lines, "It works on one cluster at a time: if there are several, give -l CLUSTER.")
	}
	parts := []string{strings.Join(lines, "\n"), FormatImpact(h.Header)}
	if len(h.Variables) > 0 {
		list := "Variables\n"
		for _, v := range h.Variables {
			if len(formatTerm(v)) > maxTerm { // the explanation can be wrapped
				v.What, v.Form = v.What+": "+strings.ReplaceAll(v.Form, "|", ", "), ""
			}
			list += formatEntry(formatTerm(v), explainVariable(v))
		}
		parts = append(parts, list)
	}
	if len(h.Examples) > 0 {
		parts = append(parts, "Examples\n  "+strings.Join(h.Examples, "\n  "))
	}
	if h.Manual != "" {
		parts = append(parts, "Manual: "+h.Manual)
	}
	for i, part := range parts {
		parts[i] = strings.Trim(part, "\n")
	}
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), "\n\n")
}

// FormatImpact returns what a playbook interrupts and deletes, as far as its header says that.
func FormatImpact(h playbookinfo.Header) string {
	const column = len("  Interrupts:  ")
	var text string
	for _, impact := range [][2]string{{"Interrupts:", h.Interrupts}, {"Deletes:", h.Deletes}} {
		if impact[1] != "" {
			text += formatAt(column, impact[0], impact[1])
		}
	}
	return text
}

// ListBuiltIns returns the built-in playbooks by purpose, one line each.
func ListBuiltIns() string {
	var text strings.Builder
	for _, group := range playbookinfo.BuiltIns() {
		text.WriteString("Playbooks: " + strings.ToLower(group.Purpose) + "\n")
		for _, h := range group.Playbooks {
			text.WriteString(formatEntry(h.Name, h.Phrase()))
		}
		text.WriteString("\n")
	}
	return text.String()
}

// maxTerm fits a line of 80 columns.
const maxTerm = 78

func formatTerm(v runner.Variable) string { return "-e " + v.Name + "=" + cmp.Or(v.Form, "VALUE") }

func explainVariable(v runner.Variable) string {
	what := strings.TrimPrefix(v.What, v.Form+", to ") // the term has the value already
	if v.Required {
		return what + " (required)"
	}
	if !v.Consent {
		return what
	}
	asks := "A terminal shows the plan and asks for it"
	if v.When != "" {
		asks = "With " + v.When + ", a terminal shows the plan and asks for it"
	}
	what += ", as your consent. " + asks
	switch {
	case v.Optional:
		return what
	case v.Unless != "":
		return what + "; a script must give it. Not needed with " + v.Unless
	}
	return what + "; a script must give it"
}

func formatEntry(term, about string) string { return formatAt(termColumn, term, about) }

// formatAt returns a list entry whose description is wrapped, and begins at a column.
func formatAt(column int, term, about string) string {
	var text strings.Builder
	line := "  " + term
	if len(line)+2 > column {
		text.WriteString(line + "\n")
		line = ""
	}
	line = fmt.Sprintf("%-*s", column-1, line)
	for word := range strings.FieldsSeq(about) {
		if len(line) >= column && len(line)+1+len(word) > width {
			text.WriteString(line + "\n")
			line = strings.Repeat(" ", column-1)
		}
		line += " " + word
	}
	return text.String() + line + "\n"
}
