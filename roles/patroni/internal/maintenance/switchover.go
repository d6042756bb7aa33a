package maintenance

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/internal/outage"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/runner"
)

func switchoverDue(ctx context.Context, o *runner.Observer) (string, error) {
	if to := o.Given["to"]; slices.Contains(rest.Delayed(o.View), to) {
		return "", runner.Refusing("%s cannot take over", to).
			Because("it is a delayed replica").
			Next("name another host, or remove patroni.recovery_min_apply_delay from it and run site.yml first")
	}
	c, err := rest.Of(o.Host).Cluster(ctx, o)
	leader := c.Leader()
	if leader == "" {
		if restore := restoring.Look(ctx, o.Get, o.View); runner.IsRefused(restore) { // then the members may have stopped
			return "", restore
		}
	}
	if err != nil {
		return "", err
	}
	switch {
	case leader != "" && leader == o.Given["to"]:
		return "", nil
	case leader == o.Host.Name:
		return "it leads", nil
	case leader == "":
		return "", runner.Refusing("there is no leader that could hand over").
			Next("see `patronictl list`")
	case slices.Contains(o.LeftOut, leader):
		return "", runner.Refuse("%s leads and is not in this run (--limit), and only the leader can hand over", leader)
	}
	return "", nil
}

// handOver is the action switchover: this host leads, and another takes over.
func (w Work) handOver(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	if err := w.switchover(ctx, t, out, health.Successor{Named: t.Given["to"], Level: true}); err != nil {
		return err
	}
	if successor := out.Successor; successor != "" {
		if t.Check {
			ended, err := outage.SessionsEnded(ctx, t.Observer)
			t.Plan(out.Expected(ctx, t.Observer, "switchover"), "switchover to %s; %s", successor, ended)
			return err
		}
		if err := t.Ensure(ctx, out.Remember(t.View)); err != nil {
			return err
		}
		out.Successor = ""
		out.Report(t, "handed over to "+successor)
	}
	return nil
}

// switchover makes the best suitable replica the leader, and waits until this host
// streams from it.
func (w Work) switchover(ctx context.Context, t *runner.Target, out *outage.Outage, choice health.Successor) error {
	choice.Delayed = rest.Delayed(t.View)
	if err := w.beforeSwitchover(ctx, t, choice); err != nil {
		return err
	}
	var candidates []string
	var foretold string
	var timeline int
	find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
		c, ok := snapshot.Clusters[t.Host.Name]
		if !ok {
			return nil, snapshot.Silent[t.Host.Name]
		}
		if c.Leader() != t.Host.Name {
			return nil, nil // another leads already
		}
		leader, _ := c.Member(t.Host.Name)
		timeline = leader.Timeline
		var err error
		if candidates, err = choice.Choose(c, snapshot); err != nil {
			return nil, err
		}
		foretold = choice.Foretold(candidates, c, snapshot)
		change := w.Switchover(t.Host, t.Host.Name, t.Host.Name, candidates)
		change.Summary += choice.Warning(candidates[0], snapshot)
		return change, nil
	}
	step := outage.HoldingDuring(t, modules.Func{Name: "switchover", Find: find}, t.Host.Name)
	if err := t.Ensure(ctx, out.During(step)); err != nil || candidates == nil {
		return err
	}
	out.Successor = foretold
	if t.Check {
		return nil
	}
	failed := w.WatchStart(t.View)
	return t.Ensure(ctx, modules.Until{Name: "the new leader leads and this host follows", Deadline: member.Settle,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			if err := failed.Hopeless(ctx, reader); err != nil {
				return "", err
			}
			snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
			if leader := snapshot.Clusters[t.Host.Name].Leader(); leader != "" && leader != t.Host.Name {
				out.Successor = leader
			}
			return health.Followed(snapshot, t.Host.Name, timeline), nil
		}})
}

// beforeSwitchover does what clients would have to wait for otherwise.
func (w Work) beforeSwitchover(ctx context.Context, t *runner.Target, choice health.Successor) error {
	if err := w.keepSlots(ctx, t, choice.Named); err != nil {
		return err
	}
	// Patroni makes a checkpoint before it stops the server.
	if err := t.Ensure(ctx, w.wholeQuorum(t, choice), checkpoint(t)); err != nil || t.Check {
		return err
	}
	return w.Unused(ctx, t.Observer) // long transactions may have begun meanwhile
}

// wholeQuorum waits until any replica can take over. A switchover works without that, but takes
// 2 s longer (see health.Successor).
func (w Work) wholeQuorum(t *runner.Target, choice health.Successor) modules.Module {
	return modules.Until{Name: "any replica can take over", Deadline: w.Timing.Loops(4), Optional: true, Met: func(ctx context.Context, reader modules.Reader) (string, error) {
		snapshot := rest.TakeSnapshot(ctx, reader, t.Group("postgres"))
		missing := choice.OutOfQuorum(snapshot.Clusters[t.Host.Name], snapshot)
		if len(missing) == 0 || choice.Named != "" {
			return "", nil
		}
		return "commits do not wait for " + strings.Join(missing, ", ") + " yet", nil
	}}
}
