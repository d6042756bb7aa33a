package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/command/internal/logmerge"
	"github.com/pgrun/pgrun/command/internal/window"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

const logsHelp = `The command changes nothing and takes no locks. Logs may hold users' data.

  pgrun logs --since 10m
  pgrun logs --since 03:10 --until 03:15 --service patroni,etcd
  pgrun logs -l db1 --follow
  pgrun logs --local --service postgres

      --since TIME         from this time (one hour before --until or now;
                           with --follow, one minute)
      --until TIME         up to this time
  -s, --service NAMES      only these, a,b: postgres, patroni, watch, etcd,
                           haproxy, pgbouncer, vip, pgbackrest, kernel, system
  -f, --follow             go on with new lines until ^C
  -v, --verbose            show routine lines too, such as connections
  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
  -l, --limit PATTERN      only hosts of this pattern
` + localHelp + `  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
      --output text|json   json: one entry or warning per line

` + window.Help + `

Exit codes: 0 all logs were read, 2 a log could not be read, 3 a host could not
be reached, 4 invalid input, 130 interrupted`

func (p *program) logsCommand() *cli.Command {
	return &cli.Command{
		Name: "logs", Usage: "Shows the logs of all hosts and services, merged by time",
		UsageText: "pgrun logs [flags]", Description: logsHelp,
		Flags: flagsOf("inventory extra-vars limit local as user private-key output verbose",
			&cli.StringFlag{Name: "since"}, &cli.StringFlag{Name: "until"},
			&cli.StringSliceFlag{Name: "service", Aliases: []string{"s"}},
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}},
		),
		Action: p.runLogs,
	}
}

func (p *program) runLogs(c *cli.Context) error {
	options, err := parseLogsFlags(c)
	if err != nil {
		return err
	}
	// The plan of status validates the inventory and selects the hosts. It is not run.
	return p.withStatusPlan(c, []string{runner.ActionStatus}, func(c *cli.Context, run statusRun) error {
		hosts, err := run.listLogHosts(c.Context)
		if err != nil {
			return err
		}
		format := logmerge.Format{JSON: c.String("output") == "json", Color: shouldColor(p.stdout), Zone: time.Local}
		return showLogs(c.Context, hosts, options, logmerge.NewOutput(p.stdout, p.stderr, format))
	})
}

func showLogs(ctx context.Context, hosts []logmerge.Host, o logmerge.Options, out *logmerge.Output) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	result := make(chan error, 1)
	go func() {
		failures, err := logmerge.Run(ctx, hosts, o, out)
		if err != nil {
			result <- fmt.Errorf("cannot write the logs: %w", err)
			return
		}
		result <- exitCode(report.ExitCode(failures, false))
	}()
	select {
	case err := <-result:
		if ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
		select {
		case <-result: //nolint:errcheck // the last lines are written, and the exit code is that of ^C
		case <-time.After(time.Second): // nobody reads the output
		}
	}
	return exitCode(report.ExitInterrupted)
}

func parseLogsFlags(c *cli.Context) (o logmerge.Options, err error) {
	o.Routine, o.Follow = c.Bool("verbose"), c.Bool("follow")
	switch {
	case c.NArg() > 0:
		return o, usagef("logs takes no argument: -l selects hosts, --service selects services, " +
			"and a date with a time needs quotes")
	case o.Follow && c.IsSet("until"):
		return o, usagef("--follow goes on until ^C, but --until ends earlier: use only one of them")
	}
	if err := checkOutput(c); err != nil {
		return o, err
	}
	length := time.Hour
	if o.Follow {
		length = time.Minute
	}
	if o.Window, err = window.Parse(c.String("since"), c.String("until"), length, time.Now()); err != nil {
		return o, usageError{err}
	}
	o.Services, err = parseServices(splitTags(c, "service"))
	return o, err
}

func parseServices(names []string) ([]hostlog.Service, error) {
	var services []hostlog.Service
	for _, name := range names {
		service := hostlog.Service(strings.ToLower(name))
		switch service {
		case "postgresql":
			service = hostlog.Postgres
		case "keepalived", "pacemaker", "corosync":
			service = hostlog.VIP
		}
		if !slices.Contains(hostlog.Services(), service) {
			return nil, usagef("--service: unknown service %q%s: choose from %s", name,
				spelling.DidYouMean(name, serviceNames()), strings.Join(serviceNames(), ", "))
		}
		services = append(services, service)
	}
	return services, nil
}

func serviceNames() []string {
	return lists.Map(hostlog.Services(), func(service hostlog.Service) string { return string(service) })
}

func (run statusRun) listLogHosts(ctx context.Context) ([]logmerge.Host, error) {
	inv := run.options.Inventory
	remote, _ := run.options.Transport.(control.Remote)
	var hosts []logmerge.Host
	for _, name := range run.plan.Hosts {
		connection, err := inv.ResolveConnection(ctx, inv.Host(name))
		if err != nil {
			return nil, err
		}
		connection.Local = connection.Local || run.options.Local
		hosts = append(hosts, logmerge.Host{
			Name: name, Cluster: run.plan.Cluster(name),
			Open: func(ctx context.Context) (io.ReadWriteCloser, error) {
				return remote.OpenTunnel(ctx, connection, name)
			},
		})
	}
	return hosts, nil
}
