package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
)

// checksum is the number of hashes in a bucket and their sum, or the difference of two such.
type checksum [2]int64

// buckets are the checksums of a table, by the last bits of the hashes.
type buckets map[int]checksum

// comparison is the verification of one table, over several pairs of snapshots.
//
// The two snapshots of a pair differ by the writes between them, which fall into other buckets each time. A wrong row
// stays in its bucket. So the table is equal once each bucket has been equal. A missing row that is updated on the
// sending side would wander too, so the keys have buckets of their own.
type comparison struct {
	table  table
	rounds int
	open   map[int]difference
}

// difference is how a bucket has differed in its last rounds.
type difference struct {
	by     checksum
	rounds int
	since  time.Time
}

// A row that flips between two values can give the same difference by chance, but not this often and this long.
const (
	minEqualRounds = 4
	minEqualTime   = 5 * time.Second
	maxRounds      = 500
)

// addRound takes the checksums of a pair of snapshots. It reports whether the table is certain to differ.
func (c *comparison) addRound(from, to buckets, now time.Time) (differs bool) {
	if c.rounds++; c.rounds == 1 {
		c.open = map[int]difference{}
		for _, side := range []buckets{from, to} {
			for bucket := range side {
				c.open[bucket] = difference{}
			}
		}
	}
	for bucket, d := range c.open {
		by := checksum{from[bucket][0] - to[bucket][0], from[bucket][1] - to[bucket][1]}
		if by == (checksum{}) {
			delete(c.open, bucket)
			continue
		}
		if by != d.by {
			d = difference{by: by, since: now}
		}
		d.rounds++
		c.open[bucket] = d
		differs = differs || d.rounds >= minEqualRounds && now.Sub(d.since) >= minEqualTime
	}
	return differs
}

func formatHash(columns []string) string {
	return "pg_catalog.hashtextextended(ROW(" + strings.Join(columns, ", ") + `)::pg_catalog.text COLLATE
    pg_catalog."C", 0)`
}

// formatChecksums returns the query for a table's buckets. A large table has more, which saves readings.
func (t table) formatChecksums() string {
	count := 1 << 12
	if t.Bytes > 64<<20 {
		count = 1 << 16
	}
	mask := strconv.Itoa(count - 1)
	return `WITH hashes AS (SELECT ` + formatHash(t.Columns) + ` AS of_row, ` + formatHash(t.Key) + ` AS of_key
  FROM ONLY ` + quoteRelation(t.Name) + ` OFFSET 0)
SELECT coalesce(pg_catalog.json_object_agg(bucket, sums), '{}') FROM (
  SELECT column1 AS bucket, ARRAY[pg_catalog.count(*),
    pg_catalog.sum((column2 OPERATOR(pg_catalog.>>) 32)::pg_catalog.int4)] AS sums
  FROM hashes, LATERAL (VALUES (of_row OPERATOR(pg_catalog.&) ` + mask + `, of_row, true),
    (OPERATOR(pg_catalog.~) (of_key OPERATOR(pg_catalog.&) ` + mask + `), of_key,
    ` + strconv.FormatBool(len(t.Key) > 0) + `)) pair WHERE column3 GROUP BY 1) summed`
}

const takeSnapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT 1"

// readChecksums reads the tables on both sides, in snapshots that are as close as replication allows.
func (l *link) readChecksums(ctx context.Context, reader *link, batch []*comparison) (from, to []buckets, err error) {
	reading := l.progress.read()
	if err := l.catchUp(ctx); err != nil {
		return nil, nil, err
	}
	if err := reader.to.connect(ctx); err != nil {
		return nil, nil, err
	}
	if err := reader.from.exec(ctx, takeSnapshot); err != nil {
		return nil, nil, err
	}
	if err := l.awaitMarker(ctx); err != nil {
		return nil, nil, err
	}
	if err := reader.to.exec(ctx, takeSnapshot); err != nil {
		return nil, nil, err
	}
	l.progress.set(reading)
	return readBoth(ctx, reader, func(s *session, ctx context.Context) ([]buckets, error) {
		all := make([]buckets, len(batch))
		for i, c := range batch {
			text, err := s.queryValue(ctx, c.table.formatChecksums())
			if err != nil {
				return nil, err
			}
			if err := json.Unmarshal([]byte(text), &all[i]); err != nil {
				return nil, err
			}
			l.progress.beat()
		}
		return all, s.exec(ctx, "COMMIT")
	})
}

// compareBatch returns the tables that differ.
//
// Gauge: that of compareTables.
func (l *link) compareBatch(ctx context.Context, reader *link, tables []table) (different []string, err error) {
	var batch []*comparison
	for _, t := range tables {
		batch = append(batch, &comparison{table: t})
	}
	for round := range maxRounds {
		from, to, err := l.readChecksums(ctx, reader, batch)
		if err != nil {
			return nil, err
		}
		var open []*comparison
		for i, c := range batch {
			if c.addRound(from[i], to[i], time.Now()) {
				different = append(different, c.table.Name)
			} else if len(c.open) > 0 {
				open = append(open, c)
			}
		}
		if batch = open; len(batch) == 0 {
			return different, nil
		}
		if err := modules.Pause(ctx, time.Duration(min(round, 10))*30*time.Millisecond); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%s changes too fast to be verified: try when there are fewer writes", batch[0].table.Name)
}

// maxBatchBytes keeps a snapshot short, since it holds back vacuum.
const maxBatchBytes = 256 << 20

// compareTables returns the tables that differ, and records the others as verified in their versions.
func (l *link) compareTables(ctx context.Context, tables []table, versions facts) (all []string, err error) {
	reader := l.newLink(l.database)
	defer reader.from.close(ctx)
	defer reader.to.close(ctx)
	reading := gauge.Reading{What: "checksums of " + l.database, Unit: gauge.Bytes, Total: sumBytes(tables)}
	for len(tables) > 0 {
		size := 1
		for size < min(len(tables), maxLocks/4) && sumBytes(tables[:size+1]) < maxBatchBytes {
			size++
		}
		l.progress.set(reading)
		different, err := l.compareBatch(ctx, reader, tables[:size])
		if err != nil {
			return nil, err
		}
		verified := facts{}
		for _, t := range tables[:size] {
			verified[t.Name] = versions[t.Name]
		}
		for _, name := range different {
			verified[name] = ""
		}
		if err := l.local.exec(ctx, factVerified.formatStore(verified)); err != nil {
			return nil, err
		}
		reading.Done += sumBytes(tables[:size])
		all, tables = append(all, different...), tables[size:]
	}
	return all, nil
}

// selectTimeline changes with a failover, which can lose commits that the other side has seen.
const selectTimeline = "SELECT pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 8)"

// joinSides returns the same text in both directions.
func (l *link) joinSides(from, to string) string {
	if l.name == Backward {
		from, to = to, from
	}
	return from + " " + to
}

// listUnverified returns the tables that have not been equal in their present version; for a repeated import, all.
func (l *link) listUnverified(ctx context.Context) ([]table, facts, error) {
	from, to, err := readBoth(ctx, l, func(s *session, ctx context.Context) (string, error) {
		return s.queryValue(ctx, selectTimeline)
	})
	if err != nil {
		return nil, nil, err
	}
	verified, err := l.local.readFacts(ctx, factVerified)
	if err != nil {
		return nil, nil, err
	}
	versions := facts{}
	due := filter(l.replicated, func(t table) bool {
		versions[t.Name] = l.joinSides(from+":"+t.Version, to+":"+l.received[t.Name].Version)
		return verified[t.Name] != versions[t.Name] || l.IsCopied && !l.IsHandover
	})
	return due, versions, nil
}

func (l *link) verifyTables(ctx context.Context) error {
	due, versions, err := l.listUnverified(ctx)
	if err != nil {
		return err
	}
	different, err := l.compareTables(ctx, due, versions)
	if err != nil {
		return err
	}
	if len(different) > 0 && l.Recopies {
		l.warnNamed("tables of "+l.database+" differed, and were copied again", different)
		if err := l.recopy(ctx, different); err != nil {
			return err
		}
		if err := l.completeCopy(ctx); err != nil {
			return err
		}
		again := filter(due, func(t table) bool { return slices.Contains(different, t.Name) })
		different, err = l.compareTables(ctx, again, versions)
		if err != nil {
			return err
		}
	}
	l.refuseNamed("", "tables of "+l.database+" have other rows on "+l.to.name+" than on "+l.from.name, different,
		"run this again with -e recopy=true, which empties them on "+l.to.name+" and copies them again")
	if len(different) == 0 && len(due) > 0 {
		l.note(fmt.Sprintf("%s: tables with equal checksums: %d", l.database, len(due)))
	}
	return nil
}
