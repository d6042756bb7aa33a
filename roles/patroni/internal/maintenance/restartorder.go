package maintenance

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/internal/settings"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// restartRank returns the usual rank, except that the leader comes first if a
// setting of shared memory gets lower: a replica cannot run with less than its
// leader.
func restartRank(ctx context.Context, o *runner.Observer) (int, error) {
	rank, err := rank(ctx, o)
	if err != nil {
		return 0, err
	}
	if rank != leaderRank {
		// A replica that does not run may need just this restart, and no other
		// member is restarted while it is down.
		if n, err := rest.Of(o.Host).Node(ctx, o); err == nil && !n.Up() {
			return sickRank, nil
		}
		return rank, nil
	}
	first, err := leaderFirst(ctx, o)
	if err != nil || !first {
		return rank, err
	}
	return -1, nil
}

// leaderFirst reports whether the pending restart lowers a setting that must not
// be lower on a replica than on the leader.
func leaderFirst(ctx context.Context, o *runner.Observer) (bool, error) {
	memory, err := settings.PendingMemory(ctx, o)
	if err != nil {
		return false, err
	}
	return len(memory.Lower) > 0, memory.RefuseMixed()
}

// warnOfRestarts names hosts outside the run that need a restart too: one of them
// may be the next leader.
func warnOfRestarts(ctx context.Context, t *runner.Target) {
	snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
	for _, name := range t.LeftOut {
		if snapshot.Nodes[name].PendingRestart {
			t.Warn("PostgreSQL of %s needs a restart too, and %s is not in this run (--limit)", name, name)
		}
	}
}

// comesLater reports whether a leader's restart is left for a later run. If every
// replica that could take over needs a restart too, the new leader would soon be out
// again. And a replica that still has lower settings could not follow one that has
// restarted. In a run of all hosts the replicas have restarted before.
func comesLater(ctx context.Context, t *runner.Target, leads bool, choice health.Successor) (bool, error) {
	if !leads || len(t.Group("postgres")) < 2 {
		return false, nil
	}
	lowers, err := leaderFirst(ctx, t.Observer)
	if err != nil || lowers {
		return false, err
	}
	snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
	names, err := choice.Choose(snapshot.Clusters[t.Host.Name], snapshot)
	if err != nil {
		return false, nil // the switchover says what is in the way
	}
	why := t.Host.Name + " leads and needs a restart, and "
	switch outruns := health.Outruns(names[0], snapshot); {
	case choice.RestartDue(rest.Member{Name: names[0]}, snapshot):
		why += "so does every replica that could take over"
	case outruns != "" && !t.Check: // a check has restarted no replica
		why += "not all could follow its successor (" + outruns + ")"
	default:
		return false, nil
	}
	t.Skip(ctx, "restart PostgreSQL", why)
	t.Warn("%s: it was left as it is; run `pgrun restart.yml` on all database hosts", why)
	return true, nil
}

// waitForLowered waits, if a setting of shared memory gets lower, until this
// replica has replayed the leader's restart with the lower value. Before that,
// pg_control has the old value, Patroni would start the replica with it, and the
// restart would be in vain.
func waitForLowered(ctx context.Context, t *runner.Target) error {
	memory, err := settings.PendingMemory(ctx, t.Observer)
	if err != nil || len(memory.Lower) == 0 {
		return err
	}
	const step = "the leader's lower settings have arrived"
	leader := health.WaitingLeader(memory.Lower, rest.TakeSnapshot(ctx, t, t.Group("postgres")))
	if t.Check && leader != "" && !slices.Contains(t.LeftOut, leader) {
		t.Skip(ctx, step, leader+" would be restarted before")
		return nil
	}
	return t.Ensure(ctx, modules.Until{Name: step, Deadline: member.Settle,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			if err := health.RefuseBeforeLeader(memory.Lower, rest.TakeSnapshot(ctx, reader, t.Group("postgres"))); err != nil {
				return "", err
			}
			return memory.StillHigher(ctx, reader, t.View)
		}})
}

// refuseLowered refuses an upgrade while the leader waits for a restart with lower
// settings, since an upgrade restarts the replicas first.
func refuseLowered(ctx context.Context, o *runner.Observer) error {
	leads, err := member.HoldsLock(ctx, o)
	if err != nil || !leads || len(o.Group("postgres")) < 2 {
		return err
	}
	memory, err := settings.PendingMemory(ctx, o)
	if err != nil || len(memory.Lower) == 0 {
		return err
	}
	return health.LeaderComesFirst(o.Host.Name, memory.Lower)
}

// leaderRank puts the leader behind all replicas.
const leaderRank = 2

// sickRank puts a replica that does not run before all others, even before a
// leader that must restart first.
const sickRank = -2

// rank orders the members: asynchronous replicas, synchronous ones, the leader
// last. It is asked again before every turn.
func rank(ctx context.Context, o *runner.Observer) (int, error) {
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

// onlyAwaitsReplay reports whether a restart of this host would apply none of the settings named: they get lower,
// and a delayed replica has to keep them until it has replayed the leader's restart. Patroni 3 names none.
func (w Work) onlyAwaitsReplay(ctx context.Context, o *runner.Observer, n rest.Node, names []string) (bool, error) {
	if !w.Delayed || !n.Up() || n.TakesWrites() {
		return false, nil
	}
	memory, err := settings.PendingMemory(ctx, o)
	if err != nil || len(memory.Lower) == 0 || len(memory.Higher) > 0 {
		return false, err
	}
	if slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(memory.Lower, name) }) {
		return false, nil
	}
	still, err := memory.StillHigher(ctx, o, o.View)
	return still != "", err
}
