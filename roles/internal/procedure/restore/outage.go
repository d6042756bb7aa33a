package restore

import (
	"context"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/runner"
)

const (
	// baseOutage is for stopping the members and starting the leader.
	baseOutage = time.Minute
	// maxCatchUp is how much replay or archiving may be left for the outage.
	maxCatchUp = 10 * time.Second
)

// estimateOutage returns how long clients cannot write, and clauses for the parts that grow with the database.
func (j *job) estimateOutage(ctx context.Context) (outage time.Duration, parts string) {
	outage = baseOutage
	if backlog, isBehind := j.readBacklog(ctx, j); isBehind && j.source == "" {
		parts = "; they stop only once the archiver has caught up, which is " + backlog.Reading().Amount()
	}
	var replay time.Duration
	if bytes := j.estimateLastReplay(ctx); bytes > smallLag {
		replay = j.estimateTransfer(bytes)
		outage += replay
		parts += "; about " + repo.Size(bytes) + " of WAL are replayed while they are stopped"
	}
	switch {
	case !j.isStrict(ctx, j):
	case !j.mayLackReplicaCopies():
		outage += replay // a replica repeats it when the leader has started
		parts += "; commits wait until a replica has started on its copy (patroni.synchronous_mode_strict)"
	case j.from.Label == "": // a clone that has not read its source
		outage = runner.EndlessOutage
		parts += "; commits wait until a replica has copied data of unknown size (patroni.synchronous_mode_strict)"
	default:
		copying := j.estimateTransfer(j.from.Info.Size * int64(len(j.Group("postgres"))-1)) // they share the leader
		outage += copying
		parts += "; commits wait until a replica has copied " + repo.Size(j.from.Info.Size) +
			" (patroni.synchronous_mode_strict): about " + duration.Rounded(copying) + " at the speed of the last " +
			"full backup"
	}
	return outage, parts
}

// estimateLastReplay returns the bytes of WAL that are replayed after the members have stopped. That replay begins
// again at the last checkpoint before the target, and the leader's WAL since its own is a sample of that.
func (j *job) estimateLastReplay(ctx context.Context) int64 {
	start, end := repo.Position(j.from.LSN.Start), repo.Position(j.leaderLSN)
	if end == 0 && j.target.kind == "default" && j.source == "" { // without a leader to follow, nothing is replayed ahead
		end = uint64(j.findArchiveEnd())
	} else if j.target.kind != "default" || j.target.isFullRecovery() {
		control, _ := j.readControlData(ctx, j, j.server.Data) // without it, all WAL counts
		start = max(start, uint64(control.Redo))
	}
	return int64(max(start, end) - start)
}

// findArchiveEnd returns where the newest archived segment begins, or else where the backup ends.
func (j *job) findArchiveEnd() wal.LSN {
	newest := wal.SegmentOf(j.stanza.NewestSegmentOf(j.stanza.Current(j.from.Database.Repository)))
	return max(newest.Start(j.stanza.GuessSegmentSize(j.from)), wal.LSN(repo.Position(j.from.LSN.Stop)))
}

// estimateTransfer returns how long some bytes take at the speed of the newest full backup.
func (j *job) estimateTransfer(bytes int64) time.Duration {
	full := j.from
	for _, b := range j.stanza.Backups {
		if b.Type == "full" {
			full = b
		}
	}
	seconds := float64(max(full.Timestamp.Stop-full.Timestamp.Start, 1))
	return time.Duration(seconds * float64(bytes) / float64(max(full.Info.Size, 1)) * float64(time.Second))
}

// isStrict reports whether no commit succeeds without a synchronous replica.
func (j *job) isStrict(ctx context.Context, r modules.Reader) bool {
	text, _ := readPatroniKey(ctx, r, j.View, "config") // the steps report an etcd that fails
	return isOn(text, "synchronous_mode_strict") && len(j.Group("postgres")) > 1
}

// readSyncState counts only members, since the WAL stream of pg_basebackup matches "*" and confirms nothing.
const readSyncState = `SELECT pg_catalog.json_build_object(
'waits', pg_catalog.current_setting('synchronous_standby_names') OPERATOR(pg_catalog.<>) ''
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_stat_replication
    WHERE sync_state OPERATOR(pg_catalog.=) ANY ('{sync,quorum}') AND state OPERATOR(pg_catalog.=) 'streaming'
    AND application_name OPERATOR(pg_catalog.=) ANY (pg_catalog.string_to_array(:'members', ' '))),
'done', pg_catalog.max(backup_streamed), 'total', pg_catalog.max(backup_total))
FROM pg_catalog.pg_stat_progress_basebackup;
`

// awaitSyncReplica waits on the leader until commits succeed. In strict mode, that may take a replica's whole copy.
//
// Gauge: the copy that is furthest, and then the replicas' recovery.
func (j *job) awaitSyncReplica(ctx context.Context) error {
	if !j.isStrict(ctx, j) || restorekit.FindLeader(ctx, j, j.View) != j.Host.Name {
		return nil
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		var state struct {
			Waits       bool
			Done, Total int64
		}
		values := map[string]string{"members": strings.Join(runner.Names(j.Group("postgres")), " ")}
		if err := j.server.Query(ctx, r, "postgres", readSyncState, values, &state); err != nil {
			return "", err
		}
		if !state.Waits {
			return "", nil
		}
		if state.Total > 0 {
			gauge.Report(ctx, gauge.Reading{What: "copy to a replica", Unit: gauge.Bytes, Done: state.Done, Total: state.Total})
		}
		return "no client can write until a replica streams (patroni.synchronous_mode_strict)", nil
	}
	const cure = "to wait for the replica, run this again; or turn patroni.synchronous_mode_strict off, and run " +
		"`pgrun site.yml`"
	wait := patronikit.For(j.Target).UntilCluster("a synchronous replica confirms commits", met)
	wait.Deadline = gauge.Standstill
	err := j.Ensure(ctx, wait)
	if ctx.Err() != nil {
		j.Warn("no client can write until a replica has copied the data; " + cure)
		return err
	}
	return modules.Hint(err, "the data is restored; to see the replicas' copy, run `pgrun status`; "+cure)
}
