package sessions

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/rounds"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/postgres/storage"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/roletest"
)

// epoch is when the clock of synctest starts.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func ago(seconds int) time.Time { return epoch.Add(-time.Duration(seconds) * time.Second) }

// host is a database host whose server has the PID 1.
type host struct {
	*fake.Host
	sample  func(elapsed time.Duration) sample
	table   lockTable
	login   func(ctx context.Context, argv string) error
	queries int
}

func newHost() *host {
	h := &host{Host: fake.New(), login: func(context.Context, string) error { return nil }}
	h.sample = func(time.Duration) sample { return sample{Open: 1, Oldest: ago(60)} }
	h.Put("/var/lib/postgresql/17/orders/postmaster.pid", "1\n")
	return h
}

func (h *host) putProcess(pid int, state, title string) {
	h.Put(fmt.Sprintf("/proc/%d/stat", pid),
		fmt.Sprintf("%d (postgres) %s 1 %s555 0", pid, state, strings.Repeat("0 ", 17)))
	h.Put(fmt.Sprintf("/proc/%d/cmdline", pid), "postgres: orders: "+title+"\x00")
}

func (h *host) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if !c.IsScript() {
		return h.Host.Query(ctx, c)
	}
	h.queries++
	if !strings.Contains(strings.Join(c.Env, "\n")+"\n", "lock_timeout=2s\n") {
		return nil, fmt.Errorf("the query may wait for a lock: %q", c.Env)
	}
	err := h.login(ctx, strings.Join(c.Argv, " "))
	if err != nil {
		return nil, err
	}
	answer := []byte(`"public.orders"`)
	switch string(c.Stdin) {
	case readSample + "\n":
		s := h.sample(time.Since(epoch))
		s.Now = time.Now()
		answer, err = json.Marshal(s)
	case readLocks + "\n":
		h.table.Now = time.Now()
		answer, err = json.Marshal(h.table)
	}
	return &modules.Result{Stdout: answer}, err
}

func newObserver(t *testing.T, r modules.Reader) *runner.Observer {
	return roletest.Cluster{
		Name: "orders", Hosts: []roletest.Host{{Name: "db1", Address: "10.0.0.11", Groups: []string{"postgres"}}},
		Registry: runner.Registry{
			{Name: "cluster", New: cluster.New},
			{Name: "postgres", Group: "postgres", New: postgres.New, Reads: []string{"cluster"}},
			{Name: "reader", Group: "postgres", New: cluster.New, Reads: []string{"cluster", "postgres"}},
		},
	}.Observer(t, "db1", "reader", r)
}

func (h *host) findWaits(t *testing.T) (findings []runner.Finding, took time.Duration) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var err error
		if findings, err = NewServer(newObserver(t, h)).FindWaits(t.Context()); err != nil {
			t.Fatal(err)
		}
		took = time.Since(epoch)
	})
	return findings, took
}

// checkFault wants one finding with all the texts. Without any, it wants none, and no delay.
func (h *host) checkFault(t *testing.T, texts ...string) runner.Finding {
	t.Helper()
	findings, took := h.findWaits(t)
	if len(findings) != min(len(texts), 1) || len(texts) == 0 && took > 10*time.Millisecond {
		t.Fatalf("after %s: %+v", took, findings)
	}
	f := append(findings, runner.Finding{})[0]
	for _, text := range texts {
		if !strings.Contains(f.String(), text) {
			t.Errorf("%q is not in %q", text, f.String())
		}
	}
	return f
}

func TestQuietServerTakesOneQuery(t *testing.T) {
	h := newHost()
	h.sample = func(time.Duration) sample {
		return sample{Open: 1, Oldest: epoch, Sync: newSync("ANY 1 (db2,db3)", 100, 90)}
	}
	if _, took := h.findWaits(t); took != 0 || h.queries != 1 {
		t.Errorf("%d queries in %s", h.queries, took)
	}
}

// Without the round, each query of every role would start its own psql, and each request its own connection.
func TestQueriesKeepTheRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, ctx := newHost(), rounds.Start(t.Context())
		h.sample = func(d time.Duration) sample { return sample{Sync: newSync("db2", 99+uint64(d), 0)} }
		rounds.Keep(ctx, "psql", func() (bool, func()) { return true, func() { t.Error("the round has ended") } })
		if _, err := NewServer(newObserver(t, h)).FindWaits(ctx); err != nil {
			t.Fatal(err)
		}
		if h.queries != 2 {
			t.Errorf("%d queries, want one before and one after a pause", h.queries)
		}
	})
}

func TestCrowdIncludesSessionsThatWereLeftOut(t *testing.T) {
	h, waiter := newHost(), session{Kind: clientBackend, Type: "LWLock", Event: "LockManager", Since: ago(60)}
	crowd := slices.Repeat([]session{waiter}, 50)
	crowd[49].More, waiter.PID = 4950, 10
	h.sample = func(time.Duration) sample { return sample{Open: 1, Oldest: ago(60), Waiting: crowd} }
	h.table = newMigration(waiter, 5)
	h.checkFault(t, "5000 sessions wait inside PostgreSQL")
}

// newSync returns a primary at the position 100.
func newSync(names string, db2, db3 uint64) *syncState {
	return &syncState{names, "on", 100, []replica{{"db2", db2, db2}, {"db3", db3, db3}}}
}

func TestCommits(t *testing.T) {
	const quorum = "ANY 1 (db2,db3)"
	// commitEvery is a client whose commits each take a period. Its first has one eighth of that left.
	commitEvery := func(period, elapsed time.Duration) sample {
		n := (elapsed + period*7/8) / period
		s := sample{Sync: newSync(quorum, 99+uint64(n), 99), Waiting: []session{
			{PID: 7, Kind: clientBackend, Type: "IPC", Event: "SyncRep", Since: ago(600), XID: fmt.Sprint(n)},
		}}
		s.Sync.Flushed += uint64(n)
		return s
	}
	// confirmAt is a client whose commits are confirmed at two moments, one by each replica, and then no more.
	confirmAt := func(first, second time.Duration) func(time.Duration) sample {
		return func(d time.Duration) sample {
			confirmed := lists.Filter([]time.Duration{first, second}, func(at time.Duration) bool { return at <= d })
			s := commitEvery(time.Second, time.Duration(len(confirmed))*time.Second)
			if len(confirmed) > 0 && d-slices.Max(confirmed) < 600*time.Millisecond { // the client's pause
				s.Waiting, s.Sync.Flushed = nil, s.Sync.Flushed-1
			}
			return s
		}
	}
	for name, c := range map[string]struct {
		sample func(time.Duration) sample
		want   []string
	}{
		"the replicas confirm seconds apart":  {confirmAt(3*time.Second, 7*time.Second), []string{"db2 and db3"}},
		"the replicas confirm a moment apart": {confirmAt(3*time.Second, 4*time.Second), []string{"db2 and db3"}},

		"fast, in a long statement": {sample: func(d time.Duration) sample { return commitEvery(time.Millisecond, d) }},
		"a burst without a commit": {sample: func(d time.Duration) sample {
			return sample{Sync: newSync(quorum, uint64(d.Milliseconds()), 0)}
		}},
		"asynchronous": {sample: func(time.Duration) sample { return sample{Sync: newSync("", 0, 0)} }},
		"slow":         {func(d time.Duration) sample { return commitEvery(8*time.Second, d) }, []string{"db2 and db3"}},
		"slow, with a pause between two commits": {func(d time.Duration) sample {
			if d >= time.Second && d < 1800*time.Millisecond {
				return sample{Sync: newSync(quorum, 100, 100)}
			}
			return commitEvery(8*time.Second, d)
		}, []string{"db2 and db3"}},
		"stalled, and the clients gave up": {
			func(time.Duration) sample { return sample{Sync: newSync(quorum, 90, 90)} }, []string{"flushed no WAL in 5 s"},
		},
		"one of two": {
			func(time.Duration) sample { return sample{Sync: newSync("2 (db2,db3)", 100, 90)} }, []string{"because db3 flushed"},
		},
		"too few": {
			func(time.Duration) sample { return sample{Sync: newSync("3 (*)", 100, 100)} }, []string{"streams again"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost()
			h.sample = c.sample
			if f := h.checkFault(t, c.want...); c.want != nil && f.Stops != runner.Writes {
				t.Errorf("%+v", f)
			}
		})
	}
}

// The screen hides this fault behind that of the missing replica, so only the impact can link the two.
func TestImpactSaysThatCommitsLackAReplica(t *testing.T) {
	h := newHost()
	h.sample = func(time.Duration) sample { return sample{Sync: newSync("3 (*)", 100, 100)} }
	if f := h.checkFault(t, "streams again"); !strings.Contains(f.Harm, "wait for a synchronous replica") {
		t.Errorf("the impact is %q", f.Harm)
	}
}

func TestStalls(t *testing.T) {
	for name, c := range map[string]struct {
		kind, waitType, event, state string
		count                        int
		moves                        bool
		code                         fault.Code
		want                         string
	}{
		"reports":             {clientBackend, "IO", "DataFileRead", "D", 5, true, "", ""},
		"a backup":            {clientBackend, "IPC", "CheckpointDone", "S", 1, false, "", ""},
		"a remote report":     {clientBackend, "Extension", "Extension", "S", 1, false, "", ""},
		"idle workers":        {"pg_cron launcher", "Extension", "Extension", "S", 5, false, "", ""},
		"a busy receiver":     {walReceiver, "IO", "WalSync", "D", 1, true, "", ""},
		"a disk":              {clientBackend, "IO", "WalSync", "D", 1, false, fault.DiskStalled, "disk"},
		"contention":          {clientBackend, "LWLock", "LockManager", "S", 20, true, fault.SessionsStuck, "LockManager"},
		"a pin":               {clientBackend, "BufferPin", "BufferPin", "S", 1, false, fault.SessionsStuck, "cursor"},
		"a dead remote":       {clientBackend, "Extension", "Extension", "S", 3, false, fault.SessionsStuck, "dblink"},
		"a stopped receiver":  {walReceiver, "Activity", "WalReceiverMain", "T", 1, false, fault.WALReceiverStalled, "-CONT"},
		"the receiver's disk": {walReceiver, "IO", "WalSync", "D", 1, false, fault.WALReceiverStalled, "disk"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost()
			h.sample = func(elapsed time.Duration) (s sample) {
				for pid := 10; pid < 10+c.count; pid++ {
					s.Waiting = append(s.Waiting, session{PID: pid, Kind: c.kind, Type: c.waitType, Event: c.event, Since: ago(600)})
					if h.putProcess(pid, c.state, ""); c.moves {
						h.Put(fmt.Sprintf("/proc/%d/io", pid), fmt.Sprint("rchar: ", int(elapsed)))
					}
				}
				return s
			}
			if f := h.checkFault(t, strings.Fields(c.want)...); f.Code != c.code {
				t.Errorf("%+v", f)
			}
		})
	}
}

func TestCureGetsInAsTheStatusDid(t *testing.T) {
	for way, code := range map[string]int{"replication=database": noConnection, "template1": statementFailed} {
		h := newHost()
		h.table = newMigration(idleSession, 5)
		h.login = func(_ context.Context, argv string) error {
			if strings.Contains(argv, way) {
				return nil
			}
			return &modules.ExitError{Code: code}
		}
		h.checkFault(t, "PID 10", way)
	}
}

func TestBlockedLoginNamesTheHolder(t *testing.T) {
	for title, want := range map[string]string{
		"postgres app [local] idle in transaction":    "grep -qx 555 && sudo -u postgres kill 10`",
		"postgres app 10.0.0.21(4711) VACUUM":         "PID 10 holds the lock",
		"startup recovering 000000010000000000000003": "on the primary",
		"postgres app [local] idle":                   "ps -fu postgres",
	} {
		h := newHost()
		h.login = func(ctx context.Context, _ string) error { <-ctx.Done(); return ctx.Err() }
		if h.putProcess(10, "S", title); strings.HasPrefix(title, "startup") {
			h.Put("/var/lib/postgresql/17/orders/standby.signal", "")
		}
		h.putProcess(11, "S", "postgres postgres [local] startup waiting")
		h.Put(storage.LogDirectory+"/postgresql-Sat.json", `{"timestamp":"2000-01-01 00:00:01.000 UTC",`+
			`"error_severity":"LOG","message":"","detail":"Process holding the lock: 10. Wait queue: 9, 11."}`+"\n")
		h.checkFault(t, "wait for a lock on a system catalog", want)

		h.login = func(context.Context, string) error { // lock_timeout ends the wait for some catalogs
			time.Sleep(2 * time.Second) // the length of lock_timeout
			h.Delete("/proc/11/stat")
			return &modules.ExitError{Code: noConnection}
		}
		h.checkFault(t, "wait for a lock on a system catalog", want)
	}
}
