package maintenance

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/runner"
)

// restartRank orders the members like memberRank, except that the leader comes first if a shared memory setting is
// lowered: a replica cannot run with a lower value than its leader.
func restartRank(ctx context.Context, o *runner.Observer) (int, error) {
	rank, err := memberRank(ctx, o)
	if err != nil {
		return 0, err
	}
	if rank != leaderRank {
		// Restart a stopped replica first: the restart may repair it, and no other member can be restarted while it is down.
		if n, err := rest.Of(o.Host).Node(ctx, o); err == nil && !n.Up() {
			return stoppedRank, nil
		}
		return rank, nil
	}
	first, err := mustLeaderGoFirst(ctx, o)
	if err != nil || !first {
		return rank, err
	}
	return -1, nil
}

// mustLeaderGoFirst reports whether the pending restart lowers a setting that must not
// be lower on a replica than on the leader.
func mustLeaderGoFirst(ctx context.Context, o *runner.Observer) (bool, error) {
	memory, err := settings.PendingMemory(ctx, o)
	if err != nil {
		return false, err
	}
	return len(memory.Lower) > 0, memory.RefuseMixed()
}

// warnOfRestarts warns about hosts outside the run that also need a restart: one of them may be the next leader.
func warnOfRestarts(ctx context.Context, t *runner.Target) {
	snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
	for _, name := range t.LeftOut {
		if snapshot.Nodes[name].PendingRestart {
			t.Warn("PostgreSQL on %s needs a restart too, but it is not in this run (%s)", name, t.ExplainLeftOut(name))
		}
	}
}

// deferLeaderRestart reports whether the leader's restart must wait for a later run, because replicas outside this run
// have to restart first.
func deferLeaderRestart(ctx context.Context, t *runner.Target, isLeader bool, choice health.Successor) (bool, error) {
	if !isLeader || len(t.Group("postgres")) < 2 {
		return false, nil
	}
	lowers, err := mustLeaderGoFirst(ctx, t.Observer)
	if err != nil || lowers {
		return false, err
	}
	snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
	names, _, err := new(outage.Outage).ChooseSuccessor(ctx, t, choice, snapshot.Clusters[t.Host.Name], snapshot)
	if err != nil {
		return false, nil // the switchover reports the problem
	}
	why := t.Host.Name + " is the leader and needs a restart, and "
	switch outruns := health.Outruns(names[0], snapshot); {
	case choice.RestartDue(rest.Member{Name: names[0]}, snapshot):
		// After a switchover, the new leader would soon be down for its own restart.
		why += "so does every replica that could take over"
	case outruns != "" && !t.Check: // check mode has not restarted any replica
		// A replica cannot follow a leader that has higher shared memory settings.
		why += "not all replicas could follow its successor (" + outruns + ")"
	default:
		return false, nil
	}
	t.Skip(ctx, "restart PostgreSQL", why)
	t.Warn("%s. The leader was not restarted. Include all database hosts, and run `pgrun restart.yml`", why)
	return true, nil
}

// waitForLowered waits until this replica has replayed the WAL record in which the leader lowered its shared memory
// settings.
//
// Gauge: the WAL to replay.
func waitForLowered(ctx context.Context, t *runner.Target) error {
	memory, err := settings.PendingMemory(ctx, t.Observer)
	if err != nil || len(memory.Lower) == 0 {
		return err
	}
	const step = "the leader's lower settings are replayed"
	leader := health.WaitingLeader(memory.Lower, rest.TakeSnapshot(ctx, t, t.Group("postgres")))
	if t.Check && leader != "" && !slices.Contains(t.LeftOut, leader) {
		t.Skip(ctx, step, leader+" would be restarted first")
		return nil
	}
	return t.Ensure(ctx, modules.Until{Name: step, Deadline: member.Settle,
		Failed: patronikit.For(t).ReportProgress().AsFailed(),
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			if err := health.RefuseBeforeLeader(memory.Lower, rest.TakeSnapshot(ctx, reader, t.Group("postgres"))); err != nil {
				return "", err
			}
			// While pg_control holds the old value, a restart is useless: Patroni would start the replica with that value.
			return memory.StillHigher(ctx, reader, t.View)
		}})
}

// refuseLowered refuses an upgrade if the leader has a pending restart that lowers shared memory settings. The leader
// would have to restart first, but an upgrade begins with the replicas.
func refuseLowered(ctx context.Context, o *runner.Observer) error {
	isLeader, err := member.HoldsLock(ctx, o)
	if err != nil || !isLeader || len(o.Group("postgres")) < 2 {
		return err
	}
	memory, err := settings.PendingMemory(ctx, o)
	if err != nil || len(memory.Lower) == 0 {
		return err
	}
	return health.LeaderComesFirst(o.Host.Name, memory.Lower)
}

// leaderRank puts the leader after all replicas.
const leaderRank = 2

// stoppedRank puts a stopped replica before all others, even before a leader that must restart first.
const stoppedRank = -2

// memberRank orders the members: asynchronous replicas, then synchronous ones, then the leader. It is evaluated again
// before every rolling step.
func memberRank(ctx context.Context, o *runner.Observer) (int, error) {
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	if err != nil {
		return 0, err
	}
	m, _ := c.Member(o.Host.Name)
	switch {
	case m.HoldsLock():
		return leaderRank, nil
	case m.Synchronous():
		return 1, nil
	}
	return 0, nil
}

// onlyAwaitsReplay reports whether this host is a delayed replica that must replay more WAL before a restart can apply
// any of the named settings.
func (w Work) onlyAwaitsReplay(ctx context.Context, o *runner.Observer, n rest.Node, names []string) (bool, error) {
	if !w.Delayed || !n.Up() || n.TakesWrites() {
		return false, nil
	}
	memory, err := settings.PendingMemory(ctx, o)
	if err != nil || len(memory.Lower) == 0 || len(memory.Higher) > 0 {
		return false, err
	}
	// The names list is empty with Patroni 3, which does not report the pending settings.
	if slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(memory.Lower, name) }) {
		return false, nil
	}
	// A replica cannot lower a shared memory setting until it has replayed the leader's restart.
	still, err := memory.StillHigher(ctx, o, o.View)
	return still != "", err
}
