package restore

import (
	"context"

	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/collation"
)

// announceStale returns what must be rebuilt in a backup from before a change of glibc or ICU, and warns of it.
func (j *job) announceStale(ctx context.Context, h modules.Host) collation.Affected {
	affected, _ := collation.SurveyServer(ctx, h, j.serverIn(j.restoredDir()), pgcollation.Providers{}) // a fault already
	if len(affected) > 0 {
		j.Warn("the backup was indexed with another release of %s, so the restore rebuilds %s before clients return",
			affected.Sum().Providers, affected)
		affected.WarnOfPartitions(j.Warn)
	}
	return affected
}

// rebuildStale runs on the promoted server, which no client can reach. What fails here is left to the watch, which
// keeps only that database blocked, and to which an operator has access.
func (j *job) rebuildStale(ctx context.Context, h modules.Host) error {
	server := j.serverIn(j.restoredDir())
	for _, s := range j.announceStale(ctx, h) {
		if err := collation.Rebuild(ctx, h, batch.Database{Server: server, Name: s.Database}); err != nil {
			j.Warn("the database %s stays blocked until its indexes on text are rebuilt: see `pgrun status`: %v",
				s.Database, err)
		}
	}
	return ctx.Err()
}
