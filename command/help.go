package command

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/manual"
	"github.com/pgrun/pgrun/command/internal/playbookhelp"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/playbooks"
)

// generalHelp returns the text of pgrun --help. The playbooks in it come from their headers. The rest is written by
// hand, so that it fits 80 columns and has a logical order; a test checks that against the flags.
func generalHelp() string { return helpIntro + playbookhelp.ListBuiltIns() + helpReference }

const helpIntro = `pgrun builds and runs highly available PostgreSQL clusters.

  pgrun PLAYBOOK [flags]
  pgrun COMMAND [flags]

PLAYBOOK is a file, or one of the built-in playbooks. pgrun PLAYBOOK --help
shows what it does, what it interrupts or deletes, its variables and an example.
Flags may come before or after PLAYBOOK.

  pgrun init                                 write inventory.yml for your hosts
  pgrun init --from URI                      the same, to adopt or import data
  pgrun site.yml -i inventory.yml --check    what would change
  pgrun site.yml -i inventory.yml            do it, over SSH
  pgrun site.yml -i inventory.yml --local    the same, on the host itself

`

const helpReference = `Commands (pgrun COMMAND --help)
  init                     write an inventory for your hosts, and its secrets
  inventory                show groups, hosts, and where their values come from
  status                   show the leader, the services, and the cluster health
  logs                     show the logs of all hosts, merged by time
  history                  show what happened, and the cause of each failover
  audit                    check clusters against the CIS benchmark
  exec PATTERN             run one command or module on hosts
  drill                    simulate a crash, and measure the impact on clients
  connect                  show how to connect to the cluster, or start psql
  vault ACTION             encrypt and decrypt files and values, like Ansible
  put-secrets              upload the secret files to AWS Parameter Store
  user-data                print cloud-init user data that builds the cluster
  role [NAME]              print a role's keys, with defaults and explanations
  schema                   print the inventory's JSON Schema, for editors
  completion SHELL         print the completion script for bash, zsh or fish
  man                      print the man page
  version                  print the version, as --version does

What to run on
  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others: key=value, YAML
                           or @FILE; may be repeated
  -l, --limit PATTERN      only hosts of this pattern
  -t, --tags TAGS          only roles with one of these tags, a,b
      --skip-tags TAGS     skip roles with one of these tags
      --start-at-task NAME
                           skip the tasks before this one
      --force-handlers     run notified handlers on a host that has failed
` + trustHelp + vaultFlagsHelp + `
How to run
  -C, --check              change nothing; exit 7: something would change
      --no-restart         change and reload, but postpone restarts
      --max-outage TIME    exit 6 before any change, if writes would be
                           unavailable for longer than TIME, such as 0 or 5s
      --local              run on this machine, one of the hosts; uses sudo
      --as HOST            with --local: which host this machine is
      --list-hosts         list the plays' hosts and exit
      --list-tasks         list the plays' roles, actions and tags and exit
      --syntax-check       check playbook, inventory and SSH settings and exit

How to connect (the inventory's ansible_* variables and ~/.ssh/config apply)
  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
` + sudoHelp + becomeHelp + hostKeysHelp +
	`  -f, --forks N            connect to at most N hosts at a time (50)

What to show
  -D, --diff               show what changes in files
  -v, --verbose            show unchanged, skipped and bookkeeping steps too,
                           and which playbook is a built-in one
      --output text|json   json: one event per line, the recap last
      --log-file FILE      append all events as JSON lines to a file

Exit codes
  0    the hosts are as described (--check: nothing would change)
  1    an unexpected error
  2    a host failed
  3    a host could not be reached, none failed
  4    inventory, playbook, flags or consent are wrong; nothing was changed
  5    another run holds a host's lock
  6    a safety gate refused
  7    with --check: something would change
  130  interrupted: running steps were finished; run again to continue
`

const subcommandTemplate = `{{.UsageText}}

{{.Usage}}.{{if .Description}}
{{.Description}}{{end}}
`

// playbookFlagsHelp ends the help of each playbook.
const playbookFlagsHelp = `Common flags (pgrun --help lists all, and the exit codes)
  -i, --inventory FILE     the inventory (default: inventory.yml)
  -l, --limit PATTERN      only these hosts or groups, or this cluster
  -C, --check              change nothing: show what would happen
`

// helpCommand replaces that of package cli, which knows no playbooks. normalizeArgs turns each --help into it.
func (p *program) helpCommand() *cli.Command {
	return &cli.Command{Name: helpName, Aliases: []string{"h"}, Hidden: true, Action: p.showHelp,
		Usage: "Explains a playbook or a command", UsageText: "pgrun help [PLAYBOOK|COMMAND]"}
}

const helpName = "help"

func (p *program) showHelp(c *cli.Context) error {
	name := c.Args().First()
	if name == "" {
		_, err := io.WriteString(p.stdout, generalHelp())
		return err
	}
	if cmd := c.App.Command(name); cmd != nil {
		cli.HelpPrinter(p.stdout, subcommandTemplate, cmd)
		return nil
	}
	if !isFile(name) && slices.Contains(playbooks.BuiltIns(), name+".yml") {
		name += ".yml"
	}
	if err := p.refuseUnknownPlaybook(name); err != nil {
		return err
	}
	help := p.describePlaybook(name)
	_, err := fmt.Fprintf(p.stdout, "%s\n\n%s\n\n%s", help.Usage(),
		cmp.Or(help.Body(), "It has no opening comment, which would be shown here."), playbookFlagsHelp)
	return err
}

// describePlaybook leaves problems to a run: without the inventory and its settings, a correct playbook may have some.
func (p *program) describePlaybook(name string) playbookhelp.Help {
	return playbookhelp.Describe(playbooks.Load(name, &config.Files{}, &config.Problems{}), p.registry)
}

func (p *program) manCommand() *cli.Command {
	return &cli.Command{
		Name: "man", Usage: "Prints the man page", UsageText: "pgrun man > pgrun.1",
		Description: "man reads it from ~/.local/share/man/man1/pgrun.1, among other places.",
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return usagef("man takes no argument: pgrun COMMAND --help explains one command")
			}
			page := manual.Page{App: p.newApp(), Help: generalHelp(), Date: commitDate()}
			for _, name := range playbooks.BuiltIns() {
				page.Playbooks = append(page.Playbooks, playbookhelp.DescribeBuiltIn(name, p.registry))
			}
			return page.Write(p.stdout)
		},
	}
}

// commitDate returns the date of the commit, so that all builds of one commit write the same man page.
func commitDate() string {
	date, _, _ := strings.Cut(buildSetting(buildInfo(), "vcs.time"), "T")
	return date
}
