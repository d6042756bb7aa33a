package command

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/manual"
)

func (p *program) manCommand() *cli.Command {
	return &cli.Command{
		Name: "man", Usage: "Prints the man page", UsageText: "pgrun man > pgrun.1",
		Description: "man reads it from ~/.local/share/man/man1/pgrun.1, among other places.",
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return usagef("man takes no argument: pgrun COMMAND --help explains one command")
			}
			return manual.Write(p.stdout, p.newApp(), commitDate())
		},
	}
}

// commitDate returns the date of the commit, so that all builds of one commit write the same man page.
func commitDate() string {
	date, _, _ := strings.Cut(buildSetting(buildInfo(), "vcs.time"), "T")
	return date
}
