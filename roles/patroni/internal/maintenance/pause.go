package maintenance

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// paused returns the Due of pause and resume: the cluster must be in the state
// that the action ends.
func paused(is bool) func(context.Context, *runner.Observer) (string, error) {
	return func(ctx context.Context, o *runner.Observer) (string, error) {
		c, err := rest.Of(o.Host).Cluster(ctx, o)
		switch {
		case err != nil && is && anotherAnswers(ctx, o):
			return "", nil // that one resumes for all
		case err != nil || c.Pause != is:
			return "", err
		case is:
			return "Patroni is paused", nil
		}
		return "Patroni is not paused", nil
	}
}

// anotherAnswers reports whether Patroni answers on another host of this run.
func anotherAnswers(ctx context.Context, o *runner.Observer) bool {
	for name := range rest.TakeSnapshot(ctx, o, o.Group("postgres")).Nodes {
		if name != o.Host.Name && !slices.Contains(o.LeftOut, name) {
			return true
		}
	}
	return false
}

// setPause pauses or resumes Patroni and waits until every member that answers has
// confirmed it. It only warns of the others, so that a dead member does not block
// it.
func (w Work) setPause(wanted bool) func(context.Context, *runner.Target) error {
	verb, until := "resume Patroni", "every member that answers has resumed"
	if wanted {
		verb, until = "pause Patroni", "every member that answers has paused"
	}
	return func(ctx context.Context, t *runner.Target) error {
		var silent []string
		err := t.Ensure(ctx, modules.Func{Name: verb, Find: func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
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
			silent = member.SortedNames(snapshot.Silent)
			for _, name := range member.SortedNames(snapshot.Nodes) {
				if snapshot.Nodes[name].Pause != wanted {
					return name + " has not read it yet", nil
				}
			}
			return "", nil
		}})
		if err == nil && len(silent) > 0 && !t.Check {
			t.Warn("not confirmed by %s, since the REST API there does not answer: a Patroni that runs there reads it when it reaches etcd; see `patronictl list`", strings.Join(silent, ", "))
		}
		return err
	}
}

// resumable refuses to resume while Patroni would fail over at once, unless the
// operator wants that.
func (w Work) resumable(ctx context.Context, o *runner.Observer) error {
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
		Next("start the leader first, or let a replica take over: %s", ResumeByForce)
}

// ResumeByForce is the command that ends a pause in which the leader was lost.
const ResumeByForce = "`pgrun resume.yml -e force=true`"
