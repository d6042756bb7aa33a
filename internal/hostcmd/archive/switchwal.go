package archive

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/internal/hostcmd/psql"
	"github.com/pgrun/pgrun/modules"
)

// SwitchWAL returns the command `switch-wal ROLE PSQL SOCKET PORT`. ROLE is the role that Patroni passes to its
// callbacks. On a new leader, the command waits for the promotion to finish, and then switches to the next WAL
// segment. Otherwise it exits with 1.
//
// The switch unblocks the replicas after the old leader ran out of disk space. Such a leader crashes at the end of a
// segment, in the middle of a record. The replicas then wait until the new leader starts the next segment. On a quiet
// cluster this takes hours, although Patroni reports them as streaming.
func SwitchWAL() helper.Command { return helper.Command{Name: "switch-wal", Needs: 4, Run: switchWAL} }

func switchWAL(ctx context.Context, args []string, _ helper.Stdio) (int, error) {
	if role := args[0]; role != "primary" && role != "master" {
		return 1, nil
	}
	return exitCode(switchOncePromoted(ctx, func(sql string) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, promotionStandstill)
		defer cancel()
		server := psql.Server{Program: args[1], Socket: args[2], Port: args[3]}
		return server.Command(ctx, "postgres", nil, "-c", sql).Output()
	}))
}

const (
	promotionStandstill = time.Hour
	wakeStartup         = "SELECT pg_catalog.pg_reload_conf() WHERE pg_catalog.pg_is_in_recovery()"
	// A switch sends the rest of the segment to the replicas, and synchronous commits wait behind it. After a clean
	// shutdown no replica is blocked, so the waiting clients get a second to go first. The WAL then ends with one whole
	// record, the checkpoint, at the start of a segment.
	switchSegment = `SELECT pg_catalog.pg_switch_wal() FROM pg_catalog.pg_sleep(CASE
  WHEN pg_catalog.pg_last_wal_receive_lsn() OPERATOR(pg_catalog.=) pg_catalog.pg_last_wal_replay_lsn()
    AND pg_catalog.pg_last_wal_replay_lsn()::pg_catalog.text OPERATOR(pg_catalog.~~) '%0000__' THEN 1 ELSE 0 END)`
	// A server that streams has become a replica again.
	readReplayed = "SELECT pg_catalog.pg_last_wal_replay_lsn() " +
		"WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_stat_wal_receiver)"
)

// Gauge: the position of the replay that precedes the promotion.
func switchOncePromoted(ctx context.Context, query func(sql string) ([]byte, error)) error {
	// If the request to promote came during an attempt to stream, the startup process first sleeps for
	// wal_retrieve_retry_interval. A reload wakes it. If that fails, the promotion only takes longer.
	_, _ = query(wakeStartup)
	var before []byte
	for since := time.Now(); ; {
		if _, err := query(switchSegment); err == nil {
			return nil
		}
		if time.Since(since) >= promotionStandstill {
			replayed, _ := query(readReplayed) // a server that is down does not move
			if len(replayed) == 0 || bytes.Equal(replayed, before) {
				return fmt.Errorf("the promotion made no progress for %s", promotionStandstill)
			}
			before, since = replayed, time.Now()
		}
		if err := modules.Pause(ctx, 200*time.Millisecond); err != nil {
			return err
		}
	}
}
