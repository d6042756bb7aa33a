package patroni

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/drill"
	"github.com/pgrun/pgrun/roles/patroni/internal/maintenance"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/internal/removal"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns what playbooks can ask of a member. check, status, ready, healthy and verify only look or prepare.
// admit lets applications into a new cluster, complete creates what waited for a restart, and reload reads new
// certificates.
func (r *Role) Actions() []runner.Action {
	work := r.maintenance()
	drills := drill.Drill{Member: work.Member, Watchdog: r.fence(), Unused: work.Unused, Result: &r.drilled}
	removals := removal.Removal{Member: work.Member, Unused: work.Unused}
	if r.SynchronousModeStrict {
		removals.Strict = max(r.SynchronousNodeCount, 1)
	}
	return slices.Concat([]runner.Action{
		{Name: "check", Unanimous: true, Do: r.check},
		{Name: "locales", Unanimous: true, Do: r.serverLocales},
		{Name: "status", Show: r.status},
		{Name: "ready", Do: work.Ready},
		{Name: "healthy", Do: func(ctx context.Context, t *runner.Target) error { return work.Healthy(ctx, t.Observer) }},
		{Name: "recovered", Do: work.Recovered},
		{Name: "verify", Do: inOrder(r.verifyServers, r.verify, r.awaitOtherSite)},
		{Name: "admit", Wanted: archives, Unanimous: true, Do: r.admit},
		{Name: runner.ActionComplete, Do: r.complete},
		{Name: "reload", Do: r.reload},
	}, work.Actions(), []runner.Action{
		{
			Name: "reinit", OneByOne: true, Once: true, Due: reinitDue, Before: r.reinitable, Do: r.reinit,
			Takes: []runner.Variable{{Name: "host", What: "the replica whose data is deleted and copied from the leader", Required: true, Valid: maintenance.ValidMember}},
		},
	}, drills.Actions(), removals.Actions())
}

func (r *Role) maintenance() maintenance.Work {
	lose := slices.Clone(r.LoseSlots)
	for name, slot := range r.Slots {
		if slot.State == slotAbsent {
			lose = append(lose, name)
		}
	}
	return maintenance.Work{
		Member: r.member(), LongestTransaction: r.LongestTransaction, LoseSlots: lose, Delayed: r.delayed(),
		Settings: r.wantedSettings, Restarted: &r.restarted,
	}
}

func (r *Role) member() member.Member {
	return member.Member{
		Timing: r.timing(), Namespace: r.Namespace, RestPort: r.RestPort, Gate: r.gate,
		RestapiPassword: r.RestapiPassword, SuperuserPassword: r.SuperuserPassword,
	}
}

// gate returns the conditions for taking a member out: the rest of the cluster
// must be healthy.
func (r *Role) gate(v *runner.View) health.Gate {
	return health.Gate{
		Members: member.Names(v), Delayed: rest.Delayed(v), Synchronous: r.waitsForStandby(v),
		Tags: map[string]map[string]any{v.Host.Name: r.tags().wanted()}, Sites: r.confirmingSites(v),
	}
}
