// Package restorekit holds what the role pgbackrest shares with a restore: the variables that name a recovery target,
// and the data and units that a restore has on a host.
package restorekit

import (
	"context"
	"errors"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// GetWAL returns the script that reads the archive for a restored server. It needs pgrun's binary on the host.
func GetWAL() string {
	return "#!/bin/sh\n" + archive.Crash + " exec " + program.Line(archive.GetWAL(), `"$@"`) + "\n"
}

// FindLeader returns the member whose server accepts writes, or "" if there is none.
func FindLeader(ctx context.Context, r modules.Reader, v *runner.View) string {
	return patronikit.FindLeader(rest.TakeSnapshot(ctx, r, v.Group("postgres")), patronikit.AcceptsWrites)
}

// IsTargetUnreached reports whether PostgreSQL exited because the archive does not contain the target.
func IsTargetUnreached(err error) bool {
	var exit *modules.ExitError
	return errors.As(err, &exit) && (strings.Contains(exit.Stderr, walscan.ErrUnreached.Error()) ||
		strings.Contains(exit.Stderr, "recovery ended before configured recovery target was reached"))
}

// Copy describes the source of a point-in-time copy that runs next to the cluster.
type Copy struct {
	From    repo.Backup
	Major   int      // the backup's PostgreSQL version, or 0 if unknown
	Moment  string   // the target in human-readable form
	Options []string // pgBackRest's options
	// Unreached is the advice for when all WAL was replayed without reaching the target.
	Unreached string
	// Damage is a warning about page checksum errors, or "".
	Damage string
}

// RefuseFull refuses if the disk that holds dir lacks room for both the point-in-time copy and the next backup.
func (c Copy) RefuseFull(ctx context.Context, r modules.Reader, dir string) error {
	free, err := FreeBytesAt(ctx, r, dir)
	need := c.From.Info.Size + c.From.Info.Size/10 + c.From.Info.Repository.Size + 1e9
	if err != nil || free >= need {
		return err
	}
	return runner.Refusing("the backup host has too little disk space for the copy").
		Because("the copy and the next backup need %s, but only %s are free in %s", repo.Size(need), repo.Size(free), dir).
		Next("make room, or attach a bigger disk")
}
