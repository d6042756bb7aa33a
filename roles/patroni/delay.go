package patroni

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/duration"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/copyplan"
	"github.com/pgrun/pgrun/roles/internal/psql"
	"github.com/pgrun/pgrun/roles/internal/values"
	"github.com/pgrun/pgrun/runner"
)

// PostgreSQL connects to the leader only after replaying all the WAL it has. After a restart or switchover, a delayed
// replica may therefore stay disconnected for as long as its delay. This is not a fault.

const (
	delayKey = "recovery_min_apply_delay"
	// maxDelay is PostgreSQL's limit.
	maxDelay = math.MaxInt32 * time.Millisecond
)

func (r *Role) isDelayed() bool { return r.RecoveryMinApplyDelay > 0 }

// effectiveTags returns the inventory's tags plus those implied by a delay.
func (r *Role) effectiveTags() Tags {
	tags := r.Tags
	if r.isDelayed() {
		tags.NoFailover, tags.NoLoadBalance, tags.NoSync = true, true, true
	}
	return tags
}

// configureDelay adds the settings of a delayed replica, if this host is one.
func (r *Role) configureDelay(pg *postgresql) {
	if !r.isDelayed() {
		return
	}
	// Patroni builds recovery_conf from these parameters and would discard an explicit recovery_conf.
	pg.Parameters[delayKey] = strconv.FormatInt(r.RecoveryMinApplyDelay.Milliseconds(), 10)
	// Feedback would keep the leader from vacuuming for the length of the delay.
	pg.Parameters["hot_standby_feedback"] = "off"
	// Disable restore_command. The archive is always ahead of a delayed replica, so the replica would never stream again,
	// and its slot would retain the leader's WAL up to the limit. Without the archive, the replica also cannot be created
	// from a backup.
	pg.Parameters["restore_command"] = ""
	pg.CreateReplica, pg.FromBackup, pg.FromLeader.Reason = []string{fromLeader}, nil, copyplan.Delayed
}

func (r *Role) validateDelay(v *runner.View) {
	if from := r.Tags.ReplicateFrom; slices.Contains(rest.Delayed(v), from) {
		v.Problem("tags.replicatefrom", "%s is a delayed replica, which can stop receiving WAL for as long as its "+
			"delay: choose another host", from)
	}
	switch d := r.RecoveryMinApplyDelay; {
	case d == 0:
	case d < time.Second || d > maxDelay:
		v.Problem(delayKey, "%s is out of range: use a value from 1s to 596h, or remove the key", duration.Setting(d))
	case rest.Undelayed(v) == 0:
		v.Problem(delayKey, "is set on all database hosts, but a delayed replica never becomes the leader: set it for "+
			"one host only")
	case r.Tags.FailoverPriority != 0:
		v.Problem("tags.failover_priority", "has no effect with %s: a delayed replica never becomes the leader", delayKey)
	case r.Tags.CloneFrom:
		v.Problem("tags.clonefrom", "would make new replicas clone the outdated data of a delayed replica: remove this tag")
	case r.SynchronousMode == synchronousAuto && v.Size("postgres") >= 3 && !rest.IsSynchronousByDefault(v):
		v.Warning(delayKey, "leaves no replica that can be synchronous, so synchronous_mode \"auto\" means \"off\", and "+
			"the loss of the leader may lose the last commits: add a host, or set synchronous_mode to \"off\"")
	}
}

// refuseDelayedLeader refuses to make the current leader a delayed replica. Patroni does not demote a leader that is
// tagged nofailover, so the delay would have no effect.
func (r *Role) refuseDelayedLeader(ctx context.Context, o *runner.Observer) error {
	if !r.isDelayed() || !rest.Of(o.Host).TakesWrites(ctx, o) {
		return nil
	}
	return runner.Refusing("%s is the leader, but patroni.%s makes it a delayed replica", o.Host.Name, delayKey).
		Next("run `pgrun switchover.yml`").Next("then run this again")
}

// delayStatus adds the status details that only the delayed replica itself can report. It reports whether the replica
// has a valid reason not to be streaming.
func (r *Role) delayStatus(
	ctx context.Context, o *runner.Observer, node rest.Node, streams bool, status *runner.Status,
) (excused bool, err error) {
	if !r.isDelayed() || !node.Up() {
		return false, nil
	}
	if node.HoldsLock() {
		f := runner.Finding{Code: fault.MemberSettingDiffers, Object: o.Host.Name + "/" + delayKey}
		status.AddFindings(f.Cure(o.Host.Name+" is the leader, but the inventory makes it a delayed replica",
			advice.Run("switchover.yml").Say("; then ").Run("site.yml")))
		return false, nil
	}
	is, err := member.ReadReplay(ctx, o, o.View)
	if err != nil {
		return false, err
	}
	status.AddValues(details.FactDelay, duration.Setting(time.Duration(is.Delay)*time.Millisecond),
		values.Figure("delay_ms", is.Delay))
	until, _ := time.Parse(time.DateTime+"Z", is.Until) // it is empty before the first commit
	status.AddValues("replayed until", is.Until, values.Field("replayed_until", values.FormatTime(until)))
	status.AddFindings(replayFaults(is, o.Host, r.RecoveryMinApplyDelay, streams)...)
	return !is.Starved, nil
}

func replayFaults(p member.Replay, host runner.Peer, wanted time.Duration, streams bool) (faults []runner.Finding) {
	if p.Delay != wanted.Milliseconds() {
		f := runner.Finding{Code: fault.MemberSettingDiffers, Object: host.Name + "/" + delayKey}
		faults = append(faults, f.Cure(fmt.Sprintf("%s runs with a delay of %s, but the inventory specifies %s",
			host.Name, duration.Setting(time.Duration(p.Delay)*time.Millisecond), duration.Setting(wanted)),
			advice.Run("site.yml")))
	}
	if p.Paused {
		f := runner.Finding{Code: fault.ReplayPaused}
		resume := psql.Run(host, "SELECT pg_catalog.pg_wal_replay_resume()")
		faults = append(faults, f.Cure("replay is paused on "+host.Name,
			advice.Say("once its old data is no longer needed, ").Add(resume)).Explain("WAL piles up meanwhile."))
	}
	if p.Starved && !streams {
		f := runner.Finding{
			Code: fault.NotStreaming, Object: host.Name, Layer: runner.LayerReplication, Broken: true, Settles: time.Minute,
		}
		faults = append(faults, f.Cure("the delayed replica "+host.Name+" receives no more WAL",
			advice.Say("if this lasts, ").Run("reinit.yml", "-e", "host="+host.Name)).
			Explain("It has replayed all its WAL."))
	}
	return faults
}
