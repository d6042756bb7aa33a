package command

import (
	"cmp"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/command/internal/historyreport"
	"github.com/pgrun/pgrun/command/internal/window"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/runner/control"
)

const historyHelp = `It lists changes of leader, boots, failed backups, the runs of pgrun that
changed something, and the revisions of the inventory with their keys. A
failover has its cause, with the lines that show it. The command changes
nothing and takes no locks. The lines may hold users' data.

      --since TIME         from this time (7 days before --until or now)
      --until TIME         up to this time
  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
  -l, --limit PATTERN      read only hosts of this pattern
` + localHelp + `  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
      --output text|json   json: one entry or warning per line

` + window.Help + `

Exit codes: 0 all logs were read, 2 a log could not be read, 3 a host could not
be reached, 4 invalid input`

// defaultHistory is as long as PostgreSQL's logs are kept.
const defaultHistory = 7 * 24 * time.Hour

func (p *program) historyCommand() *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "Shows what happened to the cluster, and the cause of each failover",
		UsageText: "pgrun history [flags]", Description: historyHelp,
		Flags: flagsOf("inventory extra-vars limit local as user private-key output",
			&cli.StringFlag{Name: "since"}, &cli.StringFlag{Name: "until"},
		),
		Action: p.runHistory,
	}
}

func (p *program) runHistory(c *cli.Context) error {
	if c.NArg() > 0 {
		return usagef("history takes no argument: -l selects hosts, and a date with a time needs quotes")
	}
	if err := checkOutput(c); err != nil {
		return err
	}
	return p.withStatusPlan(c, []string{history.ClockAction, history.Action}, p.showHistory)
}

// passPeriod returns the time that the flags ask about, and adds the variable that carries it to the hosts.
func passPeriod(c *cli.Context) (history.Period, error) {
	w, err := window.Parse(c.String("since"), c.String("until"), defaultHistory, time.Now())
	if err != nil {
		return history.Period{}, usageError{err}
	}
	period := history.Period{Since: w.Since.Time, Until: w.Until.Time}
	return period, c.Set("extra-vars", history.PeriodVariable+"="+period.Encode(time.Now()))
}

func (p *program) showHistory(c *cli.Context, run statusRun) error {
	collector := historyreport.NewCollector(run.period, time.Now)
	control.Run(c.Context, run.plan, control.Operator{Report: collector.Event})
	var reports []historyreport.Report
	isSeen, failures := map[string]bool{}, map[advice.Kind]bool{}
	for _, host := range run.plan.Hosts {
		if name := run.plan.Cluster(host); !isSeen[name] {
			isSeen[name], reports = true, append(reports, collector.Build(name, run.plan.Peers(name), run.plan.IsAllowed))
		}
	}
	for _, r := range reports {
		for _, w := range r.Warnings {
			failures[w.Kind] = true
		}
	}
	delete(failures, "")
	code := exitCode(report.ExitCode(failures, false))
	if c.String("output") == "json" {
		return cmp.Or[error](historyreport.WriteJSON(p.stdout, reports), code)
	}
	return cmp.Or[error](historyreport.WriteText(p.stdout, p.stderr, reports, time.Local), code)
}
