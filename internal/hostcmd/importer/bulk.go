package importer

import (
	"context"
	"crypto/rand"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/parallelism"
	"github.com/pgrun/pgrun/modules/quote"
)

// A subscription starts a worker and creates a slot for each table, and rereads the state of all tables after each
// one. So pgrun copies many small tables itself, from one snapshot, and the subscription starts where that was taken.
// Large tables are left to the subscription, which continues their copy after a failover.

// minBulkTables is the number of small tables from which on their own copy saves seconds.
const minBulkTables = 50

// chooseBulk returns the tables that pgrun copies itself.
func chooseBulk(replicated []table) []table {
	small := filter(replicated, func(t table) bool { return t.Bytes < tableCost })
	if len(small) < minBulkTables {
		return nil
	}
	return small
}

// snapshot has exactly the transactions that have committed before Location.
type snapshot struct{ Name, Location string }

// subscribeAfterBulk copies tables that are published and empty, and creates a subscription that copies the others.
// Until that has committed, another run empties them and starts again.
func (l *link) subscribeAfterBulk(ctx context.Context, tables []table) error {
	exporter := l.describeSource(l.database)
	exporter.keywords = "replication=database"
	defer exporter.close(ctx)
	taken, err := exporter.exportSnapshot(ctx)
	if err != nil {
		return err
	}
	if err := l.copyBulk(ctx, taken, tables); err != nil {
		return err
	}
	// No command marks only some tables as copied. To publish the others later could lose their changes on a source
	// before 13.21, 14.18, 15.13, 16.9 or 17.5.
	subscription := "(SELECT oid FROM pg_catalog.pg_subscription WHERE subname OPERATOR(pg_catalog.=) " +
		quote.Literal(l.name) + " AND subdbid OPERATOR(pg_catalog.=) " + thisDatabase + ")"
	markCopied := `UPDATE pg_catalog.pg_subscription_rel
  SET srsubstate = 'r'
  WHERE srsubid OPERATOR(pg_catalog.=) ` + subscription + `
    AND srrelid OPERATOR(pg_catalog.=) ANY (SELECT pg_catalog.unnest(` +
		literals(lists.Map(listNames(tables), quoteRelation)) + ")::pg_catalog.regclass)"
	// The worker starts only after the commit, so it never sees the origin at an earlier location.
	skipCopied := "SELECT pg_catalog.pg_replication_origin_advance(pg_catalog.concat('pg_', " + subscription + "), " +
		quote.Literal(taken.Location) + ")"
	return l.createSubscription(ctx, l.name, true, markCopied, skipCopied)
}

// exportSnapshot waits for the open transactions. The snapshot lasts until the session's next command.
func (s *session) exportSnapshot(ctx context.Context) (snapshot, error) {
	if err := s.exec(ctx, "SET lock_timeout TO 0"); err != nil {
		return snapshot{}, err
	}
	slot := "pgrun_snapshot_" + strings.ToLower(rand.Text())
	results, err := s.conn.Exec(ctx,
		"CREATE_REPLICATION_SLOT "+slot+" TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT").ReadAll()
	if err != nil {
		return snapshot{}, s.fail(ctx, err)
	}
	const location, name = 1, 2
	row := results[0].Rows[0]
	return snapshot{Name: string(row[name]), Location: string(row[location])}, nil
}

// copyBulk uses a transaction for each few tables, since their locks hold up the source's DDL.
func (l *link) copyBulk(ctx context.Context, taken snapshot, tables []table) error {
	queue := make(chan []table, len(tables))
	for batch := range slices.Chunk(tables, maxLocks/8) {
		queue <- batch
	}
	close(queue)
	var done atomic.Int64
	report := func(more int) {
		l.progress.set(gauge.Reading{What: "copy of the small tables of " + l.database, Unit: "tables",
			Done: done.Add(int64(more)), Total: int64(len(tables))})
	}
	report(0)
	group, ctx := errgroup.WithContext(ctx)
	for range min(parallelism.ForIdleHost(runtime.NumCPU()), maxBuilds) {
		stream := l.newLink(l.database).forward()
		group.Go(func() error {
			defer stream.from.close(ctx)
			defer stream.to.close(ctx)
			for batch := range queue {
				if err := stream.copyBatch(ctx, taken, batch); err != nil {
					return err
				}
				report(len(batch))
			}
			return nil
		})
	}
	return group.Wait()
}

func (l *link) copyBatch(ctx context.Context, taken snapshot, tables []table) error {
	err := l.from.exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
		"SET TRANSACTION SNAPSHOT "+quote.Literal(taken.Name), "SET LOCAL lock_timeout TO 0")
	if err != nil {
		return err
	}
	// The users' functions see the time zone that the subscription has.
	if err := l.to.exec(ctx, "BEGIN", "SET LOCAL TimeZone TO DEFAULT"); err != nil {
		return err
	}
	for _, t := range tables {
		if err := l.streamRows(ctx, t, t.Writable); err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
	}
	return runBoth(func() error { return l.from.exec(ctx, "COMMIT") }, func() error { return l.to.exec(ctx, "COMMIT") })
}
