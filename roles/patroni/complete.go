package patroni

import (
	"context"

	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// complete is the action complete. It creates the extensions and logical slots that had to wait for a restart.
// The restarts move the leader, so the host that does it need not be the one that left them out.
func (r *Role) complete(ctx context.Context, t *runner.Target) error {
	pg := postgresSection(t.View)
	if !r.restarted || len(r.Slots) == 0 && !hasExtensions(pg) {
		return nil
	}
	leads, err := leading(ctx, t.Observer)
	if err != nil {
		return err
	}
	if !leads {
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
