//go:build integration || bench

package harness

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/pgrun/pgrun/integration/client"
)

// WriteThroughPool writes once, which leaves a server connection in the pool.
func WriteThroughPool(t *testing.T, e client.Endpoint) error {
	t.Helper()
	return e.Do(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "CREATE TABLE pooled (a int); DROP TABLE pooled")
		return err
	})
}

// Traffic is a client that writes continuously in the background.
type Traffic struct {
	*client.Writer
	Stop func()
}

// StartWriting starts writing to a table through the balancer, and returns once a row is acknowledged.
func (c *Cluster) StartWriting(t *testing.T, table string) *Traffic {
	t.Helper()
	return WriteTo(t, c.Endpoint(t, 5000), table)
}

func WriteTo(t *testing.T, e client.Endpoint, table string) *Traffic {
	t.Helper()
	w, err := client.NewWriter(t.Context(), e, table)
	if err != nil {
		t.Fatal(err)
	}
	return startWriter(t, w)
}

// startWriter runs w in the background, and returns once a row is acknowledged.
func startWriter(t *testing.T, w *client.Writer) *Traffic {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.Run(ctx)
	}()
	tr := &Traffic{w, func() { cancel(); <-done }}
	t.Cleanup(tr.Stop)
	tr.AwaitWrites(t, 10*time.Second)
	return tr
}

func (w *Traffic) AwaitWrites(t *testing.T, within time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Deadline(within))
	defer cancel()
	if err := w.Flows(ctx); err != nil {
		w.Stop() // only then may the ledger be read
		t.Fatalf("timed out after %s: %v; the last error was: %v", Deadline(within), err, w.Ledger.Last)
	}
}

// Finish stops the writer and checks that no acknowledged row is missing. bound is the budget for the longest write
// gap.
func (w *Traffic) Finish(t *testing.T, what string, bound time.Duration) {
	t.Helper()
	w.Stop()
	verdict, err := w.Verify(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	gap := w.Ledger.Longest().Length()
	t.Logf("measured: %s: longest write gap %.2f s (bound %g s), %d rows acknowledged, %d lost, %d duplicates, %d "+
		"attempts repeated (%d on a standby)",
		what, gap.Seconds(), bound.Seconds(), w.Ledger.Acked(), len(verdict.Lost), len(verdict.Duplicates), w.Ledger.Errors,
		w.Ledger.ReadOnly)
	if !verdict.Clean() {
		t.Errorf("lost %v, duplicates %v, foreign %v", verdict.Lost, verdict.Duplicates, verdict.Foreign)
	}
	CheckGap(t, fmt.Sprintf("%s: longest write gap (last error: %v)", what, w.Ledger.Last), gap, bound)
}
