package patroni

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/health"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) restartDue(ctx context.Context, o *runner.Observer) (string, error) {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil || unit.ActiveState == "inactive" {
		return "", err // what does not run needs no restart
	}
	_, stale, err := conf.Service().Stale(ctx, o)
	if err != nil {
		return "", err
	}
	if len(stale) > 0 {
		return strings.Join(stale, ", ") + " changed since Patroni started", nil
	}
	n, err := rest.Of(o.Host).Node(ctx, o)
	if err != nil {
		return "", err
	}
	if why, err := askedFor(o.Given, n); err != nil || why != "" {
		return why, err
	}
	return r.settingsDue(ctx, o, n)
}

// settingsDue says for which settings PostgreSQL needs a restart.
func (r *Role) settingsDue(ctx context.Context, o *runner.Observer, n rest.Node) (why string, err error) {
	names := sortedNames(n.Reason)
	if !n.PendingRestart {
		if names, err = wouldRestart(ctx, o); err != nil || len(names) == 0 {
			return "", err
		}
	}
	if later, err := r.onlyAwaitsReplay(ctx, o, n, names); err != nil || later {
		return "", err
	}
	if len(names) == 0 {
		return "PostgreSQL needs a restart for its settings", nil
	}
	return "PostgreSQL needs a restart for " + strings.Join(names, ", "), nil
}

// askedFor reports whether the operator wants a restart although none is due. The
// start time of the server shows whether it has restarted since, so an interrupted
// run can be continued.
func askedFor(given map[string]string, n rest.Node) (string, error) {
	if given["force"] == "true" {
		return "asked for (force)", nil
	}
	if given["since"] == "" {
		return "", nil
	}
	since, err := parseTime(given["since"])
	if err != nil {
		return "", err
	}
	if n.Started == "" {
		return "asked for (since), and PostgreSQL is not running", nil
	}
	const format = "2006-01-02 15:04:05.999999-07:00"
	started, err := time.Parse(format, n.Started)
	if err != nil {
		return "", fmt.Errorf("when PostgreSQL started, as Patroni says: %w", err)
	}
	if !started.Before(since) {
		return "", nil
	}
	return "asked for (since): PostgreSQL has run since " + n.Started, nil
}

// restart is the action restart. The leader hands over first, unless it is alone
// or must restart before the replicas.
func (r *Role) restart(ctx context.Context, t *runner.Target, out *outage) error {
	_, stale, err := conf.Service().Stale(ctx, t)
	if err != nil {
		return err
	}
	leads, err := leading(ctx, t.Observer)
	if err != nil {
		return err
	}
	choice := health.Successor{Due: r.dueThen(ctx, t), Then: beforeLeader(t)}
	if later, err := r.comesLater(ctx, t, leads, choice); err != nil || later {
		return err
	}
	if err := r.restartMember(ctx, t, out, len(stale) > 0, choice); err != nil {
		return err
	}
	done := "PostgreSQL restarted"
	if len(stale) > 0 {
		done = "Patroni and PostgreSQL restarted"
	}
	out.report(t, done)
	if t.Check {
		why, err := r.restartDue(ctx, t.Observer)
		if err != nil {
			return err
		}
		return r.tellPlan(ctx, t, out, done, why, leads)
	}
	r.restarted = true
	warnOfRestarts(ctx, t)
	if leads {
		if err := t.Ensure(ctx, remember(t.View, out)); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, r.nonePending(t))
}

func (r *Role) nonePending(t *runner.Target) modules.Module {
	return modules.Until{Name: "no restart is pending", Deadline: settle, Met: func(ctx context.Context, reader modules.Reader) (string, error) {
		n, err := rest.Of(t.Host).Node(ctx, reader)
		if err != nil {
			return "", err
		}
		if !n.PendingRestart {
			return "", nil
		}
		now := &runner.Observer{View: t.View, Reader: reader, Facts: t.Facts}
		if later, err := r.onlyAwaitsReplay(ctx, now, n, sortedNames(n.Reason)); err != nil || later {
			return "", err
		}
		return "PostgreSQL still needs a restart for " + strings.Join(sortedNames(n.Reason), ", "), nil
	}}
}
