package maintenance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/timestamp"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const needsRestartFor = "PostgreSQL needs a restart for "

func (w Work) restartDue(ctx context.Context, o *runner.Observer) (string, error) {
	unit, err := o.Unit(ctx, conf.Unit)
	if err != nil || unit.ActiveState == "inactive" {
		return "", err // a stopped service needs no restart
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
	if why, err := restartRequested(o, n); err != nil || why != "" {
		return why, err
	}
	return w.settingsDue(ctx, o, n)
}

// settingsDue returns a message that lists the settings for which PostgreSQL needs a restart.
func (w Work) settingsDue(ctx context.Context, o *runner.Observer, n rest.Node) (why string, err error) {
	names := member.SortedNames(n.Reason)
	if !n.PendingRestart {
		if names, err = settings.WouldRestart(ctx, o); err != nil || len(names) == 0 {
			return "", err
		}
	}
	if later, err := w.onlyAwaitsReplay(ctx, o, n, names); err != nil || later {
		return "", err
	}
	if len(names) == 0 {
		return needsRestartFor + "its settings", nil
	}
	return needsRestartFor + strings.Join(names, ", "), nil
}

// restartRequested returns a reason if the operator requested a restart that is not otherwise due. If the "since"
// variable is set, a server that started after the given time is skipped, so that an interrupted run can be resumed.
func restartRequested(o *runner.Observer, n rest.Node) (string, error) {
	if override.Force().IsGiven(o) {
		return "requested (force)", nil
	}
	text := o.Given["since"]
	if text == "" {
		return "", nil
	}
	since, err := timestamp.Parse(text)
	if err != nil {
		return "", err
	}
	if n.Started == "" {
		return "requested (since), and PostgreSQL is not running", nil
	}
	const format = "2006-01-02 15:04:05.999999-07:00"
	started, err := time.Parse(format, n.Started)
	if err != nil {
		return "", fmt.Errorf("cannot parse PostgreSQL's start time as reported by Patroni: %w", err)
	}
	if !started.Before(since) {
		return "", nil
	}
	return "requested (since): PostgreSQL has been running since " + n.Started, nil
}

// runRestart implements the "restart" action on one member. A leader first switches over to a replica, where possible.
func (w Work) runRestart(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	_, stale, err := conf.Service().Stale(ctx, t)
	if err != nil {
		return err
	}
	isLeader, err := member.HoldsLock(ctx, t.Observer)
	if err != nil {
		return err
	}
	choice := health.Successor{Due: predictStillDue(ctx, t), Then: predictRestarted(t)}
	if later, err := deferLeaderRestart(ctx, t, isLeader, choice); err != nil || later {
		return err
	}
	if err := w.restartMember(ctx, t, out, len(stale) > 0, choice); err != nil {
		return err
	}
	done := "PostgreSQL restarted"
	if len(stale) > 0 {
		done = "Patroni and PostgreSQL restarted"
	}
	out.Report(t, done)
	if t.Check {
		why, err := w.restartDue(ctx, t.Observer)
		if err != nil {
			return err
		}
		return out.TellPlan(ctx, t, done, strings.Replace(why, needsRestartFor, "to apply ", 1), isLeader)
	}
	*w.Restarted = true
	warnOfRestarts(ctx, t)
	if isLeader {
		if err := t.Ensure(ctx, out.Remember(t.View)); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, w.untilNonePending(t))
}

// Bounded: the server has restarted, and Patroni notices in its next HA loop.
func (w Work) untilNonePending(t *runner.Target) modules.Module {
	return modules.Until{Name: "no restart is pending", Deadline: member.Settle,
		Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			n, err := rest.Of(t.Host).Node(ctx, reader)
			if err != nil {
				return "", err
			}
			if !n.PendingRestart {
				return "", nil
			}
			now := &runner.Observer{View: t.View, Reader: reader, Facts: t.Facts, Controller: t.Controller}
			if later, err := w.onlyAwaitsReplay(ctx, now, n, member.SortedNames(n.Reason)); err != nil || later {
				return "", err
			}
			return "PostgreSQL still needs a restart for " + strings.Join(member.SortedNames(n.Reason), ", "), nil
		}}
}

func (w Work) restartMember(
	ctx context.Context, t *runner.Target, out *outage.Outage, all bool, choice health.Successor,
) error {
	isLeader, all, err := w.handOverFirst(ctx, t, out, all, choice)
	if err != nil {
		return err
	}
	// A server that is down cannot be queried, and this restart may repair it.
	n, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return err
	}
	if n.State == "running" {
		if err := w.beforeStop(ctx, t, out, isLeader); err != nil {
			return err
		}
	}
	if all && out.Successor == "" {
		if err := w.refusePromotion(ctx, t.Observer, patroniRestart); err != nil {
			return err
		}
	}
	restart := w.restartPostgres(t)
	if all {
		if err := t.Ensure(ctx, conf.StopTimeout()); err != nil {
			return err
		}
		restart = patronikit.WithProgress(postgres.Wanted(t.View),
			modules.Restart{Service: slowStopService(), Why: "Patroni itself must be restarted"})
	}
	if isLeader {
		restart = outage.Holding(t, restart)
	} else {
		restart = w.WakeLeaderDuring(t.View, restart)
	}
	return t.Ensure(ctx, out.During(restart), w.untilRejoined(t))
}

func (w Work) beforeStop(ctx context.Context, t *runner.Target, out *outage.Outage, isLeader bool) error {
	if isLeader && out.Successor == "" { // in check mode, it is still the leader after its switchover
		began := time.Now()
		if err := out.PrepareRestart(ctx, t); err != nil {
			return err
		}
		return repeatOldGate(ctx, t, w.checkHealthyAndIdle, began)
	}
	if !isLeader && !w.Delayed {
		if err := waitForLowered(ctx, t); err != nil {
			return err
		}
	}
	return t.Ensure(ctx, outage.Checkpoint(t, new(time.Duration)))
}

// isOnlyCandidate reports whether no other member can become the leader, because the cluster has no replicas or all of
// them are tagged nofailover. Such a leader restarts in place.
func isOnlyCandidate(o *runner.Observer, c rest.Cluster) bool {
	return !slices.ContainsFunc(o.Group("postgres"), func(p runner.Peer) bool {
		m, known := c.Member(p.Name)
		return p.Name != o.Host.Name && (!known || !rest.On(m.Tags["nofailover"]))
	})
}

// handOverFirst switches over to a replica, where possible, before the leader is restarted. isLeader reports whether
// this host is the leader afterwards. allowed reports whether Patroni may be restarted along with PostgreSQL.
func (w Work) handOverFirst(
	ctx context.Context, t *runner.Target, out *outage.Outage, all bool, choice health.Successor,
) (isLeader, allowed bool, err error) {
	c, err := member.Cluster(ctx, t.Observer)
	if isLeader = c.Leader() == t.Host.Name; err != nil || !isLeader || isOnlyCandidate(t.Observer, c) {
		return isLeader, all, err
	}
	lowers, err := mustLeaderGoFirst(ctx, t.Observer)
	switch {
	case err != nil:
		return isLeader, all, err
	case lowers && all:
		// A replica may take over only once it runs with the lower settings. So restart only PostgreSQL now, and restart the
		// Patroni service in a second pass, after the replicas.
		if !t.Check {
			t.Again()
		}
		return isLeader, false, nil
	case lowers, !all && w.hasUnloggedToKeep(ctx, t.Observer):
		return isLeader, all, nil
	}
	if err := w.switchLeader(ctx, t, out, choice); err != nil || t.Check {
		return isLeader, all, err
	}
	isLeader, err = member.HoldsLock(ctx, t.Observer)
	return isLeader, all, err
}

// slowStopService returns Patroni's service with a timeout long enough to stop PostgreSQL.
func slowStopService() modules.Service {
	s := conf.Service()
	s.Deadline = rest.RestartDeadline + time.Minute
	return s
}

// restartPostgres restarts PostgreSQL through Patroni, so that there is no
// failover.
func (w Work) restartPostgres(t *runner.Target) modules.Module {
	return modules.Always("restart PostgreSQL", modules.Change{Summary: "through Patroni",
		Label:    modules.VerbRestart.Of("PostgreSQL"),
		Deadline: rest.RestartDeadline + time.Minute, Apply: func(ctx context.Context, h modules.Host) error {
			before, err := rest.Of(t.Host).Node(ctx, h)
			if err != nil {
				return err
			}
			err = patronikit.WatchServer(ctx, h, postgres.Wanted(t.View), func(ctx context.Context) error {
				return w.API(t.Host).Restart(ctx, h)
			})
			var refused *rest.Refusal
			if !errors.As(err, &refused) {
				return err
			}
			if refused.Undecided() && w.waitForStart(ctx, h, t, before) == nil {
				return nil
			}
			return member.Logs(t.View).WithLog(ctx, h, platform.Began(ctx), err)
		}})
}

// waitForStart waits for the server after Patroni's restart request has failed. The server may just be slow to start,
// or Patroni may start it in its next HA loop. The wait ends early if Patroni's second attempt fails too.
func (w Work) waitForStart(ctx context.Context, h modules.Host, t *runner.Target, before rest.Node) error {
	return modules.Wait(ctx, h, w.Kit(t).UntilMember("PostgreSQL has started",
		func(ctx context.Context, reader modules.Reader) (string, error) {
			now, err := rest.Of(t.Host).Node(ctx, reader)
			switch {
			case err != nil:
				return "", err
			case now.State != "running":
				return "PostgreSQL is " + now.State, nil
			case now.Started == before.Started:
				return "", modules.Hopeless(errors.New("PostgreSQL was not stopped"))
			}
			return "", nil
		}))
}

func (w Work) untilRejoined(t *runner.Target) modules.Module {
	return w.Kit(t).UntilMember("this host is a member again",
		func(ctx context.Context, reader modules.Reader) (string, error) {
			missing, _, err := member.Missing(ctx, reader, t.View)
			return missing, err
		})
}

// predictStillDue predicts, in check mode, which replicas still need a restart when the leader switches over. Replicas
// that are part of this run will have restarted by then.
func predictStillDue(ctx context.Context, t *runner.Target) func(name string) bool {
	if !t.Check {
		return nil
	}
	names, err := settings.WouldRestart(ctx, t.Observer)
	snapshot := rest.TakeSnapshot(ctx, t, t.Group("postgres"))
	return func(name string) bool {
		return slices.Contains(t.LeftOut, name) && (err != nil || len(names) > 0 || snapshot.Nodes[name].PendingRestart)
	}
}

// predictRestarted predicts, in check mode, which replicas the run will have restarted before it reaches the leader.
func predictRestarted(t *runner.Target) func(name string) bool {
	if !t.Check {
		return nil
	}
	return func(name string) bool { return !slices.Contains(t.LeftOut, name) }
}
