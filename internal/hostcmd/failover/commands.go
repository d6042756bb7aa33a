// Package failover has what pgrun adds to Patroni's failover: the proof before a promotion, the watch that releases the
// key of a leader that does not serve, and the guards that keep history moving forward. All run as the user postgres.
// Package rules has their decisions, and docs/failover.md explains them.
package failover

import (
	"context"
	"fmt"
	"os/signal"
	"syscall"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

// Commands lists the helper commands of this package.
func Commands() []helper.Command {
	return []helper.Command{Prove(), Watch(), MayReload(), MayRewind(), Request(), Retag()}
}

func newCommand(name string, needs int, run func(ctx context.Context, m *member, args []string) (int, error),
) helper.Command {
	return helper.Command{Name: name, Needs: needs, Run: func(ctx context.Context, args []string, std helper.Stdio,
	) (int, error) {
		m, err := newMember(std.Out)
		if err != nil {
			return 1, err
		}
		return run(ctx, m, args)
	}}
}

// Prove returns the command `prove-promotion`, Patroni's pre_promote. It exits with 0 if the member may be promoted.
func Prove() helper.Command {
	return newCommand("prove-promotion", 0, func(ctx context.Context, m *member, _ []string) (int, error) {
		if err := m.prove(ctx); err != nil {
			return 1, fmt.Errorf("pgrun: %w", err)
		}
		return 0, nil
	})
}

// Watch returns the daemon `watch-leader SILENCE CRASH`, whose arguments are the durations of [Limits].
func Watch() helper.Command {
	return newCommand("watch-leader", 2, func(ctx context.Context, m *member, args []string) (_ int, err error) {
		var limits Limits
		if limits.Silence, err = time.ParseDuration(args[0]); err != nil {
			return 1, err
		}
		if limits.Crash, err = time.ParseDuration(args[1]); err != nil {
			return 1, err
		}
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
		defer stop()
		return m.runWatch(ctx, limits)
	})
}

// MayReload returns the command `may-reload TIMEOUT`, which precedes Patroni's `pg_ctl reload`. It exits with 3 if the
// reload would let a replaced leader commit, and with 4 if etcd has not told within the timeout.
func MayReload() helper.Command {
	return newCommand("may-reload", 1, func(ctx context.Context, m *member, args []string) (int, error) {
		timeout, err := time.ParseDuration(args[0])
		if err != nil {
			return 1, err
		}
		return m.checkReload(ctx, timeout)
	})
}

// MayRewind returns the command `may-rewind`, which precedes Patroni's pg_rewind. It keeps the WAL that the rewind
// discards, and exits with 3 if the rewind must not run.
func MayRewind() helper.Command {
	return newCommand("may-rewind", 0, func(ctx context.Context, m *member, _ []string) (int, error) {
		return m.prepareRewind(ctx)
	})
}

// The modes of Request.
const (
	// RequestProved hands the key over only if a proof can succeed.
	RequestProved = "proved"
	// RequestForced accepts the loss of commits.
	RequestForced = "forced"
)

// Request returns the command `request-failover MODE FROM TO`. It takes the leader key from FROM, and gives it to TO
// or, if that is empty, to the best replica. See also [ExitUnproved].
func Request() helper.Command {
	return newCommand("request-failover", 3, func(ctx context.Context, m *member, args []string) (int, error) {
		return m.requestFailover(ctx, args[1], args[2], args[0] == RequestForced)
	})
}
