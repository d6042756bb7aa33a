package command

import "github.com/urfave/cli/v2"

const drillHelp = `It ends all processes of the service at once, while a host of the cluster writes
as an application does. Then it says for how long nobody could write, how many
acknowledged rows are lost, and what the inventory promises (patroni.rto). It
refuses a cluster that is not well, and ends when everything is back. The host
starts the service again by itself, whatever becomes of pgrun.

pgrun shows what it would kill, and asks for the name of the cluster.

      --kill WHAT          leader: Patroni and PostgreSQL there, until a replica
                           must have taken over
                           replica: the same on a synchronous replica
                           balancer: HAProxy where the shared address is
                           etcd: the member that leads
      --yes CLUSTER        do it without asking; the same as -e consent=CLUSTER
  -C, --check              kill nothing: say what would happen

  -i, --inventory FILE     inventory file or folder, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
  -l, --limit PATTERN      hosts of one cluster, if the inventory has several
  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
  -v, --verbose            show unchanged steps too
      --output text|json   json: the events, one a line; a report has figures
      --log-file FILE      append all events as JSON lines to a file

Exit codes: 0 the promise held, 2 it did not, 4 wrong input, 6 the cluster is not
well and nothing was killed; the others are those of a playbook`

func (p *program) drillVerb() *cli.Command {
	return &cli.Command{
		Name: "drill", Usage: "Kills a part of a cluster, as a crash would, and measures what clients notice",
		UsageText: "pgrun drill --kill leader|replica|balancer|etcd [flags]", Description: drillHelp,
		Flags: flagsOf("inventory extra-vars limit check user private-key verbose output log-file",
			&cli.StringFlag{Name: "kill"}, &cli.StringFlag{Name: "yes"},
		),
		Action: p.drill,
	}
}

// drill is the playbook drill.yml with what that needs.
func (p *program) drill(c *cli.Context) error {
	switch {
	case c.NArg() > 0:
		return usagef("drill takes no argument: --kill names what to kill, and --yes the cluster")
	case c.String("kill") == "":
		return usagef("what to kill? --kill takes leader, replica, balancer or etcd")
	}
	if err := checkOutput(c); err != nil {
		return err
	}
	variables := []string{"kill=" + c.String("kill")}
	if c.IsSet("yes") {
		variables = append(variables, "consent="+c.String("yes"))
	}
	return p.play(c, "drill.yml", variables...)
}
