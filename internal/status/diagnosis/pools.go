package diagnosis

import (
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// FindPoolFaults returns a fault for each kind of session state that a pooled connection holds.
func FindPoolFaults(records []runner.Event, clusterOf func(host string) string) (faults []runner.Event) {
	for _, e := range records {
		state, isState := record.Parse[observed.SessionState](e)
		hasHolder := func(pooler runner.Event) bool {
			pool, _ := record.Parse[observed.Pool](pooler)
			if state.IsOnSocket {
				return pooler.Host == e.Host && slices.ContainsFunc(pool.Starts, func(start time.Time) bool {
					return !state.Start.Before(start) && state.Start.Sub(start) < 2*time.Second
				})
			}
			return state.IsOnLeader && clusterOf(pooler.Host) == clusterOf(e.Host) && slices.Contains(pool.PIDs, state.PID)
		}
		isSame := func(other runner.Event) bool {
			return other.Host == e.Host && other.Finding.Code == state.Code && other.Finding.Object == state.Object
		}
		if !isState || slices.ContainsFunc(faults, isSame) || !slices.ContainsFunc(records, hasHolder) {
			continue
		}
		f := runner.Finding{
			Code: state.Code, Object: state.Object, Query: state.Query, Harm: state.Harm,
			Layer: runner.LayerClients, Kind: runner.FaultCause, Hinders: runner.Writes,
		}
		if !state.IsOnLeader {
			f.Hinders = runner.Reads
		}
		found := NewEvent(e.Host, f.Cure(state.What, state.Advice).Explain("%s", state.Detail))
		found.Role = e.Role
		faults = append(faults, found)
	}
	return faults
}
