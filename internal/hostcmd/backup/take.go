package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/inert"
	"github.com/pgrun/pgrun/internal/hostcmd/psql"
	"github.com/pgrun/pgrun/internal/pg/pgoptions"
	"github.com/pgrun/pgrun/modules"
)

const (
	codeLocked = 50 // pgBackRest's exit code
	lockPause  = 30 * time.Second
	inRecovery = "SELECT pg_catalog.pg_is_in_recovery()"
)

// Take returns the command `take-backup SETTINGS full|diff|incr`. It takes a backup for each repository that this host
// writes to, from a replica if possible. With the argument "leads" instead of a backup type, it only tests whether this
// host is the leader.
func Take() helper.Command { return withSettings("take-backup", host.takeBackups) }

func (h host) takeBackups(ctx context.Context, args []string) (code int, _ error) {
	if len(args) == 0 {
		return exitBroken, errors.New(`take-backup needs one of the arguments "full", "diff", "incr" or "leads"`)
	}
	if args[0] == "leads" {
		if h.isLeader(ctx) {
			return 0, nil
		}
		return 1, nil
	}
	for _, number := range slices.Sorted(maps.Keys(h.Repositories)) {
		if !h.backUpTo(ctx, args[0], number) {
			code = 1
		} else if err := h.expireBackups(ctx, number); err != nil {
			code = 1
			fmt.Fprintln(h.Err, "ERROR: the backup is complete, but the expiry of older ones failed:", err)
		}
	}
	return code, nil
}

// backUpTo reports whether a replica, or else the leader, was backed up.
func (h host) backUpTo(ctx context.Context, kind string, repository int) bool {
	if h.Standby {
		if h.runBackup(ctx, kind, repository, "--backup-standby") {
			return true
		}
		fmt.Fprintln(h.Err, "The backup from a replica failed: taking it from the leader.")
	}
	return h.runBackup(ctx, kind, repository, "--no-backup-standby")
}

// isLeader reports whether PostgreSQL on this host is the leader. The argument "before" is an optional command prefix
// that switches the user.
func (h host) isLeader(ctx context.Context, before ...string) bool {
	server := psql.Server{Program: "psql", Socket: h.Socket, Port: strconv.Itoa(h.Port)}
	major := inert.ServerMajor(os.ReadFile, server.Socket, server.Port)
	// a restore test's own options take precedence
	h.env = append([]string{"PGOPTIONS=" + pgoptions.ForSuperuser(major)}, h.env...)
	answer, _ := h.captureOutput(ctx, append(before, server.Argv("postgres", "-c", inRecovery)...)...)
	return answer == "f\n"
}

// runBackup takes a backup and reports whether it succeeded. If another backup host is taking a backup, runBackup
// waits, because only one backup of a cluster can run at a time.
//
// Bounded: by the other backup, which ends at a standstill.
func (h host) runBackup(ctx context.Context, kind string, repository int, from string) bool {
	wait := phase{what: "backup (wait for another)", read: readClock}
	for seen := time.Now(); time.Since(seen) < gauge.Limit(ctx, gauge.Standstill); {
		b := &attempt{host: h, repository: repository}
		err := b.takeBackup(ctx, kind, from)
		if err == nil {
			return true
		}
		// A full backup has no empty map. Taking one unasked would also expire others.
		if kind == "incr" && b.log.hasEmptyMap {
			fmt.Fprintln(h.Err, "The incremental backup cannot build on the previous backup, which is a known fault of "+
				"pgBackRest before 2.59.2: taking a differential backup instead.")
			return h.runBackup(ctx, "diff", repository, from)
		}
		exit, hasExited := errors.AsType[*exec.ExitError](err)
		if !hasExited { // otherwise pgBackRest has printed the error
			fmt.Fprintln(h.Err, "ERROR:", err)
		}
		if !hasExited || exit.ExitCode() != codeLocked {
			return false
		}
		fmt.Fprintln(h.Err, "Another backup is running: waiting for it to finish.")
		if h.mayRunAnother(ctx) {
			seen = time.Now().Add(lockPause)
		}
		_ = wait.watch(ctx, func(ctx context.Context) error { return modules.Pause(ctx, lockPause) })
	}
	fmt.Fprintln(h.Err, "ERROR: no other backup is running, but a pgBackRest process on a database host holds its lock")
	return false
}

// mayRunAnother reports whether the lock may belong to a backup, rather than to a process that one has left behind.
func (h host) mayRunAnother(ctx context.Context) bool {
	if !h.IsAlone {
		return true
	}
	has, _ := h.readInfo(ctx, h.infoCommand())
	return has.Status.Lock.Backup.Held
}
