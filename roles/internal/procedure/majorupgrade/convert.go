package majorupgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// beginUpgrade runs on the leader. It records that an upgrade is in progress, and does all the work that needs no
// outage.
func (u Upgrade) beginUpgrade(ctx context.Context, t *runner.Target) error {
	u.Run.begun = true
	if u.Run.rehearsed == nil {
		return nil
	}
	if len(t.Failed) > 0 {
		t.EndRun()
		t.Warn("the upgrade has not begun: it needs all hosts, but %s left the run", strings.Join(t.Failed, ", "))
		return nil
	}
	running, err := postgres.Running(ctx, t.Observer)
	if err != nil {
		return err
	}
	old, err := readControl(ctx, t, running)
	if err != nil {
		return err
	}
	j := u.newJob(t,
		&upgradestate.Plan{From: running.Major, To: member.Major(t.View), Leader: t.Host.Name, OldSystem: old.System})
	j.plan.Kept = j.chooseRollbackReplica()
	if err := j.awaitBacklogs(ctx); err != nil {
		t.EndRun()
		return err
	}
	if err := j.checkStillLeader(ctx); err != nil {
		return err
	}
	if err := t.Ensure(ctx, j.enterPhase(upgradestate.Begun)); err != nil {
		return err
	}
	return j.rollBackOnError(ctx, (*job).prepareLeader)
}

// checkStillLeader refuses if the cluster's health or leader changed during the rehearsal, which can take a long time.
func (j *job) checkStillLeader(ctx context.Context) error {
	if err := j.upgrade.Healthy(ctx, j.Observer); err != nil {
		return err
	}
	if err := j.upgrade.RequireReconnection(ctx, j.Observer); err != nil {
		return err
	}
	if !rest.Of(j.Host).TakesWrites(ctx, j) {
		return runner.Refusing("%s is no longer the leader", j.Host.Name).Next("run major-upgrade.yml again")
	}
	return nil
}

// prepareLeader initializes the new data directory and pauses Patroni. A paused Patroni exits without stopping
// PostgreSQL, so the replicas keep streaming until the leader shuts down.
func (j *job) prepareLeader(ctx context.Context) error {
	initdb := func(ctx context.Context, h modules.Host) error {
		if err := j.upgrade.Run.rehearsed.runInitdb(ctx, h, j.new); err != nil {
			return err
		}
		return j.backUpConfig(ctx, h)
	}
	if err := j.saveAdvice(ctx); err != nil {
		return err
	}
	return j.Ensure(ctx, procedure.Do("run initdb for the new version", initdb), j.kitFor(j.old).SetPause(true),
		j.kitFor(j.old).UntilPaused(), patronikit.Checkpoint(j.old.Server()))
}

// detachReplica stops Patroni on a replica, to prevent a failover.
func (j *job) detachReplica(ctx context.Context) error {
	if j.isLeader() {
		return nil
	}
	return j.Ensure(ctx, procedure.Do("back up the configuration", j.backUpConfig),
		patronikit.Checkpoint(j.old.Server()),
		patronikit.StopPatroni(j.old))
}

// stopLeader begins the outage. During shutdown, the leader waits until its replicas have received its last WAL.
func (j *job) stopLeader(ctx context.Context) error {
	if !j.isLeader() {
		return nil
	}
	return j.Ensure(ctx, procedure.Do("pause PgBouncer", j.pausePoolers),
		procedure.Do("stop Patroni and PostgreSQL", func(ctx context.Context, h modules.Host) error {
			if err := patronikit.StopBoth(ctx, h, j.old); err != nil {
				return err
			}
			c, err := readControl(ctx, h, j.old)
			if err != nil {
				return err
			}
			if c.State != controldata.ShutDown {
				return fmt.Errorf("the leader's data is in the state %s, but should be shut down", c.State)
			}
			j.plan.Checkpoint = c.Checkpoint.String()
			if err := j.plan.Write(ctx, h, j.Observer); err != nil {
				return err
			}
			return j.checkArchived(ctx, h)
		}))
}

// checkArchived fails if the leader stopped with unarchived WAL, which pg_upgrade could recycle.
func (j *job) checkArchived(ctx context.Context, r modules.Reader) error {
	names, err := r.ReadDir(ctx, cmp.Or(j.old.WAL, j.old.Data+"/pg_wal")+"/archive_status")
	for _, name := range names {
		if segment, waits := strings.CutSuffix(name, ".ready"); waits {
			return advice.Errorf("the WAL file %s is not archived: see `pgrun status`, and repair archiving", segment)
		}
	}
	return err
}

func (j *job) pausePoolers(ctx context.Context, _ modules.Host) (err error) {
	run := j.upgrade.Run
	j.plan.Stopped = time.Now()
	if run.predicted > platform.HoldLimit {
		return &modules.LeftError{Why: fmt.Sprintf("clients would wait for %s, but the limit is %s", run.predicted,
			platform.HoldLimit)}
	}
	if run.resumePoolers, err = j.Hold(ctx); err != nil {
		j.Warn("could not pause PgBouncer: %v", err)
	}
	return nil
}

// convertData runs pg_upgrade on the leader, while the replicas stop.
func (j *job) convertData(ctx context.Context) error {
	if !j.isLeader() {
		return j.stopReplica(ctx)
	}
	return j.Ensure(ctx, procedure.Step("pg_upgrade --link", modules.Verb("run").
		Of("pg_upgrade --link"), j.convertLeader))
}

// convertLeader upgrades the leader's data. Call it within a single modules.Change: a host completes a Change even if
// the run is killed, so the temporary servers are always stopped.
func (j *job) convertLeader(ctx context.Context, h modules.Host) error {
	if err := j.makeWorkDir(ctx, h); err != nil {
		return err
	}
	stopped, err := j.readShutdown(ctx, h)
	if err != nil {
		return err
	}
	if err := j.dropSlots(ctx, h); err != nil {
		return err
	}
	before, err := j.readOld(ctx, h)
	if err != nil {
		return err
	}
	if err := j.runPgUpgrade(ctx, h, j.old, j.new, j.upgrade.Run.rehearsed); err != nil {
		return err
	}
	// After a crash, checkOldIntact relies on the renamed control file.
	if err := runAsPostgres(ctx, h, "sync", j.old.Data+"/global"); err != nil {
		return err
	}
	var both errgroup.Group // clients wait, so the disk works while the CPU does
	both.Go(func() error { return syncData(ctx, h, j.new) })
	both.Go(func() error { return j.verifyAndOffer(ctx, h, stopped, before) })
	if err := both.Wait(); err != nil {
		return err
	}
	if err := j.copyLocalConfig(ctx, h); err != nil {
		return err
	}
	c, err := readControl(ctx, h, j.new)
	if err != nil {
		return err
	}
	j.plan.NewSystem, j.plan.Converted = c.System, c.Checkpoint.String()
	return j.plan.Write(ctx, h, j.Observer)
}

// syncData flushes the files that pg_upgrade wrote to disk.
func syncData(ctx context.Context, h modules.Host, i postgres.Installation) error {
	// Later writes need no such flush: a temporary server flushes its own writes when it stops.
	argv := []string{i.Bin + "/initdb", "--sync-only", "--pgdata=" + i.Data}
	if i.Major >= 17 {
		argv = append(argv, "--sync-method=syncfs") // otherwise it opens and syncs the file of every table
	}
	return runAsPostgres(ctx, h, argv...)
}

// verifyAndOffer completes and verifies the new data, and then makes the new catalogs available to the replicas.
func (j *job) verifyAndOffer(ctx context.Context, h modules.Host, stopped shutdownState, before oldState) error {
	if err := j.checkNoTransaction(ctx, h, stopped); err != nil {
		return err
	}
	if err := j.completeNew(ctx, h, before); err != nil {
		return err
	}
	return j.offerBundle(ctx, h, stopped)
}

// dropSlots removes the logical slots listed in patroni.lose_slots: pg_upgrade would reject a slot whose client has not
// caught up.
func (j *job) dropSlots(ctx context.Context, h modules.Host) error {
	for _, slot := range j.upgrade.Run.rehearsed.census.Slots {
		if j.plan.From >= 17 && slices.Contains(j.upgrade.LoseSlots, slot.Name) {
			if err := deleteTree(ctx, h, j.old.Data+"/pg_replslot/"+slot.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// runPgUpgrade runs pg_upgrade without its final sync.
func (j *job) runPgUpgrade(ctx context.Context, h modules.Host, from, to postgres.Installation, s *source,
	more ...string,
) error {
	c := clientCommand(from.Major, append([]string{
		to.Bin + "/pg_upgrade", "--link", "--no-sync", "--username=" + s.Bootstrap.Name, "--socketdir=" + to.Socket,
		"--old-bindir=" + from.Bin, "--old-datadir=" + from.Data, "--old-port=" + sparePort,
		"--old-options=" + j.offlineOptions(from),
		"--new-datadir=" + to.Data, "--new-port=" + sparePort, "--new-options=" + j.offlineOptions(to),
		"--jobs=" + strconv.Itoa(min(max(j.Facts.CPUs, 1), 8)),
	}, more...)...)
	c.Dir = j.workDir()
	activity := withRelations(s.newActivity("pg_upgrade"), h, from, to) // creating them takes most of its time
	if slices.Contains(more, "--check") {
		activity = s.newActivity("pg_upgrade --check")
	}
	result, err := activity.Exec(ctx, h, c)
	if _, failed := errors.AsType[*modules.ExitError](err); !failed || result == nil {
		return j.abortIfStuck(ctx, h, err, from, to)
	}
	return explainPgUpgrade(ctx, h, string(result.Stdout)+string(result.Stderr))
}
