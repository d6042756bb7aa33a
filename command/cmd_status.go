package command

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/command/internal/access"
	"github.com/pgrun/pgrun/command/internal/connstring"
	"github.com/pgrun/pgrun/command/internal/sitecheck"
	"github.com/pgrun/pgrun/command/internal/statuspage"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/logs/history"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

const statusHelp = `The impact comes first: whether clients can write and read, whether the cluster
survives the loss of its leader, and up to when it can be restored. Then comes
each cause, with what to do. The command changes nothing and holds no lock.
Without --drift it also works during another run.

  -i, --inventory FILE     inventory file or directory, may be repeated
                           (default: inventory.yml)
  -e, --extra-vars VARS    variables that override all others
  -l, --limit PATTERN      only hosts of this pattern
` + localHelp + `  -u, --user USER          log in as this user
      --private-key FILE   log in with this key
  -v, --verbose            also show the effects of each cause, and the longest
                           running and the costliest statements
      --output FORMAT      text, json or html. json: one line per cluster with
                           "ok" and "impact", then one line per fault (state:
                           failed) and per fact; the recap last. html: a
                           self-contained page, which also shows what each
                           repository can restore
      --drift              also show the hosts that site.yml would change; this
                           takes as long as site.yml --check, and also needs
                           the passwords
      --watch              refresh every five seconds until ^C; without a
                           terminal, print one line per cluster or fault

Exit codes: 0 healthy, 4 invalid input, 6 unhealthy, stopped or unknown`

const localHelp = `      --local              ask only this machine, without SSH; uses sudo
      --as HOST            with --local: which host this machine is
`

func (p *program) statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "Shows the leader, the services, and whether the cluster is healthy",
		UsageText: "pgrun status [flags]", Description: statusHelp,
		Flags: flagsOf("inventory extra-vars limit local as user private-key verbose output",
			&cli.BoolFlag{Name: "drift"}, &cli.BoolFlag{Name: "watch"},
		),
		Action: p.runStatus,
	}
}

func (p *program) runStatus(c *cli.Context) error {
	if err := checkStatusFlags(c); err != nil {
		return err
	}
	actions := listStatusActions(c, runner.ActionStatus)
	if c.Bool("verbose") && !isHTML(c) && slices.ContainsFunc(p.registry, canShowStatements) {
		actions = append(actions, observed.StatementsAction)
	}
	return p.withStatusPlan(c, actions, p.showStatus)
}

// canShowStatements is false for all roles of a program that does without patroni.
func canShowStatements(role runner.Entry) bool {
	_, can := runner.ActionOf(role.Extended(role.New()), observed.StatementsAction)
	return can
}

// statusConnectTimeout allows for one lost SYN. A host that has accepted the connection gets the usual time.
const statusConnectTimeout = 2 * time.Second

// statusRun is a prepared read-only run.
type statusRun struct {
	plan    *control.Plan
	drift   *control.Plan // nil without --drift
	options control.Options
	shown   *eventRelay
	period  history.Period // of the history, if the run has that action
}

func isHTML(c *cli.Context) bool { return c.String("output") == "html" }

// listStatusActions returns an action, together with those that the page needs.
func listStatusActions(c *cli.Context, action string) []string {
	if isHTML(c) {
		return slices.Compact([]string{history.ClockAction, action, runner.ActionStatus, details.Action, history.Action})
	}
	return []string{action}
}

// withStatusPlan prepares a run of read-only actions, and calls use with it.
func (p *program) withStatusPlan(c *cli.Context, actions []string, use func(*cli.Context, statusRun) error) error {
	if err := checkLocalFlags(c); err != nil {
		return err
	}
	run := statusRun{shown: &eventRelay{stderr: p.stderr}}
	if slices.Contains(actions, history.Action) {
		var err error
		if run.period, err = passPeriod(c); err != nil {
			return err
		}
	}
	paths, err := inventorySources(c)
	if err != nil {
		return err
	}
	inv, problems := p.listHosts(c, paths)
	checkTrust(c, "", inv.Files, problems)
	transport, err := p.newTransport(c, statusConnectTimeout, run.shown.forward)
	if err != nil {
		return err
	}
	defer transport.Dialer.Close()
	book := newStatusPlaybook(actions...)
	run.options = control.Options{
		Self: p.self, Registry: p.registry, Problems: problems, Inventory: inv, Transport: transport, Playbook: book,
		Limit: c.String("limit"), Check: true, Shows: true, Patience: control.PatiencePushed,
		Local: c.Bool("local"), As: c.String("as"),
	}
	if c.Bool("verbose") {
		run.options.Verbosity = 1
	}
	if run.plan, err = control.Prepare(c.Context, run.options); err != nil {
		return err
	}
	if run.drift, err = p.prepareDriftCheck(c, run.options); err != nil {
		return err
	}
	if p.recap.begin(); p.recap.isWanted && c.Command.Name != "logs" { // logs first prints what it has read
		defer p.exitOnSignal()()
	}
	return use(c, run)
}

func newStatusPlaybook(actions ...string) *playbooks.Playbook {
	book := &playbooks.Playbook{Path: "status"}
	for _, action := range actions {
		book.Plays = append(book.Plays,
			playbooks.Play{Name: "status", Hosts: "all", BuiltIn: true, Roles: []playbooks.RoleEntry{{Action: action}}})
	}
	return book
}

func (p *program) showStatus(c *cli.Context, run statusRun) error {
	if c.Bool("watch") {
		return p.watchStatus(c, run)
	}
	if isHTML(c) {
		clusters, err := p.collectClusters(c, run, false)
		if err != nil {
			return err
		}
		isFaulty := slices.ContainsFunc(clusters, func(cluster *statuspage.Cluster) bool { return len(cluster.Faults) > 0 })
		return cmp.Or(p.writePage(c, run, clusters), exitUnless(!isFaulty))
	}
	healthy, err := p.checkStatus(c, run, p.statusReporter(c, run.plan, p.stdout))
	return cmp.Or(err, exitUnless(healthy))
}

func exitUnless(ok bool) error {
	if ok {
		return nil
	}
	return exitCode(report.ExitRefused)
}

func (p *program) collectClusters(c *cli.Context, run statusRun, withAudit bool) ([]*statuspage.Cluster, error) {
	collector := statuspage.NewCollector(run.plan, run.period)
	if withAudit {
		collector.StartAudit(run.options.Inventory, run.options.Registry)
	}
	_, err := p.checkStatus(c, run, collector)
	return collector.Clusters, err
}

// writePage adds what `pgrun connect` knows, and prints the page.
func (p *program) writePage(c *cli.Context, run statusRun, clusters []*statuspage.Cluster) error {
	inv, reported := run.options.Inventory, &config.Problems{} // for the clusters of the run
	all, ports := control.AccessTo(c.Context, inv, p.registry, false, reported), control.Ports(inv, p.registry, reported)
	for _, cluster := range clusters {
		chosen, _ := chooseCluster(all, cluster.Name)
		if cluster.Partner = chosen.Partner; len(chosen.Writes) > 0 && len(chosen.Reads) > 0 {
			cluster.Connect = listConnectFields(access.New(inv, ports, all, chosen))
		}
	}
	return statuspage.Page{Time: time.Now(), Version: release.Number, Clusters: clusters}.Write(p.stdout)
}

func listConnectFields(cluster access.Cluster) []statuspage.Field {
	login, _, err := cluster.ChooseLogin("", "")
	if err != nil {
		login = runner.Login{Role: "ROLE", Database: "DATABASE"}
	}
	writes := cluster.Target(access.Request{Login: login})
	reads := cluster.Target(access.Request{Login: login, IsReplica: true})
	direct := cluster.Target(access.Request{Login: login, IsDirect: true})
	tls := "none"
	if cluster.Partner != "" {
		tls = "both.crt has the CA certificates of both clusters (pki.ca_certificate)"
	} else if writes.CAFile != "" {
		writes.CAFile, reads.CAFile, direct.CAFile = "ca.crt", "ca.crt", "ca.crt" // the reader has other directories
		tls = "ca.crt is the cluster's CA certificate (pki.ca_certificate)"
	}
	fields := []statuspage.Field{
		{Name: "Login", Value: connstring.ReplaceUnprintable("role " + login.Role + ", database " + login.Database)},
		{Name: "Writes", Value: "`" + writes.URI() + "`"}, {Name: "Reads", Value: "`" + reads.URI() + "`"},
		{Name: "JDBC", Value: "`" + writes.JDBC() + "`"}, {Name: "TLS", Value: tls},
	}
	if writes.PoolMode == connstring.NoPool {
		return fields
	}
	return slices.Insert(fields, 2, statuspage.Field{
		Name: "Direct", Value: "`" + direct.URI() + "` has no pool: for migrations, dumps, LISTEN and people",
	})
}

func checkStatusFlags(c *cli.Context) error {
	switch output := c.String("output"); {
	case c.NArg() > 0:
		return usagef("%s takes no argument: -i names the inventory, and -l selects hosts", c.Command.Name)
	case !slices.Contains([]string{"text", "json", "html"}, output):
		return usagef("--output %s: must be text, json or html", output)
	case c.Bool("watch") && isHTML(c):
		return usagef("--watch repeats the status, but --output html writes one page: use only one of them")
	case c.Bool("watch") && c.Bool("drift"):
		return usagef("--watch refreshes every five seconds, but --drift takes longer: use only one of them")
	}
	return nil
}

// checkStatus queries all hosts and reports whether everything is healthy.
func (p *program) checkStatus(c *cli.Context, run statusRun, reporter report.Reporter) (healthy bool, err error) {
	run.shown.reporter, healthy = p.completeAdvice(c, run.plan, reporter), true
	emit := func(e runner.Event) {
		healthy = healthy && !report.Faulty(e)
		run.shown.forward(e)
	}
	var faults []runner.Event
	control.Run(c.Context, run.plan, control.Operator{Report: func(e runner.Event) {
		if report.Faulty(e) {
			faults = append(faults, e)
		} else {
			emit(e)
		}
	}})
	if c.Command.Name == "status" && !c.Bool("watch") {
		p.explainBySite(c, run.options, faults)
	}
	for _, e := range faults {
		emit(e)
	}
	if run.drift != nil {
		reportDrift(c.Context, run.drift, emit)
	}
	return healthy, reporter.Close()
}

// explainBySite adds what site.yml would find to the services that are down without a known cause.
func (p *program) explainBySite(c *cli.Context, o control.Options, faults []runner.Event) {
	timeout := sitecheck.Timeout
	if c.Bool("drift") {
		timeout = control.PatiencePushed
	} else if sitecheck.WouldWaitForEtcd(faults) {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context, timeout)
	defer cancel()
	sitecheck.Explain(ctx, faults, func(ctx context.Context, limit string, emit func(runner.Event)) error {
		o.Problems, o.Limit, o.Shows = &config.Problems{}, limit, false
		o.Playbook = &playbooks.Playbook{Path: sitePlaybook, BuiltIn: true}
		for _, action := range []string{"check", "apply"} { // the later plays need a running service
			o.Playbook.Plays = append(o.Playbook.Plays,
				playbooks.Play{Name: action, Hosts: "all", BuiltIn: true, Roles: []playbooks.RoleEntry{{Action: action}}})
		}
		plan, err := control.Prepare(ctx, o)
		if err != nil {
			return err
		}
		control.Run(ctx, plan, control.Operator{Report: emit})
		return nil
	})
}

// statusInterval is how often --watch refreshes. It equals Patroni's shortest loop_wait.
const statusInterval = 5 * time.Second

// watchStatus repeats the status check until it is interrupted. On a terminal, each result replaces the previous one.
func (p *program) watchStatus(c *cli.Context, run statusRun) error {
	plan := run.plan
	for {
		var text bytes.Buffer
		reporter := p.statusReporter(c, plan, &text)
		if c.String("output") == "text" && !isTerminal(p.stdout) {
			reporter = report.StatusLines(&text, report.Options{}, plan.Hosts, plan.Cluster)
		}
		if _, err := p.checkStatus(c, run, reporter); err != nil {
			return err
		}
		if c.String("output") == "text" && isTerminal(p.stdout) {
			screen := strings.ReplaceAll(time.Now().Format(time.TimeOnly)+"  ^C to quit\n\n"+text.String(), "\n", "\x1b[K\n")
			text.Reset()
			text.WriteString("\x1b[H" + screen + "\x1b[J")
		}
		if _, err := p.stdout.Write(text.Bytes()); err != nil {
			return fmt.Errorf("cannot write the status: %w", err)
		}
		time.Sleep(statusInterval)
	}
}

func (p *program) statusReporter(c *cli.Context, plan *control.Plan, w io.Writer) report.Reporter {
	if c.String("output") == "json" {
		return report.StatusJSON(w, plan.Hosts, plan.Cluster)
	}
	o := report.Options{Color: shouldColor(p.stdout), Verbose: c.Bool("verbose")}
	for _, role := range p.registry {
		if _, knowsLeader := role.Extended(role.New()).(platform.Elector); knowsLeader {
			o.First = role.Name
		}
		if role.Group == "" { // roles that run on every host are less informative, so show them last
			o.Last = append(o.Last, role.Name)
		}
	}
	if !isTerminal(p.stdout) {
		return report.Status(w, o, nil, plan.Hosts, plan.Cluster)
	}
	return report.Status(w, o, func() int { columns, _ := terminalSize(p.stdout); return columns }, plan.Hosts,
		plan.Cluster)
}

// sitePlaybook is the playbook that configures the whole cluster.
const sitePlaybook = "site.yml"

// prepareDriftCheck prepares site.yml in check mode, using the options of the status run. It returns nil without
// --drift.
func (p *program) prepareDriftCheck(c *cli.Context, o control.Options) (*control.Plan, error) {
	if !c.Bool("drift") {
		return nil, nil
	}
	o.Playbook, o.Shows = p.playbookOf(c, sitePlaybook, o.Inventory, o.Problems).WithoutTasks(), false
	return control.Prepare(c.Context, o)
}

// reportDrift runs site.yml in check mode and reports how many steps would change on each host.
func reportDrift(ctx context.Context, site *control.Plan, emit func(runner.Event)) {
	summary := control.Run(ctx, site, control.Operator{Report: func(e runner.Event) {
		if e.Failure != nil && e.Failure.Kind != advice.KindUnreachable { // the status run already reported unreachable hosts
			emit(e)
		}
	}})
	for _, host := range site.Hosts {
		if n := summary.Hosts[host].Changed; n > 0 {
			f := runner.Finding{Code: fault.ConfigurationDrift}.Cure(
				fmt.Sprintf("%s of %s would change this host", report.Count(n, "step"), sitePlaybook),
				advice.Say("to see the changes, ").Run(sitePlaybook, "--check", "--diff"))
			emit(runner.Event{Event: runner.EventStatus, Host: host, State: runner.Failed, Why: f.String(), Finding: f})
		}
	}
}
