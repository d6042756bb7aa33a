package patronikit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// WatchServer runs a call that blocks while a server starts or stops, for as long as that server makes progress.
func WatchServer(ctx context.Context, r modules.Reader, i postgres.Installation, call func(context.Context) error,
) error {
	server := pggauge.NewServer(i.Bin, i.Data)
	read := func(ctx context.Context) (gauge.Reading, error) { return server.Read(ctx, r) }
	return pggauge.AddCause(gauge.Watch(ctx, Timeout, read, call), func() string {
		if work, _ := server.ReadWork(ctx, r); work.Kind == pggauge.Idle {
			return cmp.Or(server.ExplainStandstill(ctx, r), hungPatroni)
		}
		return server.ExplainStandstill(ctx, r)
	})
}

// hungPatroni has a cure because systemd does not kill a Patroni that fails to stop.
const hungPatroni = "PostgreSQL is neither starting nor stopping; if Patroni hangs, " +
	"run `sudo systemctl kill --kill-who=main --signal=KILL patroni`"

// WithProgress returns a step whose change runs under WatchServer.
func WithProgress(i postgres.Installation, step modules.Module) modules.Module {
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		change, err := step.Check(ctx, r)
		if change == nil {
			return nil, err
		}
		apply := change.Apply
		change.Apply = func(ctx context.Context, h modules.Host) error {
			return WatchServer(ctx, h, i, func(ctx context.Context) error { return apply(ctx, h) })
		}
		return change, nil
	}
	return modules.Func{Name: step.String(), Find: find}
}

func addCause(err error, cause string) error {
	switch {
	case cause == "":
		return err
	case err == nil:
		return errors.New(cause)
	}
	return fmt.Errorf("%w; %s", err, cause)
}

// Reporter reports gauges to the wait that calls it at each poll. It returns what holds the work up, or "".
type Reporter func(context.Context, modules.Reader) (cause string)

// AsFailed returns the reporter as the Failed of a modules.Until that has its own ways to end early.
func (report Reporter) AsFailed() func(context.Context, modules.Reader) error {
	return limitRate(func(ctx context.Context, r modules.Reader) error { return addCause(nil, report(ctx, r)) })
}

// ReportServer returns the reporter of this host's copy, rewind, recovery or shutdown.
func (k Kit) ReportServer() Reporter {
	server := pggauge.NewServer(k.server.Bin, k.server.Data)
	return func(ctx context.Context, r modules.Reader) string {
		server.Report(ctx, r)
		return server.ExplainStandstill(ctx, r)
	}
}

// ReportProgress is like ReportServer for all members, and also reports the replay of those that are behind.
func (k Kit) ReportProgress() Reporter { return k.reportMembers(k.members) }

// ReportFromOutside is ReportProgress for a role that does not know PostgreSQL's installation.
func ReportFromOutside(t *runner.Target) Reporter {
	return Kit{target: t, members: t.Group("postgres")}.ReportProgress()
}

func (k Kit) reportMembers(members []runner.Peer) Reporter {
	reportOwn, others, origins, states := k.ReportServer(), &consultation{}, replayOrigins{}, stateHistories{}
	return func(ctx context.Context, r modules.Reader) string {
		snapshot := k.TakeSnapshot(ctx, r)
		isBusy := map[string]bool{}
		for _, p := range members {
			switch node, responds := snapshot.Nodes[p.Name]; {
			case node.Up() && !node.TakesWrites() && rest.Delay(p) == 0:
				gauge.Report(ctx, origins.readReplay(snapshot, p.Name))
			case !responds || node.Up() || p.Name == k.target.Host.Name:
			case k.target.Local:
				gauge.Report(ctx, states.readWork(p.Name, node))
			default:
				isBusy[p.Name] = true
			}
		}
		remote := others.report(ctx, isBusy)
		if k.server.Data == "" {
			return remote
		}
		return cmp.Or(reportOwn(ctx, r), remote)
	}
}

// minLag is the lag from which a replica has work left. One that merely follows its leader must not prolong a wait.
const minLag = 1 << 20

// replayOrigins has each member's replay position when the wait first saw it.
type replayOrigins map[string]int64

func (origins replayOrigins) readReplay(snapshot rest.Snapshot, name string) gauge.Reading {
	if lag, isKnown := pggauge.ReplayOf(snapshot, name); isKnown && lag.Left() >= minLag {
		return lag
	}
	// After a start, the end of its own and the archived WAL is unknown. Without a leader, nothing adds to it.
	node := snapshot.Nodes[name]
	origins[name] = cmp.Or(origins[name], node.WAL.Replayed)
	done := node.WAL.Replayed - origins[name]
	if done < minLag || node.Replication == "streaming" || FindLeader(snapshot, HoldsLock) != "" {
		return gauge.Reading{}
	}
	return gauge.Reading{What: "recovery on " + name, Unit: gauge.Bytes, Done: done}
}

// stateHistories has the states that each member went through during a wait. With --local, Patroni's state is all that
// is known of another member whose server accepts no connections.
type stateHistories map[string][]string

// maxStates is more than a member goes through, unless it fails and starts over again and again.
const maxStates = 10

// readWork returns a reading that moves unless the member is certain not to be working.
func (histories stateHistories) readWork(name string, node rest.Node) gauge.Reading {
	histories[name] = slices.Compact(append(histories[name], node.State))
	if len(histories[name]) > maxStates || !mayBeWorking(node) {
		return gauge.Reading{}
	}
	return gauge.Reading{What: "work on " + name + " (--local cannot see how far it is)", Pulse: time.Now().UnixNano()}
}

func mayBeWorking(node rest.Node) bool {
	switch node.State {
	case "starting", "stopping", "restarting":
		return true
	case "stopped", "crashed": // also during pg_rewind, and a crash recovery in single-user mode
		return !node.Pause && node.Role != "uninitialized"
	}
	return node.Copies()
}

// consultation reads the gauges of other members whose servers accept no connections. Each time, the controller starts
// a worker there.
type consultation struct {
	next  time.Time
	cause string
}

const (
	consultAfter = 4 * time.Second
	// minTimeout is the shortest timeout of a wait for another member.
	minTimeout = time.Minute
)

func (c *consultation) report(ctx context.Context, isBusy map[string]bool) (cause string) {
	if c.next.IsZero() {
		c.next = time.Now().Add(consultAfter)
	}
	if len(isBusy) == 0 {
		return ""
	}
	if time.Now().Before(c.next) {
		return c.cause
	}
	answers, _ := queries.Progress.Ask(ctx, queries.FromContext(ctx)) // without them, the wait stands still
	c.next, c.cause = time.Now().Add(gauge.Limit(ctx, minTimeout)/4), ""
	for _, a := range answers {
		reading := a.Value.Reading
		if !isBusy[a.Host] || reading.What == "" {
			continue
		}
		reading.What += " on " + a.Host
		gauge.Report(ctx, reading)
		if cause := a.Value.Cause; cause != "" {
			c.cause = "on " + a.Host + ", " + cause
		}
	}
	return c.cause
}

// ShowProgress is the action queries.Progress.
func ShowProgress(ctx context.Context, o *runner.Observer) (answer queries.Work, _ error) {
	i, err := FindInstallation(ctx, o)
	if err != nil {
		return answer, err
	}
	server := pggauge.NewServer(i.Bin, i.Data)
	work, err := server.ReadWork(ctx, o)
	if work.Kind == pggauge.Idle {
		return answer, err
	}
	work.Pulse += int64(work.Position) // a new worker does not know where the recovery began
	return queries.Work{Reading: work.Reading, Cause: server.ExplainStandstill(ctx, o)}, nil
}
