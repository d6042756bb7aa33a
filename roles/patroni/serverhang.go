package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/internal/status/progress"
	"github.com/pgrun/pgrun/roles/internal/status/sessions"
	"github.com/pgrun/pgrun/runner"
)

// hangTimeout is how long a busy server may take to start a session and answer a cheap query.
const hangTimeout = 20 * time.Second

// readServer reads the server's state, or reports a server that hangs. Patroni keeps its connection, so it does not
// notice a postmaster that accepts no new ones.
func readServer(ctx context.Context, o *runner.Observer, isPrimary bool) (s serverState, _ []runner.Finding, _ error) {
	logs := member.Logs(o.View)
	what := "PostgreSQL on " + o.Host.Name + " hangs, and does not answer new connections"
	f := runner.Finding{
		Code: fault.PostgresHangs, Layer: runner.LayerDatabase, Kind: runner.FaultCause, Broken: true,
		Stops: runner.Writes | runner.Reads | runner.Failover, Harm: o.Host.Name + " does not answer",
	}
	if pid := logs.Postmaster(ctx, o); memberwatch.IsSuspended(ctx, o, pid) {
		return s, []runner.Finding{f.Cure(what, logs.AdviseContinue(pid))}, nil
	}
	asking, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	err := member.Server(o.View).Query(asking, o, "postgres", readServerState, nil, &s)
	if err == nil {
		return s, nil, nil
	}
	if ctx.Err() != nil || !errors.Is(asking.Err(), context.DeadlineExceeded) {
		return s, nil, fmt.Errorf("cannot query PostgreSQL: %w", err)
	}
	when := "if its disks work and this lasts, "
	if isPrimary {
		when += "at the risk of a failover, "
	}
	f = f.Cure(what, advice.Say(when).RunOn(o.Host.Name, "sudo systemctl restart patroni"))
	return s, []runner.Finding{f.Explain("%s", journald.Capitalize(logs.Quote(ctx, o)))}, nil
}

// replayState is what a replica reports about its startup process.
type replayState struct {
	Position string
	Backlog  int64 // bytes that it has received and not replayed
	PID      int
	Waits    string // the type of the process's wait event, and the event
}

// replayPause is how long replay may stand still with a backlog.
const replayPause = 2 * time.Second

// replayFindings reports a replica that streams and does not replay. Patroni calls such a replica streaming.
func (s serverState) replayFindings(ctx context.Context, o *runner.Observer) ([]runner.Finding, error) {
	if s.Replay.Backlog < progress.MinBacklog {
		return nil, nil
	}
	if err := modules.Pause(ctx, replayPause); err != nil {
		return nil, err
	}
	var later serverState
	if err := member.Server(o.View).Query(ctx, o, "postgres", readServerState, nil, &later); err != nil {
		return nil, fmt.Errorf("cannot query PostgreSQL: %w", err)
	}
	if later.Replay.Position != s.Replay.Position {
		return nil, nil
	}
	why, cure := later.Replay.explain(ctx, o)
	f := runner.Finding{
		Code: fault.ReplayStalled, Layer: runner.LayerReplication, Kind: runner.FaultCause, Stops: runner.Failover,
		Harm: o.Host.Name + " cannot take over",
	}
	return []runner.Finding{f.Cure("WAL replay has stalled on "+o.Host.Name, cure).
		Explain("It is %d MB behind what it has received. %s", later.Replay.Backlog/1e6, why)}, nil
}

// replayConflict matches the wait events of a startup process that a query holds up.
var replayConflict = regexp.MustCompile(`^(Lock|BufferPin|Buffer) |RecoveryConflict`)

func (s replayState) explain(ctx context.Context, o *runner.Observer) (why string, cure advice.Advice) {
	switch {
	case memberwatch.IsSuspended(ctx, o, s.PID):
		return "Its startup process is suspended.", member.Logs(o.View).AdviseContinue(s.PID)
	case replayConflict.MatchString(s.Waits):
		return "It waits for a query (" + s.Waits + ").",
			advice.Say("end that query, or lower max_standby_streaming_delay; to find the query, see ").
				Add(psql.Command(o.Host, "SELECT pid, usename, xact_start, query FROM pg_catalog.pg_stat_activity ORDER BY 3"))
	}
	return fmt.Sprintf("Its startup process waits for %s, and %s.", cmp.Or(s.Waits, "nothing"),
		member.Logs(o.View).Quote(ctx, o)), journald.NoCure(o.Host.Name, journald.Server)
}

// refuseSuspendedServer ends a run whose first query would wait until its timeout.
func refuseSuspendedServer(ctx context.Context, t *runner.Target) error {
	logs := member.Logs(t.View)
	if pid := logs.Postmaster(ctx, t); memberwatch.IsSuspended(ctx, t, pid) {
		return runner.Refusing("PostgreSQL on %s hangs", t.Host.Name).Next("%s", logs.AdviseContinue(pid))
	}
	return sessions.NewServer(t.Observer).RefuseBlockedLogin(ctx)
}
