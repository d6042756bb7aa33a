package pgbouncer

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

// findHold reports a pause that pgrun began for a change of the leader. Its timer ends it, so it fails no run.
func (r *Role) findHold(ctx context.Context, o *runner.Observer, began time.Time) ([]runner.Finding, error) {
	all, err := runningProcesses(ctx, o)
	if err != nil {
		return nil, err
	}
	state, err := r.showTable(ctx, o, first, stateTable)
	if err != nil || !isPaused(state) {
		return nil, err
	}
	until := began.Add(platform.HoldLimit).UTC().Format("15:04:05Z")
	f := runner.Finding{
		Code: fault.PoolerPaused, Object: resumeTimer, Layer: runner.LayerClients, Kind: runner.FaultCause,
		Stops: poolerAbilities(o.View), Harm: "PgBouncer holds its clients, until " + until + " at the latest",
		Settles: platform.HoldLimit,
	}
	cure := advice.Say("wait; or, if that run was interrupted and there is a leader, ").
		RunOn(o.Host.Name, "sudo "+strings.Join(resumeCommand(all), " "))
	return []runner.Finding{f.Cure("a run of pgrun has paused PgBouncer for work on the leader", cure).
		Explain("Its clients are held until that work is done, or until %s at the latest.", until)}, nil
}

// isPaused reports whether the result of SHOW STATE is that of a paused process.
func isPaused(state []map[string]string) bool {
	return slices.ContainsFunc(state, func(row map[string]string) bool {
		return row["key"] == "paused" && row["value"] == "yes"
	})
}
