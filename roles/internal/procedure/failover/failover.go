// Package failover is the procedure of failover.yml. One replica takes the leader key in etcd, as the watch would, and
// the proof in Patroni's pre_promote does the rest. So the procedure needs nothing from the leader, and stores no
// state.
package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/guard/override"
	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/failover"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

const (
	checkAction   = "failover-check"
	promoteAction = "failover"
)

// Procedure returns the procedure of failover.yml.
func Procedure() runner.Procedure {
	return runner.Procedure{
		Name: "failover", Playbook: "failover.yml", Scope: runner.OneCluster | platform.OnSurvivors,
		Steps: []runner.Step{{Role: "patroni", Action: checkAction}, {Role: "patroni", Action: promoteAction}},
	}
}

// Failover holds what the procedure needs from the section patroni.
type Failover struct {
	member.Member
	// Cluster is what this host saw before any host acted. A later look could take the new leader for the old one.
	Cluster *rest.Cluster
	// RefuseUnfit answers queries.Fitness.
	RefuseUnfit func(context.Context, *runner.Observer) error
}

// Actions returns the steps of the procedure.
func (f Failover) Actions() []runner.Action {
	takes := []runner.Variable{
		{Name: "from", Form: "HOST", What: "the leader to replace, which is then not contacted", Avoids: true,
			Valid: maintenance.ValidMember},
		{Name: "to", Form: "HOST", What: "the replica that takes over; by default the one with the most WAL",
			Valid: maintenance.ValidMember},
		{Name: "force", Form: "true", What: "true, to promote a replica that may lack acknowledged commits",
			Valid: maintenance.ValidTrue},
		runner.Consent(),
	}
	return []runner.Action{
		{Name: checkAction, Takes: takes, Do: f.findLeader},
		{Name: promoteAction, Takes: takes, Do: f.promote},
	}
}

// findLeader does not fail: this host may be the useless leader.
func (f Failover) findLeader(ctx context.Context, t *runner.Target) error {
	*f.Cluster, _ = rest.Of(t.Host).Cluster(ctx, t)
	return nil
}

// listReplicas returns the members in the run, except for the leader.
func listReplicas(o *runner.Observer, leader string) []runner.Peer {
	members := slices.Clone(o.Group("postgres"))
	absent := append(o.Unreached(members), leader)
	return slices.DeleteFunc(members, func(p runner.Peer) bool { return p.Parked || slices.Contains(absent, p.Name) })
}

// isActor reports whether this host is the first replica of the run whose Patroni responds. The replica that the
// operator has named comes first, since only its own host can tell whether it is fit.
func (f Failover) isActor(ctx context.Context, t *runner.Target, leader, to string) bool {
	replicas := listReplicas(t.Observer, leader)
	if i := slices.IndexFunc(replicas, func(p runner.Peer) bool { return p.Name == to }); i > 0 {
		replicas[0], replicas[i] = replicas[i], replicas[0]
	}
	for _, p := range replicas {
		if _, err := rest.Of(p).Cluster(ctx, t); err == nil {
			return p.Name == t.Host.Name
		}
	}
	return len(replicas) == 0 || replicas[0].Name == t.Host.Name // to say why nothing can be done
}

func (f Failover) promote(ctx context.Context, t *runner.Target) error {
	leader := f.Cluster.Leader()
	from, to := cmp.Or(t.Given["from"], leader), t.Given["to"]
	switch {
	case !f.isActor(ctx, t, from, to):
		return nil
	case to != "" && to == t.Given["from"]:
		return runner.Refusing("from and to both name %s", to).Next("give a replica as to, or leave it out")
	case leader != "" && (leader != from || leader == to):
		t.Skip(ctx, "failover", leader+" is the leader already")
		return nil
	}
	if err := f.refuseUnfit(ctx, t, leader); err != nil {
		return err
	}
	former := cmp.Or(from, "the former leader") // the key may have expired
	if !slices.ContainsFunc(f.Cluster.Members, rest.Member.Synchronous) {
		if err := settleLoss(t, former); err != nil {
			return err
		}
	}
	t.Plan(f.Timing.PromisedFailover(), "%s takes over from %s, whose sessions end", cmp.Or(to, "a replica"), former)
	if err := t.Ensure(ctx, takeKey(t, leader, former, to)); err != nil || t.Check {
		return err
	}
	return f.awaitPromotion(ctx, t, former, to)
}

func (f Failover) refuseUnfit(ctx context.Context, t *runner.Target, leader string) error {
	config, err := t.ReadFile(ctx, conf.Path, 0)
	switch {
	case len(f.Cluster.Members) == 0 || leader == t.Host.Name:
		return runner.Refusing("the run reaches no replica whose Patroni responds").Next("run `pgrun status`")
	case err != nil:
		return err
	case f.Cluster.Pause:
		return runner.Refusing("Patroni is paused, so it would neither promote a replica nor demote the leader").
			Next("run `pgrun resume.yml`")
	case f.Cluster.Standby():
		return runner.Refusing("%s is a standby cluster, which has no primary", t.Cluster).
			Next("to make it accept writes, run `pgrun region-failover.yml -e to=%s`", t.Cluster)
	case !strings.Contains(string(config), hostcmd.Prove().Name):
		return runner.Refusing("%s was configured by a release of pgrun that cannot prove a promotion", t.Host.Name).
			Next("run `pgrun site.yml` on the hosts that respond, which --limit selects")
	case t.Given["to"] == t.Host.Name && !override.Force().IsGiven(t.Observer):
		return f.RefuseUnfit(ctx, t.Observer)
	}
	return nil
}

// settleLoss refuses a failover without a proof, or warns of it if the operator accepts that.
func settleLoss(t *runner.Target, leader string) error {
	var risks override.Risks
	risks.Add(t.Observer, override.Force(), runner.Refusing("no replica is known to have every commit of %s", leader).
		Because("too few synchronous replicas are running, so the last commits may be lost").
		Next("start %s if it is down, or run `pgrun switchover.yml` if it still responds", leader))
	return risks.Settle(t)
}

// takeKey returns the step that gives the leader key to a replica. holder and to may be "".
func takeKey(t *runner.Target, holder, former, to string) modules.Module {
	mode := hostcmd.RequestProved
	if override.Force().IsGiven(t.Observer) {
		mode = hostcmd.RequestForced
	}
	object := "from " + former + " to " + cmp.Or(to, "a replica")
	return modules.Always("failover", modules.Change{
		Label: modules.Verb("move").Of("the leader key " + object), Summary: object, Deadline: time.Minute,
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := h.Exec(ctx, modules.Command{Argv: program.ArgvNow(ctx, h, hostcmd.Request(), mode, holder, to)})
			exit, hasExited := errors.AsType[*modules.ExitError](err)
			switch {
			case !hasExited:
				return err
			case exit.Code == hostcmd.ExitUnproved:
				return settleLoss(t, former)
			}
			return runner.Refusing("no replica takes over from %s", former).Because("%s", strings.TrimSpace(exit.Stderr)).
				Next("run `pgrun status`")
		},
	})
}

// Gauge: the kit's wait follows the replay of the member that is promoted.
func (f Failover) awaitPromotion(ctx context.Context, t *runner.Target, former, wanted string) error {
	var successor string
	others := slices.DeleteFunc(slices.Clone(t.Group("postgres")), func(p runner.Peer) bool { return p.Name == former })
	wait := patronikit.For(t).Among(others...).UntilLeader("a replica is promoted", func(c patronikit.Candidate) bool {
		if patronikit.IsPrimary(c) {
			successor = c.Name
		}
		return successor != ""
	})
	if err := t.Ensure(ctx, wait); err != nil {
		return err
	}
	if wanted != "" && successor != wanted {
		t.Warn("%s was promoted instead of %s, since it had more WAL", successor, wanted)
	}
	t.ReportValues(fmt.Sprintf("%s has taken over from %s", successor, former), 0,
		runner.Values{Fields: values.Fields{"leader": successor, "former_leader": former}})
	return nil
}
