package sessions

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/pgcodes"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/pooling"
)

// isBehindSessionLock reports whether the head has kept an advisory lock beyond a transaction. Locks are granted in
// order, so a transaction that is younger than the wait has not taken it.
func (q queue) isBehindSessionLock() bool {
	wants := q.findFirst().wants
	return wants.Type == "advisory" && q.now.Sub(wants.Since) >= pgcodes.LongWait && q.head.Kind == clientBackend &&
		(q.head.State == "idle" || q.head.Xact.After(wants.Since))
}

// noteSessionLocks keeps the queues that are too short for a fault unless their head is a pooled connection.
func (s *Server) noteSessionLocks(ctx context.Context, queues []*queue) error {
	const maxLocks = 100
	holders := map[int]bool{}
	for _, q := range queues {
		if !q.isFault() && q.isBehindSessionLock() && len(holders) < maxLocks {
			holders[q.head.PID] = true
		}
	}
	if len(holders) == 0 {
		return nil
	}
	table, err := query[lockTable](ctx, s, readLocks) // a transaction may have ended during the first query
	if err != nil {
		return err
	}
	for _, q := range table.listQueues() {
		if !holders[q.head.PID] || !q.isBehindSessionLock() {
			continue
		}
		s.sessionStates = append(s.sessionStates, observed.SessionState{
			Code: fault.LockQueue, Object: strconv.Itoa(q.head.PID),
			PID: q.head.PID, IsOnSocket: q.head.Port < 0, Start: q.head.Began,
			What: s.describeWait(ctx, table, q), Harm: harmLocked,
			Detail: "A client has left the lock on the pooled connection with " + q.describeHead() + ".",
			Advice: adviseUnlock(),
		})
	}
	return nil
}

// ListSessionStates returns what FindWaits and ExaminePoolSuspects have left for the controller to judge.
func (s *Server) ListSessionStates(isLeader bool) []observed.SessionState {
	locks := slices.Clone(s.sessionStates)
	for i := range locks {
		locks[i].IsOnLeader = isLeader
	}
	return locks
}

// readLockHolders returns the holders of advisory locks. State is empty for one that is in a transaction.
const readLockHolders = `SELECT coalesce(pg_catalog.json_agg(h), '[]') FROM (
  SELECT l.pid, pg_catalog.pg_get_userbyid(usesysid) AS role, backend_start AS began, client_port AS port,
    CASE WHEN virtualtransaction OPERATOR(pg_catalog.~~) '%/0' THEN state END AS state
  FROM (SELECT DISTINCT pid, virtualtransaction FROM pg_catalog.pg_lock_status()
    WHERE locktype OPERATOR(pg_catalog.=) 'advisory' AND granted AND pid IS NOT NULL LIMIT 500) l,
  pg_catalog.pg_stat_get_activity(l.pid)) h;
`

// noteIdleLockHolders keeps the sessions that hold an advisory lock outside a transaction. Nobody need wait for it:
// migration tools only try the lock, and give up. A holder must be seen twice, since a commit looks the same for a
// moment.
//
// Bounded: by maxSamples.
func (s *Server) noteIdleLockHolders(ctx context.Context) error {
	const maxSamples, interval = 5, 5 * time.Millisecond
	if s.Size("poolers") == 0 || len(s.sessionStates) > 0 {
		return nil
	}
	seenIdle := map[int]int{}
	for range maxSamples {
		holders, err := query[[]session](ctx, s, readLockHolders)
		if err != nil {
			return err
		}
		for _, holder := range holders {
			if holder.State != "idle" {
				continue
			}
			if seenIdle[holder.PID]++; seenIdle[holder.PID] == 2 {
				s.sessionStates = append(s.sessionStates, describeLeftLock(holder))
			}
		}
		if !slices.ContainsFunc(holders, func(holder session) bool { return seenIdle[holder.PID] < 2 }) {
			break
		}
		if err := pauseInRound(ctx, interval); err != nil {
			return err
		}
	}
	return nil
}

func describeLeftLock(holder session) observed.SessionState {
	role := journald.Clean(holder.Role)
	return observed.SessionState{
		Code: fault.PoolSessionState, Object: role + "/advisory lock",
		PID: holder.PID, IsOnSocket: holder.Port < 0, Start: holder.Began,
		What: fmt.Sprintf("a client of role %q has left an advisory lock in PgBouncer's pool", role),
		Detail: fmt.Sprintf("The lock is on the connection with PID %d. Other clients share that connection, and the "+
			"client may never get it again.", holder.PID),
		Harm:   "clients that need an advisory lock may wait",
		Advice: adviseUnlock(),
	}
}

func adviseUnlock() advice.Text {
	return advice.Say("if the work under the lock is over, ").
		Add(pooling.AdviseReconnect("use pg_advisory_xact_lock, and give migrations " + pooling.UseDirect))
}
