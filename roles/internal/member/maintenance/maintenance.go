// Package maintenance implements planned work on a running cluster (restart, switchover, minor upgrade and pause) and
// the health gates that precede it.
package maintenance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/roles/internal/timestamp"
	"github.com/pgrun/pgrun/roles/internal/updates"
	"github.com/pgrun/pgrun/runner"
)

// Work holds what maintenance needs from the patroni section.
type Work struct {
	member.Member
	LongestTransaction int      // in seconds
	LoseSlots          []string // logical slots that may be lost
	Delayed            bool     // this host is a delayed replica
	// Settings returns the dynamic configuration that site.yml would write.
	Settings func(context.Context, *runner.Observer) (settings.Wanted, error)
	// Restarted is set when PostgreSQL has been restarted here.
	Restarted *bool
	// IsRebooting is set once the run has waited for the cluster to recover from a reboot.
	IsRebooting *bool
}

// Actions returns the maintenance actions. Those that take a member out of service run on one member at a time.
func (w Work) Actions() []runner.Action {
	return []runner.Action{
		runner.Answering(queries.Peers, outage.ShowPeers),
		runner.Answering(queries.Files, showNeededFiles),
		platform.Objecting(queries.NoPrimary, refuseRunningPrimary),
		{Name: "download", Due: downloadDue, Alike: availableVersions, Do: downloadPackages},
		{
			Name: "restart", OneByOne: true, Restarts: true, Due: w.restartDue, Rank: restartRank,
			Early: w.checkBeforeRestarts, Before: w.checkRestartable, Gate: w.checkSettled, Settle: member.Settle,
			Do: w.whenDispensable(w.checkRestartable, w.runRestart),
			Takes: []runner.Variable{
				{Name: "force", Form: "true", What: "true, to restart PostgreSQL even if no restart is pending",
					GoesOn: "since", Valid: ValidTrue},
				{Name: "since", Form: "TIME", What: "a time such as 2026-11-21T14:05Z, to restart PostgreSQL on hosts where " +
					"it started before that time",
					Valid: validTime},
			},
		},
		{
			Name: "switchover", OneByOne: true, Once: true, Due: switchoverDue, Early: w.Unused, Before: w.checkHealthyAndIdle,
			Gate: w.checkSettled, Settle: member.Settle, Do: outage.Watched(w.Member, w.runSwitchover),
			Takes: []runner.Variable{
				{Name: "to", Form: "HOST", What: "the replica that takes over; by default the best one", Valid: ValidMember},
				{Name: "force", Form: "true", What: "true, to wait for neither a running backup nor the archiver",
					Valid: ValidTrue},
				collation.ReindexVariable(ValidTrue),
			},
		},
		{Name: "upgrade", OneByOne: true, Due: upgradeDue, Rank: memberRank, Early: w.checkHandover,
			Before: w.checkHealthyAndIdle, Gate: w.checkSettled, Settle: member.Settle,
			Do: w.whenDispensable(w.checkHealthyAndIdle, w.runUpgrade)},
		{Name: "check-rebuild", Unanimous: true, Do: checkRebuild,
			Takes: []runner.Variable{updates.ReleaseVariable(), collation.ReindexVariable(ValidTrue)}},
		{Name: "close", Do: w.closeUpgrade},
		{Name: "prove", Proof: true, Do: w.proveWritable},
		{Name: "pause", OneByOne: true, Once: true, Due: pauseDue(false), Before: w.Healthy, Do: w.setPause(true)},
		{
			Name: "resume", OneByOne: true, Once: true, Due: pauseDue(true), Before: w.checkResumable, Do: w.runResume,
			Takes: []runner.Variable{{Name: "force", Form: "true",
				What: "true, to resume although the leader is down: a replica then takes over at once", Valid: ValidTrue}},
		},
	}
}

// ValidMember validates a playbook variable whose value must be the name of a database host.
func ValidMember(v *runner.View, name string) error {
	names := member.Names(v)
	if slices.Contains(names, name) {
		return nil
	}
	return fmt.Errorf("%q is not a database host of cluster %s%s", name, v.Cluster, spelling.DidYouMean(name, names))
}

func validTime(_ *runner.View, value string) error {
	_, err := timestamp.Parse(value)
	return err
}

// ValidTrue validates a playbook variable that turns an option on.
func ValidTrue(_ *runner.View, value string) error {
	if value != "true" {
		return fmt.Errorf("%q is not valid: the only accepted value is \"true\"; omit the variable to turn the option off",
			value)
	}
	return nil
}

// checkBeforeRestarts must pass on all members before the first one restarts.
func (w Work) checkBeforeRestarts(ctx context.Context, o *runner.Observer) error {
	if err := w.Unused(ctx, o); err != nil {
		return err
	}
	_, stale, err := conf.Service().Stale(ctx, o)
	if err != nil {
		return err
	}
	if len(stale) > 0 {
		if err := w.refusePromotion(ctx, o, patroniRestart); err != nil {
			return err
		}
	}
	refusal := requireSuccessor(ctx, o)
	if refusal == nil {
		return nil
	}
	if inPlace, err := w.mustRestartInPlace(ctx, o); err != nil || inPlace {
		return err
	}
	return refusal
}

// checkRestartable is the health check before a restart. It lets an unhealthy replica restart, because the restart may
// repair the replica.
func (w Work) checkRestartable(ctx context.Context, o *runner.Observer) error {
	return w.checkInterruptible(ctx, o, o.Host.Name)
}

// checkHealthyAndIdle is the health check before a switchover or an upgrade. It looks for long transactions again,
// because some may have begun since the start of the run.
func (w Work) checkHealthyAndIdle(ctx context.Context, o *runner.Observer) error {
	return w.checkInterruptible(ctx, o, "")
}

func (w Work) checkInterruptible(ctx context.Context, o *runner.Observer, spared string) error {
	if err := w.checkStreaming(ctx, o, spared); err != nil {
		return err
	}
	if err := w.RequireReconnection(ctx, o); err != nil {
		return err
	}
	return w.Unused(ctx, o)
}

// Unused refuses if stopping this server would terminate a long transaction or lose a client's slot. It passes if the
// server is not running.
func (w Work) Unused(ctx context.Context, o *runner.Observer) error {
	n, err := rest.Of(o.Host).Node(ctx, o)
	if err != nil || !n.Up() {
		return err
	}
	if n.TakesWrites() {
		if err := w.refuseLosingSlots(ctx, o); err != nil {
			return err
		}
	}
	return w.refuseLongTransactions(ctx, o)
}

// Ready implements the "ready" action. It refuses to upgrade an unhealthy cluster, and changes nothing.
func (w Work) Ready(ctx context.Context, t *runner.Target) error {
	if err := w.AwaitHealthy(ctx, t); err != nil {
		return err
	}
	if err := w.RequireReconnection(ctx, t.Observer); err != nil {
		return err
	}
	if err := refuseLowered(ctx, t.Observer); err != nil {
		return err
	}
	if err := w.refuseLongTransactions(ctx, t.Observer); err != nil {
		return err
	}
	return w.checkWritable(ctx, t)
}

func (w Work) checkWritable(ctx context.Context, t *runner.Target) error {
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil || c.Leader() != t.Host.Name || c.Standby() {
		return err
	}
	p := w.Probe(t)
	return t.Ensure(ctx, p.Everywhere(0, func(failed []string) error {
		if isVirtualIPUnreachable(p, failed) {
			return modules.Hint(health.Refuse(failed), virtualIPAdvice)
		}
		return modules.Hint(health.Refuse(failed),
			"to start HAProxy and let the role %s log in, run `pgrun site.yml`; if that does not help, "+
				"see the statistics page of HAProxy, and run `pgrun status`", pgusers.Probe)
	}))
}

// transaction is the oldest open client transaction.
type transaction struct {
	PID      int     `json:"pid"`
	User     string  `json:"user"`
	Database string  `json:"database"`
	Seconds  float64 `json:"seconds"`
	State    string  `json:"state"`
}

func (w Work) refuseLongTransactions(ctx context.Context, o *runner.Observer) error {
	const read = `SELECT coalesce((SELECT pg_catalog.json_build_object('pid', pid, 'user', usename, 'database', datname,
  'state', state, 'seconds', extract(epoch FROM pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) xact_start))
  FROM pg_catalog.pg_stat_activity
  WHERE backend_type OPERATOR(pg_catalog.=) 'client backend' AND xact_start IS NOT NULL
    AND pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()
  ORDER BY xact_start LIMIT 1), 'null'::pg_catalog.json);
`
	var oldest *transaction
	if err := member.Server(o.View).Query(ctx, o, "postgres", read, nil, &oldest); err != nil {
		return err
	}
	return oldest.refuseIfLong(o.Host.Name, w.LongestTransaction)
}

func (x *transaction) refuseIfLong(host string, maxSeconds int) error {
	if x == nil || x.Seconds <= float64(maxSeconds) {
		return nil
	}
	return runner.Refusing("a transaction on %s has been open for %.0f s, but the limit is %d s", host, x.Seconds,
		maxSeconds).
		Because("it belongs to role %q in database %q (pid %d, %s)", x.User, x.Database, x.PID, x.State).
		Next("wait for the transaction, or terminate it").
		Next("or let this run terminate it with -e '{patroni: {longest_transaction: %.0f}}'", x.Seconds+600)
}

// verifyUpgrade checks that there is one leader, that all members run the installed version, and that no restart is
// pending.
func (w Work) verifyUpgrade(ctx context.Context, t *runner.Target) error {
	g, snapshot := w.InspectForGate(ctx, t.Observer)
	refusals := g.Refusals(snapshot)
	refusals = append(refusals, health.Unequal(snapshot, g.Delayed...)...)
	versions, err := apt.Offers(ctx, t, packageNames(t.View)...)
	if err != nil {
		return err
	}
	s := software{packages: versions, server: packageNames(t.View)[0], node: snapshot.Nodes[t.Host.Name]}
	behind, err := s.staleFaults(advice.Say("run the rolling upgrade again"))
	if err != nil {
		return err
	}
	if err := health.Refuse(append(refusals, observe.ListTexts(behind)...)); err != nil {
		return err
	}
	if s.node.HoldsLock() {
		if err := w.reportSiteDue(ctx, t); err != nil {
			return err
		}
	}
	return w.checkWritable(ctx, t)
}

// reportSiteDue reports the settings that site.yml would change now. An upgrade can cause such changes: for example,
// synchronous_mode "auto" means "quorum" once all members run Patroni 4.
func (w Work) reportSiteDue(ctx context.Context, t *runner.Target) error {
	live, err := rest.Of(t.Host).Config(ctx, t)
	if err != nil {
		return err
	}
	wanted, err := w.Settings(ctx, t.Observer)
	if err != nil {
		return err
	}
	if names := strings.Join(wanted.Differences(live), ", "); names != "" {
		t.Report("run site.yml next: it would change "+names+" in Patroni's dynamic configuration", 0)
	}
	return nil
}

// probeTimeout allows for load balancers that were just reloaded: they need two health checks to find the leader.
const probeTimeout = 30 * time.Second

// proveWritable checks that a test write succeeds through each load balancer. Clients may be unable to connect even
// though every host is configured correctly.
func (w Work) proveWritable(ctx context.Context, t *runner.Target) error {
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil || c.Leader() != t.Host.Name || c.Standby() {
		return err
	}
	p := w.Probe(t)
	// Skip the load balancers that are not in this run, since they may be down.
	p.Endpoints = probe.Endpoints(t.View, t.LeftOut...)
	if len(p.Endpoints) == 0 {
		return nil
	}
	if *w.IsRebooting { // the write is a gate for the next reboot
		return t.Ensure(ctx, p.Everywhere(probeTimeout, explainFailedWrites(p)))
	}
	return proveUnlessFull(ctx, t, p)
}

// proveUnlessFull only warns of the endpoints at which the application has left no connection for a test write.
func proveUnlessFull(ctx context.Context, t *runner.Target, p *probe.Probe) error {
	var others []probe.Endpoint
	explain := explainFailedWrites(p)
	err := t.Ensure(ctx, p.Everywhere(probeTimeout, func(failed []string) error {
		if isLoginDenied(strings.Join(failed, "; ")) {
			return explain(failed)
		}
		var reasons []string
		others = slices.Clone(p.Endpoints)
		for _, limit := range queries.ListLimits(ctx, t.Controller) {
			isBehind := func(e probe.Endpoint) bool { return isBehindLimit(t.View, e, limit) }
			if slices.ContainsFunc(others, isBehind) {
				others, reasons = slices.DeleteFunc(others, isBehind), append(reasons, limit.String())
			}
		}
		if len(reasons) == 0 {
			return explain(failed)
		}
		why := strings.Join(reasons, "; ")
		t.Warn("not checked: whether a new client can write (%s). When connections are free, run `pgrun site.yml`", why)
		return &modules.LeftError{Why: why + "; " + strings.Join(failed, "; ")}
	}))
	if err != nil {
		return err
	}
	if p.Endpoints = others; len(others) == 0 {
		return nil
	}
	return t.Ensure(ctx, p.Everywhere(probeTimeout, explainFailedWrites(p)))
}

// isBehindLimit reports whether a write through an endpoint must pass a limit. v is the leader's view.
func isBehindLimit(v *runner.View, e probe.Endpoint, limit queries.Limit) bool {
	if limit.Kind == queries.MemberLimit {
		return limit.Host == v.Host.Name
	}
	others := slices.DeleteFunc(runner.Names(v.Group("balancers")), func(name string) bool { return name == limit.Host })
	return slices.Contains(probe.Endpoints(v, others...), e) && (e.Pooled || limit.Kind == queries.BalancerLimit)
}

func explainFailedWrites(p *probe.Probe) func(failed []string) error {
	return func(failed []string) error {
		why := strings.Join(failed, "; ")
		if isVirtualIPUnreachable(p, failed) {
			return modules.Hint(errors.New(why), virtualIPAdvice)
		}
		return modules.Hint(errors.New(why), "the hosts are configured as in the inventory; %s", WhereToLook(why))
	}
}

const virtualIPAdvice = "each balancer works at its own address, and only the virtual IP does not. Most clouds do " +
	"not route one; in a cloud, let clients name all balancers or use the cloud's load balancer, remove the section " +
	"keepalived or pacemaker from the inventory, and run `pgrun site.yml`; elsewhere, check that the address is " +
	"unused in the balancers' network, and see `pgrun status`"

func isVirtualIPUnreachable(p *probe.Probe, failed []string) bool {
	return p.HasOnlyVirtualIPFailed() && slices.ContainsFunc(failed, unreachableError.MatchString)
}

// deniedError matches the errors of a server that rejected the login. unreachableError matches the errors of a
// connection that never reached the server.
var (
	deniedError = regexp.MustCompile(`pg_hba\.conf|authentication failed|no password supplied|` +
		`role .* does not exist|not permitted to log in`)
	unreachableError = regexp.MustCompile(`Connection refused|timeout expired|timed out|did not end within|` +
		`No route to host|unreachable`)
)

func isLoginDenied(why string) bool {
	return deniedError.MatchString(why) || hostlog.IsLoginRejected(why, pgusers.Probe)
}

// WhereToLook returns troubleshooting advice for a failed test write.
func WhereToLook(why string) advice.Text {
	var list []string
	if isLoginDenied(why) {
		list = append(list, "see pg_hba.conf and the role "+pgusers.Probe+" on the leader, since "+
			"the server was reached but rejected the login")
	}
	if unreachableError.MatchString(why) {
		list = append(list, "check the network between the balancer and the members (a firewall), and the balancer itself")
	}
	return advice.Say(strings.Join(list, "; ")).Or(advice.Format("see the statistics page of that balancer, and run " +
		"`pgrun status`"))
}
