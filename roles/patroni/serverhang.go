package patroni

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/memberwatch"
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

// refuseSuspendedServer ends a run whose first query would wait until its timeout.
func refuseSuspendedServer(ctx context.Context, t *runner.Target) error {
	logs := member.Logs(t.View)
	if pid := logs.Postmaster(ctx, t); memberwatch.IsSuspended(ctx, t, pid) {
		return runner.Refusing("PostgreSQL on %s hangs", t.Host.Name).Next("%s", logs.AdviseContinue(pid))
	}
	return sessions.NewServer(t.Observer).RefuseBlockedLogin(ctx)
}
