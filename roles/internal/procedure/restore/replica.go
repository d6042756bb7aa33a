package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/hostcmd/walscan"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	jobs "github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
)

const (
	// replicaMarker names the restore and the backup that the other markers of a replica belong to.
	replicaMarker = "replica"
	forkedMarker  = "forked"
	// verifiedMarker records that the copy may replace the replica's data.
	verifiedMarker = "verified"
	// replicaPlanTimeout is for a failover at the start of a run, after which there may be no restoring host.
	replicaPlanTimeout = time.Hour
)

// replicaCopy is a restore on a host other than the restoring one.
type replicaCopy struct {
	*job
	replicaPlan replicaPlan
}

func (c *replicaCopy) loadReplicaPlan(ctx context.Context) (err error) {
	if c.plan == nil {
		if c.plan, err = readPlan(ctx, c.Observer); err != nil {
			return err
		}
	}
	g, err := c.readReplicaPlan(ctx, c)
	if err != nil {
		return err
	}
	c.replicaPlan, c.from, c.archives, c.isOtherCluster = g, g.Backup, g.Archives, g.IsOtherCluster
	c.target.timeline = g.Timeline
	return nil
}

// whyNoCopy returns why this replica makes no copy in any case, or "".
func (c *replicaCopy) whyNoCopy() string {
	switch {
	case c.replicasCopyAfter():
		return "-e replicas=after"
	case rest.Delay(c.Host) > 0: // no commit waits for it, so it leaves the repository to the others
		return "it is a delayed replica"
	}
	return ""
}

// prepare copies and replays until the restoring host is ready. The unit that then runs goes on.
func (c *replicaCopy) prepare(ctx context.Context) error {
	if c.Check {
		return nil
	}
	if c.whyNoCopy() != "" {
		return runInOrder(ctx, c.discard, c.answerUnable)
	}
	const awaited = "the restoring host to choose a backup"
	began := time.Now()
	if err := c.awaitPeers(ctx, "the backup is chosen", awaited, func(ctx context.Context) (bool, error) {
		err := c.loadReplicaPlan(ctx)
		return c.replicaPlan.Phase >= preparing || time.Since(began) > replicaPlanTimeout, err
	}); err != nil {
		return err
	}
	failure := c.claim(ctx)
	if failure == nil {
		failure = c.followReplicaPlan(ctx, prepared)
	}
	if failure == nil {
		return nil
	}
	if ctx.Err() != nil {
		return failure
	}
	c.Warn("the copy of this replica is postponed until the restored leader serves, or the next run: %v", failure)
	if isDiskFull(failure) { // its server needs the room, for as long as the restoring host works
		return runInOrder(ctx, c.discard, c.answerUnable)
	}
	return c.answerUnable(ctx)
}

// replayDuringRecovery replays while the restoring host does so after the members have stopped.
func (c *replicaCopy) replayDuringRecovery(ctx context.Context) {
	if hasCopy, _ := c.hasCopy(ctx); hasCopy && !c.Check {
		_ = c.followReplicaPlan(ctx, recovered) // it must not prolong the outage, and crossFork tries again
	}
}

func claimPrefix(plan *restorestate.Plan) string {
	return plan.Began.UTC().Format(time.RFC3339Nano) + " "
}

// hasCopy reports whether this host has begun a copy for this restore.
func (c *replicaCopy) hasCopy(ctx context.Context) (bool, error) {
	claim, err := modules.ReadText(ctx, c, c.markerPath(replicaMarker))
	if !strings.HasPrefix(claim, claimPrefix(c.plan)) {
		return false, err
	}
	err = c.loadReplicaPlan(ctx)
	return c.replicaPlan.Phase >= preparing, err
}

// claim starts over, unless the copy is of this restore and its backup.
func (c *replicaCopy) claim(ctx context.Context) error {
	if c.replicaPlan.Phase < preparing {
		return errors.New("no backup was chosen within an hour")
	}
	claim, err := modules.ReadText(ctx, c, c.markerPath(replicaMarker))
	if err != nil {
		return err
	}
	hasBegun, err := hasEntries(ctx, c, c.restoredDir())
	if err != nil {
		return err
	}
	wanted := claimPrefix(c.plan) + c.from.Label
	if hasBegun && (claim == wanted || c.plan.Halted && strings.HasPrefix(claim, claimPrefix(c.plan))) {
		return nil
	}
	if !hasBegun {
		if err := c.checkRoom(ctx); err != nil {
			return err
		}
	}
	return c.Ensure(ctx, append(c.removeMarkers(), program.Install(), c.setMarker(replicaMarker, wanted))...)
}

// followReplicaPlan does what the replica plan allows, until the restoring host has reached a phase.
func (c *replicaCopy) followReplicaPlan(ctx context.Context, until phase) error {
	for {
		s, err := c.startNext(ctx, until == prepared)
		switch {
		case err != nil:
			return err
		case c.replicaPlan.Phase >= until:
			return nil
		case s != nil:
			err = c.awaitStage(ctx, s, until)
		case until == recovered:
			return nil
		default:
			err = c.awaitReplicaPlan(ctx)
		}
		if err != nil {
			return err
		}
		_ = c.loadReplicaPlan(ctx) // the next wait reads it again
	}
}

// awaitReplicaPlan waits for more to do.
func (c *replicaCopy) awaitReplicaPlan(ctx context.Context) error {
	stop := c.replicaPlan.Stop
	if stop != 0 || !c.target.needsStop() {
		answer := ready
		if own, _ := conf.Read(ctx, c); rest.On(own.Tags["nosync"]) {
			answer = unable
		}
		if err := c.answer(ctx, answer); err != nil {
			return err
		}
	}
	return c.awaitPeers(ctx, "the restoring host goes on", "the restoring host", func(ctx context.Context) (bool, error) {
		err := c.loadReplicaPlan(ctx)
		return c.replicaPlan.Stop != stop || c.replicaPlan.Phase >= prepared, err
	})
}

func (c *replicaCopy) answerUnable(ctx context.Context) error { return c.answer(ctx, unable) }

func (c *replicaCopy) answer(ctx context.Context, answer readiness) error {
	return c.Ensure(ctx, modules.Always(replicaPlanStep, modules.Change{
		Label:   modules.VerbUpdate.Of(replicaPlanStep).Because("this host is " + string(answer)).Internal(),
		Summary: "this host is " + string(answer),
		Apply: func(ctx context.Context, h modules.Host) error {
			_, err := api.Of(c.View, h.Send).Put(ctx, []byte(readinessPrefix(c.View)+c.Host.Name), []byte(answer), 0)
			return err
		},
	}))
}

// asReplica gives a stage its own names, and drops the advice for the restoring host.
func (c *replicaCopy) asReplica(s *stage, what string) *stage {
	work, read := s.Job, s.Gauge
	work.Name, work.What = "the "+what+" has ended", "the "+what
	work.Gauge = func(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
		reading, err := read(ctx, r)
		reading.What = what
		return reading, err
	}
	return c.newStage(work, s.marker, dropRoutineLines)
}

func (c *replicaCopy) newReplicaReplay(marker string) *stage {
	return c.asReplica(c.newReplay(marker), "replica's replay")
}

// startCopy returns the copy if it runs, or nil if it is done.
func (c *replicaCopy) startCopy(ctx context.Context, mayLaunch bool) (*stage, error) {
	s := c.asReplica(c.newCopy(), "replica's copy")
	if isRunning, _ := s.IsRunning(ctx, c); isRunning { // a launch reports systemd's failure
		return s, nil
	}
	if isDone, err := c.hasMarker(ctx, c, s.marker); isDone {
		return nil, err
	}
	if !mayLaunch {
		return nil, errors.New("the copy has not finished")
	}
	return s, c.attempt(ctx, modules.Always("replica's copy in "+c.restoredDir(), c.describeCopy(s)))
}

// startNext returns the stage that runs, or nil if there is nothing to do.
func (c *replicaCopy) startNext(ctx context.Context, mayCopy bool) (*stage, error) {
	s, err := c.startCopy(ctx, mayCopy)
	if err != nil {
		return nil, err
	}
	if s != nil {
		return s, nil
	}
	s = c.newReplicaReplay(c.target.replayMarker())
	if isRunning, _ := s.IsRunning(ctx, c); isRunning {
		return s, nil
	}
	options, stop := []string{"-c", "recovery_target_action=shutdown"}, c.replicaPlan.Stop
	text, err := modules.ReadText(ctx, c, c.markerPath(s.marker))
	if err != nil {
		return nil, err
	}
	isDone := text != ""
	if c.target.needsStop() {
		reached, _ := wal.ParseLSN(text) // 0 before the first replay
		isDone, options = reached >= stop, append(options, walscan.StopBefore(stop)...)
	}
	if isDone {
		return nil, nil
	}
	// Only the tablespaces that this host knows can be hidden from the replay.
	own, _ := listTablespaces(ctx, c, c.server.Data)
	if slices.ContainsFunc(c.replicaPlan.Tablespaces, func(oid string) bool { return !slices.Contains(own, oid) }) {
		return nil, errors.New("its server lacks a tablespace of the leader, and might create it during the replay")
	}
	return s, c.startReplay(ctx, s, "up to "+c.target.text, stop, options)
}

func (c *replicaCopy) startReplay(ctx context.Context, s *stage, summary string, end wal.LSN, options []string) error {
	return c.attempt(ctx, modules.Always("WAL of the replica's copy", modules.Change{
		Label:   modules.VerbStart.Of("replaying WAL on the replica's copy, " + summary),
		Summary: summary, Deadline: gauge.Deadline, Apply: func(ctx context.Context, h modules.Host) error {
			return c.launchReplay(ctx, h, s, end, end.String(), options)
		},
	}))
}

// awaitStage leaves the stage running when the restoring host reaches a phase. With 0, it waits for the end.
//
// Gauge: the stage's.
func (c *replicaCopy) awaitStage(ctx context.Context, s *stage, until phase) error {
	apply := func(ctx context.Context, h modules.Host) error {
		var watcher sync.WaitGroup
		defer watcher.Wait()
		waiting, leave := context.WithCancel(ctx)
		defer leave()
		if until != 0 {
			watcher.Go(func() {
				defer leave()
				_ = pollEtcd(waiting, func(ctx context.Context) (bool, error) {
					g, err := c.readReplicaPlan(ctx, h)
					return g.Phase >= until, err
				})
			})
		}
		err := s.Await(waiting, h)
		switch {
		case waiting.Err() != nil:
			return ctx.Err()
		case restorekit.IsTargetUnreached(err) && s.marker == caughtUpMarker: // at a gap, or at the end of an older timeline
			return c.writeMarker(ctx, h, s.marker, c.replicaPlan.Stop.String())
		}
		return err
	}
	return c.attempt(ctx, modules.Always(s.Name, modules.Change{
		Label:   modules.VerbWait.Of("for " + s.What + " to finish"),
		Summary: "it runs in " + s.Unit, Waits: true, Deadline: gauge.Deadline, Apply: apply,
	}))
}

// crossFork completes the copy, and brings it onto the restored leader's timeline.
func (c *replicaCopy) crossFork(ctx context.Context) error {
	f := c.replicaPlan.Fork
	s, err := c.startCopy(ctx, true)
	if err != nil {
		return err
	}
	if s != nil {
		if err := c.awaitStage(ctx, s, 0); err != nil {
			return err
		}
	}
	s = c.newReplicaReplay(c.target.replayMarker())
	if isRunning, _ := s.IsRunning(ctx, c); isRunning {
		s.Outcome = func(context.Context, modules.Reader, jobs.End) error { return nil } // the next replay decides
		if err := c.awaitStage(ctx, s, 0); err != nil {
			return err
		}
	}
	if !c.hasCrossed(ctx, c.restoredDir()) {
		s = c.newReplicaReplay(forkedMarker)
		options := append([]string{"-c", fmt.Sprint("recovery_target_timeline=", f.Timeline),
			"-c", "recovery_target_inclusive=on"}, stopAtOptions(f.At.String())...)
		summary := fmt.Sprintf("up to %s, where timeline %d begins", f.At, f.Timeline)
		if err := runInOrder(ctx, c.awaitForkArchived,
			func(ctx context.Context) error { return c.startReplay(ctx, s, summary, f.At, options) },
			func(ctx context.Context) error { return c.awaitStage(ctx, s, 0) }); err != nil {
			return err
		}
	}
	return c.attempt(ctx, procedure.Step("the replica's copy is on the leader's timeline",
		modules.Verb("verify").Of("that the replica's copy is on the leader's timeline"), c.verify))
}

// awaitForkArchived keeps PostgreSQL from reading the old timeline's segment in place of the new one.
//
// Bounded: only the WAL that the leader has inherited is archived before. A larger copy is worth a longer wait.
func (c *replicaCopy) awaitForkArchived(ctx context.Context) error {
	f := c.replicaPlan.Fork
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		has, err := repo.Read(ctx, r, c.repoClient())
		if err != nil {
			return "", err
		}
		c.archives = listReadable(has, f.System)
		lacking, err := has.Lacking(ctx, r, c.repoClient(), f.System, f.Files)
		if len(lacking) > 0 {
			return "the archive lacks " + strings.Join(lacking, ", "), err
		}
		return "", err
	}
	timeout := c.Patience + min(time.Duration(c.from.Info.Size/100e6)*time.Second, 30*time.Minute)
	return c.attempt(ctx, modules.Until{Name: "the archive has the new timeline", Deadline: timeout, Met: met})
}

// hasCrossed reports whether a data directory is that of a replica on the restored timeline, or on a later one.
func (c *replicaCopy) hasCrossed(ctx context.Context, data string) bool {
	f := c.replicaPlan.Fork
	control, _ := c.readControlData(ctx, c, data) // what cannot be read does not match
	start, _ := c.readTimelineStart(ctx, c, data, f.Timeline)
	return control.System == f.System && start == f.At && control.MinRecoveryTimeline >= f.Timeline
}

// verify makes the copy a standby, if it may become this replica's data.
func (c *replicaCopy) verify(ctx context.Context, h modules.Host) error {
	data := c.restoredDir()
	if err := refuseRunningServer(ctx, h, data); err != nil {
		return err
	}
	if !c.hasCrossed(ctx, data) {
		return fmt.Errorf("it has not reached timeline %d at %s", c.replicaPlan.Fork.Timeline, c.replicaPlan.Fork.At)
	}
	if err := dropTablespacesExcept(ctx, h, data, c.replicaPlan.Tablespaces); err != nil {
		return err
	}
	if err := c.writeIntoCopy(ctx, h, "/standby.signal", ""); err != nil {
		return err
	}
	if err := h.Remove(ctx, data+"/recovery.signal"); err != nil {
		return err
	}
	return c.writeMarker(ctx, h, verifiedMarker, "")
}
