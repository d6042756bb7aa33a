package archive

import (
	"context"
	"os"
	"os/exec"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/modules"
)

// SwitchWAL takes ROLE PSQL SOCKET PORT, where ROLE is what Patroni passes to its callbacks. On a new leader it waits
// up to an hour for the promotion to finish, and then switches to the next WAL segment. Otherwise it exits with 1.
//
// A leader whose disk is full crashes at the end of a segment, in the middle of a record. The other members then
// request the following segment, and wait until the new leader starts writing it. On a quiet cluster this takes hours,
// during which Patroni reports them as streaming.
func SwitchWAL() helper.Command { return helper.Command{Name: "switch-wal", Needs: 4, Run: switchWAL} }

func switchWAL(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
	if role := args[0]; role != "primary" && role != "master" {
		return 1, nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	for {
		psql := exec.CommandContext(ctx, args[1], "-XAtqw", "-h", args[2], "-p", args[3], "-d", "postgres",
			"-c", "SELECT pg_catalog.pg_switch_wal()")
		psql.Env = append(os.Environ(), "PGOPTIONS="+modules.SessionOptions(0))
		if psql.Run() == nil {
			return 0, nil
		}
		if err := modules.Pause(ctx, 200*time.Millisecond); err != nil {
			return 1, err
		}
	}
}
