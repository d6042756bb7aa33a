package importer

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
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

func formatRow(columns []string) string {
	return "ROW(" + strings.Join(columns, ", ") + `)::pg_catalog.text COLLATE pg_catalog."C"`
}

func formatHash(columns []string) string {
	return "pg_catalog.hashtextextended(" + formatRow(columns) + ", 0)"
}

// formatMask returns the bits of a hash that choose its bucket. A large table has more, which saves readings.
func (t table) formatMask() string {
	if t.Bytes > 64<<20 {
		return strconv.Itoa(1<<16 - 1)
	}
	return strconv.Itoa(1<<12 - 1)
}

// formatChecksums returns the query for a table's buckets.
func (t table) formatChecksums() string {
	mask := t.formatMask()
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

// takeSnapshots begins a transaction in both sessions of the reader, as close together as replication allows.
func (l *link) takeSnapshots(ctx context.Context, reader *link) error {
	reading := l.progress.read()
	if err := l.catchUp(ctx); err != nil {
		return err
	}
	if err := reader.to.connect(ctx); err != nil {
		return err
	}
	if err := reader.from.exec(ctx, takeSnapshot); err != nil {
		return err
	}
	if err := l.awaitMarker(ctx); err != nil {
		return err
	}
	if err := reader.to.exec(ctx, takeSnapshot); err != nil {
		return err
	}
	l.progress.set(reading)
	return nil
}

func (l *link) readChecksums(ctx context.Context, reader *link, batch []*comparison) (from, to []buckets, err error) {
	if err := l.takeSnapshots(ctx, reader); err != nil {
		return nil, nil, err
	}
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
func (l *link) compareBatch(ctx context.Context, reader *link, tables []table) (different []Mismatch, err error) {
	batch := lists.Map(tables, func(t table) *comparison { return &comparison{table: t} })
	for round := range maxRounds {
		from, to, err := l.readChecksums(ctx, reader, batch)
		if err != nil {
			return nil, err
		}
		var open []*comparison
		for i, c := range batch {
			if c.addRound(from[i], to[i], time.Now()) {
				m, err := l.explainMismatch(ctx, reader, c)
				if err != nil {
					return nil, err
				}
				different = append(different, m)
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

// compareTables has the outcome of each batch recorded, so that an interrupted run loses little.
func (l *link) compareTables(ctx context.Context, tables []table, record func([]table, []Mismatch) error) error {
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
			return err
		}
		if err := record(tables[:size], different); err != nil {
			return err
		}
		reading.Done += sumBytes(tables[:size])
		tables = tables[size:]
	}
	return nil
}
