// Package upkeep does what PostgreSQL does not do for itself: it limits the size of the log, ends a shutdown that
// would never finish, and removes the old WAL of rewinds. A timer runs it as the user postgres.
package upkeep

import (
	"context"
	"errors"
	"os"
	"strconv"
	"syscall"

	"github.com/pgrun/pgrun/internal/host/procfs"
	"github.com/pgrun/pgrun/internal/hostcmd/failover"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
)

// Command returns the command `postgres-upkeep LOG_MAX_MB`. 0 stands for a quarter of the log's file system. It prints
// a line for each thing that it does.
func Command() helper.Command { return helper.Command{Name: "postgres-upkeep", Needs: 1, Run: run} }

func run(ctx context.Context, args []string, std helper.Stdio) (int, error) {
	megabytes, err := strconv.ParseUint(args[0], 10, 40)
	if err != nil {
		return 1, err
	}
	log := hostlog.FindServerLog(os.ReadFile)
	if log.DataDir == "" {
		return 0, nil
	}
	s := server{proc: procfs.Local, data: log.DataDir, signal: syscall.Kill}
	limiter := logLimiter{log: log, maxBytes: int64(megabytes) << 20, reopen: s.reopenLog, out: std.Out}
	// Each is needed without the others.
	return 0, errors.Join(limiter.enforce(), s.endStuckShutdown(ctx, std.Out), failover.ExpireDiscardedWAL(log.DataDir))
}
