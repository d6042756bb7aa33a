// Package rebuildetcd has the steps of rebuild-etcd.yml on the database hosts.
//
// With an empty etcd, the first Patroni that starts becomes the leader, and the others are rewound to its data. So all
// members are stopped and blocked before etcd is replaced. They then compare their WAL through the new etcd.
//
// A primary that still serves under failsafe_mode is stopped too. It serves only while every other Patroni responds,
// and a Patroni that has known the old etcd rejects the new one as stale.
package rebuildetcd

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/host/datadir"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/roles/internal/status/observe"
	"github.com/pgrun/pgrun/runner"
)

// Run is what a host has found in the check. It is kept between the plays.
type Run struct {
	isChecked bool
	without   []string
	// isResumed is set if an earlier run has started the leader. Only the replicas are left to start then.
	isResumed bool
}

// Rebuild is the procedure on one database host.
type Rebuild struct {
	member.Member
	Run *Run
}

type step = func(context.Context, *runner.Target) error

// Actions returns the actions of the role patroni.
func (b Rebuild) Actions() []runner.Action {
	action := func(name string, do step) runner.Action {
		return runner.Action{Name: name, Unanimous: true, Do: b.afterCheck(do)}
	}
	block := action(rebuildstate.Block, b.unlessResumed(b.blockPatroni))
	block.Takes, block.Alike = []runner.Variable{runner.Consent()}, b.reportResumed
	return []runner.Action{
		{Name: rebuildstate.Check, Unanimous: true, Takes: []runner.Variable{rebuildstate.WithoutVariable()}, Do: b.check},
		block,
		action(rebuildstate.StopPrimary, b.unlessResumed(stopPrimary)),
		action(rebuildstate.StopReplicas, b.unlessResumed(stopMember)),
		action(rebuildstate.Survey, b.unlessResumed(b.publishPosition)),
		action(rebuildstate.StartLeader, b.startLeader),
		action(rebuildstate.StartReplicas, b.startReplica),
		{Name: rebuildstate.Close, Do: b.afterCheck(b.finish)},
		rebuildstate.MemberDataAction(),
	}
}

// afterCheck keeps a step from running without the check, or after a member has left the run.
func (b Rebuild) afterCheck(do step) step {
	return func(ctx context.Context, t *runner.Target) error {
		if !b.Run.isChecked {
			return runner.Refusing("this action is a step of %s", rebuildstate.Playbook).
				Next("run %s", rebuildstate.Command())
		}
		if err := rebuildstate.RefuseUnreached(t.Observer, b.Run.without); err != nil {
			return err
		}
		return do(ctx, t)
	}
}

func (b Rebuild) unlessResumed(do step) step {
	return func(ctx context.Context, t *runner.Target) error {
		if b.Run.isResumed {
			return nil
		}
		return do(ctx, t)
	}
}

func (b Rebuild) check(ctx context.Context, t *runner.Target) error {
	without := rebuildstate.Without(t.Observer)
	if t.Tagged {
		return runner.Refusing("%s takes neither --tags nor --skip-tags", rebuildstate.Playbook).
			Because("every member must be stopped before etcd is replaced").Next("run %s", rebuildstate.Command(without...))
	}
	now, _ := checkmode.Now(t.Reader) // check mode's reader does not retry a slow service
	etcd := lostquorum.Etcd(t.Observer, now.Get)
	if rebuildstate.IsIntact(ctx, etcd, t.View, b.Prefix(t.View)) {
		return runner.Refusing("etcd has a quorum and knows the cluster %s, so it needs no rebuild", t.Cluster).
			Next("to repair single members of etcd, or to find another cause, run `pgrun status`")
	}
	if err := rebuildstate.RefuseUnreached(t.Observer, without); err != nil {
		return err
	}
	if open := lostquorum.ListOpenPorts(ctx, t, lostquorum.Unreached(t.Observer)); len(open) > 0 {
		return runner.Refusing("a missing member still responds: %s", open[0]).
			Because("it may become a second primary").Next("power that host off, or make it reachable by SSH").
			Next("run %s", rebuildstate.Command(without...))
	}
	if !slices.Contains(without, t.Host.Name) {
		// Without its disk, the member with the newest data would look like an empty one.
		why, err := datadir.Unmounted(ctx, t, member.Paths(t.View).Data)
		if err != nil {
			return err
		}
		if why != "" {
			return refuseUnreadable(t, without, why)
		}
	}
	progress, _ := rebuildstate.ReadProgress(ctx, etcd, t.View) // without a quorum, the rebuild starts over
	*b.Run = Run{isChecked: true, without: without,
		isResumed: progress.HasStarted && !slices.Contains(without, progress.Leader)}
	return context.Cause(ctx)
}

func refuseUnreadable(t *runner.Target, without []string, why string) error {
	return runner.Refusing("%s may have the newest commits, but its WAL cannot be read", t.Host.Name).Because("%s", why).
		Next("repair that, and run %s", rebuildstate.Command(without...)).
		Next("or, to give up the commits that only %s has, run %s", t.Host.Name,
			rebuildstate.Command(append(slices.Clone(without), t.Host.Name)...))
}

// reportResumed lets the controller refuse members that disagree. Some would run while the others compare their WAL.
func (b Rebuild) reportResumed(context.Context, *runner.Observer) (map[string]string, error) {
	answers := map[bool]string{true: "yes", false: "no"}
	return map[string]string{"whether an earlier run has started the leader": answers[b.Run.isResumed]}, nil
}

func (b Rebuild) blockPatroni(ctx context.Context, t *runner.Target) error {
	if procedure.IsJournalWriter(t) {
		t.Plan(runner.EndlessOutage, "all members stop, and etcd's data is set aside; nobody can connect until the member "+
			"with the newest WAL has started, which empties unlogged tables")
	}
	if t.Check {
		return procedure.WouldChange(ctx, t, "the rebuild of etcd")
	}
	own, err := member.Configured(ctx, t)
	if err != nil {
		return err
	}
	if own.Scope == "" { // a new host
		return nil
	}
	return t.Ensure(ctx, setBlock(true))
}

func setBlock(isBlocked bool) modules.Module {
	return conf.WithDaemonReload(rebuildstate.BlockFile(isBlocked))
}

// stopPrimary stops a primary before the replicas, so that they receive all of its WAL.
func stopPrimary(ctx context.Context, t *runner.Target) error {
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return err
	}
	signal, err := modules.Lookup(ctx, t, i.Data+"/standby.signal")
	if err != nil {
		return err
	}
	if signal != nil {
		return nil
	}
	return stopMember(ctx, t)
}

// Bounded: the server has shut down, so only backends of a postmaster that has crashed can be left.
func stopMember(ctx context.Context, t *runner.Target) error {
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return err
	}
	isStopped := func(ctx context.Context, r modules.Reader) (string, error) {
		if pid, err := postmaster.FindProcess(ctx, r, i.Data); pid == 0 {
			return "", err
		}
		return "a process of PostgreSQL still uses " + i.Data, nil
	}
	if unit, err := t.Unit(ctx, conf.Unit); err != nil || unit.LoadState == "not-found" {
		return err
	}
	return t.Ensure(ctx, patronikit.Stop(i), modules.Until{Name: "PostgreSQL has stopped", Met: isStopped})
}

// Show is the status of a role.
type Show = func(context.Context, *runner.Observer) (runner.Status, error)

// WithStatus returns a member's status, or instead the unfinished rebuild that keeps the member stopped.
func (b Rebuild) WithStatus(memberStatus Show) Show {
	return func(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
		if isBlocked, _ := rebuildstate.IsBlocked(ctx, o); !isBlocked ||
			rebuildstate.IsIntact(ctx, lostquorum.Etcd(o, o.Get), o.View, b.Prefix(o.View)) {
			return memberStatus(ctx, o)
		}
		status.AddFindings(observe.FromError(runner.Finding{
			Code: fault.ProcedureUnfinished, Layer: runner.LayerProcedure, Kind: runner.FaultCause, Broken: true,
		}, rebuildstate.RefuseUnfinished()))
		return status, nil
	}
}
