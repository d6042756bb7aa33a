package sessions

import (
	"cmp"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/status/pgcodes"
)

// lockTable is the locks on the objects that somebody waits for, and their owners.
type lockTable struct {
	Now      time.Time
	Locks    []lock
	Sessions []session
	Prepared []prepared
}

// lock is a row of pg_locks.
type lock struct {
	Tag        string // identifies the object
	Type, Mode string
	Database   string
	Relation   int64
	PID        int    // 0 for a prepared transaction
	Virtual    string // the owner's virtual transaction ID
	Granted    bool
	Since      time.Time
	More       int // rows like this one that were left out
}

// prepared is a row of pg_prepared_xacts.
type prepared struct {
	Virtual, GID, Role, Database string
	Since                        time.Time
}

// readLocks reads pg_locks once. pg_blocking_pids would stop the lock manager once for each waiting session, and
// return the whole queue ahead of each. The locks on tuples tell in which table a session waits for a row.
//
// Of those who hold or want an object in one mode, it returns the 20 oldest, and counts the others. It keeps the waits
// of these holders, which lead to the head. The planner expects few rows: FULL JOIN and IS TRUE make it hash them.
const readLocks = `WITH l AS (SELECT pg_catalog.concat_ws(' ', locktype, database, relation, page, tuple,
    virtualxid, transactionid, classid, objid, objsubid) COLLATE pg_catalog."C" AS tag, s.*
  FROM pg_catalog.pg_lock_status() s WHERE NOT fastpath AND mode OPERATOR(pg_catalog.<>) 'SIReadLock'),
a AS (SELECT pid, backend_type AS kind, wait_event_type AS type, wait_event AS event, state_change AS since,
    usename AS role, datname AS database, application_name AS application, state, leader_pid AS leader,
    backend_start AS began, xact_start AS xact, client_port AS port,
    CASE WHEN coalesce(wait_event_type, '') OPERATOR(pg_catalog.<>) 'Lock' THEN query END AS query
  FROM pg_catalog.pg_stat_activity),
ranked AS (SELECT c.*, kind, coalesce(leader, c.pid) AS owner, pg_catalog.row_number() OVER (
    PARTITION BY tag, mode, granted, kind ORDER BY waitstart, xact NULLS FIRST) AS n
  FROM (SELECT l.* FROM l WHERE (tag OPERATOR(pg_catalog.=) ANY (SELECT tag FROM l WHERE NOT granted)) IS TRUE) c
  FULL JOIN a ON a.pid OPERATOR(pg_catalog.=) c.pid),
marked AS (SELECT ranked.*, (n OPERATOR(pg_catalog.<=) 20 OR NOT granted AND owner OPERATOR(pg_catalog.=) ANY (
    SELECT owner FROM ranked WHERE granted AND n OPERATOR(pg_catalog.<=) 20)) IS TRUE AS keep
  FROM ranked WHERE tag IS NOT NULL),
kept AS (SELECT m.* FROM (SELECT marked.*, CASE WHEN n OPERATOR(pg_catalog.=) 20 AND owner OPERATOR(pg_catalog.=) pid
    THEN pg_catalog.count(*) FILTER (WHERE NOT keep) OVER (PARTITION BY tag, mode, granted, kind) END AS more
  FROM marked) m WHERE keep)
SELECT pg_catalog.json_build_object('now', pg_catalog.now(),
'locks', (SELECT pg_catalog.json_agg(w) FROM (SELECT tag, locktype AS type, mode, datname AS database, pid, more,
    relation::pg_catalog.int8, virtualtransaction AS virtual, granted, coalesce(waitstart, pg_catalog.now()) AS since
  FROM (SELECT tag, locktype, mode, database, relation, pid, virtualtransaction, granted, waitstart, more FROM kept
    UNION SELECT tag, locktype, mode, database, relation, pid, virtualtransaction, granted, waitstart, NULL FROM l
    WHERE granted AND locktype OPERATOR(pg_catalog.=) 'tuple'
    AND (pid OPERATOR(pg_catalog.=) ANY (SELECT pid FROM kept)) IS TRUE) k
  LEFT JOIN pg_catalog.pg_database d ON d.oid OPERATOR(pg_catalog.=) k.database) w),
'sessions', (SELECT pg_catalog.json_agg(a) FROM a WHERE pid OPERATOR(pg_catalog.=) ANY (SELECT pid FROM kept)
  OR pid OPERATOR(pg_catalog.=) ANY (SELECT owner FROM kept)),
'prepared', (SELECT pg_catalog.json_agg(p) FROM (SELECT virtualtransaction AS virtual, gid, owner AS role, x.database,
    prepared AS since FROM pg_catalog.pg_prepared_xacts x
  JOIN l ON transactionid OPERATOR(pg_catalog.=) transaction AND pid IS NULL) p));
`

// modes is a set of lock modes, with the weakest as its lowest bit.
type modes uint8

// parseMode returns a mode, and those that conflict with it.
func parseMode(name string) (mode, conflicts modes) {
	i := slices.Index([]string{
		"AccessShareLock", "RowShareLock", "RowExclusiveLock", "ShareUpdateExclusiveLock",
		"ShareLock", "ShareRowExclusiveLock", "ExclusiveLock", "AccessExclusiveLock",
	}, name)
	if i < 0 {
		return 0, 0
	}
	return 1 << i, []modes{
		0b10000000, 0b11000000, 0b11110000, 0b11111000,
		0b11101100, 0b11111100, 0b11111110, 0b11111111,
	}[i]
}

// owner is a session with its parallel workers, or a prepared transaction.
type owner struct {
	session
	prepared *prepared
	wants    *lock
	row      *lock  // the tuple that it has reserved
	blocker  *owner // the one that it waits for; of several, the one with the oldest transaction
	others   int    // how many more hold the lock that it wants
}

// claim is an owner's lock on one object, granted or not.
type claim struct {
	*lock
	owner *owner
	mode  modes
}

// listClaims returns the claims by object, and the owners that wait.
func (t lockTable) listClaims() (claims map[string][]claim, waiters []*owner) {
	byPID, byVirtual := map[int]*owner{}, map[string]*owner{}
	for _, s := range t.Sessions {
		byPID[s.PID] = &owner{session: s}
	}
	for _, s := range t.Sessions {
		if leader := byPID[s.Leader]; leader != nil && s.Kind == parallelWorker {
			byPID[s.PID] = leader
		}
	}
	for _, p := range t.Prepared {
		byVirtual[p.Virtual] = &owner{session: session{Xact: p.Since, Since: p.Since}, prepared: &p}
	}
	claims = map[string][]claim{}
	for _, l := range t.Locks {
		o := byPID[l.PID]
		if l.PID == 0 {
			o = byVirtual[l.Virtual]
		}
		if o == nil { // it is logging in, or has just ended
			o = &owner{session: session{PID: l.PID, Xact: t.Now}}
			byPID[l.PID] = o
		}
		mode, _ := parseMode(l.Mode)
		claims[l.Tag] = append(claims[l.Tag], claim{&l, o, mode})
		if l.Type == "tuple" {
			o.row = &l
		}
		if !l.Granted && o.wants == nil {
			o.wants, waiters = &l, append(waiters, o)
		}
	}
	return claims, waiters
}

// findBlocker prefers a holder of the lock to a waiter that is ahead.
func (o *owner) findBlocker(claims []claim) {
	_, conflicts := parseMode(o.wants.Mode)
	var holder, ahead *owner
	holders, more := map[*owner]bool{}, 0
	for _, c := range claims {
		switch {
		case c.mode&conflicts == 0 || c.owner == o:
		case c.Granted:
			more = max(more, c.More) // no sum: a session may hold several modes
			if holders[c.owner] = true; holder == nil || c.owner.Xact.Before(holder.Xact) {
				holder = c.owner
			}
		case c.Since.Before(cmp.Or(ahead, o).wants.Since):
			ahead = c.owner
		}
	}
	// A deadlock has no head, so its last link is left out.
	if blocker := cmp.Or(holder, ahead); blocker != nil && blocker.findHead() != o {
		o.blocker, o.others = blocker, max(len(holders)+more-1, 0)
	}
}

func (o *owner) findHead() *owner {
	for o.blocker != nil {
		o = o.blocker
	}
	return o
}

// lookupLockWait judges the owner's wait. Maintenance may wait as long as no client waits behind it.
func (o *owner) lookupLockWait() pgcodes.Wait {
	if o.wants.Mode == "ShareUpdateExclusiveLock" || slices.Contains([]string{autovacuum, startup, walSender}, o.Kind) {
		return pgcodes.Wait{}
	}
	w, _ := pgcodes.LookupWait("Lock", o.wants.Type)
	const firstUserOID = 16384
	if o.wants.Type == "relation" && o.wants.Relation < firstUserOID && o.wants.Mode == "AccessExclusiveLock" {
		w.Count = 1 // the next login may queue behind it
	}
	return w
}

// queue is all who wait for one owner, directly or not.
type queue struct {
	head    *owner
	waiters []*owner // those that can make a fault, the longest wait first
	length  int      // counts also the waiters that were left out
	now     time.Time
}

// listQueues returns the queues, the longest first.
func (t lockTable) listQueues() (queues []*queue) {
	claims, waiters := t.listClaims()
	slices.SortStableFunc(waiters, func(a, b *owner) int { return a.wants.Since.Compare(b.wants.Since) })
	for _, o := range waiters {
		o.findBlocker(claims[o.wants.Tag])
	}
	byHead := map[*owner]*queue{}
	for _, o := range waiters {
		if o.blocker == nil || !o.lookupLockWait().IsFault() {
			continue
		}
		head := o.findHead()
		if byHead[head] == nil {
			byHead[head] = &queue{head: head, now: t.Now}
			queues = append(queues, byHead[head])
		}
		byHead[head].waiters = append(byHead[head].waiters, o)
		byHead[head].length += 1 + o.wants.More
	}
	slices.SortStableFunc(queues, func(a, b *queue) int { return cmp.Compare(b.length, a.length) })
	return queues
}

// isFault also counts the time for which the head has been idle, since clients with a timeout never wait long.
func (q queue) isFault() bool {
	return slices.ContainsFunc(q.waiters, func(o *owner) bool {
		waited := q.now.Sub(o.wants.Since)
		if q.head.isIdle() && (waited >= time.Second || q.length > 1) {
			waited = max(waited, q.now.Sub(q.head.Since))
		}
		return o.lookupLockWait().IsReached(q.length, waited)
	})
}

func (o *owner) isIdle() bool {
	return o.prepared != nil || o.State == "idle" || o.State == "idle in transaction"
}

// findFirst returns the waiter that is directly behind the head.
func (q queue) findFirst() *owner {
	first := q.waiters[0]
	for first.blocker != q.head {
		first = first.blocker
	}
	return first
}
