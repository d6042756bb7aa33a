package member

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/poll"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/runner"
)

// Settle is how long the cluster may take to become healthy again after a member was out of service: the time to
// restart and catch up.
const Settle = patronikit.Timeout

// Cluster returns the cluster state that this host's Patroni reports.
func Cluster(ctx context.Context, o *runner.Observer) (c rest.Cluster, err error) {
	err = rest.Insist(func() (err error) {
		c, err = rest.Of(o.Host).Cluster(ctx, o)
		return err
	})
	return c, err
}

// HoldsLock reports whether this host has the leader lock.
func HoldsLock(ctx context.Context, o *runner.Observer) (bool, error) {
	c, err := Cluster(ctx, o)
	return c.Leader() == o.Host.Name, err
}

// Inspect queries all members, and returns their responses along with the health conditions (a Gate) to check them
// against. If a synchronous replica is missing, it also records in the Gate whether synchronous_mode is off.
func (m Member) Inspect(ctx context.Context, reader modules.Reader, v *runner.View) (health.Gate, rest.Snapshot) {
	g, snapshot := m.Gate(v), rest.TakeSnapshot(ctx, reader, v.Group("postgres"))
	handover.ExcuseBriefLags(ctx, reader, v, snapshot)
	cluster, answers := snapshot.Clusters[v.Host.Name]
	if !answers || !g.LacksStandby(cluster) {
		return g, snapshot
	}
	now, check := checkmode.Now(reader)
	g.ModeOff = modeIsOff(ctx, now, v.Host)
	if g.ModeOff && check && !modeIsOff(ctx, reader, v.Host) {
		g.Synchronous = false // a real run would have turned the mode on by now, and would have a synchronous replica
	}
	return g, snapshot
}

// modeIsOff reports whether synchronous_mode is off or absent in the dynamic configuration. It returns false if the
// member does not respond.
func modeIsOff(ctx context.Context, reader modules.Reader, p runner.Peer) bool {
	live, err := rest.Of(p).Config(ctx, reader)
	mode := live["synchronous_mode"]
	return err == nil && (mode == nil || rest.Meaning(mode) == "off")
}

// maxReloadTime is how long Patroni's port may be closed while it reloads its certificates.
const maxReloadTime = 4 * time.Second

// InspectForGate queries all members for a health check. It briefly retries if a member's REST port is closed, because
// Patroni may be reloading.
//
// Bounded: it retries for maxReloadTime.
func (m Member) InspectForGate(ctx context.Context, o *runner.Observer) (g health.Gate, snapshot rest.Snapshot) {
	// Patroni reloads in its next HA loop, which may be after the run that requested the reload has ended.
	_ = poll.Until(ctx, modules.Pause, maxReloadTime/8, maxReloadTime, func() (bool, error) { // the gate judges
		g, snapshot = m.Inspect(ctx, o.Reader, o.View)
		return !snapshot.PortClosed(), nil
	})
	return g, snapshot
}

// Healthy checks the cluster's health before an action that takes a member out of service or changes all members at
// once.
func (m Member) Healthy(ctx context.Context, o *runner.Observer) error {
	g, snapshot := m.InspectForGate(ctx, o)
	return g.Refuse(snapshot)
}

// Whole waits until all members are healthy.
func (m Member) Whole(t *runner.Target) modules.Until {
	return m.Kit(t).UntilCluster("all members are healthy", func(ctx context.Context, r modules.Reader) (string, error) {
		g, snapshot := m.Inspect(ctx, r, t.View)
		return strings.Join(g.Refusals(snapshot), "; "), nil
	})
}

// Missing returns why this host is not a running member yet, and whether the only reason is that it is still being
// cloned.
func Missing(ctx context.Context, r modules.Reader, v *runner.View) (missing string, copying bool, err error) {
	c, err := rest.Of(v.Host).Cluster(ctx, r)
	if err != nil {
		return "", false, err
	}
	m, ok := c.Member(v.Host.Name)
	switch {
	case !ok:
		return "it has not registered in etcd", false, nil
	case m.HoldsLock() && !m.Runs():
		return "it is the leader, but is " + m.State, false, nil
	case m.Copies():
		return "it is being copied", true, nil
	}
	// After a restart, etcd may still have the old state, so query the member itself.
	now, err := rest.Of(v.Host).Node(ctx, r)
	if err != nil {
		return "", false, err
	}
	switch {
	case now.State != "running":
		return "PostgreSQL is " + now.State, false, nil
	case m.HoldsLock():
		return "", false, nil
	}
	// A replica reconnects a few seconds after its leader restarts. The state in etcd may be outdated, so check the WAL
	// senders.
	senders := rest.TakeSnapshot(ctx, r, v.Group("postgres")).Senders()
	if slices.Contains(senders, rest.Sender{Name: m.Name, State: "streaming"}) {
		return "", false, nil
	}
	missing, err = whyNotStreaming(ctx, r, v)
	return missing, false, err
}

// Replay is the recovery status of this host's server.
type Replay struct {
	Delay   int64  `json:"delay"` // in milliseconds
	Paused  bool   `json:"paused"`
	Starved bool   `json:"starved"` // it has replayed all the WAL it has
	Until   string `json:"until"`   // time of the last replayed commit; "" for none
}

// ReadReplay queries this host's server for its recovery status.
func ReadReplay(ctx context.Context, reader modules.Reader, v *runner.View) (Replay, error) {
	const read = `SELECT pg_catalog.json_build_object(
'delay', (SELECT setting::pg_catalog.int8 FROM pg_catalog.pg_settings
  WHERE name OPERATOR(pg_catalog.=) 'recovery_min_apply_delay'),
'paused', CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_is_wal_replay_paused() END,
'starved', EXISTS (SELECT FROM pg_catalog.pg_stat_activity WHERE backend_type OPERATOR(pg_catalog.=) 'startup'
  AND wait_event OPERATOR(pg_catalog.=) ANY ('{RecoveryRetrieveRetryInterval,RecoveryWalStream}')),
'until', pg_catalog.to_char(pg_catalog.timezone('UTC', pg_catalog.pg_last_xact_replay_timestamp()),
  'YYYY-MM-DD HH24:MI:SS"Z"'));
`
	var is Replay
	if err := Server(v).Query(ctx, reader, "postgres", read, nil, &is); err != nil {
		return is, fmt.Errorf("cannot read the delayed replica's replay status: %w", err)
	}
	return is, nil
}

// whyNotStreaming describes the fault of this replica, which is not streaming. It returns "" for a delayed replica that
// still has WAL to replay, since that is expected.
func whyNotStreaming(ctx context.Context, reader modules.Reader, v *runner.View) (string, error) {
	if rest.Delay(v.Host) > 0 {
		if is, err := ReadReplay(ctx, reader, v); err != nil || !is.Starved {
			return "", err
		}
	}
	return "no member streams to it", nil
}

// Logs returns the log reader that diagnoses why this host's member failed.
func Logs(v *runner.View) memberwatch.Member { return memberwatch.Member{View: v, Data: Paths(v).Data} }

// WatchStart returns a watch that aborts a wait for this host's member once the member has failed.
func (m Member) WatchStart(v *runner.View) *memberwatch.Watch {
	return &memberwatch.Watch{Member: Logs(v), Loop: m.Timing.Loops(1)}
}

// CommitsWait explains the outage of a member that IsNeededForCommits.
const CommitsWait = "commits wait for it (patroni.synchronous_mode_strict)"

// IsNeededForCommits reports whether synchronous_mode_strict blocks all commits while the named member is down.
func (m Member) IsNeededForCommits(name string, c rest.Cluster) bool {
	// The leader by then, and the replicas that can be synchronous.
	others := lists.Count(c.Members, func(other rest.Member) bool {
		return other.Name != name && (other.HoldsLock() || !rest.On(other.Tags["nosync"]))
	})
	return m.StrictReplicas > 0 && others-1 < m.StrictReplicas && !c.Standby()
}

// RankLeaderLast is the Rank of an action that the replicas take first.
func RankLeaderLast(ctx context.Context, o *runner.Observer) (int, error) {
	if isLeader, err := HoldsLock(ctx, o); err != nil || !isLeader {
		return 0, err
	}
	return 1, nil
}
