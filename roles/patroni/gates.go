package patroni

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/probe"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// gate returns the conditions for taking a member out: the rest of the cluster
// must be healthy.
func (r *Role) gate(v *runner.View) health.Gate {
	return health.Gate{
		Members: member.Names(v), Delayed: rest.Delayed(v), Synchronous: r.waitsForStandby(v),
		Tags: map[string]map[string]any{v.Host.Name: r.tags().wanted()}, Sites: r.confirmingSites(v),
	}
}

// restartable is the gate before a restart. A replica that is not healthy may be
// restarted: that may repair it.
func (r *Role) restartable(ctx context.Context, o *runner.Observer) error {
	g, snapshot := r.member().InspectForGate(ctx, o)
	g.Spared = o.Host.Name
	if err := g.Refuse(snapshot); err != nil {
		return err
	}
	return r.unused(ctx, o)
}

// quiet is the gate before a switchover or an upgrade. Long transactions may have begun since
// the first gate.
func (r *Role) quiet(ctx context.Context, o *runner.Observer) error {
	if err := r.member().Healthy(ctx, o); err != nil {
		return err
	}
	return r.unused(ctx, o)
}

// unused refuses while a client has a long transaction open, which would be ended, or a slot that would be lost.
// A server that does not run has none.
func (r *Role) unused(ctx context.Context, o *runner.Observer) error {
	n, err := rest.Of(o.Host).Node(ctx, o)
	if err != nil || !n.Up() {
		return err
	}
	if n.TakesWrites() {
		if err := r.refuseLosingSlots(ctx, o); err != nil {
			return err
		}
	}
	return r.shortTransactions(ctx, o)
}

// ready is the action ready. It refuses an upgrade of a cluster that is not
// healthy, and changes nothing.
func (r *Role) ready(ctx context.Context, t *runner.Target) error {
	if err := r.member().Healthy(ctx, t.Observer); err != nil {
		return err
	}
	if err := refuseLowered(ctx, t.Observer); err != nil {
		return err
	}
	if err := r.shortTransactions(ctx, t.Observer); err != nil {
		return err
	}
	return r.writes(ctx, t)
}

func (r *Role) writes(ctx context.Context, t *runner.Target) error {
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil || c.Leader() != t.Host.Name {
		return err
	}
	return t.Ensure(ctx, r.member().Probe(t).Everywhere(0, func(failed []string) error {
		return modules.Hint(health.Refuse(failed),
			"run site.yml: it starts HAProxy, makes the role %s and lets it in; if that does not help, see the statistics page of HAProxy and `patronictl list`", postgres.Probe)
	}))
}

// transaction is the oldest one that a client has open.
type transaction struct {
	PID      int     `json:"pid"`
	User     string  `json:"user"`
	Database string  `json:"database"`
	Seconds  float64 `json:"seconds"`
	State    string  `json:"state"`
}

func (r *Role) shortTransactions(ctx context.Context, o *runner.Observer) error {
	const read = `SELECT coalesce((SELECT pg_catalog.json_build_object('pid', pid, 'user', usename, 'database', datname, 'state', state,
  'seconds', extract(epoch FROM pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) xact_start))
  FROM pg_catalog.pg_stat_activity
  WHERE backend_type OPERATOR(pg_catalog.=) 'client backend' AND xact_start IS NOT NULL
    AND pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()
  ORDER BY xact_start LIMIT 1), 'null'::pg_catalog.json);
`
	var oldest *transaction
	if err := member.Server(o.View).Query(ctx, o, "postgres", read, nil, &oldest); err != nil {
		return err
	}
	return oldest.refused(o.Host.Name, r.LongestTransaction)
}

func (x *transaction) refused(host string, longest int) error {
	if x == nil || x.Seconds <= float64(longest) {
		return nil
	}
	return runner.Refuse("on %s a transaction of %s in %s (pid %d, %s) has been open for %.0f s, and %d s are allowed: "+
		"wait for it, end it, or let this run end it with -e '{patroni: {longest_transaction: %.0f}}'",
		host, x.User, x.Database, x.PID, x.State, x.Seconds, longest, x.Seconds+600)
}

// closing is the action close. It checks the result of an upgrade: there is one
// leader, all members run the same version, which is the installed one, and
// nothing is pending.
func (r *Role) closing(ctx context.Context, t *runner.Target) error {
	g, snapshot := r.member().InspectForGate(ctx, t.Observer)
	refusals := g.Refusals(snapshot)
	refusals = append(refusals, health.Unequal(snapshot, g.Delayed...)...)
	versions, err := apt.Offers(ctx, t, packageNames(t.View)...)
	if err != nil {
		return err
	}
	s := software{packages: versions, server: packageNames(t.View)[0], node: snapshot.Nodes[t.Host.Name]}
	patroni, server, err := s.behind()
	if err != nil {
		return err
	}
	for _, text := range []string{patroni, server} {
		if text != "" {
			refusals = append(refusals, text+": run the rolling upgrade again")
		}
	}
	if err := health.Refuse(refusals); err != nil {
		return err
	}
	if s.node.TakesWrites() {
		if err := r.reportSiteDue(ctx, t); err != nil {
			return err
		}
	}
	return r.writes(ctx, t)
}

// reportSiteDue tells of the settings that site.yml would change now. Some follow from the
// version: synchronous_mode auto means quorum once all members run Patroni 4.
func (r *Role) reportSiteDue(ctx context.Context, t *runner.Target) error {
	live, err := rest.Of(t.Host).Config(ctx, t)
	if err != nil {
		return err
	}
	wanted, err := r.wantedSettings(ctx, t.Observer)
	if err != nil {
		return err
	}
	if names := strings.Join(wanted.Differences(live), ", "); names != "" {
		t.Report("a run of site.yml is due: it would change "+names+" in Patroni's dynamic configuration", 0)
	}
	return nil
}

// proofPatience is for balancers that were just reloaded: they need two checks to
// find the leader.
const proofPatience = 30 * time.Second

// prove is the action prove. The leader writes through every balancer, since
// clients may not get through although every host is as described. Balancers that
// --limit excludes are not tried: they may be down.
func (r *Role) prove(ctx context.Context, t *runner.Target) error {
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil || c.Leader() != t.Host.Name {
		return err
	}
	p := r.member().Probe(t)
	p.Endpoints = probe.Endpoints(t.View, t.LeftOut...)
	if len(p.Endpoints) == 0 {
		return nil
	}
	return t.Ensure(ctx, p.Everywhere(proofPatience, func(failed []string) error {
		why := strings.Join(failed, "; ")
		return modules.Hint(errors.New(why), "the hosts are as described; %s", whereToLook(why))
	}))
}

// denied matches the answer of a server that was reached. unreached matches the
// errors of a connection that did not get there.
var (
	denied    = regexp.MustCompile(`pg_hba\.conf|authentication failed|no password supplied|role .* does not exist|not permitted to log in`)
	unreached = regexp.MustCompile(`Connection refused|timeout expired|timed out|did not end within|No route to host|unreachable`)
)

func whereToLook(why string) string {
	var list []string
	if denied.MatchString(why) {
		list = append(list, "see pg_hba.conf and the role "+postgres.Probe+" on the leader: the server was reached and did not let it in")
	}
	if unreached.MatchString(why) {
		list = append(list, "see what lies between the balancer and the members (a firewall), and the balancer itself")
	}
	if len(list) == 0 {
		list = append(list, "see the statistics page of that balancer and `patronictl list`")
	}
	return strings.Join(list, "; ")
}

// paused returns the Due of pause and resume: the cluster must be in the state
// that the action ends.
func paused(is bool) func(context.Context, *runner.Observer) (string, error) {
	return func(ctx context.Context, o *runner.Observer) (string, error) {
		c, err := rest.Of(o.Host).Cluster(ctx, o)
		switch {
		case err != nil && is && anotherAnswers(ctx, o):
			return "", nil // that one resumes for all
		case err != nil || c.Pause != is:
			return "", err
		case is:
			return "Patroni is paused", nil
		}
		return "Patroni is not paused", nil
	}
}

// anotherAnswers reports whether Patroni answers on another host of this run.
func anotherAnswers(ctx context.Context, o *runner.Observer) bool {
	for name := range rest.TakeSnapshot(ctx, o, o.Group("postgres")).Nodes {
		if name != o.Host.Name && !slices.Contains(o.LeftOut, name) {
			return true
		}
	}
	return false
}

// setPause pauses or resumes Patroni and waits until every member that answers has
// confirmed it. It only warns of the others, so that a dead member does not block
// it.
func (r *Role) setPause(wanted bool) func(context.Context, *runner.Target) error {
	verb, until := "resume Patroni", "every member that answers has resumed"
	if wanted {
		verb, until = "pause Patroni", "every member that answers has paused"
	}
	return func(ctx context.Context, t *runner.Target) error {
		var silent []string
		err := t.Ensure(ctx, modules.Func{Name: verb, Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			c, err := rest.Of(t.Host).Cluster(ctx, reader)
			if err != nil || c.Pause == wanted {
				return nil, err
			}
			return &modules.Change{
				Summary: "for all members",
				Before:  fmt.Appendf(nil, "pause: %v\n", c.Pause), After: fmt.Appendf(nil, "pause: %v\n", wanted),
				Apply: func(ctx context.Context, h modules.Host) error {
					return r.member().API(t.Host).PatchConfig(ctx, h, map[string]any{"pause": wanted})
				},
			}, nil
		}}, modules.Until{Name: until, Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
			silent = member.SortedNames(snapshot.Silent)
			for _, name := range member.SortedNames(snapshot.Nodes) {
				if snapshot.Nodes[name].Pause != wanted {
					return name + " has not read it yet", nil
				}
			}
			return "", nil
		}})
		if err == nil && len(silent) > 0 && !t.Check {
			t.Warn("not confirmed by %s, since the REST API there does not answer: a Patroni that runs there reads it when it reaches etcd; see `patronictl list`", strings.Join(silent, ", "))
		}
		return err
	}
}

// resumable refuses to resume while Patroni would fail over at once, unless the
// operator wants that.
func (r *Role) resumable(ctx context.Context, o *runner.Observer) error {
	if o.Given["force"] == "true" {
		return nil
	}
	snapshot := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	name, refused := r.gate(o.View).Leader(snapshot)
	if refused == "" && snapshot.Nodes[name].State != "running" {
		refused = fmt.Sprintf("the leader %s is %s", name, snapshot.Nodes[name].State)
	}
	if refused == "" {
		return nil
	}
	return runner.Refuse("%s; Patroni would fail over as soon as it is resumed: start the leader first, or let a replica take over: %s", refused, resumeByForce)
}

// resumeByForce is the command that ends a pause in which the leader was lost.
const resumeByForce = "`pgrun resume.yml -e force=true`"
