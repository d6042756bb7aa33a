package sessions

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/runner"
)

var idleSession = session{
	PID: 10, Kind: clientBackend, Role: "app", Application: "batch", State: "idle in transaction", Query: "SELECT secret",
	Began: ago(900), Xact: ago(100), Since: ago(90),
}

// newLock takes the type from the first word of the tag.
func newLock(pid int, tag, mode string) lock {
	l := lock{Tag: tag, Type: strings.Fields(tag)[0], Mode: mode + "Lock", PID: pid, Database: "app", Granted: true}
	if l.Type == "relation" || l.Type == "tuple" {
		l.Relation = 20000
	}
	return l
}

func (t lockTable) hold(s session, tag, mode string) lockTable {
	t.Sessions, t.Locks = append(t.Sessions, s), append(t.Locks, newLock(s.PID, tag, mode))
	return t
}

// wait adds clients with the PIDs from first on.
func (t lockTable) wait(first, count int, tag, mode string, seconds int) lockTable {
	for pid := first; pid < first+count; pid++ {
		t = t.hold(session{PID: pid, Kind: clientBackend, State: "active", Xact: ago(seconds)}, tag, mode)
		l := &t.Locks[len(t.Locks)-1]
		l.Granted, l.Since = false, ago(seconds)
	}
	return t
}

func newMigration(head session, readers int) lockTable {
	return lockTable{}.hold(head, "relation", "AccessShare").wait(100, readers, "relation", "AccessShare", 2).
		wait(20, 1, "relation", "AccessExclusive", 9)
}

func TestQueues(t *testing.T) {
	var none lockTable
	report := session{PID: 10, Kind: clientBackend, State: "active", Xact: ago(600), Since: ago(600)}
	young := session{PID: 11, Kind: clientBackend, State: "active", Xact: ago(1), Since: ago(1)}
	vacuum := session{PID: 10, Kind: autovacuum, Xact: ago(600), Query: "autovacuum: VACUUM t (to prevent wraparound)"}
	twoPhase := newMigration(session{}, 5)
	twoPhase.Prepared = []prepared{{GID: "order-7", Role: "app", Database: "app", Since: ago(60)}}
	catalog := newMigration(report, 0)
	catalog.Locks[1].Relation = 1259
	for name, c := range map[string]struct {
		table lockTable
		want  []string
		ends  int
	}{
		"a migration": {newMigration(idleSession, 5000), []string{
			"5001 sessions have waited up to 9 s for a lock on public.orders in database \"app\": " +
				"The queue is behind PID 10 (role app, " +
				"application batch, idle in transaction for 90 s, in its transaction for 100 s)",
			"pid = 10 AND xact_start = '1999-12-31T23:58:20Z'", "cancel the statement of PID 20",
		}, 10},
		"a catalog":   {catalog, []string{"1 session"}, 10},
		"two holders": {newMigration(young, 5).hold(report, "relation", "AccessShare"), []string{"oldest of 2"}, 10},
		"a parallel worker": {
			newMigration(session{PID: 12, Kind: parallelWorker, Leader: 10}, 5).hold(report, "other", "Share"),
			[]string{"need not finish"}, 10,
		},
		"a row": {
			none.hold(idleSession, "transactionid", "Exclusive").hold(session{PID: 20}, "tuple", "Exclusive").
				wait(20, 1, "transactionid", "Share", 9).wait(100, 4, "tuple", "Exclusive", 8),
			[]string{"5 sessions", "a row of public.orders"}, 10,
		},
		"clients with a timeout": {
			none.hold(idleSession, "relation", "AccessExclusive").wait(20, 3, "relation", "AccessShare", 0),
			[]string{"3 sessions"}, 10,
		},
		"a leaked advisory lock": {
			none.hold(session{PID: 10, State: "idle", Began: ago(60), Since: ago(60)}, "advisory", "Exclusive").
				wait(20, 10, "advisory", "Exclusive", 9), []string{"an advisory lock", "releases", "xact_start IS NULL"}, 10,
		},
		"an undetected deadlock": {
			none.hold(report, "relation a", "Exclusive").hold(young, "relation b", "Exclusive").
				wait(11, 1, "relation a", "Exclusive", 90).wait(10, 1, "relation b", "Exclusive", 80), []string{"PID 10"}, 10,
		},
		"a prepared transaction": {twoPhase, []string{`-d app -c "ROLLBACK PREPARED 'order-7'"`}, 0},
		"wraparound":             {newMigration(vacuum, 5), []string{"let that vacuum finish", "WHERE pid = 20 "}, 0},
		"replay":                 {newMigration(session{PID: 10, Kind: startup}, 5), []string{"behind WAL replay"}, 0},
		"a hot row": {
			none.hold(young, "tuple", "Exclusive").wait(20, 50, "tuple", "Exclusive", 9), []string{"fewer clients"}, 0,
		},
		"short conflicts": {table: none.hold(young, "tuple", "Exclusive").wait(20, 50, "tuple", "Exclusive", 2)},
		"an index build":  {table: none.hold(report, "virtualxid", "Exclusive").wait(20, 1, "virtualxid", "Share", 500)},
		"spare workers":   {table: none.hold(idleSession, "advisory", "Exclusive").wait(20, 4, "advisory", "Exclusive", 80)},
		"two vacuums": {
			table: none.hold(report, "relation", "ShareUpdateExclusive").wait(20, 1, "relation", "ShareUpdateExclusive", 500),
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost()
			h.table = c.table
			f, ends := h.checkFault(t, c.want...), 0
			_, rest, _ := strings.Cut(f.String(), "pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE pid = ")
			fmt.Sscan(rest, &ends)
			if ends != c.ends || f.Broken || f.Settles != 0 || strings.Contains(f.String(), "secret") {
				t.Errorf("%+v", f)
			}
		})
	}
}

func TestQueueCountsRowsThatWereLeftOut(t *testing.T) {
	h := newHost()
	h.table = newMigration(idleSession, 20)
	h.table.Locks[0].More, h.table.Locks[20].More = 999, 4980
	h.checkFault(t, "5001 sessions", "behind PID 10", "the oldest of 1000 that hold")
}

func TestSessionLocksAreLeftToTheController(t *testing.T) {
	idle := session{PID: 10, Kind: clientBackend, State: "idle", Began: ago(60), Since: ago(1)}
	for name, c := range map[string]struct {
		holder        session
		seconds, want int
	}{
		"idle":                 {idle, 9, 1},
		"with the next client": {session{PID: 10, Kind: clientBackend, State: "active", Xact: ago(1)}, 9, 1},
		"a short wait":         {idle, 2, 0},
		"a transaction's lock": {idleSession, 9, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost()
			h.table = lockTable{}.hold(c.holder, "advisory", "Exclusive").wait(20, 4, "advisory", "Exclusive", c.seconds)
			s := NewServer(newObserver(t, h))
			found, err := s.FindWaits(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			locks := s.ListSessionStates(true)
			if len(found) > 0 || len(locks) != c.want || strings.Count(fmt.Sprint(locks), "reconnect.yml") != c.want {
				t.Errorf("%s: %+v, %+v", name, found, locks)
			}
		})
	}
}

func TestLongestQueuesComeFirst(t *testing.T) {
	h := newHost()
	for i := 1; i <= 5; i++ {
		head, tag := idleSession, fmt.Sprint("transactionid ", i)
		head.PID = i
		h.table = h.table.hold(head, tag, "Exclusive").wait(100*i, i, tag, "Share", 60)
	}
	found, _ := h.findWaits(t)
	if len(found) != 3 || found[0].Object != "5" || found[0].Hinders != runner.Writes ||
		!strings.Contains(found[2].String(), "5 queues in all") {
		t.Errorf("%+v", found)
	}
}

// Ending that session would show others a commit that no replica has.
func TestQueueBehindACommitIsNotItsOwnFault(t *testing.T) {
	h, head := newHost(), session{PID: 10, Kind: clientBackend, Type: "IPC", Event: "SyncRep", Xact: ago(60)}
	h.table = newMigration(head, 5)
	h.sample = func(time.Duration) sample {
		return sample{Open: 7, Oldest: ago(60), Waiting: []session{head}, Sync: newSync("db2", 90, 90)}
	}
	if f := h.checkFault(t, "synchronous replica"); f.Code != fault.CommitsWaiting {
		t.Errorf("%+v", f)
	}
}
