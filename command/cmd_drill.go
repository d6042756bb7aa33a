package command

import "github.com/urfave/cli/v2"

const drillHelp = `It kills all processes of the service at once, while a host of the cluster
writes like an application. Then it reports how long writes were unavailable,
how many acknowledged rows were lost, and the inventory's target (patroni.rto).
It refuses an unhealthy cluster, and exits when everything has recovered. The
host restarts the service by itself, even if pgrun is interrupted.

pgrun shows what it would kill, and asks for the name of the cluster.

      --kill WHAT          leader: its Patroni and PostgreSQL, for long enough
                           that a replica has to take over
                           replica: the same on a synchronous replica
                           host: like leader, but its host goes silent first, as
                           after a power failure; SSH sessions continue
                           balancer: HAProxy on the host with the shared address
                           etcd: the etcd leader
      --yes CLUSTER        do it without asking; the same as -e consent=CLUSTER
  -C, --check              kill nothing: show what would happen

  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
  -l, --limit PATTERN      hosts of one cluster, if the inventory has several
  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
  -v, --verbose            show unchanged steps too
      --output text|json   json: one event per line; report events hold the
                           measurements
      --log-file FILE      append all events as JSON lines to a file

Exit codes: 0 the target was met, 2 it was missed, 4 invalid input, 6 the
cluster is unhealthy and nothing was killed; the others are as for a playbook`

func (p *program) drillCommand() *cli.Command {
	return &cli.Command{
		Name: "drill", Usage: "Simulates the crash of a service, and measures the impact on clients",
		UsageText: "pgrun drill --kill leader|host|replica|balancer|etcd [flags]", Description: drillHelp,
		Flags: flagsOf("inventory extra-vars limit check user private-key verbose output log-file",
			&cli.StringFlag{Name: "kill"}, &cli.StringFlag{Name: "yes"},
		),
		Action: p.runDrill,
	}
}

// runDrill runs the playbook drill.yml with variables taken from the flags.
func (p *program) runDrill(c *cli.Context) error {
	switch {
	case c.NArg() > 0:
		return usagef("drill takes no argument: name the service with --kill, and the cluster with --yes")
	case c.String("kill") == "":
		return usagef("what to kill? --kill takes leader, host, replica, balancer or etcd")
	}
	if err := checkOutput(c); err != nil {
		return err
	}
	variables := []string{"kill=" + c.String("kill")}
	if c.IsSet("yes") {
		variables = append(variables, "consent="+c.String("yes"))
	}
	return p.runPlaybook(c, "drill.yml", variables...)
}
