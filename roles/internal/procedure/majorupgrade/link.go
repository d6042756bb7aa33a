package majorupgrade

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/postgres"
)

// maxParts is the maximum number of bundle parts that the controller relays in one play.
const maxParts = 96

// countFollowers returns the number of replicas that will hard-link their files.
func (j *job) countFollowers() int {
	if j.plan.Kept != "" {
		return rest.Undelayed(j.View) - 2
	}
	return rest.Undelayed(j.View) - 1
}

// offerBundle packs the upgraded files that replicas cannot hard-link from their old data, and makes that bundle
// available to the replicas.
func (j *job) offerBundle(ctx context.Context, h modules.Host, stopped shutdownState) error {
	if j.countFollowers() == 0 {
		return nil
	}
	last, err := j.readLastChange(ctx, h)
	if err != nil {
		return err
	}
	// If a file has changed since the shutdown, the replicas' copies no longer match, so offer nothing.
	if last.Modified.After(stopped.time) {
		j.plan.Changed = last.File
		return nil
	}
	parts, err := j.writeBundle(ctx, h, j.old, j.new)
	if err != nil {
		return err
	}
	if parts*j.countFollowers() > maxParts {
		return nil
	}
	files := make([]string, parts)
	for i := range files {
		files[i] = upgrade.Part(j.workDir(), i)
	}
	j.Offer(files)
	j.plan.Parts = parts
	return nil
}

// writeBundle packs the new catalogs for the replicas, and returns the number of files that the archive is split into.
func (j *job) writeBundle(ctx context.Context, h modules.Host, from, to postgres.Installation) (int, error) {
	result, err := runHelper(ctx, h, upgrade.Bundle(), from.Data, to.Data, j.workDir(), strconv.Itoa(platform.MostRelayed))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(result.Stdout)))
}

// replayTimeout is how long the replay of the leader's last WAL may stand still. Clients wait meanwhile.
const replayTimeout = 20 * time.Second

// untilReplayed waits for the leader's shutdown checkpoint. Any replica but the rollback replica can be reinitialized
// if it does not get there.
//
// Gauge: the WAL up to that checkpoint.
func (j *job) untilReplayed(checkpoint wal.LSN) modules.Until {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if rest.Delay(j.Host) > 0 {
			return "", nil
		}
		replay, err := pggauge.ReadReplay(ctx, r, j.old.Server())
		if err != nil {
			return "", err
		}
		if wal.LSN(replay.Done) > checkpoint {
			return "", nil
		}
		replay.Total = int64(checkpoint)
		gauge.Report(ctx, replay)
		return "the leader's shutdown checkpoint is not replayed", nil
	}
	return modules.Until{
		Name: "the last WAL is replayed", Met: met, Every: procedure.FastPoll, Deadline: replayTimeout,
		Optional: !j.isRollbackReplica(), Failed: j.kitFor(j.old).ReportServer().AsFailed(),
	}
}

// stopReplica stops a replica at the leader's shutdown checkpoint. The rollback replica must reach that checkpoint,
// because a rollback depends on it.
func (j *job) stopReplica(ctx context.Context) error {
	checkpoint, err := wal.ParseLSN(j.plan.Checkpoint)
	if err != nil {
		return fmt.Errorf("the leader has recorded no shutdown checkpoint: %w", err)
	}
	return j.Ensure(ctx, j.untilReplayed(checkpoint),
		procedure.Step("census", modules.Verb("save").Of("a catalog snapshot"), j.saveReplicaCensus),
		procedure.Do("stop PostgreSQL", func(ctx context.Context, h modules.Host) error {
			if err := patronikit.ShutDown(ctx, h, j.old); err != nil {
				return err
			}
			if j.isRollbackReplica() {
				return j.checkMatchesLeader(ctx, h)
			}
			return nil
		}))
}

// checkMatchesLeader fails unless this replica's old data stopped at the leader's shutdown checkpoint.
func (j *job) checkMatchesLeader(ctx context.Context, r modules.Reader) error {
	c, err := readControl(ctx, r, j.old)
	if err != nil {
		return err
	}
	if !isAt(c, j.plan.OldSystem, controldata.ShutDownInRecovery, j.plan.Checkpoint) {
		return fmt.Errorf("its data is %s at the checkpoint %s, but the leader stopped at %s", c.State, c.Checkpoint,
			j.plan.Checkpoint)
	}
	return nil
}

// pendingLinkFile returns the path of a marker file, which exists while a replica has the whole bundle but has not
// finished linking its files.
func (j *job) pendingLinkFile() string { return j.workDir() + "/pending-link" }

// prepareLink copies the leader's new catalogs to a replica. Only the run that ran pg_upgrade can transfer them, so the
// copy is made before the upgrade is committed.
func (j *job) prepareLink(ctx context.Context) error {
	if j.isLeader() || j.isRollbackReplica() {
		return nil
	}
	return j.applyChange(ctx, "fetch the leader's new catalogs", func(ctx context.Context, h modules.Host) error {
		if err := j.fetchBundle(ctx, h); err != nil {
			return j.fallBackToClone(ctx, h, err)
		}
		return nil
	})
}

// linkReplica builds a replica's new data directory while the leader starts, so that clients do not wait for it.
func (j *job) linkReplica(ctx context.Context) error {
	if j.isRollbackReplica() {
		return nil
	}
	pending, err := modules.Lookup(ctx, j, j.pendingLinkFile())
	if pending == nil {
		return err
	}
	if j.plan.Phase == upgradestate.Upgraded || j.plan.Phase == upgradestate.Finishing || j.hasNewServerRun(ctx) {
		return j.applyChange(ctx, "abandon the interrupted link", j.abandonLink)
	}
	return j.applyChange(ctx, "build the new data with hard links", func(ctx context.Context, h modules.Host) error {
		if err := j.unpackBundle(ctx, h); err != nil {
			return j.fallBackToClone(ctx, h, err)
		}
		return j.clearPendingLink(ctx, h)
	})
}

// hasNewServerRun reports whether a server has run on this host's new data directory.
func (j *job) hasNewServerRun(ctx context.Context) bool {
	// The upgrade's recorded phase cannot answer this, because an aborted rollback returns to an earlier phase.
	c, err := readControl(ctx, j, j.new)
	if err != nil {
		return false
	}
	return !isAt(c, j.plan.NewSystem, controldata.ShutDown, j.plan.Converted)
}

// abandonLink cleans up on a replica that was interrupted while hard-linking its new data directory.
func (j *job) abandonLink(ctx context.Context, h modules.Host) error {
	for _, file := range []string{controlFile, "/postgresql.conf"} {
		info, err := modules.Lookup(ctx, h, j.new.Data+file)
		if err != nil {
			return err
		}
		if info == nil {
			return j.fallBackToClone(ctx, h, errors.New("the host left the run before linking was complete"))
		}
	}
	// Keep a complete data directory. Other runs have been allowed since the upgrade, so the directory may hold a fresh
	// clone or even the primary's data.
	return j.clearPendingLink(ctx, h)
}

// fallBackToClone leaves the replica without new data, so that Patroni clones the leader.
func (j *job) fallBackToClone(ctx context.Context, h modules.Host, cause error) error {
	j.Warn("%s will be reinitialized, because it cannot link its own files: %v", j.Host.Name, cause)
	if err := discardData(ctx, h, j.new, j.old); err != nil {
		return err
	}
	return j.clearPendingLink(ctx, h)
}

// clearPendingLink removes the marker file and syncs its directory. If the file reappeared after a crash, the next run
// would delete data that is in use.
func (j *job) clearPendingLink(ctx context.Context, h modules.Host) error {
	pending, err := modules.Lookup(ctx, h, j.pendingLinkFile())
	if pending == nil {
		return err
	}
	if err := h.Remove(ctx, j.pendingLinkFile()); err != nil {
		return err
	}
	return runAsPostgres(ctx, h, "sync", j.workDir())
}

func (j *job) fetchBundle(ctx context.Context, h modules.Host) error {
	if err := j.checkMatchesLeader(ctx, h); err != nil {
		return err
	}
	if j.plan.Changed != "" {
		return fmt.Errorf("the leader's file %s has changed since the shutdown checkpoint", j.plan.Changed)
	}
	if j.plan.Parts == 0 {
		return errors.New("the catalogs are too large to relay through the controller")
	}
	if err := j.makeWorkDir(ctx, h); err != nil {
		return err
	}
	for i := range j.plan.Parts {
		gauge.Report(ctx, gauge.Reading{What: "new catalogs", Unit: "parts", Done: int64(i), Total: int64(j.plan.Parts)})
		part, err := j.Fetch(ctx, j.plan.Leader, i)
		if err != nil {
			return err
		}
		file := modules.Content{Path: upgrade.Part(j.workDir(), i), Data: part, Attributes: privateAttributes()}
		if err := h.WriteFile(ctx, file); err != nil {
			return err
		}
	}
	return writePrivate(ctx, h, j.pendingLinkFile(), nil)
}

func (j *job) unpackBundle(ctx context.Context, h modules.Host) error {
	if err := j.checkMatchesLeader(ctx, h); err != nil {
		return err
	}
	if err := discardData(ctx, h, j.new, j.old); err != nil { // remove what an interrupted attempt left behind
		return err
	}
	argv := program.ArgvNow(ctx, h, upgrade.Unbundle(), j.old.Data, j.new.Data, j.new.WAL, j.workDir())
	activity := withRelations(pggauge.Activity{What: "linking of files"}, h, j.old, j.new)
	if _, err := activity.Exec(ctx, h, postgresCommand(argv...)); err != nil {
		return err
	}
	return j.copyLocalConfig(ctx, h)
}
