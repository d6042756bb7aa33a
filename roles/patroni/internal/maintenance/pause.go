package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// pauseDue returns the Due function of the "pause" and "resume" actions. "pause" is due only if the cluster is not
// paused, and "resume" only if it is.
func pauseDue(isPaused bool) func(context.Context, *runner.Observer) (string, error) {
	return func(ctx context.Context, o *runner.Observer) (string, error) {
		c, err := rest.Of(o.Host).Cluster(ctx, o)
		switch {
		case err != nil && isPaused && isOtherReachable(ctx, o):
			return "", nil // the other host resumes the whole cluster
		case err != nil || c.Pause != isPaused:
			return "", err
		case isPaused:
			return "Patroni is paused", nil
		}
		return "Patroni is not paused", nil
	}
}

// isOtherReachable reports whether Patroni responds on another host in this run.
func isOtherReachable(ctx context.Context, o *runner.Observer) bool {
	for name := range rest.TakeSnapshot(ctx, o, o.Group("postgres")).Nodes {
		if name != o.Host.Name && !slices.Contains(o.LeftOut, name) {
			return true
		}
	}
	return false
}

// setPause pauses or resumes Patroni, and waits until every reachable member has confirmed the change. Unreachable
// members only cause a warning, so that a dead member does not block the action.
func (w Work) setPause(wanted bool) func(context.Context, *runner.Target) error {
	name, until := "resume Patroni", "every reachable member has resumed"
	if wanted {
		name, until = "pause Patroni", "every reachable member has paused"
	}
	return func(ctx context.Context, t *runner.Target) error {
		var unreachable []string
		err := t.Ensure(ctx, modules.Func{Name: name, Find: func(ctx context.Context, reader modules.Reader) (*modules.Change,
			error) {
			c, err := rest.Of(t.Host).Cluster(ctx, reader)
			if err != nil || c.Pause == wanted {
				return nil, err
			}
			return &modules.Change{
				Summary: "for all members",
				Before:  fmt.Appendf(nil, "pause: %v\n", c.Pause), After: fmt.Appendf(nil, "pause: %v\n", wanted),
				Apply: func(ctx context.Context, h modules.Host) error {
					return w.API(t.Host).SetPause(ctx, h, wanted)
				},
			}, nil
		}}, modules.Until{Name: until, Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
			unreachable = member.SortedNames(snapshot.Silent)
			for _, name := range member.SortedNames(snapshot.Nodes) {
				if snapshot.Nodes[name].Pause != wanted {
					return name + " has not read it yet", nil
				}
			}
			return "", nil
		}})
		if err == nil && len(unreachable) > 0 && !t.Check {
			t.Warn("the change was not confirmed by %s, because the REST API there does not respond: if Patroni is running "+
				"there, it reads the change when it reaches etcd; see `pgrun status`", strings.Join(unreachable, ", "))
		}
		return err
	}
}

// checkResumable refuses to resume if Patroni would fail over immediately, unless the operator forces it.
func (w Work) checkResumable(ctx context.Context, o *runner.Observer) error {
	if o.Given["force"] == "true" {
		return nil
	}
	snapshot := rest.TakeSnapshot(ctx, o, o.Group("postgres"))
	name, refused := w.Gate(o.View).Leader(snapshot)
	if refused == "" && snapshot.Nodes[name].State != "running" {
		refused = fmt.Sprintf("the leader %s is %s", name, snapshot.Nodes[name].State)
	}
	if refused == "" {
		return nil
	}
	return runner.Refusing("%s; Patroni would fail over as soon as it is resumed", refused).
		Next("start the leader first, or let a replica take over: %s", health.ResumeByForce)
}
