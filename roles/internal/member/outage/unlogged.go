package outage

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/procedure/census"
	"github.com/pgrun/pgrun/runner"
)

// listTimeout keeps a lock on an unlogged table from using up the time of the step.
const listTimeout = 20 * time.Second

// WarnOfUnlogged names this leader's unlogged tables with rows, before a step that ends in a promotion. cause names
// that step. The step goes on even if the tables cannot be listed.
func WarnOfUnlogged(ctx context.Context, t *runner.Target, cause string) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	now, err := census.TakeReadable(ctx, t, t, member.Server(t.View))
	if err != nil {
		t.Warn("%s empties all unlogged tables of %s, and they could not be listed: %v", cause, t.Cluster, err)
		return
	}
	if labels := now.UnloggedWithData(); len(labels) > 0 {
		t.Warn("%s empties these unlogged tables of %s, because the WAL does not contain their rows: %s", cause, t.Cluster,
			census.List(labels))
	}
}
