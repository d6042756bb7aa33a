package patroni

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/internal/status/progress"
	"github.com/pgrun/pgrun/runner"
)

// replayState is what a replica reports about its startup process.
type replayState struct {
	Position string
	Backlog  int64 // bytes that it has received and not replayed
	PID      int
	Waits    string // the type of the process's wait event, and the event
	IsRecent bool   // it has replayed a commit of the last seconds
}

const (
	// replayPause is how long replay may stand still with a large backlog, or with its process suspended.
	replayPause = 2 * time.Second
	// replayTimeout is how long replay may stand still otherwise, unless it waits for WAL or for a query.
	replayTimeout = 5 * time.Second
	replayPoll    = 500 * time.Millisecond
)

// replayConflict matches the wait events of a startup process that a query holds up.
var replayConflict = regexp.MustCompile(`^(Lock|BufferPin|Buffer) |RecoveryConflict`)

// suspectHang returns for how long replay must stand still to count as hung, or 0 if there is no sign of that. A
// recovery conflict is no hang: max_standby_streaming_delay ends it.
func (s replayState) suspectHang(ctx context.Context, o *runner.Observer) time.Duration {
	// The rest of a record may not have arrived, so a backlog alone says nothing.
	awaitsWAL := strings.HasPrefix(s.Waits, "Activity ") || strings.HasPrefix(s.Waits, "Timeout ")
	switch {
	case s.PID != 0 && memberwatch.IsSuspended(ctx, o, s.PID):
		return replayPause
	case s.Backlog > 0 && !s.IsRecent && !awaitsWAL && !replayConflict.MatchString(s.Waits):
		return replayTimeout
	}
	return 0
}

// suspectStall is like suspectHang, but a large backlog counts whatever replay waits for.
func (s replayState) suspectStall(ctx context.Context, o *runner.Observer) time.Duration {
	if s.Backlog >= progress.MinBacklog {
		return replayPause
	}
	return s.suspectHang(ctx, o)
}

// replaySuspicion is suspectHang or suspectStall.
type replaySuspicion func(replayState, context.Context, *runner.Observer) time.Duration

// findStall reports a replica that does not replay while a suspicion lasts. Patroni calls such a replica streaming, and
// its promotion would hang.
//
// Bounded: by replayTimeout.
func (s replayState) findStall(ctx context.Context, o *runner.Observer, suspect replaySuspicion,
) ([]runner.Finding, error) {
	now := s
	for waited := time.Duration(0); ; waited += replayPoll {
		timeout := suspect(now, ctx, o)
		if timeout == 0 || now.Position != s.Position {
			return nil, nil
		}
		if waited >= timeout {
			return []runner.Finding{now.describeStall(ctx, o)}, nil
		}
		if err := modules.Pause(ctx, replayPoll); err != nil {
			return nil, err
		}
		var later serverState
		if err := member.Server(o.View).Query(ctx, o, "postgres", readServerState, nil, &later); err != nil {
			return nil, fmt.Errorf("cannot query PostgreSQL: %w", err)
		}
		now = later.Replay
	}
}

func (s replayState) describeStall(ctx context.Context, o *runner.Observer) runner.Finding {
	why, cure := s.explain(ctx, o)
	f := runner.Finding{
		Code: fault.ReplayStalled, Layer: runner.LayerReplication, Kind: runner.FaultCause, Stops: runner.Failover,
		Harm: o.Host.Name + " cannot take over",
	}
	if s.Backlog > 0 {
		why = fmt.Sprintf("It is %s behind what it has received. %s", gauge.Bytes.Format(s.Backlog), why)
	}
	return f.Cure("WAL replay has stalled on "+o.Host.Name, cure).Explain("%s", why)
}

func (s replayState) explain(ctx context.Context, o *runner.Observer) (why string, cure advice.Text) {
	switch {
	case memberwatch.IsSuspended(ctx, o, s.PID):
		return "Its startup process is suspended.", member.Logs(o.View).AdviseContinue(s.PID)
	case replayConflict.MatchString(s.Waits):
		return "It waits for a query (" + s.Waits + ").",
			advice.Say("end that query, or lower max_standby_streaming_delay; to find the query, see ").
				Add(psql.Command(o.Host, "SELECT pid, usename, xact_start, query FROM pg_catalog.pg_stat_activity ORDER BY 3"))
	}
	return fmt.Sprintf("Its startup process %d waits for %s, and %s.", s.PID, cmp.Or(s.Waits, "nothing"),
		member.Logs(o.View).Quote(ctx, o)), journald.NoCure(o.Host.Name, journald.Server)
}
