package command

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/report"
)

const statusHelp = `Faults come first, each with what to do. The command changes nothing. Without
--drift it takes no locks, so it also works during another run.

  -i, --inventory FILE     inventory file or folder, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
  -l, --limit PATTERN      only hosts of this pattern
  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
      --output text|json   json: for each cluster a line with ok, then a line
                           for each fault (state: failed) and for each fact
      --drift              also say on which hosts site.yml would change something:
                           takes as long as site.yml --check, and needs the
                           passwords and the hosts' locks as that does
      --watch              look every five seconds until ^C; in a log, a line for
                           each cluster, or for each fault

Exit codes: 0 all is well, 4 wrong input, 6 something is not well`

func (p *program) statusVerb() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "Shows who leads, what runs, and what is not well",
		UsageText: "pgrun status [flags]", Description: statusHelp,
		Flags: flagsOf("inventory extra-vars limit user private-key output",
			&cli.BoolFlag{Name: "drift"}, &cli.BoolFlag{Name: "watch"},
		),
		Action: p.status,
	}
}

func (p *program) status(c *cli.Context) error {
	if err := checkStatusFlags(c); err != nil {
		return err
	}
	paths, err := sources(c)
	if err != nil {
		return err
	}
	problems := &config.Problems{}
	inv := p.listHosts(c, paths, problems)
	checkTrust(c, "", inv.Files, problems)
	shown := &stage{stderr: p.stderr}
	transport, err := p.remote(c, shown.event)
	if err != nil {
		return err
	}
	defer transport.Dialer.Close()
	options := control.Options{
		Self: p.self, Registry: p.registry, Problems: problems, Inventory: inv, Transport: transport,
		Playbook: &playbooks.Playbook{Path: "status", Plays: []playbooks.Play{{
			Name: "status", Hosts: "all", BuiltIn: true, Roles: []playbooks.RoleEntry{{Action: "status"}},
		}}},
		Limit: c.String("limit"), Check: true, Shows: true, Patience: control.PatiencePushed,
	}
	plan, err := control.Prepare(c.Context, options)
	if err != nil {
		return err
	}
	site, err := p.siteFor(c, options)
	if err != nil {
		return err
	}
	if c.Bool("watch") {
		return p.watchStatus(c, plan, shown)
	}
	well, err := lookOnce(c, plan, site, shown, p.statusReporter(c, plan, p.stdout))
	if err == nil && !well {
		err = exitCode(report.ExitRefused)
	}
	return err
}

func checkStatusFlags(c *cli.Context) error {
	switch err := checkOutput(c); {
	case c.NArg() > 0:
		return usagef("status takes no argument: -i names the inventory, -l the hosts")
	case err != nil:
		return err
	case c.Bool("watch") && c.Bool("drift"):
		return usagef("--watch looks every five seconds, and --drift takes longer: leave one out")
	}
	return nil
}

// lookOnce asks all hosts, also for their drift from site if that is set, and returns whether
// all is well.
func lookOnce(c *cli.Context, plan, site *control.Plan, shown *stage, reporter report.Reporter) (well bool, err error) {
	shown.reporter, well = reporter, true
	tell := func(e runner.Event) {
		well = well && !report.Faulty(e)
		shown.event(e)
	}
	control.Run(c.Context, plan, control.Operator{Report: tell})
	if site != nil {
		drift(c.Context, site, tell)
	}
	return well, reporter.Close()
}

// statusEvery is how long --watch waits between two looks: as long as Patroni's fastest loop.
const statusEvery = 5 * time.Second

// watchStatus looks again and again until it is interrupted. On a terminal, each look replaces
// the last one.
func (p *program) watchStatus(c *cli.Context, plan *control.Plan, shown *stage) error {
	for {
		var text bytes.Buffer
		reporter := p.statusReporter(c, plan, &text)
		if c.String("output") == "text" && !isTerminal(p.stdout) {
			reporter = report.StatusLines(&text, report.Options{}, plan.Hosts, plan.Cluster)
		}
		if _, err := lookOnce(c, plan, nil, shown, reporter); err != nil {
			return err
		}
		if c.String("output") == "text" && isTerminal(p.stdout) {
			screen := strings.ReplaceAll(time.Now().Format(time.TimeOnly)+"  ^C ends this\n\n"+text.String(), "\n", "\x1b[K\n")
			text.Reset()
			text.WriteString("\x1b[H" + screen + "\x1b[J")
		}
		if _, err := p.stdout.Write(text.Bytes()); err != nil {
			return fmt.Errorf("write the status: %w", err)
		}
		time.Sleep(statusEvery)
	}
}

func (p *program) statusReporter(c *cli.Context, plan *control.Plan, w io.Writer) report.Reporter {
	if c.String("output") == "json" {
		return report.StatusJSON(w, plan.Hosts, plan.Cluster)
	}
	o := report.Options{Color: colored(p.stdout)}
	for _, role := range p.registry {
		if role.Group == "" { // what every host has tells less than who leads
			o.Last = append(o.Last, role.Name)
		}
	}
	if !isTerminal(p.stdout) {
		return report.Status(w, o, nil, plan.Hosts, plan.Cluster)
	}
	return report.Status(w, o, func() int { columns, _ := size(p.stdout); return columns }, plan.Hosts, plan.Cluster)
}

// siteBook describes the whole cluster.
const siteBook = "site.yml"

// siteFor prepares the check of site.yml for --drift, with the options of the status. It returns
// nil without the flag.
func (p *program) siteFor(c *cli.Context, o control.Options) (*control.Plan, error) {
	if !c.Bool("drift") {
		return nil, nil
	}
	o.Playbook, o.Shows = p.playbookOf(c, siteBook, o.Inventory, o.Problems).WithoutTasks(), false
	return control.Prepare(c.Context, o)
}

// drift checks what site.yml would change, and tells how much that is on each host.
func drift(ctx context.Context, site *control.Plan, tell func(runner.Event)) {
	summary := control.Run(ctx, site, control.Operator{Report: func(e runner.Event) {
		if e.Failure != nil && e.Failure.Kind != runner.KindUnreachable { // status has told that
			tell(e)
		}
	}})
	for _, host := range site.Hosts {
		if n := summary.Hosts[host].Changed; n > 0 {
			tell(runner.Event{
				Event: runner.EventStatus, Host: host, State: runner.Failed,
				Why: fmt.Sprintf("steps of %[2]s that would change something here: %[1]d; `pgrun %[2]s --check --diff` shows them",
					n, siteBook),
			})
		}
	}
}
