package region

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/runner"
)

const (
	// usualOutage is the typical write outage of a switchover. It allows for usualWork of checkpoint and replay.
	usualOutage, usualWork = 10 * time.Second, 2 * time.Second

	catchUpStep = "the standby cluster has caught up"
)

// standbyReplay is the WAL of this primary that the other cluster's standby leader has not replayed.
func standbyReplay(v *runner.View) handover.Backlog {
	backlog := handover.ReplayBy(standbykit.PartnerName(v),
		func(ctx context.Context, r modules.Reader) (int64, int64, error) {
			own, err := rest.Of(v.Host).Node(ctx, r)
			if !own.Up() { // an interrupted run has stopped it
				return 0, 0, err
			}
			leader, has := rest.OtherSide(ctx, r, v).Find(isRunningLeader)
			if !has {
				return 0, 0, fmt.Errorf("no member of %s responds as the standby leader", standbykit.PartnerName(v))
			}
			return own.WAL.Location, leader.Node.WAL.Replayed, nil
		})
	backlog.Advice = advice.Say(standbykit.LagAdvice)
	return backlog
}

// ownReplay is the WAL of its source that this standby leader knows of, and has not replayed.
func ownReplay(v *runner.View) handover.Backlog {
	backlog := handover.ReplayBy(v.Cluster, func(ctx context.Context, r modules.Reader) (int64, int64, error) {
		replay, err := standbykit.ReadReplay(ctx, r, v)
		return max(replay.Known, replay.Received), replay.Replayed, err
	})
	backlog.Advice = advice.Say(standbykit.LagAdvice)
	return backlog
}

// awaitCatchUp waits on the source's leader, while clients still write, until little work is left for the switchover.
func (j *job) awaitCatchUp(ctx context.Context) error {
	backlogs := []handover.Backlog{standbyReplay(j.View)}
	var steps []modules.Module
	archive, backup := handover.Archive(member.Paths(j.View).Data), handover.WaitForBackup(member.Server(j.View))
	archive.Advice = advice.Say("repair the archive, or wait until clients write less; or accept a gap in " +
		"the archive with -e ignore=backups")
	if !ignoreBackups().IsGiven(j.Observer) {
		backlogs, steps = append(backlogs, archive), append(steps, backup)
	} else if err := j.acceptBackupRisks(ctx, archive, backup); err != nil {
		return err
	}
	var writing time.Duration
	began := time.Now()
	// The full-page images after a checkpoint may put both behind again.
	steps = append(steps, handover.Wait(catchUpStep, backlogs...), outage.Checkpoint(j.Target, &writing),
		handover.Wait("little WAL is left", backlogs...))
	if err := j.Ensure(ctx, steps...); err != nil {
		return err
	}
	if j.open == nil && time.Since(began) > outage.MaxGateAge {
		if err := j.region.Healthy(ctx, j.Observer); err != nil {
			return err
		}
	}
	return j.planStop(ctx, writing, backlogs)
}

// ignoreBackups is not -e force=true, with which the site.yml that follows would restart all members.
func ignoreBackups() override.Option { return override.Option{Variable: "ignore", Value: "backups"} }

// acceptBackupRisks warns of what the switchover would have waited for, as far as that can be read.
func (j *job) acceptBackupRisks(ctx context.Context, archive handover.Backlog, backup modules.Module) error {
	var risks override.Risks
	if running, _ := backup.Check(ctx, j); running != nil {
		risks.Add(j.Observer, ignoreBackups(), runner.Refusing("%s", running.Summary))
	}
	if predictions, _ := handover.Forecast(ctx, j, archive); len(predictions) > 0 && !predictions[0].IsSmall {
		risks.Add(j.Observer, ignoreBackups(), runner.Refusing("%s", predictions[0]).Because("%s", archive.Harm))
	}
	return risks.Settle(j.Target)
}

// planStop announces the outage. Clients wait for the checkpoint and for the first backlog, that of replay.
func (j *job) planStop(ctx context.Context, writing time.Duration, backlogs []handover.Backlog) error {
	predictions, err := handover.Forecast(ctx, j, backlogs...)
	if err != nil {
		return err
	}
	expected := usualOutage + max(writing+predictions[0].Rest-usualWork, 0).Round(time.Second)
	if refusal := j.MaxOutage.RefuseExcess("the switchover", expected); refusal != nil && !j.Check {
		return refusal.Because("a checkpoint takes %s", duration.Rounded(writing)).
			Next("or run this again when clients write less")
	}
	for _, prediction := range predictions {
		if !prediction.IsSmall {
			j.Plan(0, "waits, while clients still write, for the %s", prediction)
		}
	}
	j.Plan(expected, "stops, and %s becomes the standby of %s; all sessions end", j.Cluster,
		standbykit.PartnerName(j.View))
	return nil
}

// recheckReplay is the last look before the source stops.
func (j *job) recheckReplay(ctx context.Context, h modules.Host) error {
	change, err := handover.Wait(catchUpStep, standbyReplay(j.View)).Check(ctx, h)
	if change == nil {
		return err
	}
	return change.Apply(ctx, h)
}

// awaitForeignCatchUp keeps the operator from stopping an unmanaged source while its standby leader is behind.
func (j *job) awaitForeignCatchUp(ctx context.Context) error {
	if isLeader, err := j.holdsLock(ctx); !isLeader {
		return err
	}
	if replay, err := standbykit.ReadReplay(ctx, j, j.View); !replay.Streams {
		return err
	}
	if !j.Check {
		return j.Ensure(ctx, handover.Wait(catchUpStep, ownReplay(j.View)))
	}
	predictions, err := handover.Forecast(ctx, j, ownReplay(j.View))
	if err != nil {
		return err
	}
	if !predictions[0].IsSmall {
		j.Warn("do not stop the source yet, or clients wait for the %s", predictions[0])
	}
	return nil
}

// planLastReplay announces the replay that precedes a promotion, if the source is already down.
func (j *job) planLastReplay(ctx context.Context) {
	predictions, _ := handover.Forecast(ctx, j, ownReplay(j.View)) // an estimate must not hold up the promotion
	for _, prediction := range predictions {
		if left, _ := prediction.TimeLeft(); !prediction.IsSmall {
			j.Plan(left, "accepts writes only after the %s", prediction)
		}
	}
}

// reportLastWAL reports the replay up to the end of a stopped source's WAL.
func reportLastWAL(ctx context.Context, s standbykit.Replay, end int64) {
	gauge.Report(ctx, gauge.Reading{
		What: "replay of the last WAL", Unit: gauge.Bytes, Done: s.Replayed, Total: max(end, s.Replayed), IsBacklog: true,
	})
}
