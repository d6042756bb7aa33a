package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/release"
)

// Blocker is a transaction on the sending side for which the import waits. PostgreSQL creates a logical slot only once
// all transactions that have written have ended, in any database, and the copy of each table needs a slot.
type Blocker struct {
	PID            int    // 0 for a prepared transaction
	GID            string // of a prepared transaction, as a literal
	Role, Database string
	Seconds        float64 // its age; 0 if the role of the import may not see it
}

func (b Blocker) String() string {
	name, age := fmt.Sprintf("the transaction of pid %d", b.PID), ""
	if b.PID == 0 {
		name = "the prepared transaction " + b.GID
	}
	if b.Seconds > 0 {
		age = ", open for at least " + duration.Rounded(time.Duration(b.Seconds)*time.Second)
	}
	return name + " (role " + b.Role + ", database " + b.Database + age + ")"
}

// Fix says how to end the transaction.
func (b Blocker) Fix() string {
	if b.PID == 0 {
		return "end it in its database with COMMIT PREPARED " + b.GID + " or ROLLBACK PREPARED " + b.GID
	}
	return fmt.Sprintf("let it finish, or end it there with SELECT pg_terminate_backend(%d)", b.PID)
}

// selectBlocker returns the oldest Blocker as JSON, or NULL. A transaction of some seconds is none.
const selectBlocker = `WITH waits AS (SELECT pid, transactionid FROM pg_catalog.pg_locks WHERE NOT granted
  AND pid OPERATOR(pg_catalog.=) ANY (SELECT pid FROM pg_catalog.pg_stat_activity
    WHERE application_name OPERATOR(pg_catalog.~) '^(pgrun_import|pg_\d+_sync_)'))
SELECT pg_catalog.to_json(b) FROM (
  SELECT pid, '' AS gid, coalesce(usename::pg_catalog.text, backend_type) AS role, datname AS database,
    pg_catalog.date_part('epoch', pg_catalog.now() OPERATOR(pg_catalog.-) xact_start) AS seconds
  FROM pg_catalog.pg_stat_activity
  WHERE pid OPERATOR(pg_catalog.=) ANY (SELECT pg_catalog.unnest(pg_catalog.pg_blocking_pids(pid)) FROM waits)
  UNION ALL SELECT 0, pg_catalog.quote_literal(gid), owner, database,
    pg_catalog.date_part('epoch', pg_catalog.now() OPERATOR(pg_catalog.-) prepared)
  FROM pg_catalog.pg_prepared_xacts JOIN waits ON transactionid OPERATOR(pg_catalog.=) transaction) b
WHERE coalesce(seconds OPERATOR(pg_catalog.>) 10, true) ORDER BY seconds DESC LIMIT 1`

// Stall is the content of StallFile. It serves a status that has no subscription's login to the source yet.
type Stall struct {
	Format  release.Format `json:"format"`
	Blocker *Blocker
	Seen    time.Time
}

// findBlocker returns nil if there is none, or if the server does not respond.
func findBlocker(ctx context.Context, sender *session) (b *Blocker) {
	defer sender.close(ctx)
	text, _ := sender.queryValue(ctx, selectBlocker)
	_ = json.Unmarshal([]byte(text), &b)
	return b
}

// awaitTransactions is for a source that is a pgrun cluster, whose leader creates the slots and can show no progress. A
// temporary slot waits for the same transactions.
//
// Gauge: publishProgress names the transaction.
func (l *link) awaitTransactions(ctx context.Context) error {
	l.progress.set(gauge.Reading{What: "slot of " + l.database})
	return l.from.exec(ctx, "SET LOCAL lock_timeout TO 0", `SELECT pg_catalog.pg_drop_replication_slot(
  (pg_catalog.pg_create_logical_replication_slot(`+l.slot()+`, 'pgoutput', true)).slot_name)
WHERE pg_catalog.to_regrole('pgrun_probe') IS NOT NULL AND NOT EXISTS (SELECT FROM pg_catalog.pg_replication_slots
  WHERE slot_name OPERATOR(pg_catalog.=) `+l.slot()+")")
}

// process is the apply worker or the WAL sender of a link.
type process struct {
	PID       int
	Received  string // when the worker last got a message
	IsWorking bool
}

// motion tells a link that works its way to a marker from one that stalls. The slot alone does not: it does not advance
// for as long as one large transaction takes.
type motion struct {
	marker    int64 // a location just after the marker
	confirmed int64
	worker    process
	workers   int // how many there have been
}

// add takes a look at the link, and reports whether it has moved since the last one.
func (m *motion) add(slot slotState, sender, worker process) (hasMoved bool) {
	m.marker = cmp.Or(m.marker, slot.Current)
	last := *m
	m.confirmed = max(m.confirmed, slot.Confirmed)
	if worker.PID != 0 {
		if m.worker = worker; worker.PID != last.worker.PID {
			m.workers++
		}
	}
	switch {
	case last.confirmed >= m.marker: // the marker was not sent
		return false
	case m.confirmed > last.confirmed:
		return true
	case worker.PID == 0 || m.workers > 2: // a worker that keeps failing repeats its work
		return false
	}
	return worker.IsWorking || sender.IsWorking || worker.Received != last.worker.Received
}

// readProcesses returns the zero value for a process that cannot be seen.
func (l *link) readProcesses(ctx context.Context) (sender, worker process) {
	const isWorking = `backend_type IS NOT NULL
    AND coalesce(wait_event_type, 'IO') OPERATOR(pg_catalog.=) ANY ('{IO,LWLock}') AS isWorking`
	sender, _ = queryRow[process](ctx, l.from, "SELECT "+isWorking+` FROM pg_catalog.pg_stat_activity
  JOIN pg_catalog.pg_replication_slots ON pid OPERATOR(pg_catalog.=) active_pid
  WHERE slot_name OPERATOR(pg_catalog.=) `+l.slot())
	worker, _ = queryRow[process](ctx, l.to, "SELECT a.pid, last_msg_receipt_time AS received, "+isWorking+`
  FROM pg_catalog.pg_stat_activity a JOIN pg_catalog.pg_stat_subscription s ON s.pid OPERATOR(pg_catalog.=) a.pid
  WHERE relid IS NULL AND subid OPERATOR(pg_catalog.=) `+l.subscription()+" ORDER BY 3 DESC, backend_start")
	return sender, worker
}
