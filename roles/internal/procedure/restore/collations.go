package restore

import (
	"context"

	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/batch"
	"github.com/pgrun/pgrun/roles/internal/collation"
)

// warnOfStale announces the rebuild that a backup from before a change of glibc or ICU needs.
func (j *job) warnOfStale(ctx context.Context, h modules.Host) {
	affected, _ := collation.SurveyServer(ctx, h, j.serverIn(j.restoredDir()), pgcollation.Providers{}) // a fault already
	if len(affected) > 0 {
		j.Warn("the backup was indexed with another release of %s, so the restore rebuilds %s before clients return",
			affected.Sum().Providers, affected)
		affected.WarnOfPartitions(j.Warn)
	}
}

// rebuildStale runs on the promoted server, which no client can reach. What fails here is left to the watch, which
// keeps only that database blocked, and to which an operator has access.
func (j *job) rebuildStale(ctx context.Context, h modules.Host) error {
	server := j.serverIn(j.restoredDir())
	affected, _ := collation.SurveyServer(ctx, h, server, pgcollation.Providers{})
	for _, s := range affected {
		if err := collation.Rebuild(ctx, h, batch.Database{Server: server, Name: s.Database}); err != nil {
			j.Warn("the database %s stays blocked until its indexes on text are rebuilt: see `pgrun status`: %v",
				s.Database, err)
		}
	}
	return ctx.Err()
}
