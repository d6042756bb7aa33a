package member

import (
	"context"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// CopyStep is the name of the step that RequestCopy returns.
const CopyStep = "copy the data"

// RequestCopy returns the step in which Patroni starts to replace this replica's data.
func (m Member) RequestCopy(t *runner.Target) modules.Module {
	return modules.Always(CopyStep,
		modules.Change{Summary: "requested", Apply: func(ctx context.Context, h modules.Host) error {
			return m.API(t.Host).Reinitialize(ctx, h)
		}, Deadline: rest.RestartDeadline, Label: modules.VerbStart.Of("the reinitialization of this replica")})
}

// RequireOtherLeader refuses to replace the data of the leader, or of a replica that has no leader to clone.
func (m Member) RequireOtherLeader(ctx context.Context, o *runner.Observer) error {
	snapshot := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	delete(snapshot.Nodes, o.Host.Name) // its state does not matter
	name, refused := m.Gate(o.View).Leader(snapshot)
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	switch {
	case err != nil:
		return err
	case c.Leader() == o.Host.Name:
		return runner.Refusing("%s is the leader, so its data is not deleted", o.Host.Name).
			Next("switch over first")
	case refused != "":
		return runner.Refusing("%s", refused)
	case snapshot.Clusters[name].Pause:
		return runner.Refusing("Patroni is paused").
			Next("find out who paused it and why, then run `pgrun resume.yml`")
	}
	return nil
}
