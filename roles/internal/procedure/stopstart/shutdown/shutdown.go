// Package shutdown has the members' steps of stop.yml, start.yml and destroy.yml.
//
// Patroni stays paused from before the leader's shutdown until that member is the leader again, so no replica can be
// promoted. The leader stops first, which sends the replicas all of its WAL.
package shutdown

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// steps are the actions that change Patroni's state.
type steps struct{ member.Member }

// Actions returns the members' steps.
func Actions(m member.Member) []runner.Action {
	s := steps{m}
	return []runner.Action{
		runner.Answering(queries.Progress, patronikit.ShowProgress),
		{Name: "stop-check", Do: s.checkStop},
		{Name: "stop-pause", Do: downtime.During(downtime.Stopping, s.pauseCluster)},
		{Name: "stop-leader", Do: downtime.During(downtime.Stopping, stopLeader)},
		{Name: "stop-members", Do: downtime.During(downtime.Stopping, stopMember)},
		{Name: "start-leader", Do: downtime.During(downtime.Starting, s.startLeader)},
		{Name: "start-members", Do: downtime.During(downtime.Starting, s.startMember)},
		{Name: "destroy-check", Do: checkDestroy},
		{Name: "destroy-members", Do: downtime.During(downtime.Destroying, stopForGood)},
	}
}

// leaderKey names the leader in the dynamic configuration. It is set with the pause, and removed with it. Unlike a
// host's record, it cannot be outdated on a former leader that comes back after the others have started without it.
const leaderKey = "pgrun_stopped_leader"

// pauseState is the part of the dynamic configuration that stop.yml writes and start.yml reads.
type pauseState struct {
	rest.Side
	Leader string `json:"pgrun_stopped_leader"`
}

// readPause reads etcd itself, because no Patroni may be running.
func (s steps) readPause(ctx context.Context, r modules.Reader, v *runner.View) (state pauseState, _ error) {
	kv, found, err := api.Of(v, r.Get).Get(ctx, []byte(s.Prefix(v)+"config"))
	if err != nil {
		return state, err
	}
	if !found {
		return state, runner.Refusing("etcd has no record of the cluster %s", v.Cluster).
			Next("run %s", rebuildstate.Command()).Next("then run `pgrun start.yml`")
	}
	err = json.Unmarshal(kv.Value, &state)
	return state, err
}

// announceImport says what becomes of the source of an import: in the plan, or else as a warning.
func announceImport(ctx context.Context, t *runner.Target) {
	switch plan, _ := importstate.TryRead(ctx, t.Observer); {
	case plan == nil || len(plan.DescribeAbsence()) == 0:
	case t.Check:
		t.Plan(0, "%s", plan.DescribeAbsence())
	default:
		t.Warn("%s", plan.DescribeAbsence())
	}
}

// planEndlessOutage announces the outage on the member that serves clients, if there is one.
func planEndlessOutage(ctx context.Context, t *runner.Target, what string) {
	if t.Check && mayBeLeader(ctx, t) {
		t.Plan(runner.EndlessOutage, "%s", what)
	}
}

// mayBeLeader looks at the server itself, since a primary accepts writes without its Patroni too. In doubt it is true.
func mayBeLeader(ctx context.Context, t *runner.Target) bool {
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return true
	}
	if port, err := patronikit.ListensOn(ctx, t, i.Data); port == "" {
		return err != nil
	}
	if follows, _ := isInRecovery(ctx, t, i); !follows {
		return true
	}
	isStandbyLeader, _ := member.HoldsLock(ctx, t.Observer) // without Patroni there is none
	return isStandbyLeader
}

// runningLeader returns the member that holds the leader lock and runs, or "".
func runningLeader(snapshot rest.Snapshot) string {
	return patronikit.FindLeader(snapshot, patronikit.HoldsLock)
}

// reachedKit returns the steps on the members that are still in the run.
func (s steps) reachedKit(t *runner.Target) patronikit.Kit {
	isUnreachable := func(p runner.Peer) bool { return slices.Contains(t.Failed, p.Name) }
	return s.Kit(t).Among(slices.DeleteFunc(t.Group("postgres"), isUnreachable)...)
}

func isInRecovery(ctx context.Context, r modules.Reader, i postgres.Installation) (bool, error) {
	signal, err := modules.Lookup(ctx, r, i.Data+"/standby.signal")
	return signal != nil, err
}

// tolerate returns a step that stores its error in failure instead of failing the host, so that an override can accept
// it. The step does nothing after an earlier failure.
func tolerate(m modules.Module, failure *error) modules.Module {
	note := func(ctx context.Context, err error) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		*failure = err
		return nil
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		if *failure != nil {
			return nil, nil
		}
		change, err := m.Check(ctx, r)
		if change == nil {
			return nil, note(ctx, err)
		}
		apply := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error { return note(ctx, apply(ctx, h)) }
		return change, nil
	}
	return modules.Func{Name: m.String(), Find: find}
}
