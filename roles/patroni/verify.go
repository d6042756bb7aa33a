package patroni

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/roles/patroni/drift"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) converge(ctx context.Context, t *runner.Target, loading, again bool) error {
	asked := drift.Asked{
		Server: member.Server(t.View), Rules: hba(t.View),
		Tags: r.allTags(t.View), Unmanaged: r.Unmanaged, Before: r.before,
	}
	return asked.Converge(ctx, t, func() bool { return loading || wouldShare(ctx, t) }, again)
}

// verify compares once more what this member runs with, when all members have been changed.
func (r *Role) verify(ctx context.Context, t *runner.Target) error {
	if t.Check {
		return nil // Apply has reported what differs
	}
	c, silent := member.Cluster(ctx, t.Observer)
	if m, _ := c.Member(t.Host.Name); silent == nil && m.Copies() && !m.HoldsLock() {
		t.Skip(ctx, drift.Step, "this host still copies the data from the leader, and has no server yet")
		return nil
	}
	if err := r.leadAfterAll(ctx, t, c, silent); err != nil {
		return err
	}
	if err := r.serverLocales(ctx, t); err != nil { // of a server that has only just started
		return err
	}
	if err := r.verifyWatchdog(ctx, t); err != nil {
		return err
	}
	return r.converge(ctx, t, false, true)
}

// leadAfterAll does the leader's part if the leader changed during the run: each
// of two hosts may have seen the other lead, and left it to that one. A leader that
// did its part before all members ran decides the synchronous mode again. silent is the error of asking for c.
func (r *Role) leadAfterAll(ctx context.Context, t *runner.Target, c rest.Cluster, silent error) error {
	if r.led && !r.undecided {
		return nil
	}
	if silent != nil || c.Leader() != t.Host.Name {
		return silent
	}
	return r.lead(ctx, t)
}

// verifyWatchdog looks whether the leader really has its watchdog. A paused one has none.
func (r *Role) verifyWatchdog(ctx context.Context, t *runner.Target) error {
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil || c.Pause || c.Leader() != t.Host.Name {
		return nil // what is wrong with the cluster is said elsewhere
	}
	return r.fence().Verify(ctx, t, r.timing().Loops(2))
}

// complete is the action complete. It creates the extensions and logical slots that had to wait for a restart.
// The restarts move the leader, so the host that does it need not be the one that left them out.
func (r *Role) complete(ctx context.Context, t *runner.Target) error {
	pg := postgresSection(t.View)
	extended := func(db postgres.Database) bool { return len(db.Extensions) > 0 }
	if t.Check || len(r.Slots)+len(pg.Extensions) == 0 && !slices.ContainsFunc(pg.Databases, extended) {
		return nil
	}
	n, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return err
	}
	// With a restart still pending, this only warns of what is missing.
	if !n.TakesWrites() || !r.restarted && !n.PendingRestart {
		return nil
	}
	return r.createObjects(ctx, t)
}
