package pooler

import (
	"context"
	"errors"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

const (
	// pauseLoginTimeout is how long a login to the server may delay the PAUSE. Other poolers are paused meanwhile.
	pauseLoginTimeout = 2 * time.Second
	// transactionTimeout is how long running transactions get to finish. Longer ones are cut off, as they would be
	// without a pooler.
	transactionTimeout = 5 * time.Second
	// MaxPauseTime is the longest that Pause takes if PgBouncer responds.
	MaxPauseTime = pauseLoginTimeout + transactionTimeout
)

// Pause returns the command "pooler-pause SOCKET-DIRECTORY PORT", which root runs. It makes new transactions wait, and
// waits for the running ones.
func Pause() helper.Command { return newConsoleCommand("pooler-pause", pauseBetweenLogins) }

func pauseBetweenLogins(ctx context.Context, query console) error {
	if err := awaitLogins(ctx, query, pauseLoginTimeout); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	if _, err := query(waiting, "PAUSE"); !errors.Is(waiting.Err(), context.DeadlineExceeded) {
		return err
	}
	return nil // the pause stays in effect
}
