package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const (
	rowInterval   = 10 * time.Millisecond
	retryInterval = 50 * time.Millisecond
	maxRows       = 60_000           // ten minutes at rowInterval
	maxDuration   = 15 * time.Minute // in case the caller never cancels
)

// Writer inserts one row after the other.
type Writer struct {
	Endpoint
	Table  string
	Ledger Ledger
	conn   *pgx.Conn
	psql   *psqlLoop // if set, used instead of conn
	acked  chan struct{}

	RetryPause time.Duration // after a failed write; 0 is 50 ms
}

// NewWriter creates the table and returns a writer for it.
func NewWriter(ctx context.Context, e Endpoint, table string) (*Writer, error) {
	w := &Writer{Endpoint: e, Table: pgx.Identifier{table}.Sanitize(), acked: make(chan struct{}, 1)}
	return w, e.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "create table if not exists "+w.Table+" (id bigint primary key, at timestamptz not null default clock_timestamp())")
		return err
	})
}

// Run writes until ctx ends or a limit is reached. The ledger may be read after Run returns.
func (w *Writer) Run(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxDuration)
	defer cancel()
	defer w.closeConn()
	tick := time.NewTicker(rowInterval)
	if w.psql != nil {
		defer w.psql.stop()
		tick.Reset(psqlInterval)
	}
	defer tick.Stop()
	for id := int64(1); id <= maxRows; id++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if !w.writeUntilAcked(ctx, id) {
			w.Ledger.gaveUp = time.Now()
			return
		}
	}
}

// writeUntilAcked resends a row until it is acknowledged. If only the response was lost, the retry creates no
// duplicate.
func (w *Writer) writeUntilAcked(ctx context.Context, id int64) bool {
	for {
		err := w.sendRow(ctx, id)
		if err == nil {
			w.Ledger.recordAck(id, time.Now())
			select {
			case w.acked <- struct{}{}:
			default:
			}
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		w.recordFailure(err)
		select {
		case <-ctx.Done():
			return false
		case <-time.After(w.retryPause()):
		}
	}
}

func (w *Writer) retryPause() time.Duration {
	if w.psql != nil {
		return psqlInterval
	}
	return cmp.Or(w.RetryPause, retryInterval)
}

// recordFailure counts an error and always closes the connection, because the server has died, was demoted, or is a
// replica.
func (w *Writer) recordFailure(err error) {
	w.closeConn()
	w.Ledger.Errors++
	w.Ledger.Last = err
	var server *pgconn.PgError
	if errors.As(err, &server) && server.Code == "25006" {
		w.Ledger.ReadOnly++
	}
}

// insertSQL returns the statement for a row. An existing row may be on this server only, if the wait for the
// synchronous replica was cancelled. DO NOTHING would not wait for replication, so the statement updates the row
// instead.
func (w *Writer) insertSQL(id string) string {
	return "insert into " + w.Table + " (id) values (" + id + ") on conflict (id) do update set id = excluded.id"
}

func (w *Writer) sendRow(ctx context.Context, id int64) (err error) {
	if w.psql != nil {
		w.Ledger.recordAttempt(id)
		return w.psql.exec(ctx, w.insertSQL(strconv.FormatInt(id, 10)), cmp.Or(w.Patience, statementTimeout))
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(w.Patience, statementTimeout))
	defer cancel()
	if w.conn == nil {
		if w.conn, err = w.Connect(ctx); err != nil {
			return err
		}
	}
	w.Ledger.recordAttempt(id)
	_, err = w.conn.Exec(ctx, w.insertSQL("$1"), id)
	return err
}

func (w *Writer) closeConn() {
	if w.conn != nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = w.conn.Close(ctx) // the connection is discarded anyway
		w.conn = nil
	}
}

// Flows waits until another row is acknowledged.
func (w *Writer) Flows(ctx context.Context) error {
	for range 2 { // the first signal may predate this call
		select {
		case <-ctx.Done():
			return fmt.Errorf("no row was acknowledged: %w", ctx.Err())
		case <-w.acked:
		}
	}
	return nil
}

// Verify reads the table and compares it with the ledger.
func (w *Writer) Verify(ctx context.Context) (verdict Verdict, err error) {
	err = w.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		// Bypass the index, which would hide duplicates.
		if _, err := conn.Exec(ctx, "set enable_indexscan = off; set enable_indexonlyscan = off; set enable_bitmapscan = off"); err != nil {
			return err
		}
		rows, err := conn.Query(ctx, "select id from "+w.Table)
		if err != nil {
			return err
		}
		ids, err := pgx.CollectRows(rows, pgx.RowTo[int64])
		verdict = w.Ledger.Judge(ids)
		return err
	})
	return verdict, err
}
