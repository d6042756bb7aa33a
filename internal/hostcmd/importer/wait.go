package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
)

// slotState is a link's slot. It is zero if there is none.
type slotState struct {
	IsUsable, IsActive bool
	Confirmed, Current int64
}

func (l *link) readSlot(ctx context.Context) (slotState, error) {
	return queryRow[slotState](ctx, l.from, `SELECT restart_lsn IS NOT NULL AS isUsable, active AS isActive,
  pg_catalog.pg_wal_lsn_diff(confirmed_flush_lsn, '0/0') AS confirmed,
  pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_lsn(), '0/0') AS current
FROM pg_catalog.pg_replication_slots WHERE slot_name OPERATOR(pg_catalog.=) `+l.slot())
}

func (l *link) describeLostSlot() (what string, fix advice.Text) {
	what = "the slot " + l.slot() + " is missing on " + l.from.name + ", or has lost its WAL"
	if l.name == Reverse {
		return what, advice.Say("stay with the new cluster, or add -e ignore=rows to roll back without the rows that it " +
			"has written")
	}
	return what, advice.Format("run `pgrun import-undo.yml`; then begin again")
}

// retryTimeout is how long a link may keep failing. It outlasts a failover of either side.
const retryTimeout = 3 * time.Minute

// healthWatch ends a wait once a link cannot recover by itself.
type healthWatch struct {
	link       *link
	errorCount string
	// failures counts the looks that have found a new error, from firstFailure to lastFailure.
	failures                  int
	firstFailure, lastFailure time.Time
	// errors counts the subscription's errors that have followed each other while both servers responded.
	errors    int
	lastError time.Time
}

// check returns an error if the wait is hopeless. failure is that of the wait's own queries, or nil.
func (w *healthWatch) check(ctx context.Context, failure error) (slotState, error) {
	l := w.link
	slot, err := l.readSlot(ctx)
	if err == nil {
		if !slot.IsUsable {
			l.refuse(l.describeLostSlot())
			return slot, errObstructed
		}
	}
	// A subscriber before version 15 lacks the view. Its wait ends when it stalls. Version 19 has renamed a column.
	count, _ := l.to.queryValue(ctx, `SELECT pg_catalog.sum(value::pg_catalog.int8)
  FROM pg_catalog.pg_stat_subscription_stats s, pg_catalog.json_each_text(pg_catalog.to_json(s))
  WHERE key OPERATOR(pg_catalog.~) '_error_count$' AND subid OPERATOR(pg_catalog.=) `+l.subscription())
	failure = cmp.Or(failure, err)
	hasNewError := w.errorCount != "" && count != w.errorCount
	if failure != nil || time.Since(w.lastError) > time.Minute {
		w.errors = 0
	}
	if failure == nil && hasNewError {
		w.errors, w.lastError = w.errors+1, time.Now()
	}
	if !slot.IsActive || hasNewError {
		failure = cmp.Or(failure, errFailing)
	}
	w.errorCount = count
	if failure == nil {
		return slot, nil
	}
	if time.Since(w.lastFailure) > time.Hour { // the copy of a large table fails only now and then
		w.failures, w.firstFailure = 0, time.Now()
	}
	w.failures, w.lastFailure = w.failures+1, time.Now()
	if !w.hasGivenUp() {
		return slot, nil
	}
	if errors.Is(failure, errFailing) {
		return slot, l.blameSubscription(ctx, failure)
	}
	return slot, failure
}

var errFailing = errors.New("its subscription keeps failing")

// selectLogEnd needs a superuser. Without the logging collector, the log is the server's standard error.
const selectLogEnd = `SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file(path,
  GREATEST(size OPERATOR(pg_catalog.-) 65536, 0), 65536), 'escape')
FROM (SELECT coalesce(pg_catalog.pg_current_logfile(), '/proc/self/fd/2') AS path) log,
  pg_catalog.pg_stat_file(path)
  WHERE size OPERATOR(pg_catalog.>) 0`

var applyError = regexp.MustCompile(`ERROR: +(.*)\n(?:.*\n){0,2}?.*replication origin`)

// blameSubscription has the caller quote the new cluster's log. If that of the source cannot be read, it names the
// changes that wait.
func (l *link) blameSubscription(ctx context.Context, failure error) error {
	if l.name == Forward {
		l.reply.FailingDatabase = l.database
		return failure
	}
	log, _ := l.to.queryValue(ctx, selectLogEnd)
	if found := applyError.FindAllStringSubmatch(log, -1); found != nil {
		return fmt.Errorf("%w; %s has logged: %.400s", failure, l.to.name, found[len(found)-1][1])
	}
	failure = fmt.Errorf("%w; the log of %s has the error, if there is one", failure, l.to.name)
	if !errors.Is(failure, errFailing) { // clients may be waiting
		return failure
	}
	waiting, _ := l.readSlotChanges(ctx, "0/0", "100")
	return fmt.Errorf("%w. The first changes that wait are: %s", failure, joinNames(lists.Map(waiting.listNames(),
		func(name string) string { return name + " (" + waiting[name] + ")" })))
}

// hasGivenUp is quicker for a table that fails while both servers work.
func (w *healthWatch) hasGivenUp() bool {
	return w.failures >= 5 && time.Since(w.firstFailure) >= retryTimeout || w.errors >= 2
}

// pendingTable is a table whose first copy has not ended.
type pendingTable struct {
	Name   string
	Copied int64
	// Slot is the beginning of the name of the slot from which the table must still catch up, or "".
	Slot string
}

func (l *link) listPending(ctx context.Context) ([]pendingTable, error) {
	return queryRows[pendingTable](ctx, l.to, `SELECT srrelid::pg_catalog.regclass AS name,
  CASE WHEN srsubstate OPERATOR(pg_catalog.<>) 'i' THEN pg_catalog.pg_table_size(srrelid) END AS copied,
  CASE WHEN srsubstate OPERATOR(pg_catalog.=) 'f' THEN pg_catalog.format('pg_%s_sync_%s_', srsubid,
    srrelid) END AS slot
FROM pg_catalog.pg_subscription_rel WHERE srsubstate OPERATOR(pg_catalog.<>) 'r'
  AND srsubid OPERATOR(pg_catalog.=) `+l.subscription())
}

// awaitTables waits for the first copy of all tables.
//
// Gauge: the size of the tables on the receiving side.
func (l *link) awaitTables(ctx context.Context) error {
	watch, least := healthWatch{link: l}, len(l.replicated)
	var orphans []string
	for round := 0; ; round++ {
		began := time.Now()
		pending, err := l.listPending(ctx)
		if err == nil {
			if len(pending) == 0 {
				return nil
			}
			if len(pending) < least {
				watch, least = healthWatch{link: l}, len(pending)
			}
			l.progress.set(l.measureCopy(pending))
			// A table ends its copy only when the subscription gets a change, which a quiet source would not send.
			err = l.sendMarker(ctx, "")
		}
		if round%10 == 9 {
			if _, err := watch.check(ctx, err); err != nil {
				return err
			}
			if orphans, err = l.recopyOrphans(ctx, pending, orphans); err != nil {
				return err
			}
			if len(orphans) > 0 { // they fail until they are copied again
				watch.errors = 0
			}
		}
		if err := modules.Pause(ctx, min(2*time.Second, max(200*time.Millisecond, 10*time.Since(began)))); err != nil {
			return err
		}
	}
}

// tableCost is about how many bytes are copied in the time that the worker and the slot of one table take.
const tableCost = 4 << 20

// measureCopy counts bytes or tables, whichever will take longer.
func (l *link) measureCopy(pending []pendingTable) gauge.Reading {
	reading := gauge.Reading{What: "copy of " + l.database, Unit: gauge.Bytes, Total: sumBytes(l.replicated),
		Pulse: int64(len(pending))}
	copied := map[string]int64{}
	for _, t := range pending {
		copied[normalizeNames(t.Name)] = t.Copied
		reading.Pulse += t.Copied
	}
	for _, t := range l.replicated {
		if size, isPending := copied[t.Name]; isPending {
			reading.Done += min(size, t.Bytes)
		} else {
			reading.Done += t.Bytes
		}
	}
	if left, all := int64(len(pending)), int64(len(l.replicated)); left*tableCost > reading.Left() {
		reading.What = "copy of the tables of " + l.database
		reading.Unit, reading.Done, reading.Total = "tables", max(0, all-left), all
	}
	return reading
}

// recopyOrphans copies again the tables whose own slot was lost in a failover, for which PostgreSQL would wait for
// ever. A table must be found twice, since one that finishes drops its slot too. It returns those found once.
func (l *link) recopyOrphans(ctx context.Context, pending []pendingTable, suspects []string) ([]string, error) {
	slots, err := l.from.queryValue(ctx, "SELECT pg_catalog.array_agg(slot_name) FROM pg_catalog.pg_replication_slots")
	if err != nil {
		return nil, ctx.Err() // the health watch decides about an unreachable server
	}
	var found []string
	for _, t := range pending {
		if !strings.Contains(slots, t.Slot) && t.Name != l.markers() {
			found = append(found, normalizeNames(t.Name))
		}
	}
	if certain := intersect(found, suspects); len(certain) > 0 {
		return nil, l.recopy(ctx, certain)
	}
	return found, nil
}

func (l *link) sendMarker(ctx context.Context, token string) error {
	return l.from.exec(ctx, l.formatMarker(token))
}

func (l *link) formatMarker(token string) string {
	return "DELETE FROM " + l.markers() + "; INSERT INTO " + l.markers() + " VALUES (" + quote.Literal(token) + ")"
}

// awaitMarker returns once the receiving side has all that the sending side had committed at the call.
func (l *link) awaitMarker(ctx context.Context) error { return l.followMarker(ctx, func() {}) }

// followMarker is like awaitMarker, and calls onMoved whenever the link has come closer.
//
// Gauge: the WAL that the slot has not confirmed; within one transaction, the work of the link's processes.
func (l *link) followMarker(ctx context.Context, onMoved func()) error {
	var seen motion
	token, watch, began := rand.Text(), healthWatch{link: l}, time.Now()
	failure := l.sendMarker(ctx, token)
	for checked := began; ; {
		hasArrived, err := l.to.queryBool(ctx,
			"SELECT EXISTS (SELECT FROM "+l.markers()+" WHERE token OPERATOR(pg_catalog.=) "+quote.Literal(token)+")")
		if hasArrived {
			return nil
		}
		if time.Since(checked) > 2*time.Second {
			slot, err := watch.check(ctx, cmp.Or(err, failure))
			if err != nil {
				return err
			}
			l.reportLag(slot)
			isSlotStill := slot.Confirmed == seen.confirmed
			if sender, worker := l.readProcesses(ctx); seen.add(slot, sender, worker) {
				if onMoved(); isSlotStill {
					l.progress.set(gauge.Reading{What: "replication of a large transaction in " + l.database})
					l.progress.beat()
				}
			}
			checked, failure = time.Now(), l.sendMarker(ctx, token) // a failover may have lost it
		}
		if err := modules.Pause(ctx, min(time.Second, 2*time.Millisecond+time.Since(began)/10)); err != nil {
			return err
		}
	}
}

// awaitSlot is like awaitMarker, for a publication that sends nothing yet.
//
// Gauge: the WAL that the slot has not confirmed.
func (l *link) awaitSlot(ctx context.Context) error {
	first, err := l.readSlot(ctx)
	if err != nil {
		return err
	}
	for seen := time.Now(); time.Since(seen) < time.Minute; {
		slot, err := l.readSlot(ctx)
		if err != nil {
			return err
		}
		if slot.IsActive {
			if seen = time.Now(); slot.Confirmed >= first.Current {
				return nil
			}
		}
		l.reportLag(slot)
		if err := modules.Pause(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
	return errors.New("the subscription " + l.name + " does not connect, for a reason in the log of " + l.to.name)
}

func (l *link) reportLag(slot slotState) {
	l.progress.set(gauge.Reading{What: "replication of " + l.database, Unit: gauge.Bytes, IsBacklog: true,
		Done: slot.Confirmed, Total: slot.Current})
}

// maxLag is the lag from which on clients may be made to wait for the rest.
const maxLag = 2 * time.Second

// catchUp waits until the lag is small.
func (l *link) catchUp(ctx context.Context) error {
	for best, setbacks := time.Duration(0), 0; setbacks < 5; {
		began := time.Now()
		if err := l.awaitMarker(ctx); err != nil {
			return err
		}
		switch lag := time.Since(began); {
		case lag < maxLag:
			return nil
		case best == 0 || lag < best:
			best = lag
		default:
			setbacks++
		}
	}
	l.refuse("the replication of "+l.database+" does not catch up: "+l.from.name+" writes faster than one worker applies",
		advice.Say("run this again when there are fewer writes; a table with REPLICA IDENTITY FULL may need a key"))
	return errObstructed
}
