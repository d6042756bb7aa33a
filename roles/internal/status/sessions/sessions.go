// Package sessions finds what the sessions of a server wait for: the head of a lock queue, a synchronous replica, a
// disk, or another process. internal/status/pgcodes says which waits are faults.
//
// On a healthy server that takes one query. PostgreSQL records the start of a wait only for locks, so any other wait
// is watched until it ends, or has lasted pgcodes.LongWait.
package sessions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/runner"
)

// session is a row of pg_stat_activity. Only the query of the locks fills in the fields from Role on.
type session struct {
	PID         int
	Kind        string // backend_type
	Type, Event string // of its wait
	Since       time.Time
	XID         string
	More        int // younger statements with the same wait that a sample has left out

	Role, Database, Application, State, Query string
	Leader                                    int // of a parallel worker
	Port                                      int // of the client; -1 on a Unix socket
	Began, Xact                               time.Time
}

// The values of backend_type that matter here.
const (
	clientBackend  = "client backend"
	parallelWorker = "parallel worker"
	autovacuum     = "autovacuum worker"
	startup        = "startup"
	walReceiver    = "walreceiver"
	walSender      = "walsender"
)

func (s session) lookupWait() pgcodes.Wait {
	w, _ := pgcodes.LookupWait(s.Type, s.Event)
	return w
}

// sample is the state of a server at one moment.
type sample struct {
	Now     time.Time
	Waiting []session // and the WAL receiver
	Open    int       // transactions
	Oldest  time.Time // when the first of them began
	Sync    *syncState
}

// readSample returns the 50 oldest statements at each wait event, and counts the others. If over 1,000 clients
// are outside a transaction and few processes are busy, it reads only those. The PID NULL stands for all.
const readSample = `WITH chosen AS (SELECT CASE
    WHEN pg_catalog.count(*) FILTER (WHERE is_idle) OPERATOR(pg_catalog.>) 1000
      AND pg_catalog.count(*) FILTER (WHERE NOT is_idle) OPERATOR(pg_catalog.<) 500
      AND pg_catalog.current_setting('track_activities')::pg_catalog.bool
    THEN pg_catalog.array_agg(pid) FILTER (WHERE NOT is_idle) ELSE '{NULL}' END AS pids
  FROM (SELECT pid, is_client AND xact_start IS NULL AS is_idle FROM (` + member.SelectBackends + `) b OFFSET 0) s),
a AS (SELECT pid, backend_type AS kind, wait_event_type AS type, wait_event AS event,
  state_change AS since, backend_xid AS xid, xact_start AS xact, application_name AS application
  FROM chosen, pg_catalog.unnest(pids) one, pg_catalog.pg_stat_get_activity(one))
SELECT pg_catalog.json_build_object('now', pg_catalog.now(),
'waiting', (SELECT pg_catalog.json_agg(w) FROM (SELECT pid, kind, type, event, since, xid,
    CASE WHEN n OPERATOR(pg_catalog.=) 50 THEN total OPERATOR(pg_catalog.-) n END AS more
  FROM (SELECT a.*, pg_catalog.row_number() OVER (alike ORDER BY since) AS n, pg_catalog.count(*) OVER alike AS total
    FROM a WHERE type OPERATOR(pg_catalog.<>) ALL ('{Activity,Client}') OR kind OPERATOR(pg_catalog.=) 'walreceiver'
    WINDOW alike AS (PARTITION BY kind, type, event)) ranked WHERE n OPERATOR(pg_catalog.<=) 50) w),
'open', pg_catalog.count(xact), 'oldest', pg_catalog.min(xact),
'sync', CASE WHEN NOT pg_catalog.pg_is_in_recovery() THEN pg_catalog.json_build_object(
  'names', pg_catalog.current_setting('synchronous_standby_names'),
  'level', pg_catalog.current_setting('synchronous_commit'),
  'flushed', pg_catalog.pg_wal_lsn_diff(pg_catalog.pg_current_wal_flush_lsn(), '0/0'),
  'replicas', (SELECT pg_catalog.json_agg(r) FROM (SELECT application AS name,
      pg_catalog.pg_wal_lsn_diff(write_lsn, '0/0') AS written, pg_catalog.pg_wal_lsn_diff(flush_lsn, '0/0') AS flushed
    FROM pg_catalog.pg_stat_get_wal_senders() s JOIN a ON a.pid OPERATOR(pg_catalog.=) s.pid
    WHERE sync_state OPERATOR(pg_catalog.=) ANY ('{sync,quorum}') AND replay_lsn IS NOT NULL ORDER BY 1) r)) END)
FROM a;
`

// queryTimeout is for queries that read only the server's memory.
const queryTimeout = 10 * time.Second

// query reads from another database if a catalog of postgres is locked.
func query[T sample | lockTable | []session](ctx context.Context, s *Server, text string) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = member.Server(s.View).Query(ctx, s, s.database, text, nil, &result)
	if hasExitCode(err, statementFailed) && s.database == "postgres" {
		s.database = "template1"
		err = member.Server(s.View).Query(ctx, s, s.database, text, nil, &result)
	}
	if err != nil {
		return result, fmt.Errorf("cannot read what sessions wait for: %w", err)
	}
	return result, nil
}

// FindWaits returns the faults that keep the server's sessions waiting.
func (s *Server) FindWaits(ctx context.Context) ([]runner.Finding, error) {
	first, err := query[sample](ctx, s, readSample)
	if blocked, is := errors.AsType[*loginBlockedError](err); is {
		return []runner.Finding{s.explainBlockedLogin(ctx, blocked.pid)}, nil
	}
	if err != nil {
		return nil, err
	}
	commits, stalls := watchCommits(first), s.watchStalls(ctx, first)
	last, err := s.watch(ctx, first, commits, stalls)
	if err != nil {
		return nil, err
	}
	findings := slices.Concat(stalls.explain(ctx, s), commits.explain(s.View))
	if !last.mayHaveQueue() {
		return findings, s.noteIdleLockHolders(ctx)
	}
	queues, err := s.findQueues(ctx, func(head session) bool {
		return commits.isFault && isCommitting(head) || stalls.includes(head)
	})
	if err != nil {
		return append(findings, queues...), err
	}
	if len(queues) > 0 { // each names its holder
		return append(findings, queues...), nil
	}
	return findings, s.noteIdleLockHolders(ctx)
}

// watch takes samples until both watches have a result, and returns the last one.
//
// Bounded: by pgcodes.LongWait, to which each of maxRepeats adds as much and nextCommitTime.
func (s *Server) watch(ctx context.Context, last sample, commits *commitWatch, stalls *stallWatch) (sample, error) {
	const minPause, maxPause = 2 * time.Millisecond, 500 * time.Millisecond // most waits end within the first
	for pause := minPause; commits.isOpen || stalls.isOpen(); pause = min(2*pause, maxPause) {
		err := pauseInRound(ctx, pause)
		if err != nil {
			return last, err
		}
		if last, err = query[sample](ctx, s, readSample); err != nil {
			return last, err
		}
		commits.add(last)
		stalls.add(ctx, s, last)
	}
	return last, nil
}

// pauseInRound keeps the shared psql and the cached reads of all roles. modules.Pause would end their round.
//
// Bounded: by d.
func pauseInRound(ctx context.Context, d time.Duration) error {
	return modules.Pause(rounds.Start(ctx), d)
}

// mayHaveQueue reports whether pg_locks is worth reading. A session that waits during its login appears only there, so
// an old transaction is reason enough while few others hold locks.
func (s sample) mayHaveQueue() bool {
	const fewTransactions = 200
	return s.Open > 0 && s.Open < fewTransactions && s.Now.Sub(s.Oldest) >= pgcodes.LongWait ||
		slices.ContainsFunc(s.Waiting, func(w session) bool { return w.Type == "Lock" && s.Now.Sub(w.Since) >= time.Second })
}

// formatWaiting returns, for example, "3 sessions have waited up to 9 s".
func formatWaiting(count int, longest time.Duration) string {
	if count == 1 {
		return "1 session has waited " + duration.Rounded(longest)
	}
	return fmt.Sprintf("%d sessions have waited up to %s", count, duration.Rounded(longest))
}
