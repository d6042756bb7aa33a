package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/modules"
)

const (
	codeLocked = 50 // of pgBackRest
	inRecovery = "SELECT pg_catalog.pg_is_in_recovery()"
)

// Take is `take-backup SETTINGS full|diff|incr`. It takes a backup for each repository that this host
// fills, from a replica if one can give it. `take-backup SETTINGS leads` succeeds only on the leader.
func Take() helper.Command { return configured("take-backup", host.take) }

func (h host) take(ctx context.Context, args []string) (code int, _ error) {
	if len(args) == 0 {
		return broken, errors.New("take-backup needs full, diff, incr or leads")
	}
	if args[0] == "leads" {
		if h.leads(ctx) {
			return 0, nil
		}
		return 1, nil
	}
	for _, number := range slices.Sorted(maps.Keys(h.Repositories)) {
		if h.Standby {
			if h.backup(ctx, args[0], number, "--backup-standby") {
				continue
			}
			fmt.Fprintln(h.Err, "No replica could give the data: the leader does.")
		}
		if !h.backup(ctx, args[0], number, "--no-backup-standby") {
			code = 1
		}
	}
	return code, nil
}

// leads asks the server on this host. before is the command that changes the user, if any.
func (h host) leads(ctx context.Context, before ...string) bool {
	h.env = append([]string{"PGOPTIONS=" + modules.SessionOptions(0)}, h.env...) // those of a trial count
	answer, _ := h.output(ctx, append(before,
		"psql", "-XAtw", "-h", h.Socket, "-p", strconv.Itoa(h.Port), "-d", "postgres", "-c", inRecovery)...)
	return answer == "f\n"
}

// backup reports success. It waits for that of another backup host: the cluster gives one at a time.
func (h host) backup(ctx context.Context, kind string, repository int, from string) bool {
	for {
		c := h.command(ctx, "pgbackrest", "backup", "--stanza="+h.Stanza, "--type="+kind,
			"--repo="+strconv.Itoa(repository), from)
		err := c.Run()
		if c.ProcessState == nil { // otherwise pgBackRest has said why
			fmt.Fprintln(h.Err, err)
		}
		if c.ProcessState.ExitCode() != codeLocked {
			return err == nil
		}
		fmt.Fprintln(h.Err, "Another backup is being taken: this one waits for its end.")
		time.Sleep(30 * time.Second)
	}
}
