//go:build integration

package imports

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/pgrun/pgrun/integration/client"
	"github.com/pgrun/pgrun/integration/internal/fixture"
	"github.com/pgrun/pgrun/integration/internal/harness"
	"github.com/pgrun/pgrun/integration/lab"
)

// maxOutage is the budget for the time without writes in a switchover or a rollback.
const maxOutage = 10 * time.Second

// The sides, as a workload names them.
const (
	atSource  = "source"
	atCluster = "cluster"
)

// routes says how the role app connects. The addresses are lists of HOST:PORT.
type routes struct {
	psqlHost                 *lab.Host // in no inventory, since the closed ports admit the cluster and the source
	password                 string
	source, members, clients string
}

func (r routes) connect(addresses, attributes string) harness.Connection {
	uri := "postgresql://app@" + addresses + "/app?connect_timeout=2&target_session_attrs=" + attributes
	return harness.Connection{
		Machine: client.Machine{Container: r.psqlHost.Container(), Password: r.password},
		Printed: client.Printed{URI: uri, Psql: "psql '" + uri + "'"},
	}
}

// write runs statements as the application does.
func (r routes) write(t *testing.T, statements string) {
	t.Helper()
	c := r.connect(r.clients, "read-write")
	_, err := c.Machine.Psql(t.Context(), c.Printed, statements)
	harness.Must(t, err)
}

// workload has psql and pgx insert rows, and a third client update and delete. A fourth and a fifth are pinned to one
// side each, and override default_transaction_read_only. It needs small.sql and clients.sql.
type workload struct {
	writers []*harness.Traffic
	stop    func()
	changes atomic.Int64

	mu     sync.Mutex
	pinned []pinnedRow
	broken error // one that no retry would mend
}

type pinnedRow struct {
	side, id string
	sent     time.Time
}

const changeRows = `INSERT INTO public.orders DEFAULT VALUES;
DELETE FROM public.orders WHERE id = (SELECT min(id) FROM public.orders);
UPDATE public.orders SET changes = changes + 1 WHERE id %% 500 = %[1]d %% 500;
UPDATE public.visits SET hits = hits + 1 WHERE page = %[1]d %% 50`

func startWorkload(t *testing.T, r routes) *workload {
	t.Helper()
	r.write(t, "TRUNCATE public.by_psql, public.by_pgx, public.pinned")
	both := r.connect(r.clients, "read-write")
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	var running sync.WaitGroup
	w := &workload{stop: func() { cancel(); running.Wait() }}
	t.Cleanup(w.stop)
	running.Go(func() { w.repeat(ctx, both.Endpoint(), w.changeRows) })
	for side, addresses := range map[string]string{atSource: r.source, atCluster: r.members} {
		running.Go(func() { w.repeat(ctx, r.connect(addresses, "primary").Endpoint(), w.insertAt(side)) })
	}
	w.writers = []*harness.Traffic{harness.WriteTo(t, both.Endpoint(), "by_pgx"), both.WriteByPsql(t, "by_psql")}
	return w
}

type transaction func(ctx context.Context, conn *pgx.Conn, n int) error

func (w *workload) changeRows(ctx context.Context, conn *pgx.Conn, n int) error {
	if _, err := conn.Exec(ctx, fmt.Sprintf(changeRows, n)); err != nil {
		return err
	}
	w.changes.Add(1)
	return nil
}

func (w *workload) insertAt(side string) transaction {
	return func(ctx context.Context, conn *pgx.Conn, n int) error {
		row := pinnedRow{side, fmt.Sprintf("%s-%d", side, n), time.Now()}
		if _, err := conn.Exec(ctx, "BEGIN READ WRITE; INSERT INTO public.pinned VALUES ('"+row.id+"'); COMMIT"); err != nil {
			return err
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.pinned = append(w.pinned, row)
		return nil
	}
}

func pause(ctx context.Context, length time.Duration) (goesOn bool) {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(length):
		return true
	}
}

// repeat keeps its session until a transaction fails.
func (w *workload) repeat(ctx context.Context, e client.Endpoint, do transaction) {
	const duplicateKey, noReplicaIdentity = "23505", "55000"
	for n := 0; ctx.Err() == nil; pause(ctx, 250*time.Millisecond) {
		conn, err := e.Connect(ctx)
		if err != nil {
			continue
		}
		for ; err == nil && pause(ctx, 50*time.Millisecond); n++ {
			err = do(ctx, conn, n)
		}
		conn.Close(ctx)
		var failure *pgconn.PgError
		if errors.As(err, &failure) && (failure.Code == duplicateKey || failure.Code == noReplicaIdentity) {
			w.mu.Lock()
			w.broken = err
			w.mu.Unlock()
		}
	}
}

// listPinned returns the pinned writers' acknowledged rows, and the sides in the order in which they accepted them.
func (w *workload) listPinned() (ids, sides []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.SortFunc(w.pinned, func(a, b pinnedRow) int { return a.sent.Compare(b.sent) })
	for _, row := range w.pinned {
		ids, sides = append(ids, row.id), append(sides, row.side)
	}
	return ids, slices.Compact(sides)
}

// finish stops the clients once all write again. Exactly the given sides must have accepted rows, one after the other.
func (w *workload) finish(t *testing.T, what string, maxGap time.Duration, wantSides ...string) {
	t.Helper()
	before, _ := w.listPinned()
	changes := w.changes.Load()
	harness.Eventually(t, maxOutage, func(context.Context) error {
		if ids, _ := w.listPinned(); len(ids) == len(before) || w.changes.Load() == changes {
			return errors.New("no side accepts writes")
		}
		return nil
	})
	w.stop()
	for _, writer := range w.writers {
		writer.AwaitWrites(t, maxOutage)
		writer.Finish(t, what+", "+writer.Table, maxGap)
	}
	if w.broken != nil {
		t.Errorf("%s broke the application: %v", what, w.broken)
	}
	if _, sides := w.listPinned(); !slices.Equal(sides, wantSides) {
		t.Errorf("%s: rows were acknowledged by %q, want %q", what, sides[:min(len(sides), 10)], wantSides)
	}
}

// wantRows follows finish. It checks that the side that accepts writes has the pinned writers' rows, and that each
// follower comes to have the same rows in all of the workload's tables.
func (w *workload) wantRows(t *testing.T, writable server, followers ...server) {
	t.Helper()
	ids, _ := w.listPinned()
	if lost := fixture.Missing(ids, strings.Fields(writable.run(t, "TABLE public.pinned"))); len(lost) > 0 {
		t.Errorf("%s lacks the acknowledged rows %q", writable.Name, lost)
	}
	query := selectDigests("by_psql", "by_pgx", "pinned", "orders", "visits")
	for _, follower := range followers {
		follower.awaitAnswer(t, query, writable.run(t, query))
	}
}

func selectDigests(tables ...string) (script string) {
	for _, table := range tables {
		script += "SELECT count(*), md5(string_agg(t::text, '' ORDER BY t::text COLLATE \"C\")) FROM " + table + " t;"
	}
	return script
}

// changeUnreplicated changes what only a switchover or a rollback brings to the other side.
const changeUnreplicated = `INSERT INTO public.sessions DEFAULT VALUES;
SELECT lo_put(5001, 0, md5(random()::text)::bytea), lo_from_bytea(0, 'a new contract');`
