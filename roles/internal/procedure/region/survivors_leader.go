package region

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/runner"
)

// reportRecovery reports, on the leader, what may be lost and what to do next.
func (g Region) reportRecovery(ctx context.Context, t *runner.Target) error {
	replay, err := standbykit.ReadReplay(ctx, t, t.View)
	if err != nil {
		return err
	}
	before, _ := g.Run.survivor.answers.Find(isRunningLeader)
	hasLostMembers := len(g.Run.survivor.unlisted)+len(t.Unreached(t.Group("postgres"))) > 0
	switch wasLeader := before.Name == t.Host.Name; {
	case replay.Received == 0, wasLeader && !hasLostMembers:
		t.Report(t.Host.Name+" is still the leader, with all its commits", 0)
	case wasLeader: // an interrupted run has not reported the loss
		t.Report(t.Host.Name+" is already the leader; if an earlier run promoted it, "+describeLoss(replay, lostLeader), 0)
	default:
		reportTakeover(t, replay, t.Host.Name, lostLeader)
	}
	t.Advise("take any lost hosts out of the inventory, or replace them with empty ones, and run `pgrun site.yml`")
	if hasLostMembers {
		t.Warn("keep the lost hosts powered off, or erase them: if most of them start where they cannot reach the " +
			"survivors, they elect a second primary")
	}
	return nil
}

// relaxStrictMode turns synchronous_mode_strict off if no survivor can become a synchronous replica.
//
// Bounded: one request to Patroni.
func (g Region) relaxStrictMode(ctx context.Context, t *runner.Target) error {
	const key = "synchronous_mode_strict"
	canConfirm := func(reply rest.Told) bool {
		return reply.Name != t.Host.Name && !rest.On(reply.Node.Tags["nosync"])
	}
	if slices.ContainsFunc(askSurvivors(ctx, t, t.Observer), canConfirm) {
		return nil
	}
	var isStrict, isSynchronous bool
	err := t.Ensure(ctx, modules.Until{Name: "Patroni's settings are known",
		Met: func(ctx context.Context, r modules.Reader) (string, error) {
			live, err := rest.Of(t.Host).Config(ctx, r)
			isStrict, isSynchronous = rest.On(live[key]), rest.On(live["synchronous_mode"])
			return "", err
		}})
	if err != nil {
		return err
	}
	var steps []modules.Module
	if isStrict {
		t.Warn("%s is turned off until the next site.yml, because no replica is left to confirm commits", key)
		label := modules.Verb("disable").Of(key)
		steps = append(steps, procedure.Step(key+": false", label, func(ctx context.Context, h modules.Host) error {
			return g.API(t.Host).PatchConfig(ctx, h, settings.Map{key: false})
		}))
	}
	if isSynchronous { // also after a run that was killed in between
		steps = append(steps, g.clearStandbyNames(t))
	}
	return t.Ensure(ctx, steps...)
}

// clearStandbyNames returns the step for Patroni 3, which keeps strict mode's synchronous_standby_names = '*' until a
// replica streams, or until synchronous_mode is turned off. If the worker dies before the mode is back on, the next
// site.yml restores it, as it does strict mode.
func (g Region) clearStandbyNames(t *runner.Target) modules.Module {
	const key = "synchronous_mode"
	commits := untilCommitsSucceed(t)
	commits.Deadline = 2 * time.Minute
	toggle := func(ctx context.Context, h modules.Host) error {
		if err := g.API(t.Host).PatchConfig(ctx, h, settings.Map{key: false}); err != nil {
			return err
		}
		err := modules.Wait(ctx, h, commits)
		return errors.Join(err, g.API(t.Host).PatchConfig(context.WithoutCancel(ctx), h, settings.Map{key: true}))
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		version, err := apt.InstalledVersion(ctx, r, "patroni")
		if err != nil {
			return nil, err
		}
		if !versions.Older(version, "4") {
			return nil, nil
		}
		why, err := commits.Met(ctx, r)
		if why == "" {
			return nil, err
		}
		return &modules.Change{Summary: key + " is turned off and on again", Apply: toggle,
			Label: modules.Verb("clear").Of("synchronous_standby_names")}, nil
	}
	return modules.Func{Name: "synchronous_standby_names", Find: find}
}

// untilKeysExpired waits until etcd has forgotten the lost members. Until then site.yml would refuse to run without
// them.
//
// Bounded: a key expires after ttl.
func (g Region) untilKeysExpired(t *runner.Target) modules.Until {
	prefix, reached := g.Prefix(t.View)+"members/", lostquorum.Reached(t.Observer, "postgres")
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		keys, err := lostquorum.Etcd(t.Observer, r.Get).List(ctx, []byte(prefix))
		if err != nil {
			return "", err
		}
		for _, key := range keys {
			name := strings.TrimPrefix(string(key.Key), prefix)
			if key.Lease != 0 && !slices.ContainsFunc(reached, func(p runner.Peer) bool { return p.Name == name }) {
				return naming.Shown(name) + " still has a key in etcd", nil
			}
		}
		return "", nil
	}
	return modules.Until{Name: "the keys of the lost members have expired", Met: met, Deadline: g.expiryTimeout(t)}
}

// untilCommitsSucceed waits until as many replicas confirm commits as synchronous_standby_names requires.
//
// Gauge: the rewind, recovery and replay of the surviving replicas.
func untilCommitsSucceed(t *runner.Target) modules.Until {
	const read = `SELECT pg_catalog.to_json(pg_catalog.pg_is_in_recovery() OR names OPERATOR(pg_catalog.=) '' OR
  (SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_replication
    WHERE sync_state OPERATOR(pg_catalog.~) '^(sync|quorum)$' AND state OPERATOR(pg_catalog.=) 'streaming')
  OPERATOR(pg_catalog.>=) coalesce(pg_catalog.substring(names, '([0-9]+) *[(]')::pg_catalog.int8, 1))
FROM pg_catalog.current_setting('synchronous_standby_names') AS names;
`
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		var isConfirmed bool
		if err := member.Server(t.View).Query(ctx, r, "postgres", read, nil, &isConfirmed); err != nil {
			return "", err
		}
		if !isConfirmed {
			return "synchronous_standby_names requires more replicas than are streaming", nil
		}
		return "", nil
	}
	report := patronikit.For(t).Among(lostquorum.Reached(t.Observer, "postgres")...).ReportProgress()
	return modules.Until{Name: "commits wait for no lost replica", Met: met, Failed: report.AsFailed()}
}
