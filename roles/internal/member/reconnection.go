package member

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/roles/internal/status/reconnection"
	"github.com/pgrun/pgrun/runner"
)

// RequireReconnection refuses if replication would not resume after a restart or a change of leader. No replica will
// connect to the members in except.
func (m Member) RequireReconnection(ctx context.Context, o *runner.Observer, except ...string) error {
	servers := slices.DeleteFunc(slices.Clone(o.Group("postgres")), func(p runner.Peer) bool {
		return p.Parked || slices.Contains(except, p.Name)
	})
	return reconnection.Require(ctx, o, servers, m.Timing.Loops(2)+maxReloadTime)
}
