package pooler

import (
	"context"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/modules"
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
// waits for the running ones of pools in transaction mode.
func Pause() helper.Command { return newConsoleCommand("pooler-pause", pauseBetweenLogins) }

func pauseBetweenLogins(ctx context.Context, query console) error {
	if err := awaitLogins(ctx, query, pauseLoginTimeout); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if awaitTransactions(waiting, query) {
			cancel()
		}
	})
	_, err := query(waiting, "PAUSE")
	if waiting.Err() != nil && ctx.Err() == nil {
		err = nil // the pause stays in effect
	}
	cancel()
	watcher.Wait()
	return err
}

// awaitTransactions reports whether the pause has begun, and only pools in session mode still use the server. PAUSE
// would wait until their clients disconnect.
//
// Bounded: by the context.
func awaitTransactions(ctx context.Context, query console) bool {
	for modules.Pause(ctx, 10*time.Millisecond) == nil {
		state, err := query(ctx, "SHOW STATE")
		if err != nil {
			return false
		}
		if !hasRow(state, func(row row) bool { return row("key") == "paused" && row("value") == "yes" }) {
			continue
		}
		pools, err := query(ctx, "SHOW POOLS")
		if err != nil {
			return false
		}
		if !hasRow(pools, func(row row) bool { return row("pool_mode") != "session" && row("sv_active") != "0" }) {
			return true
		}
	}
	return false
}
