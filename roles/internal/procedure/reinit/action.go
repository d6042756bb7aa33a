package reinit

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/seam"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Reinit holds what reinit.yml needs from the role patroni.
type Reinit struct {
	member.Member
	Join seam.Join
}

// Action returns the action of reinit.yml.
func (r Reinit) Action() runner.Action {
	return runner.Action{
		Name: "reinit", OneByOne: true, Once: true, Due: reinitDue, Before: r.checkReinit, Do: r.runReinit,
		Takes: []runner.Variable{{
			Name: "host", Form: "HOST", What: "the replica whose data is replaced from a backup or the leader",
			Required: true, Valid: maintenance.ValidMember,
		}, runner.OptionalConsent()},
	}
}

func reinitDue(_ context.Context, o *runner.Observer) (string, error) {
	name := o.Given["host"]
	switch {
	case slices.Contains(o.Failed, name): // that is reported already, with its own exit code
		return "", nil
	case slices.Contains(o.LeftOut, name):
		return "", runner.Refusing("%s cannot be reinitialized, because it is not in this run (%s)", name,
			o.ExplainLeftOut(name))
	case name != o.Host.Name:
		return "", nil
	}
	return "requested", nil
}

// checkReinit refuses to reinitialize the leader. It also refuses to reinitialize a replica while there is no leader to
// clone.
func (r Reinit) checkReinit(ctx context.Context, o *runner.Observer) error {
	if err := r.RequireReconnection(ctx, o, o.Host.Name); err != nil {
		return err
	}
	if IsNeeded(ctx, o, o.View) {
		_, err := r.asReplica(o.View).Prepare(ctx, o)
		return err
	}
	return r.RequireOtherLeader(ctx, o)
}

// runReinit implements the "reinit" action, in which Patroni replaces this replica's data with a new copy.
// pgrun does not wait for the clone of a large database, which continues in the background.
func (r Reinit) runReinit(ctx context.Context, t *runner.Target) error {
	if IsNeeded(ctx, t, t.View) {
		return r.reinitWithoutPatroni(ctx, t)
	}
	if err := r.planReinit(ctx, t); err != nil {
		return err
	}
	before, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return err
	}
	// These steps must succeed before any data is deleted.
	if err := r.Join.EnsureLocales(ctx, t); err != nil {
		return err
	}
	if err := r.prepareCloneDirs(ctx, t, before); err != nil {
		return err
	}
	if before.Copies() {
		t.Skip(ctx, member.CopyStep, "it is already being copied: another request would start over")
	} else if err := RequireConsent(ctx, t); err != nil {
		return err
	} else if err := t.Ensure(ctx, r.RequestCopy(t)); err != nil || t.Check {
		return err
	}
	begun := func(ctx context.Context, reader modules.Reader) string {
		if n, err := rest.Of(t.Host).Node(ctx, reader); err == nil && n.Started == before.Started && n.Started != "" {
			return "the copy has not started"
		}
		return ""
	}
	return r.Join.Await(ctx, t, begun)
}

// planReinit announces the reinitialization of a member whose Patroni responds.
func (r Reinit) planReinit(ctx context.Context, t *runner.Target) error {
	const what = "its data is deleted and copied again; a copy from a backup keeps the files that match it"
	if !t.Check {
		return nil
	}
	c, err := rest.Of(t.Host).Cluster(ctx, t)
	if err != nil {
		return err
	}
	c.Members = slices.DeleteFunc(slices.Clone(c.Members), func(m rest.Member) bool {
		return !m.Runs() && m.State != "streaming"
	})
	if own, _ := c.Member(t.Host.Name); own.Synchronous() && r.IsNeededForCommits(own.Name, c) {
		t.Plan(runner.EndlessOutage, "%s; %s", what, member.CommitsWait)
	} else {
		t.Plan(0, what)
	}
	return nil
}

func (r Reinit) asReplica(v *runner.View) Replica {
	return Replica{Member: r.Member, View: v, Locations: runner.Section[*postgres.Role](v).Locations()}
}

// reinitWithoutPatroni deletes the data itself, and starts Patroni, which then makes a copy. Each step can be
// repeated.
func (r Reinit) reinitWithoutPatroni(ctx context.Context, t *runner.Target) error {
	locations, err := r.Join.ListLocations(ctx, t)
	if err != nil {
		return err
	}
	replica := r.asReplica(t.View)
	replica.Locations = slices.Concat(replica.Locations, locations)
	plan, err := replica.Prepare(ctx, t)
	if err != nil {
		return err
	}
	if err := RequireConsent(ctx, t); err != nil {
		return err
	}
	t.Plan(0, "%s", plan) // a member without Patroni and PostgreSQL confirms no commits
	// These steps must succeed before any data is deleted.
	if err := r.Join.EnsureLocales(ctx, t); err != nil {
		return err
	}
	if plan.HasControl { // otherwise the directories may hold what is about to be deleted
		if err := r.Join.EnsureLocations(ctx, t, locations); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, replica.Step()); err != nil || t.Check {
		return err
	}
	if err := r.Join.EnsureLocations(ctx, t, locations); err != nil {
		return err
	}
	if err := t.Ensure(ctx, conf.Service()); err != nil {
		return err
	}
	if plan.KeepsTables {
		if err := r.requestDelta(ctx, t); err != nil {
			return err
		}
	}
	return r.Join.Await(ctx, t, nil)
}

// requestDelta asks a Patroni that has just started for a copy. By itself it copies only into an empty directory.
//
// Bounded: Patroni starts without a server.
func (r Reinit) requestDelta(ctx context.Context, t *runner.Target) error {
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		_, err := rest.Of(t.Host).Cluster(ctx, reader)
		return "", err
	}
	return t.Ensure(ctx, modules.Until{
		Name: "Patroni responds", Met: met, Every: 250 * time.Millisecond, Failed: journald.CrashLoop(t.Host.Name, conf.Unit),
	}, r.RequestCopy(t))
}

// prepareCloneDirs creates the empty directories that the leader's tablespaces need on this host.
func (r Reinit) prepareCloneDirs(ctx context.Context, t *runner.Target, now rest.Node) error {
	locations, err := r.Join.ListLocations(ctx, t)
	if err != nil {
		return err
	}
	if !now.Copies() {
		found, err := clearPartialClone(ctx, t, slices.Concat(locations, r.asReplica(t.View).Locations))
		if err != nil {
			return err
		}
		if found && t.Check { // a real run would have emptied the directories
			return nil
		}
	}
	return r.Join.EnsureLocations(ctx, t, locations)
}
