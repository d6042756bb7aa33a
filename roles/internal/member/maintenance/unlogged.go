package maintenance

import (
	"context"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/runner"
)

// patroniRestart ends in a promotion, since a new Patroni starts the server as a replica.
const patroniRestart = "the restart of the leader's Patroni"

// refusePromotion refuses on the primary if a promotion would empty tables that are to be kept.
func (w Work) refusePromotion(ctx context.Context, o *runner.Observer, cause string) error {
	if n, err := rest.Of(o.Host).Node(ctx, o); err != nil || !n.TakesWrites() || !n.Up() {
		return err
	}
	return outage.RefuseEmptyingUnlogged(ctx, o, w.Member, cause)
}

// hasUnloggedToKeep is also true if the tables cannot be listed.
func (w Work) hasUnloggedToKeep(ctx context.Context, o *runner.Observer) bool {
	return w.refusePromotion(ctx, o, "a switchover") != nil
}

// mustRestartInPlace reports whether the leader's PostgreSQL restarts without a switchover.
func (w Work) mustRestartInPlace(ctx context.Context, o *runner.Observer) (bool, error) {
	lowers, err := mustLeaderGoFirst(ctx, o)
	return lowers || w.hasUnloggedToKeep(ctx, o), err
}
