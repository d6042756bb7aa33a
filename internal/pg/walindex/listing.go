package walindex

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/internal/gauge"
)

// parallelListings is how many directories are listed at once. Each takes a process, which mostly waits.
const parallelListings = 8

// Listing lists many directories of an archive, and reports how far it is.
type Listing struct {
	wait    *gauge.Wait
	mu      sync.Mutex
	reading gauge.Reading
}

// StartListing begins a listing of up to total directories; 0 is unknown. The caller must call Stop.
func StartListing(ctx context.Context, total int) *Listing {
	return &Listing{
		wait:    gauge.StartWait(ctx, gauge.Standstill),
		reading: gauge.Reading{What: "listing of the archive", Unit: "directories", Total: int64(total)},
	}
}

// Stop ends the listing.
func (l *Listing) Stop() { l.wait.Stop() }

// ListEach calls list for each directory, several at once, until one fails.
func (l *Listing) ListEach(dirs []string, list func(ctx context.Context, dir string) error) error {
	all, ctx := errgroup.WithContext(l.wait)
	all.SetLimit(parallelListings)
	for _, dir := range dirs {
		all.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := list(ctx, dir); err != nil {
				return err
			}
			l.countDir()
			return nil
		})
	}
	err := all.Wait()
	if err == nil {
		return nil
	}
	if errors.Is(l.wait.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the listing of the archive timed out at %s: %w", l.reading.Amount(), err)
	}
	return err
}

func (l *Listing) countDir() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reading.Done++; max(l.reading.Done, l.reading.Total) >= parallelListings { // fewer take as long as one
		gauge.Report(l.wait, l.reading)
	}
}
