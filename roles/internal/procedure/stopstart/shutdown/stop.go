package shutdown

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

func (s steps) checkStop(ctx context.Context, t *runner.Target) error {
	record, err := downtime.Read(ctx, t, t.Cluster)
	if err != nil {
		return err
	}
	planEndlessOutage(ctx, t, "is the leader, and stops first; all sessions end, and nobody can connect until start.yml")
	snapshot := s.reachedKit(t).TakeSnapshot(ctx, t)
	leader, isResumed := runningLeader(snapshot), record.Phase != ""
	switch {
	case leader == "" && !isResumed:
		return runner.Refusing("%s has no running leader", t.Cluster).
			Because("a clean stop needs a leader, which archives the last WAL and is started first").
			Next("to find the cause, run `pgrun status`")
	case leader != t.Host.Name:
		return nil
	case snapshot.Clusters[leader].Pause && !isResumed:
		return runner.Refusing("Patroni is paused, and start.yml would end that pause").
			Next("find out who paused it and why, then run `pgrun resume.yml`")
	}
	for _, name := range member.Names(t.View) {
		if name != leader && !slices.Contains(snapshot.Senders(), rest.Sender{Name: name, State: "streaming"}) {
			t.Warn("%s is not streaming, so it stops without the last WAL", name)
		}
	}
	announceImport(ctx, t)
	if !snapshot.Nodes[leader].TakesWrites() || t.Host.Archive() == nil {
		return nil
	}
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return err
	}
	risk, err := testArchive(ctx, t, i)
	if risk == nil {
		return err
	}
	var risks override.Risks
	risks.Add(t.Observer, override.Force(), risk.Because(lossUntilStart))
	return risks.Settle(t)
}

// pauseCluster pauses Patroni, and records on each running member which one is the leader.
func (s steps) pauseCluster(ctx context.Context, t *runner.Target, record downtime.Record) error {
	snapshot := s.reachedKit(t).TakeSnapshot(ctx, t)
	// An earlier run has paused and stopped the members, and perhaps etcd too.
	if len(snapshot.Clusters) == 0 && record.Leader != "" {
		return nil
	}
	if runningLeader(snapshot) == t.Host.Name {
		pause := s.reachedKit(t).PatchStep("pause Patroni", patronikit.Patch{"pause": true, leaderKey: t.Host.Name})
		if err := t.Ensure(ctx, pause); err != nil {
			return err
		}
	}
	check := func(ctx context.Context, r modules.Reader, now rest.Snapshot) (string, error) {
		state, err := s.readPause(ctx, r, t.View)
		if err != nil {
			return "", err
		}
		record.Leader = state.Leader
		return whyNotPaused(state, now), nil
	}
	if err := t.Ensure(ctx, s.reachedKit(t).UntilPauseIs("every member has paused", true, check)); err != nil {
		return err
	}
	return record.Save(ctx, t)
}

func whyNotPaused(state pauseState, snapshot rest.Snapshot) string {
	if !state.Pause || state.Leader == "" {
		return "no leader has paused the cluster yet"
	}
	if now := runningLeader(snapshot); now != "" && now != state.Leader {
		return now + " has become the leader in place of " + state.Leader
	}
	return ""
}

func stopLeader(ctx context.Context, t *runner.Target, record downtime.Record) error {
	if record.Leader != t.Host.Name {
		return nil
	}
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return err
	}
	if err := t.Ensure(ctx, patronikit.Stop(i)); err != nil {
		return err
	}
	follows, err := isInRecovery(ctx, t, i)
	if err != nil {
		return err
	}
	if follows { // a standby leader has no WAL of its own
		return nil
	}
	return verifyShutdown(ctx, t, i)
}

func stopMember(ctx context.Context, t *runner.Target, _ downtime.Record) error {
	i, err := patronikit.FindInstallation(ctx, t.Observer)
	if err != nil {
		return err
	}
	return t.Ensure(ctx, patronikit.Stop(i))
}
