package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/playbookinfo"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// The table of playbooks is between these lines of playbooks.md. The rest of that page is written by hand.
const (
	tableStart = "<!-- make generate writes this table from the playbooks -->\n"
	tableEnd   = "<!-- end of the table -->\n"
)

// renewPlaybookTable returns the page with a new table.
func renewPlaybookTable(page string, registry runner.Registry) (string, error) {
	before, rest, _ := strings.Cut(page, tableStart)
	_, after, found := strings.Cut(rest, tableEnd)
	if !found {
		return "", errors.New("playbooks.md lacks the comments around its table of playbooks")
	}
	var table strings.Builder
	var single []string
	table.WriteString("\n| playbook | does | variables | consent |\n|---|---|---|---|\n")
	for _, group := range playbookinfo.BuiltIns() {
		fmt.Fprintf(&table, "| **%s** | | | |\n", group.Purpose)
		for _, h := range group.Playbooks {
			book := playbooks.LoadWith(h.Name, playbooks.Options{BuiltIn: true}, &config.Files{}, &config.Problems{}).
				Expand(control.Catalog(registry))
			table.WriteString(formatPlaybookRow(h, playbookinfo.Variables(book, registry)))
			if playbookinfo.IsForOneCluster(book, registry) {
				single = append(single, "`"+h.Name+"`")
			}
		}
	}
	fmt.Fprintf(&table, "\nThese work on one cluster at a time, which `-l` chooses if the inventory has several:\n%s.\n\n",
		strings.Join(single, ", "))
	return before + tableStart + table.String() + tableEnd + after, nil
}

func formatPlaybookRow(h playbookinfo.Header, variables []runner.Variable) string {
	var names []string
	var consent string
	for _, v := range variables {
		switch {
		case v.Consent && v.When != "":
			consent = "asked with `" + v.When + "`"
		case v.Consent && v.Optional:
			consent = "asked"
		case v.Consent:
			consent = "required"
		case v.Required:
			names = append(names, "**"+v.Name+"**")
		default:
			names = append(names, v.Name)
		}
	}
	return fmt.Sprintf("| [`%s`](%s) | %s | %s | %s |\n", h.Name, strings.TrimPrefix(h.Manual, "docs/"), h.Phrase(),
		strings.Join(names, ", "), consent)
}
