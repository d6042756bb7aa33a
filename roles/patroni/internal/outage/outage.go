// Package outage measures what clients notice of planned work, foretells it in check mode, and has poolers hold
// their clients meanwhile.
package outage

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/probe"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// Outage is what clients notice while a member is restarted or upgraded, or hands over.
type Outage struct {
	*probe.Watch
	Successor string // the member that took over
	reported  bool
	allowed   int // seconds, by the preset, for a switchover
}

// Work is an action that interrupts service.
type Work func(context.Context, *runner.Target, *Outage) error

// Watched gives work that interrupts service the watch over it. Work that fails
// is reported too if clients noticed it.
func Watched(m member.Member, work Work) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error {
		out := &Outage{Watch: &probe.Watch{Probe: m.Probe(t)}, allowed: m.Timing.Switchover}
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
func (out *Outage) Report(t *runner.Target, done string) {
	if t.Check {
		return
	}
	out.reported = true
	if out.Successor != "" {
		done += ", after a switchover to " + out.Successor
	}
	if len(out.Unwatched) > 0 {
		done += " (writes were not watched through " + strings.Join(out.Unwatched, ", ") + ")"
	}
	t.Report(done, out.Longest)
}

// TellPlan says in check mode what clients would notice, including those that read
// from a replica.
func (out *Outage) TellPlan(ctx context.Context, t *runner.Target, done, why string, leads bool) error {
	ended, err := SessionsEnded(ctx, t.Observer)
	if err != nil {
		return err
	}
	if out.Successor != "" {
		done += ", after a switchover to " + out.Successor
	}
	var expected time.Duration
	if leads {
		expected = out.Expected(ctx, t.Observer, out.kind())
	}
	t.Plan(expected, "%s: %s; %s", done, why, ended)
	return nil
}

// kind is the cause of the outage: a switchover or a restart.
func (out *Outage) kind() string {
	if out.Successor != "" {
		return "switchover"
	}
	return "restart"
}

func outageKey(v *runner.View, kind string) []byte {
	return []byte("/pgrun/" + v.Cluster + "/outage/" + kind)
}

// Expected returns the outage that was measured last time, or else what the
// preset allows for a planned switchover.
func (out *Outage) Expected(ctx context.Context, o *runner.Observer, kind string) time.Duration {
	kv, known, err := api.Of(o.View, o.Get).Get(ctx, outageKey(o.View, kind))
	if err == nil && known {
		if ms, err := strconv.Atoi(string(kv.Value)); err == nil && ms > 0 {
			return time.Duration(ms) * time.Millisecond
		}
	}
	return time.Duration(out.allowed) * time.Second
}

// Remember keeps the outage in etcd for the next plan. If that fails, the next
// plan uses the preset's.
func (out *Outage) Remember(v *runner.View) modules.Module {
	return modules.Func{Name: "remember how long writes were out",
		Find: func(context.Context, modules.Reader) (*modules.Change, error) {
			if out.Longest == 0 {
				return nil, nil
			}
			return &modules.Change{Summary: out.Longest.Round(time.Millisecond).String(), Waits: true,
				Apply: func(ctx context.Context, h modules.Host) error {
					_, _ = api.Of(v, h.Send).Put(ctx, outageKey(v, out.kind()),
						[]byte(strconv.FormatInt(out.Longest.Milliseconds(), 10)), 0)
					return nil
				}}, nil
		}}
}

// SessionsEnded tells which sessions end with this host's server.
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
    AND application_name OPERATOR(pg_catalog.!~~) 'Patroni%';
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
	text := fmt.Sprintf("sessions of clients that end: %d", busy.Sessions)
	if x := busy.Oldest; x != nil {
		text += fmt.Sprintf(", the oldest transaction open for %.0f s (%s, %q, %s)", x.Seconds, x.User, x.Application,
			x.State)
	}
	return text, nil
}

// Holding returns a module that makes the clients of poolers wait during its change, since that takes the leader
// away. from is a leader that hands over, or "" for one that restarts. Clients go on as soon as another member leads,
// while Patroni says so up to a second later.
func Holding(t *runner.Target, m modules.Module, from string) modules.Module { return held{m, t, from} }

type held struct {
	modules.Module
	target *runner.Target
	from   string // the leader that hands over; "" if it only restarts
}

// Check is the module's.
func (m held) Check(ctx context.Context, r modules.Reader) (*modules.Change, error) {
	change, err := m.Module.Check(ctx, r)
	if err != nil || change == nil {
		return nil, err
	}
	if rest.Standby(ctx, r, m.target.View) { // its poolers have no writers to hold
		return change, nil
	}
	apply := change.Apply
	change.Deadline += 2 * runner.HoldLimit
	change.Apply = func(ctx context.Context, h modules.Host) error {
		release, missing := m.target.Hold(ctx)
		if missing != nil {
			m.warn("did not wait", missing)
		}
		ended := make(chan struct{})
		var released sync.WaitGroup
		defer released.Wait()
		defer close(ended)
		released.Go(func() {
			m.wait(ctx, h, ended)
			if late := release(ctx); late != nil && (missing == nil || late.Error() != missing.Error()) {
				m.warn("may have waited longer than needed", late)
			}
		})
		return apply(ctx, h)
	}
	return change, nil
}

// wait returns when another member has the leader's key, or the change has ended.
func (m held) wait(ctx context.Context, r modules.Reader, ended <-chan struct{}) {
	if m.from == "" {
		<-ended
		return
	}
	for {
		select {
		case <-ended:
			return
		case <-time.After(100 * time.Millisecond):
			if c, err := rest.Of(m.target.Host).Cluster(ctx, r); err == nil && c.Leader() != "" && c.Leader() != m.from {
				return
			}
		}
	}
}

func (m held) warn(what string, err error) {
	m.target.Warn("while the leader of %s was away, clients of PgBouncer %s: %v", m.target.Cluster, what, err)
}
