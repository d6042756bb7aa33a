package patroni

import (
	"cmp"
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/status/reconnection"
	"github.com/pgrun/pgrun/roles/patroni/internal/watch"
	"github.com/pgrun/pgrun/runner"
)

// refuseUnfit answers queries.Fitness. Of replay it reports only a hang, since a handover waits for a lag.
func refuseUnfit(ctx context.Context, o *runner.Observer) error {
	node, err := rest.Of(o.Host).Node(ctx, o)
	if !node.Up() || node.HoldsLock() {
		return err
	}
	state, hangs, err := readServer(ctx, o, false)
	if err == nil && !state.Paused && len(hangs) == 0 {
		hangs, err = state.Replay.findStall(ctx, o, replayState.suspectHang)
	}
	rejected := reconnection.CheckCertificateFile(ctx, o)
	for _, f := range slices.Concat(hangs, rejected, state.overrideFindings(o.View, false)) {
		if f.Stops&runner.Failover != 0 {
			return f.Refuse()
		}
	}
	return cmp.Or(err, refuseUnwatched(ctx, o))
}

// refuseUnwatched refuses a replica with stale indexes that no watch would tag or rebuild.
func refuseUnwatched(ctx context.Context, o *runner.Observer) error {
	stopped := watch.FindStopped(ctx, o)
	if len(stopped) == 0 {
		return nil
	}
	affected, err := collation.SurveyServer(ctx, o, member.Server(o.View), pgcollation.Providers{})
	if len(affected) > 0 {
		return stopped[0].Refuse()
	}
	return err
}
