package backupstatus

import (
	"context"

	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// readArchiver reports up to when this member's commits are archived. A repository knows only when WAL has arrived,
// which may be hours later.
func (h Host) readArchiver(ctx context.Context, o *runner.Observer) (status runner.Status, _ error) {
	if !o.Host.In("postgres") {
		return status, nil
	}
	pg := postgres.Wanted(o.View)
	if signal, _ := modules.Lookup(ctx, o, pg.Data+"/standby.signal"); signal != nil {
		record.Add(&status, observed.Archiver{Segments: pggauge.ArchiveBacklog{}.ListSegments(ctx, o, pg.Data)})
		return status, nil
	}
	backlog, _ := pggauge.ReadArchiveBacklog(ctx, o, pg.Data) // Patroni's status reports data that cannot be read
	archiver := observed.Archiver{
		Until: backlog.ReadLastArchived(ctx, o, pg.Data), Segments: backlog.ListSegments(ctx, o, pg.Data),
	}
	if backlog.Age() >= observed.MinBacklogAge {
		archiver.Bytes, archiver.Age = backlog.Bytes, backlog.Age()
		if archiver.Until.IsZero() {
			archiver.Until = backlog.ReadFirstCommit(ctx, o, pg.Paths)
		}
	}
	record.Add(&status, archiver)
	return status, nil
}
