package patroni

import (
	"cmp"
	"context"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) reinitDue(_ context.Context, o *runner.Observer) (string, error) {
	name := o.Given["host"]
	switch {
	case slices.Contains(o.LeftOut, name):
		return "", runner.Refuse("%s is to be copied again, and is not in this run (--limit)", name)
	case name != o.Host.Name:
		return "", nil
	}
	return "asked for", nil
}

// reinitable refuses to throw away the data of a leader, or any data while there
// is no leader to copy from.
func (r *Role) reinitable(ctx context.Context, o *runner.Observer) error {
	snapshot := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	delete(snapshot.Nodes, o.Host.Name) // its state does not matter
	name, refused := r.gate(o.View).Leader(snapshot)
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	switch {
	case err != nil:
		return err
	case c.Leader() == o.Host.Name:
		return runner.Refuse("%s leads, so its data is not deleted: switch over first", o.Host.Name)
	case refused != "":
		return runner.Refuse("%s", refused)
	case snapshot.Clusters[name].Pause:
		return runner.Refuse("Patroni is paused: find out who did it and why, then run resume.yml")
	}
	return nil
}

// reinit is the action reinit. Patroni replaces this replica's data by a copy of
// the leader's. pgrun does not wait for the copy of a big database, which goes on
// by itself.
func (r *Role) reinit(ctx context.Context, t *runner.Target) error {
	t.Plan(0, "its data is deleted and copied from the leader")
	before, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return err
	}
	// These come before any data is deleted.
	if err := r.ensureLocales(ctx, t); err != nil {
		return err
	}
	if err := r.foldersForCopy(ctx, t, before); err != nil {
		return err
	}
	if before.Copies() {
		t.Skip(ctx, copyStep, "it is being copied already: another request would start over")
	} else if err := t.Ensure(ctx, r.copyFromLeader(t)); err != nil || t.Check {
		return err
	}
	begun := func(ctx context.Context, reader modules.Reader) string {
		if n, err := rest.Of(t.Host).Node(ctx, reader); err == nil && n.Started == before.Started && n.Started != "" {
			return "the copy has not begun"
		}
		return ""
	}
	watch := r.watchStart(t.View)
	watch.Grace = t.Patience / 8 // this run changes nothing on the leader, but that may restart
	copying, err := awaitMember(ctx, t, "this host is a member again", watch, begun)
	if err != nil {
		return err
	}
	if copying {
		return nil
	}
	return cmp.Or(r.awaitOwnSlots(ctx, t), r.serverLocales(ctx, t))
}

// foldersForCopy gives this host the empty folders that the leader's tablespaces need.
func (r *Role) foldersForCopy(ctx context.Context, t *runner.Target, now rest.Node) error {
	locations, err := r.leadersLocations(ctx, t, 0)
	if err != nil {
		return err
	}
	if !now.Copies() {
		found, err := clearHalfCopy(ctx, t, slices.Concat(locations, postgresSection(t.View).Locations()))
		if err != nil {
			return err
		}
		if found && t.Check { // the folders only look occupied
			return nil
		}
	}
	return ensureLocations(ctx, t, locations)
}

const copyStep = "copy the data from the leader"

func (r *Role) copyFromLeader(t *runner.Target) modules.Module {
	return modules.Always(copyStep, modules.Change{Summary: "asked for", Apply: func(ctx context.Context, h modules.Host) error {
		return r.api(t.Host).Reinitialize(ctx, h)
	}, Deadline: rest.RestartDeadline})
}
