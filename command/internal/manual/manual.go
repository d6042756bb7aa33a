// Package manual writes the man page. cli's ToMan is of no use here: it knows
// the names of the flags, and what they do is in the texts of --help.
package manual

import (
	_ "embed"
	"fmt"
	"io"
	"strings"
	"text/template"

	"github.com/pgrun/pgrun/command/internal/helptext"
	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

//go:embed pgrun.1.tmpl
var pageText string

// page has the parts of the main help that are sections of their own.
type page struct {
	App                                    *cli.App
	Date                                   string
	Synopsis, Description, Examples, Exits []helptext.Block
	Options                                []section
}

// section is a list below a heading.
type section struct {
	Heading string
	Entries []helptext.Block
}

// Write writes the page of an app whose main help is its template.
func Write(w io.Writer, app *cli.App, date string) error {
	t, err := template.New("man").Funcs(template.FuncMap{
		"roff": roff, "blocks": blocks, "parse": helptext.Parse,
	}).Parse(pageText)
	if err != nil {
		return err
	}
	p := page{App: app, Date: date}
	for _, part := range strings.Split(app.CustomAppHelpTemplate, "\n\n")[1:] { // the first is the app's Usage
		p.add(helptext.Parse(part))
	}
	return t.Execute(w, p)
}

// add puts a part of the main help into its section.
func (p *page) add(part []helptext.Block) {
	switch first := part[0]; {
	case first.Term != "" && len(first.Lines) == 0:
		p.Synopsis = append(p.Synopsis, part...)
	case first.Term != "":
		p.Examples = append(p.Examples, part...)
	case len(part) == 1:
		p.Description = append(p.Description, first)
	case first.Text() == "Exit codes":
		p.Exits = part[1:]
	case strings.HasPrefix(part[1].Term, "-"): // not the list of verbs: each has its own help
		p.Options = append(p.Options, section{first.Text(), part[1:]})
	}
}

// label matches a line that explains one value of a flag.
var label = regexp.MustCompile(`^\w+: `)

// blocks returns paragraphs and entries in roff.
func blocks(list []helptext.Block) string {
	var text strings.Builder
	for i, b := range list {
		switch {
		case b.Term != "":
			fmt.Fprintf(&text, ".TP\n\\fB%s\\fR\n", roff(b.Term))
		case i > 0:
			text.WriteString(".PP\n")
		}
		for n, line := range b.Lines {
			if n > 0 && b.Term != "" && label.MatchString(line) {
				text.WriteString(".br\n")
			}
			text.WriteString(roff(line) + "\n")
		}
	}
	return strings.TrimSuffix(text.String(), "\n")
}

// roff escapes a line, so that what is copied from the page works in a shell.
func roff(line string) string {
	line = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`).Replace(line)
	if strings.HasPrefix(line, ".") {
		return `\&` + line
	}
	return line
}
