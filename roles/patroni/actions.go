package patroni

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles/patroni/internal/drill"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/internal/outage"
	"github.com/pgrun/pgrun/roles/patroni/internal/removal"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// leaderRank puts the leader behind all replicas.
const leaderRank = 2

// sickRank puts a replica that does not run before all others, even before a
// leader that must restart first.
const sickRank = -2

// Actions are of three kinds. check, status, ready, healthy, verify, download, close and prove
// only look or prepare. admit lets applications into a new cluster. complete creates what waited for a restart.
// reload reads new certificates. removable, yield, leave and forget take a host out of the
// cluster. open-drill, drill, close-drill and strike are a drill. The others act on one member
// at a time.
func (r *Role) Actions() []runner.Action {
	drills := drill.Drill{Member: r.member(), Watchdog: r.fence(), Unused: r.unused, Result: &r.drilled}
	removals := removal.Removal{Member: r.member(), Unused: r.unused}
	if r.SynchronousModeStrict {
		removals.Strict = max(r.SynchronousNodeCount, 1)
	}
	return slices.Concat([]runner.Action{
		{Name: "check", Unanimous: true, Do: r.check},
		{Name: "locales", Unanimous: true, Do: r.serverLocales},
		{Name: "status", Show: r.statusWithSites},
		{Name: "ready", Do: r.ready},
		{Name: "healthy", Do: func(ctx context.Context, t *runner.Target) error { return r.member().Healthy(ctx, t.Observer) }},
		{Name: "recovered", Do: r.member().Recovered},
		{Name: "verify", Do: r.verifyWithSites},
		{Name: "admit", Wanted: archives, Unanimous: true, Do: r.admit},
		{Name: runner.ActionComplete, Do: r.complete},
		{Name: "reload", Do: r.reload},
		{Name: "download", Due: upgradable, Alike: onOffer, Do: download},
		{
			Name: "restart", OneByOne: true, Restarts: true, Due: r.restartDue, Rank: restartRank,
			Early: r.unused, Before: r.restartable, Gate: r.member().Healthy, Settle: member.Settle, Do: outage.Watched(r.member(), r.restart),
			Takes: []runner.Variable{
				{Name: "force", What: "true, to restart PostgreSQL although nothing is due", GoesOn: "since", Valid: validTrue},
				{Name: "since", What: "a time such as 2026-11-21T14:05Z, to restart PostgreSQL where it has not started since", Valid: validTime},
			},
		},
		{
			Name: "switchover", Single: true, OneByOne: true, Once: true, Due: switchoverDue, Early: r.unused, Before: r.quiet, Gate: r.member().Healthy, Settle: member.Settle, Do: outage.Watched(r.member(), r.handOver),
			Takes: []runner.Variable{{Name: "to", What: "the replica that takes over; by default the best one", Valid: validMember}},
		},
		{Name: "upgrade", OneByOne: true, Due: upgradeDue, Rank: rank, Before: r.quiet, Gate: r.member().Healthy, Settle: member.Settle, Do: outage.Watched(r.member(), r.upgrade)},
		{Name: "close", Do: r.closing},
		{Name: "prove", Proof: true, Do: r.prove},
		{Name: "pause", OneByOne: true, Once: true, Due: paused(false), Before: r.member().Healthy, Do: r.setPause(true)},
		{
			Name: "resume", OneByOne: true, Once: true, Due: paused(true), Before: r.resumable, Do: r.setPause(false),
			Takes: []runner.Variable{{Name: "force", What: "true, to resume although the leader is down: a replica then takes over at once", Valid: validTrue}},
		},
		{
			Name: "reinit", OneByOne: true, Once: true, Due: reinitDue, Before: r.reinitable, Do: r.reinit,
			Takes: []runner.Variable{{Name: "host", What: "the replica whose data is deleted and copied from the leader", Required: true, Valid: validMember}},
		},
	}, drills.Actions(), removals.Actions())
}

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

func validMember(v *runner.View, name string) error {
	names := member.Names(v)
	if slices.Contains(names, name) {
		return nil
	}
	return fmt.Errorf("%q is not a database host of cluster %s%s", name, v.Cluster, config.DidYouMean(name, names))
}

func validTime(_ *runner.View, value string) error {
	_, err := parseTime(value)
	return err
}

// parseTime requires a time zone: the operator's may differ from the hosts'.
func parseTime(value string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00"} {
		if at, err := time.Parse(layout, value); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time with a zone: write it as 2026-11-21T14:05Z or 2026-11-21T15:05+01:00", value)
}

func validTrue(_ *runner.View, value string) error {
	if value != "true" {
		return fmt.Errorf("%q is not true: leave the variable out if you do not want it", value)
	}
	return nil
}
