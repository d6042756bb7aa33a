package maintenance

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// pauseDue returns the Due function of the "pause" and "resume" actions. "pause" is due only if the cluster is not
// paused, and "resume" only if it is.
func pauseDue(isPaused bool) func(context.Context, *runner.Observer) (string, error) {
	return func(ctx context.Context, o *runner.Observer) (string, error) {
		c, err := rest.Of(o.Host).Cluster(ctx, o)
		switch {
		case err != nil && isPaused && isOtherReachable(ctx, o):
			return "", refuseOwnPrimary(ctx, o) // the other host resumes the whole cluster
		case err != nil || c.Pause != isPaused:
			return "", err
		case isPaused:
			return "Patroni is paused", nil
		}
		return "Patroni is not paused", nil
	}
}

// isOtherReachable reports whether Patroni responds on another host in this run.
func isOtherReachable(ctx context.Context, o *runner.Observer) bool {
	for name := range rest.TakeSnapshot(ctx, o, o.Group("postgres")).Nodes {
		if name != o.Host.Name && !slices.Contains(o.LeftOut, name) {
			return true
		}
	}
	return false
}

// setPause pauses or resumes Patroni, and waits until every reachable member has confirmed the change. Unreachable
// members only cause a warning, so that a dead member does not block the action.
func (w Work) setPause(wanted bool) func(context.Context, *runner.Target) error {
	until := "every reachable member has resumed"
	if wanted {
		until = "every reachable member has paused"
	}
	return func(ctx context.Context, t *runner.Target) error {
		var unreachable []string
		noteSilent := func(_ context.Context, _ modules.Reader, snapshot rest.Snapshot) (string, error) {
			unreachable = member.SortedNames(snapshot.Silent)
			return "", nil
		}
		err := t.Ensure(ctx, w.Kit(t).SetPause(wanted), w.Kit(t).UntilPauseIs(until, wanted, noteSilent))
		if err == nil && len(unreachable) > 0 && !t.Check {
			t.Warn("the change was not confirmed by %s, because the REST API there does not respond. If Patroni is running "+
				"there, it reads the change when it reaches etcd. See `pgrun status`", strings.Join(unreachable, ", "))
		}
		return err
	}
}

// explainFailover returns why a replica may be promoted as soon as Patroni is resumed, or "".
func (w Work) explainFailover(v *runner.View, snapshot rest.Snapshot) string {
	name, why := w.Gate(v).Leader(snapshot)
	if why == "" && snapshot.Nodes[name].State != "running" {
		return fmt.Sprintf("the leader %s is %s", name, snapshot.Nodes[name].State)
	}
	return why
}

// checkResumable refuses to resume if Patroni would fail over immediately, unless the operator accepts that.
func (w Work) checkResumable(ctx context.Context, o *runner.Observer) error {
	risks, err := w.findResumeRisks(ctx, o)
	if err != nil {
		return err
	}
	return risks.Err()
}

func (w Work) findResumeRisks(ctx context.Context, o *runner.Observer) (risks override.Risks, err error) {
	snapshot := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	why := w.explainFailover(o.View, snapshot)
	if why == "" {
		return risks, nil
	}
	if err := refuseOtherPrimary(ctx, o, snapshot); err != nil {
		return risks, err
	}
	if err := checkLeftOutMembers(ctx, o, snapshot, &risks); err != nil {
		return risks, err
	}
	risks.Add(o, override.Force(), runner.Refusing("Patroni would fail over as soon as it is resumed").
		Because("%s. The commits that the new leader has not received are lost, and so are the rows of unlogged tables",
			why).
		Next("start the leader first"))
	return risks, nil
}

func (w Work) runResume(ctx context.Context, t *runner.Target) error {
	risks, err := w.findResumeRisks(ctx, t.Observer)
	if err != nil {
		return err
	}
	if t.Check && risks.Err() != nil { // the gate has warned of it
		return w.setPause(false)(ctx, t)
	}
	if err := risks.Settle(t); err != nil {
		return err
	}
	return w.setPause(false)(ctx, t)
}

// hasWritableLeader reports whether a member, as far as it knows, has a leader that accepts writes.
func hasWritableLeader(snapshot rest.Snapshot, name string) bool {
	leader := snapshot.Nodes[snapshot.Clusters[name].Leader()]
	return leader.TakesWrites() && leader.Up()
}

// refuseOwnPrimary runs on a host whose Patroni does not respond. A paused Patroni leaves PostgreSQL running when it
// stops, and nothing would demote that server.
func refuseOwnPrimary(ctx context.Context, o *runner.Observer) error {
	snapshot := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	if !slices.ContainsFunc(member.SortedNames(snapshot.Clusters), func(name string) bool {
		return snapshot.Clusters[name].Pause && !hasWritableLeader(snapshot, name)
	}) {
		return nil
	}
	return refuseRunningPrimary(ctx, o)
}

func refuseRunningPrimary(ctx context.Context, o *runner.Observer) error {
	var isReplica bool
	err := member.Server(o.View).Query(ctx, o, "postgres", "SELECT pg_catalog.to_json(pg_catalog.pg_is_in_recovery());\n",
		nil, &isReplica)
	switch {
	case err == nil && !isReplica:
		return refuseSecondPrimary(o.Host.Name, "accepts writes, but its Patroni does not respond")
	case err != nil && isListening(ctx, o, o.Host):
		return refuseSecondPrimary(o.Host.Name, "is running and may accept writes, but its Patroni does not respond")
	}
	return nil
}

// refuseOtherPrimary refuses a failover beside a primary that has lost the leader key, or beside a server that may be
// one and is not in the run. The hosts in the run have checked themselves.
func refuseOtherPrimary(ctx context.Context, o *runner.Observer, snapshot rest.Snapshot) error {
	if hasWritableLeader(snapshot, o.Host.Name) {
		return nil
	}
	for _, p := range o.Group("postgres") {
		n, responds := snapshot.Nodes[p.Name]
		switch {
		case n.TakesWrites() && n.Up():
			return refuseSecondPrimary(p.Name, "accepts writes without the leader key, so its Patroni may not reach etcd")
		case !responds && (o.Local || slices.Contains(o.LeftOut, p.Name)) && isListening(ctx, o, p):
			return refuseSecondPrimary(p.Name, "is running and may accept writes, but its Patroni does not respond")
		}
	}
	return nil
}

// checkLeftOutMembers asks the hosts outside the run whose Patroni is silent, since the controller may reach what the
// members cannot. One that nobody reaches is a risk of its own.
func checkLeftOutMembers(ctx context.Context, o *runner.Observer, snapshot rest.Snapshot, risks *override.Risks) error {
	hidden := slices.DeleteFunc(member.Names(o.View), func(name string) bool {
		_, responds := snapshot.Nodes[name]
		return responds || !slices.Contains(o.LeftOut, name)
	})
	if hasWritableLeader(snapshot, o.Host.Name) || len(hidden) == 0 {
		return nil
	}
	answers, err := queries.NoPrimary.Ask(ctx, o.Controller)
	if err != nil {
		return err
	}
	for _, host := range hidden {
		a, isAnswered := lists.Find(answers, func(a queries.Objection) bool { return a.Host == host })
		if !isAnswered {
			a = queries.Objection{Host: host, Unknown: "it gave no answer"}
		}
		switch {
		case a.Value != nil:
			return refuseSecondPrimary(a.Host, "may accept writes, but the other members cannot reach it")
		case a.Unknown != "":
			risks.Add(o, override.Force(), runner.Refusing("it is unknown whether PostgreSQL runs on %s: %s", a.Host,
				a.Unknown).Because("if it runs as a primary, the commits that it goes on accepting are lost").
				Next("make sure that %s is powered off", a.Host))
		}
	}
	return nil
}

func isListening(ctx context.Context, r modules.Reader, p runner.Peer) bool {
	published, _ := rest.PublishedBy(p)
	address := netip.AddrPortFrom(p.Address, uint16(published.PostgresPort))
	_, err := r.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: 2 * time.Second})
	return err == nil
}

func refuseSecondPrimary(host, finding string) error {
	return runner.Refusing("PostgreSQL on %s %s", host, finding).
		Because("a replica would become a second primary as soon as Patroni is resumed").
		Next("run `sudo systemctl start patroni` on %s", host).
		Next("then check that Patroni reaches etcd, and run this again").
		Next("or stop PostgreSQL there, to let a replica take over")
}
