package patroni

import (
	"context"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// complete is the action complete. It creates the extensions and logical slots that had to wait for a restart.
// The restarts move the leader, so the host that does it need not be the one that left them out.
func (r *Role) complete(ctx context.Context, t *runner.Target) error {
	pg := postgresSection(t.View)
	if t.Check || len(r.Slots) == 0 && !hasExtensions(pg) {
		return nil
	}
	n, err := rest.Of(t.Host).Node(ctx, t)
	if err != nil {
		return err
	}
	// With a restart still pending, this only warns of what is missing.
	if !n.TakesWrites() || !r.restarted && !n.PendingRestart {
		return nil
	}
	return r.createObjects(ctx, t, pg)
}

func hasExtensions(pg *postgres.Role) bool {
	for _, db := range pg.Databases {
		if len(db.Extensions) > 0 {
			return true
		}
	}
	return len(pg.Extensions) > 0
}
