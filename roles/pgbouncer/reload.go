package pgbouncer

import (
	"context"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) reloadProof(v *runner.View) *reload.Proof {
	query := func(ctx context.Context, h modules.Host, a reload.Attempt) reload.Result {
		if a.IsStart { // the unit has Type=notify
			return reload.Result{Outcome: reload.Accepted}
		}
		for _, p := range r.wantedProcesses() {
			if u, err := h.Unit(ctx, p.Unit()); err == nil && (!u.Running() || u.ActiveState == "activating") {
				continue
			}
			if result := r.queryReload(ctx, h, v, p, a); result.Outcome != reload.Accepted {
				return result
			}
		}
		return reload.Result{Outcome: reload.Accepted}
	}
	return &reload.Proof{Query: query, Amend: keepUserlist}
}

// keepUserlist exempts the passwords from a rollback: pgrun writes a new one only once the leader has it.
func keepUserlist(_ context.Context, _ modules.Reader, e reload.Edit) ([]byte, error) {
	if e.Path == usersPath {
		return e.Latest, nil
	}
	return e.Former, nil
}

// queryReload returns the result of one process. PgBouncer logs no success. But it has one thread, so the reload is
// over once the console responds after the signal.
func (r *Role) queryReload(ctx context.Context, h modules.Host, v *runner.View, p process,
	a reload.Attempt) reload.Result {
	log := a.Log
	if p != first {
		log = journald.Read(ctx, h, p.Unit(), a.Since)
	}
	if result := judgeLog(log); result.Outcome != reload.Accepted {
		return result
	}
	_, _ = h.Query(ctx, r.consoleCommand(v, p, "SHOW VERSION")) // a rejected login is a response too
	_ = reload.FlushLog(ctx, h)                                 // journald seldom lags by as long as psql takes
	return judgeLog(append(log, journald.Read(ctx, h, p.Unit(), a.Since)...))
}

// reloadMessage matches the errors and warnings that are not about a connection.
var reloadMessage = regexp.MustCompile(`(?i)^(\S+ \S+ \S+ \[\d+\] \w+ )?(invalid|unknown|syntax|could not|cannot|` +
	`failed|skipping|unrecognized|TLS|config file)\b`)

func judgeLog(log reload.Log) reload.Result {
	switch {
	// The process's own file was removed with its siblings. Its restart is due.
	case log.Has(`could not load file "` + first.Config() + `": No such file`):
		return reload.Result{Outcome: reload.Unknown}
	case log.Has("config file loading failed", "TLS configuration could not be reloaded"):
		return reload.Reject(journald.ExplainExit(journald.Matching(log, reloadMessage, 4))...)
	}
	return reload.AcceptIf(log.Has("got SIGHUP"))
}
