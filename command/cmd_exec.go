package command

import (
	"slices"

	"github.com/urfave/cli/v2"
)

const execName = "exec"

const execHelp = `Hosts with the same output are shown together, and failures last.

  pgrun exec all -m ping
  pgrun exec postgres -a 'df -h /var/lib/postgresql'
  pgrun exec db1 -b -m service -a 'name=cron state=restarted'

  -m, --module-name NAME   the module (command)
  -a, --args ARGS          its arguments: a command, key=value, or JSON
  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
` + trustHelp + `  -l, --limit PATTERN      only hosts that also match this pattern
  -C, --check              change nothing; exit 7: something would change
      --local              run on this machine, one of the hosts; uses sudo
      --as HOST            with --local: which host this machine is
      --list-hosts         list the hosts and exit
  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
` + sudoHelp + becomeHelp + hostKeysHelp +
	`  -f, --forks N            connect to at most N hosts at a time (50)
  -D, --diff               show what changes in files
  -v, --verbose            show the steps and the recap, as for a playbook
      --output text|json   json: one event per line; step events have the output
      --log-file FILE      append all events as JSON lines to a file

Exit codes: as for a playbook`

func (p *program) execCommand() *cli.Command {
	ofPlaybooks := []string{
		"tags", "skip-tags", "no-restart", "max-outage", "list-tasks", "syntax-check", "force-handlers", "start-at-task",
	}
	flags := slices.DeleteFunc(runFlags(), func(f cli.Flag) bool { return slices.Contains(ofPlaybooks, f.Names()[0]) })
	return &cli.Command{
		Name: execName, Usage: "Runs one command or module on the hosts of a pattern",
		UsageText: "pgrun exec PATTERN [-m MODULE] [-a ARGS] [flags]", Description: execHelp,
		Flags: append(flags,
			&cli.StringFlag{Name: "module-name", Aliases: []string{"m"}, Value: "command"},
			&cli.StringFlag{Name: "args", Aliases: []string{"a"}},
		),
		Action: p.runExec,
	}
}

// runExec runs a playbook that consists of one task.
func (p *program) runExec(c *cli.Context) error {
	switch {
	case c.Args().First() == "":
		return usagef("on which hosts? exec takes a pattern: pgrun exec all -m ping")
	case c.NArg() > 1:
		return usagef("exec takes one pattern, and the command in quotes after -a: pgrun exec all -a 'df -h'")
	case !c.IsSet("module-name") && !c.IsSet("args") && !isListOnly(c):
		return usagef("what to run? Give a command with -a or a module with -m: pgrun exec all -a uptime")
	}
	if err := checkFlags(c); err != nil {
		return err
	}
	return p.runPlaybook(c, "")
}
