package region

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/values"
)

// replayTimeout is how long the replay of the last WAL may stand still. No cluster accepts writes meanwhile.
const replayTimeout = 30 * time.Second

// promoteStandby promotes the standby cluster, if it has all WAL.
func (j *job) promoteStandby(ctx context.Context) error {
	if !isTakingOver(j.Target) {
		return j.disconnectClients(ctx)
	}
	isLeader, err := j.holdsLock(ctx)
	if err != nil {
		return err
	}
	if !isLeader {
		return nil
	}
	var source rest.Region
	decide := func(ctx context.Context, h modules.Host) error {
		var failure error
		if source, failure = j.awaitLastWAL(ctx, h); failure == nil {
			failure = j.recordFinalState(ctx, h)
		}
		if failure == nil {
			return j.commitPromotion(ctx, h, source.Epoch)
		}
		if source.Stopped != "" {
			if err := j.kit().PatchConfig(ctx, h,
				standbykit.RecordPatch(j.View, settings.Map{"declined": source.Stopped})); err != nil {
				return err
			}
		}
		return j.recordFailure(ctx, h, failure)
	}
	if j.needsSwitch() {
		// The step also succeeds if it declines the promotion.
		name := "promotion, after the last WAL of " + standbykit.PartnerName(j.View)
		if err := j.Ensure(ctx, procedure.Step(name, modules.Verb("decide").Of("on the "+name), decide)); err != nil {
			return err
		}
		if j.plan.Failure != "" {
			return nil
		}
	}
	writable := j.kit().Among(j.Host).UntilLeader(j.Cluster+" accepts writes", patronikit.IsPrimary)
	writable.Every = fastPoll
	if err := j.Ensure(ctx, j.region.WakeSelfWhileWaiting(j.View, writable)); err != nil {
		return member.Logs(j.View).WithQuote(ctx, j, err)
	}
	j.region.Run.promoted, j.region.Run.source = true, source
	return j.finishPromotion(ctx)
}

// reportSwitchover reports the result of the switchover. Call it after the load balancers have opened their ports.
func (j *job) reportSwitchover(ctx context.Context) error {
	if !j.region.Run.promoted {
		return nil
	}
	if err := j.Ensure(ctx, j.measureOutage(j.region.Run.source)); err != nil {
		return err
	}
	return j.awaitSubscriptions(ctx)
}

// commitPromotion tells Patroni to promote this standby cluster and to add a replication slot for the former source.
// The promotion cannot be undone.
func (j *job) commitPromotion(ctx context.Context, h modules.Host, epoch int64) error {
	promoted := settings.Map{"promoted": time.Now().Unix(), "epoch": max(epoch, j.side.Own.Epoch)}
	patch := settings.Map{standbykit.StandbyKey: nil}.With(standbykit.PartnerSlotPatch(j.View)).
		With(standbykit.RecordPatch(j.View, promoted))
	return j.kit().PatchConfig(ctx, h, patch)
}

// awaitLastWAL waits until this server has replayed the source's shutdown checkpoint, and returns the source's record.
//
// Gauge: the WAL that is left to replay.
func (j *job) awaitLastWAL(ctx context.Context, h modules.Host) (source rest.Region, err error) {
	if _, replay := standbykit.Foreign(j.View); replay {
		return source, j.awaitForeignShutdown(ctx, h)
	}
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if source.Stopped == "" {
			all := rest.OtherSide(ctx, r, j.View)
			reply, stopped := all.Find(func(t rest.Told) bool { return t.Side.Standby() && t.Side.Own.Stopped != "" })
			if !stopped || !all.Standby() {
				return "the source has not recorded its shutdown", nil
			}
			source = reply.Side.Own.Region
		}
		if source.Stopped == j.side.Own.Declined {
			return "", modules.Hopeless(errors.New("an earlier run did not receive the last WAL in time"))
		}
		replay, err := standbykit.ReadReplay(ctx, r, j.View)
		if err != nil {
			return "", err
		}
		if past := replay.Replayed - parsePosition(source.Stopped); past <= 0 || past > maxCheckpointBytes {
			reportLastWAL(ctx, replay, parsePosition(source.Stopped))
			return fmt.Sprintf("the source stopped at %s, but replay is at %s", source.Stopped, formatLSN(replay.Replayed)), nil
		}
		return "", nil
	}
	lastWAL := "the last WAL of " + standbykit.PartnerName(j.View)
	err = modules.Wait(ctx, h, modules.Until{Name: lastWAL, For: lastWAL, Met: met, Every: fastPoll,
		Deadline: replayTimeout, Failed: j.kit().ReportServer().AsFailed()})
	return source, err
}

// maxCheckpointBytes exceeds the size of a checkpoint record, even one that spans a page header.
const maxCheckpointBytes = 200

// parsePosition parses a WAL location. For invalid input it returns 0, which matches no replay position.
func parsePosition(text string) int64 {
	location, _ := wal.ParseLSN(text)
	return int64(location)
}

func formatLSN(position int64) string { return wal.LSN(position).String() }

// measureOutage reports the time from the source's shutdown until a write has succeeded through every load balancer.
func (j *job) measureOutage(source rest.Region) modules.Module {
	return procedure.Do("measure the write outage", func(ctx context.Context, h modules.Host) error {
		done := fmt.Sprintf("switched over from %s to %s, with all WAL", standbykit.PartnerName(j.View), j.Cluster)
		if source.StoppedMS == 0 { // the operator or an earlier run stopped the source
			j.ReportValues(done, 0, values.Field("primary_cluster", j.Cluster))
			return nil
		}
		if err := outage.AwaitWrite(ctx, h, j.region.Probe(j.Target)); err != nil {
			j.Warn("%s, but %v", done, err)
			return nil
		}
		j.ReportValues(done, time.Since(time.UnixMilli(source.StoppedMS)), values.Field("primary_cluster", j.Cluster))
		return nil
	})
}
