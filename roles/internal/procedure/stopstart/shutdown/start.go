package shutdown

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/procedure/region"
	"github.com/pgrun/pgrun/roles/internal/procedure/stopstart"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Bounded: etcd holds only a few keys.
func (s steps) awaitEtcd(ctx context.Context, t *runner.Target) (state pauseState, _ error) {
	met := func(ctx context.Context, r modules.Reader) (_ string, err error) {
		if state, err = s.readPause(ctx, r, t.View); err == nil || runner.IsRefused(err) {
			return "", err
		}
		return "", advice.Errorf("%w; if etcd's data is lost or damaged, run %s", err, rebuildstate.Command())
	}
	err := t.Ensure(ctx, modules.Until{Name: "etcd has a quorum", Met: met})
	return state, err
}

// startLeader makes the former leader the leader again, before any other member runs. With -e force=true, all members
// check that no other primary runs, because any of them may take over.
func (s steps) startLeader(ctx context.Context, t *runner.Target, _ downtime.Record) error {
	state, err := s.awaitEtcd(ctx, t)
	if err != nil {
		return err
	}
	if err := fence.Refuse(ctx, t); err != nil {
		return err
	}
	wasLeader := state.Leader == t.Host.Name
	if state.Leader == "" || !wasLeader && !override.Force().IsGiven(t.Observer) {
		return nil
	}
	if err := region.RefuseSecondPrimary(ctx, t, state.Side); err != nil {
		return err
	}
	if !wasLeader {
		return refuseUnmanagedLeader(ctx, t, state.Leader)
	}
	var failure error
	if err := s.restartLeader(ctx, t, state, &failure); err != nil {
		return err
	}
	if failure != nil {
		return stopstart.SettleLostLeader(t, state.Leader, fmt.Errorf("it does not start: %w", failure))
	}
	return t.Ensure(ctx, s.reachedKit(t).PatchStep("resume Patroni", patronikit.Patch{"pause": nil, leaderKey: nil}))
}

// restartLeader starts Patroni and PostgreSQL on the former leader. With -e force=true, it stores in failure why they
// do not start.
func (s steps) restartLeader(ctx context.Context, t *runner.Target, state pauseState, failure *error) error {
	ensure := func(list ...modules.Module) error {
		if override.Force().IsGiven(t.Observer) {
			for i, m := range list {
				list[i] = tolerate(m, failure)
			}
		}
		err := t.Ensure(ctx, list...)
		if err != nil {
			t.Warn("on %s, %s. To let a replica take over, which empties unlogged tables and loses commits that only "+
				"%[1]s has, run `pgrun start.yml -e force=true`", t.Host.Name, member.Logs(t.View).Quote(ctx, t))
		}
		return err
	}
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return err
	}
	follows, err := isInRecovery(ctx, t, i)
	if err != nil {
		return err
	}
	kit := s.reachedKit(t).On(i)
	if err := ensure(kit.Start()...); err != nil {
		return err
	}
	if *failure != nil {
		return nil
	}
	if err := region.AwaitFencing(ctx, t, state.Side); err != nil {
		return err
	}
	// Patroni by itself would start the server in recovery and promote it, which empties unlogged tables.
	begin := kit.PatchStep("let Patroni start PostgreSQL", patronikit.Patch{"pause": nil})
	if state.Pause && !follows {
		begin = kit.StartPrimary(nil)
	}
	return ensure(begin, untilLeader(kit))
}

// refuseUnmanagedLeader refuses if the former leader's server runs without its Patroni. Nothing would demote it when a
// replica takes over.
func refuseUnmanagedLeader(ctx context.Context, t *runner.Target, name string) error {
	for p := range t.Each("postgres") {
		// In the run, its own host starts its Patroni.
		if p.Name != name || len(t.Unreached([]runner.Peer{p})) == 0 {
			continue
		}
		if _, err := rest.Of(p).Node(ctx, t); err == nil {
			return nil
		}
		i := postgres.Wanted(t.View)
		runs, _ := member.Answers(ctx, t, i.Server(), "--host="+p.Address.String(), "--port="+strconv.Itoa(i.Port))
		if runs {
			return runner.Refusing("PostgreSQL on %s, the former leader, runs without its Patroni", name).
				Because("a replica that takes over would be a second primary").
				Next("make %s reachable by SSH, or power it off, and run this again", name)
		}
	}
	return nil
}

func untilLeader(k patronikit.Kit) modules.Until {
	return k.UntilLeader("the cluster has a leader", patronikit.HoldsLock)
}

// Bounded: it leaves a replica that needs more than a minute to the background.
func (s steps) startMember(ctx context.Context, t *runner.Target, record downtime.Record) error {
	if !record.HasMember() {
		return nil
	}
	state, err := s.awaitEtcd(ctx, t)
	if err != nil {
		return err
	}
	if state.Leader != "" && !override.Force().IsGiven(t.Observer) {
		return stopstart.SettleLostLeader(t, state.Leader, errors.New("this run cannot start it"))
	}
	if err := t.Ensure(ctx, s.Kit(t).Start()...); err != nil {
		return err
	}
	if state.Leader != "" {
		if err := region.AwaitFencing(ctx, t, state.Side); err != nil {
			return err
		}
		if err := s.electLeader(ctx, t); err != nil {
			return err
		}
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		missing, _, err := member.Missing(ctx, r, t.View)
		return missing, err
	}
	if err := s.awaitElection(ctx, t); err != nil {
		return err
	}
	// A broken replica must not keep the balancers down. The diagnosis reports it.
	return t.Ensure(ctx, modules.Until{Name: "this member runs", Met: met, Optional: true, Deadline: time.Minute})
}

// awaitElection leaves it to the operator to promote a member that Patroni does not trust to have all commits.
func (s steps) awaitElection(ctx context.Context, t *runner.Target) error {
	wait := untilLeader(s.reachedKit(t))
	if !override.Force().IsGiven(t.Observer) {
		return t.Ensure(ctx, wait)
	}
	wait.Deadline = 90 * time.Second
	if err := t.Ensure(ctx, wait); err != nil {
		t.Warn("Patroni promotes no replica that lags, or was not synchronous at the stop. Bring the "+
			"former leader back, or accept the loss of the commits that %[1]s lacks and run `%[2]s failover --candidate "+
			"%[1]s --force` there. Then run `pgrun start.yml -e force=true`", t.Host.Name, health.Patronictl)
		return err
	}
	return nil
}

// electLeader ends the pause once the other members can take part in the leader race.
//
// Bounded: Patroni responds before its server has started.
func (s steps) electLeader(ctx context.Context, t *runner.Target) error {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if silent := member.SortedNames(s.reachedKit(t).TakeSnapshot(ctx, r).Silent); len(silent) > 0 {
			return "no response from " + strings.Join(silent, ", "), nil
		}
		return "", nil
	}
	resume := func(ctx context.Context, h modules.Host) error {
		// All members do this at once, and UpdateConfig retries after a conflict.
		return s.API(t.Host).UpdateConfig(ctx, h, func(live map[string]any) map[string]any {
			if live[leaderKey] == nil {
				return nil
			}
			return patronikit.Patch{"pause": nil, leaderKey: nil}
		})
	}
	return t.Ensure(ctx, modules.Until{Name: "all members respond", Met: met, Optional: true, Deadline: time.Minute},
		modules.Always("resume Patroni", modules.Change{Summary: "it chooses the leader", Apply: resume,
			Label: modules.Verb("resume").Of("Patroni, which chooses the leader")}))
}
