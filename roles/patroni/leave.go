package patroni

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/naming"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// leaves returns the identity of this host, and whether it is the departing host
// and a member of this cluster.
func leaves(ctx context.Context, o *runner.Observer) (is conf.Own, leaves bool, err error) {
	if o.Host.Name != o.Given[naming.Departing] {
		return is, false, nil
	}
	is, err = readIdentity(ctx, o)
	return is, err == nil && is.Scope == o.Cluster && is.Name == o.Host.Name, err
}

func (r *Role) leaveDue(ctx context.Context, o *runner.Observer) (string, error) {
	_, mine, err := leaves(ctx, o)
	if err != nil || !mine {
		return "", err
	}
	change, err := stopped().Check(ctx, o)
	if err != nil || change == nil {
		return "", err
	}
	return change.Summary, nil
}

func stopped() modules.Service {
	return modules.Service{Name: conf.Unit, Stopped: true, Disabled: true, Deadline: rest.RestartDeadline}
}

// leave is the action leave. It stops Patroni for good on the departing host, and
// PostgreSQL with it. By then the host can no longer become the leader, and no
// commit waits for it.
func (r *Role) leave(ctx context.Context, t *runner.Target) error {
	is, mine, err := leaves(ctx, t.Observer)
	if err != nil || !mine {
		return err
	}
	unit, err := t.Unit(ctx, conf.Unit)
	if err != nil {
		return err
	}
	if conf.Runs(unit) {
		if err := r.resign(ctx, t); err != nil {
			return err
		}
	}
	if err := t.Ensure(ctx, stopped(), r.dropKey(t, t.Host.Name, "its Patroni is stopped")); err != nil {
		return err
	}
	if t.Check {
		if ended, err := sessionsEnded(ctx, t.Observer); err == nil { // else it is not well, and goes for that
			t.Plan(0, "Patroni and PostgreSQL are stopped for good; %s", ended)
		}
		return nil
	}
	t.Report(fmt.Sprintf("Patroni and PostgreSQL are stopped and do not start at boot; the data stays in %s", is.PostgreSQL.DataDir), 0)
	return nil
}

// resign tags the member so that the cluster no longer counts on it. It refuses a
// leader, whose tags stay as they are.
func (r *Role) resign(ctx context.Context, t *runner.Target) error {
	yields := wouldYield(t)
	if r.removal(ctx, t.Observer).Leader() == t.Host.Name && !yields {
		return leadsStill(t.Host.Name)
	}
	text, err := t.ReadFile(ctx, conf.Path, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	resigned, err := conf.Set(text, map[string]any{"nofailover": true, "nosync": true, "noloadbalance": true, "failover_priority": nil}, "tags")
	if err != nil {
		return err
	}
	return t.Ensure(ctx, conf.File(resigned), conf.Service(), modules.Until{Name: "the cluster does not count on this host", Deadline: settle,
		Met: func(ctx context.Context, _ modules.Reader) (string, error) {
			d := r.removal(ctx, t.Observer)
			c, ok := d.Cluster()
			if !ok {
				return "no member that stays answers", nil
			}
			return countsOn(c, t.Host.Name, yields)
		}})
}

// countsOn says what the cluster still needs the member for; "" means nothing.
// yields says that another member leads by then.
func countsOn(c rest.Cluster, name string, yields bool) (string, error) {
	m, ok := c.Member(name)
	switch {
	case !ok:
		return "", nil
	case m.HoldsLock() && yields:
		return "another leads first", nil
	case m.HoldsLock():
		return "", leadsStill(name)
	case m.Synchronous():
		return "it is still a synchronous standby", nil
	case !rest.On(m.Tags["nofailover"]):
		return "it may still become the leader", nil
	}
	return "", nil
}

// wouldYield says in check mode whether a member of the run would have taken over
// by now.
func wouldYield(t *runner.Target) bool {
	return t.Check && slices.ContainsFunc(t.Group("postgres"), func(p runner.Peer) bool {
		return p.Name != t.Given[naming.Departing] && !slices.Contains(t.LeftOut, p.Name)
	})
}

func leadsStill(name string) error {
	return runner.Refuse("%s leads, and only a replica can leave: run remove-node.yml again, which lets another lead first", name)
}
