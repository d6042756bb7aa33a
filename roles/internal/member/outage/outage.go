// Package outage measures the impact of planned maintenance on clients, predicts it in check mode, and pauses the
// poolers during it.
package outage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Outage is the impact on clients of a member's restart, upgrade or switchover.
type Outage struct {
	*probe.Watch
	workLeft
	Successor string // the member that took over
	reported  bool
	isForced  bool // it waits for neither a backup nor the archiver
	member    member.Member
}

// Work is an action that interrupts service.
type Work func(context.Context, *runner.Target, *Outage) error

// Watched returns an action that runs work and measures the write outage that it causes. An outage that clients noticed
// is reported even if work fails.
func Watched(m member.Member, work Work) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error {
		out := &Outage{Watch: &probe.Watch{Probe: m.Probe(t), SkipsCutOff: true}, member: m}
		if rest.Standby(ctx, t, t.View) {
			out.Endpoints = nil
		}
		err := work(ctx, t, out)
		if err != nil && !out.reported && (out.Longest > 0 || out.Successor != "") {
			out.Report(t, "stopped before the end")
		}
		return err
	}
}

// Report reports what was done, and how long clients could not write.
func (out *Outage) Report(t *runner.Target, done string) { out.ReportFields(t, done, nil) }

// ReportFields is like Report, with more fields for scripts.
func (out *Outage) ReportFields(t *runner.Target, done string, more values.Fields) {
	fields := values.Fields{}
	maps.Copy(fields, more)
	if t.Has("postgres", out.Successor) {
		fields["leader"] = out.Successor
	}
	if t.Check {
		return
	}
	out.reported = true
	if out.Successor != "" {
		done += ", after a switchover to " + out.Successor
	}
	if len(out.affected) > 0 {
		done += ", which rebuilt the indexes on text"
	}
	if out.IsOngoing {
		done += "; clients still could not write"
	}
	if len(out.Unwatched) > 0 {
		done += " (writes were not watched through " + strings.Join(out.Unwatched, ", ") + ")"
	}
	t.ReportValues(done, out.Longest, runner.Values{Fields: fields})
}

// TellPlan reports in check mode what clients would notice, including those that read from a replica.
func (out *Outage) TellPlan(ctx context.Context, t *runner.Target, done, why string, isLeader bool) error {
	ended, err := SessionsEnded(ctx, t.Observer)
	if err != nil {
		return err
	}
	if out.Successor != "" {
		done += ", after a switchover to " + out.Successor
	}
	var expected time.Duration
	if isLeader {
		expected = out.Expected(ctx, t.Observer, out.outageKind())
	}
	if !isLeader || out.Successor != "" { // it restarts as a replica
		c, err := member.Cluster(ctx, t.Observer)
		if err != nil {
			return err
		}
		if own, _ := c.Member(t.Host.Name); (isLeader || own.Synchronous()) && out.member.IsNeededForCommits(own.Name, c) {
			expected += out.Expected(ctx, t.Observer, "restart")
			ended += "; " + member.CommitsWait
		}
	}
	t.Plan(expected, "%s: %s; %s%s", done, why, ended, out.DescribeWaits())
	return nil
}

// outageKind returns the cause of the outage: "switchover" or "restart".
func (out *Outage) outageKind() string {
	if out.Successor != "" {
		return "switchover"
	}
	return "restart"
}

// SessionsEnded describes the client sessions that stopping this host's server would terminate.
func SessionsEnded(ctx context.Context, o *runner.Observer) (string, error) {
	if n, err := rest.Of(o.Host).Node(ctx, o); err != nil || !n.Up() {
		return "no sessions: PostgreSQL is " + n.State, err
	}
	const read = `SELECT pg_catalog.json_build_object('sessions', pg_catalog.count(*), 'oldest', (
  SELECT pg_catalog.json_build_object('user', usename, 'application', application_name, 'state', state,
    'seconds', extract(epoch FROM pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) xact_start))
  FROM pg_catalog.pg_stat_activity
  WHERE backend_type OPERATOR(pg_catalog.=) 'client backend' AND xact_start IS NOT NULL
    AND pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid() ORDER BY xact_start LIMIT 1))
  FROM pg_catalog.pg_stat_activity WHERE backend_type OPERATOR(pg_catalog.=) 'client backend'
    AND pid OPERATOR(pg_catalog.<>) pg_catalog.pg_backend_pid()
    AND application_name OPERATOR(pg_catalog.!~~) ALL ('{Patroni%,pgrun-watch}');
`
	var busy struct {
		Sessions int
		Oldest   *struct {
			User, Application, State string
			Seconds                  float64
		}
	}
	if err := member.Server(o.View).Query(ctx, o, "postgres", read, nil, &busy); err != nil {
		return "", err
	}
	text := fmt.Sprintf("client sessions to be terminated: %d", busy.Sessions)
	if x := busy.Oldest; x != nil {
		text += fmt.Sprintf(", the oldest transaction open for %.0f s (%s, %q, %s)", x.Seconds, x.User, x.Application,
			x.State)
	}
	return text, nil
}

// Holding wraps a module whose change interrupts the leader, so that the poolers pause their clients meanwhile.
func Holding(t *runner.Target, m modules.Module) modules.Module {
	return pausingModule{Module: m, target: t}
}

// SwitchOver runs the switchover that find returns, while the poolers pause and the outage is measured. Clients resume
// as soon as the leader key names a member other than from, up to a second before Patroni's request returns. prefix is
// the cluster's in etcd.
//
// Gauge: the shutdown of the leader's server.
func (out *Outage) SwitchOver(ctx context.Context, t *runner.Target,
	find func(context.Context, modules.Reader) (*modules.Change, error), prefix, from string,
) error {
	out.ExpectsPause = true
	defer func() { out.ExpectsPause = false }()
	var isDone bool
	var unwritable error
	watched := patronikit.WithProgress(postgres.Wanted(t.View), modules.Func{Name: "switchover", Find: find})
	request := wrapApply(watched, func(ctx context.Context, h modules.Host, err error) error {
		if _, isStill := errors.AsType[*gauge.StandstillError](err); err != nil && !isStill {
			err = awaitAccepted(ctx, h, t, prefix, from, err)
		}
		isDone = err == nil
		return err
	})
	// The leader has changed even if clients cannot write afterwards, so that is the failure of another step.
	paused := pausingModule{out.withRebuild(request, t, prefix, from), t, prefix + "leader", from}
	if len(out.affected) > 0 {
		paused.from = ""
	}
	measured := out.During(paused)
	step := wrapApply(measured, func(_ context.Context, _ modules.Host, err error) error {
		if !isDone {
			return err
		}
		unwritable = err
		return nil
	})
	if err := t.Ensure(ctx, step); err != nil || unwritable == nil {
		return err
	}
	out.Successor = "another member"
	if c, _ := rest.Of(t.Host).Cluster(ctx, t); c.Leader() != "" {
		out.Successor = naming.Shown(c.Leader())
	}
	return t.Ensure(ctx, modules.Always("clients can write to the new leader", modules.Change{Waits: true,
		Label: modules.VerbWait.Of("until clients can write to the new leader"),
		Apply: func(context.Context, modules.Host) error {
			return fmt.Errorf("the leader is now %s, but %w", out.Successor, unwritable)
		}}))
}

// awaitAccepted follows a switchover whose request was rejected or got no response. Patroni goes on with one that it
// has accepted, however long the shutdown takes, and keeps its key "failover" until then.
func awaitAccepted(ctx context.Context, h modules.Host, t *runner.Target, prefix, from string, failure error) error {
	etcd := api.Of(t.View, h.Get)
	if _, isPending, _ := etcd.Get(ctx, []byte(prefix+"failover")); !isPending {
		if leader, isHeld, _ := etcd.Get(ctx, []byte(prefix+"leader")); isHeld && string(leader.Value) != from {
			return nil
		}
		return failure
	}
	met := func(ctx context.Context, _ modules.Reader) (string, error) {
		_, isPending, err := etcd.Get(ctx, []byte(prefix+"failover"))
		if err != nil {
			return "", err
		}
		switch leader, isHeld, err := etcd.Get(ctx, []byte(prefix+"leader")); {
		case err != nil:
			return "", err
		case isHeld && string(leader.Value) != from:
			return "", nil
		case isHeld && !isPending:
			return "", modules.Hopeless(failure)
		}
		return "Patroni has accepted the switchover, and may still complete it", nil
	}
	return modules.Wait(ctx, h, patronikit.For(t).UntilCluster("another member is the leader", met))
}

// wrapApply returns a module whose change passes its result through after.
func wrapApply(m modules.Module, after func(context.Context, modules.Host, error) error) modules.Module {
	return modules.Func{Name: m.String(), Find: func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := m.Check(ctx, r)
		if err != nil || change == nil {
			return nil, err
		}
		apply := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error { return after(ctx, h, apply(ctx, h)) }
		return change, nil
	}}
}

type pausingModule struct {
	modules.Module
	target    *runner.Target
	leaderKey string
	from      string // the old leader in a switchover; "" if clients wait until the change ends
}

// Check calls the wrapped module's Check and makes the resulting change pause PgBouncer while it runs.
func (m pausingModule) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	change, err := m.Module.Check(ctx, r)
	if err != nil || change == nil {
		return nil, err
	}
	if rest.Standby(ctx, r, m.target.View) { // a standby cluster's poolers have no writers to pause
		return change, nil
	}
	apply := change.Apply
	change.Deadline += 2 * platform.HoldLimit
	change.Apply = func(ctx context.Context, h modules.Host) error {
		release, missing := m.target.Hold(ctx)
		if missing != nil {
			m.warnOfPause("did not wait", missing)
		}
		changing, end := context.WithCancel(context.WithoutCancel(ctx))
		var released sync.WaitGroup
		defer released.Wait()
		defer end()
		released.Go(func() {
			m.awaitNewLeader(changing, h)
			if late := release(ctx); late != nil && (missing == nil || late.Error() != missing.Error()) {
				m.warnOfPause("may have waited longer than needed", late)
			}
		})
		return apply(ctx, h)
	}
	return change, nil
}

// awaitNewLeader returns when another member holds the leader key, or ctx ends. It polls only if poolers wait for that.
//
// It must not poll Patroni's /cluster. After an election in etcd, Patroni rebuilds its cache, and then wakes only one
// of the threads that wait for it: the request would hang, or else the HA loop that makes the switchover.
//
// Bounded: it ends with the switchover.
func (m pausingModule) awaitNewLeader(ctx context.Context, r modules.Reader) {
	if m.from == "" || !slices.ContainsFunc(m.target.Peers(), runner.Peer.Holds) {
		<-ctx.Done()
		return
	}
	for modules.Pause(ctx, 100*time.Millisecond) == nil {
		key, isHeld, _ := api.Of(m.target.View, r.Get).Get(ctx, []byte(m.leaderKey)) // on error, it tries again
		if isHeld && string(key.Value) != m.from {
			return
		}
	}
}

func (m pausingModule) warnOfPause(what string, err error) {
	m.target.Warn("while the leader of %s was unavailable, clients of PgBouncer %s: %v", m.target.Cluster, what, err)
}

// AwaitWrite waits until a write has succeeded through every load balancer.
func AwaitWrite(ctx context.Context, h modules.Host, p *probe.Probe) error {
	through := p.Everywhere(platform.HoldLimit, func(failed []string) error {
		return errors.New(strings.Join(failed, "; "))
	})
	change, err := through.Check(ctx, h)
	if err != nil {
		return err
	}
	return change.Apply(ctx, h)
}
