// Package manual writes the man page. It does not use ToMan from package cli, which knows only the names of pgrun's
// flags: their descriptions are in the hand-written --help texts.
package manual

import (
	_ "embed"
	"fmt"
	"io"
	"strings"
	"text/template"

	"github.com/pgrun/pgrun/command/internal/helptext"
	"github.com/pgrun/pgrun/command/internal/playbookhelp"
	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

//go:embed pgrun.1.tmpl
var pageText string

// Page is what the man page is made of.
type Page struct {
	App       *cli.App
	Help      string // the general help
	Playbooks []playbookhelp.Help
	Date      string
}

// parts holds the parts of the general help that become separate sections.
type parts struct {
	Page
	Synopsis, Description, Examples, Exits []helptext.Block
	Options                                []section
}

// section is a list below a heading.
type section struct {
	Heading string
	Entries []helptext.Block
}

// Write writes the man page.
func (page Page) Write(w io.Writer) error {
	t, err := template.New("man").Funcs(template.FuncMap{
		"roff": escapeRoff, "blocks": formatBlocks, "parse": helptext.Parse,
	}).Parse(pageText)
	if err != nil {
		return err
	}
	p := parts{Page: page}
	// the first paragraph repeats the app's Usage
	for _, part := range strings.Split(page.Help, "\n\n")[1:] {
		p.addPart(helptext.Parse(part))
	}
	return t.Execute(w, p)
}

// addPart adds a part of the main help to the matching section.
func (p *parts) addPart(part []helptext.Block) {
	switch first := part[0]; {
	case first.Term != "" && len(first.Lines) == 0:
		p.Synopsis = append(p.Synopsis, part...)
	case first.Term != "":
		p.Examples = append(p.Examples, part...)
	case len(part) == 1:
		p.Description = append(p.Description, first)
	case first.Text() == "Exit codes":
		p.Exits = part[1:]
	// only lists of flags; those of playbooks and subcommands are skipped, since each has its own help
	case strings.HasPrefix(part[1].Term, "-"):
		p.Options = append(p.Options, section{first.Text(), part[1:]})
	}
}

// label matches a line that explains one value of a flag.
var label = regexp.MustCompile(`^\w+: `)

// formatBlocks formats paragraphs and list entries as roff.
func formatBlocks(list []helptext.Block) string {
	var text strings.Builder
	for i, b := range list {
		switch {
		case b.Term != "":
			fmt.Fprintf(&text, ".TP\n\\fB%s\\fR\n", escapeRoff(b.Term))
		case i > 0:
			text.WriteString(".PP\n")
		}
		for n, line := range b.Lines {
			if n > 0 && b.Term != "" && label.MatchString(line) {
				text.WriteString(".br\n")
			}
			text.WriteString(escapeRoff(line) + "\n")
		}
	}
	return strings.TrimSuffix(text.String(), "\n")
}

// escapeRoff escapes a line, so that text copied from the man page works in a shell.
func escapeRoff(line string) string {
	line = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`).Replace(line)
	if strings.HasPrefix(line, ".") {
		return `\&` + line
	}
	return line
}
