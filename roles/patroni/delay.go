package patroni

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// PostgreSQL connects to the leader only when it has replayed all WAL that it has. So a delayed replica that has
// lost its connection, by a restart or a switchover, is without one for up to the delay, and that is no fault.

const (
	delayKey = "recovery_min_apply_delay"
	// longestDelay is PostgreSQL's limit.
	longestDelay = math.MaxInt32 * time.Millisecond
)

func (r *Role) delayed() bool { return r.RecoveryMinApplyDelay > 0 }

// tags returns those of the inventory, and those that a delay implies.
func (r *Role) tags() Tags {
	tags := r.Tags
	if r.delayed() {
		tags.NoFailover, tags.NoLoadBalance, tags.NoSync = true, true, true
	}
	return tags
}

// delay makes the configuration that of a delayed replica, if this host is one.
func (r *Role) delay(pg *postgresql) {
	if !r.delayed() {
		return
	}
	// Patroni makes recovery_conf of these parameters, and would discard one that is written beside them.
	pg.Parameters[delayKey] = strconv.FormatInt(r.RecoveryMinApplyDelay.Milliseconds(), 10)
	// Feedback would keep the leader from vacuuming for the length of the delay.
	pg.Parameters["hot_standby_feedback"] = "off"
	// The archive is always ahead of this server. It would never stream again, and its slot would keep the leader's
	// WAL up to the limit. Without the archive it cannot begin with a backup.
	pg.Parameters["restore_command"] = ""
	pg.CreateReplica, pg.FromBackup = []string{"basebackup"}, nil
}

func (r *Role) validateDelay(v *runner.View) {
	if from := r.Tags.ReplicateFrom; slices.Contains(rest.Delayed(v), from) {
		v.Problem("tags.replicatefrom", "%s is a delayed replica, which at times receives no WAL for the length of "+
			"its delay: name another host", from)
	}
	switch d := r.RecoveryMinApplyDelay; {
	case d == 0:
	case d < time.Second || d > longestDelay:
		v.Problem(delayKey, "%s is out of range: write 1s to 596h, or remove the key", shownDelay(d))
	case rest.Undelayed(v) == 0:
		v.Problem(delayKey, "is set on all database hosts, and a delayed replica never leads: write it for one host")
	case r.Tags.FailoverPriority != 0:
		v.Problem("tags.failover_priority", "has no meaning with %s: a delayed replica never leads", delayKey)
	case r.Tags.CloneFrom:
		v.Problem("tags.clonefrom", "would make new replicas begin with the old data of a delayed replica: remove it")
	case r.SynchronousMode == synchronousAuto && v.Size("postgres") >= 3 && !rest.SurvivesLoss(v):
		v.Warning(delayKey, "leaves fewer than three members that can be synchronous, so synchronous_mode auto means "+
			"off, and a failover may lose the last commits: add a host, or write synchronous_mode: on or off")
	}
}

// refuseDelayedLeader refuses to delay the leader: with the tag nofailover Patroni would leave it in its place, and
// nothing would be delayed.
func (r *Role) refuseDelayedLeader(ctx context.Context, o *runner.Observer) error {
	if !r.delayed() || !rest.Of(o.Host).TakesWrites(ctx, o) {
		return nil
	}
	return runner.Refusing("%s leads, and patroni.%s makes it a delayed replica", o.Host.Name, delayKey).
		Next("run switchover.yml, and then this again")
}

// delayStatus adds what only a delayed replica knows of itself. It reports whether the replica has a good reason
// not to stream.
func (r *Role) delayStatus(
	ctx context.Context, o *runner.Observer, node rest.Node, streams bool, status *runner.Status,
) (excused bool, err error) {
	if !r.delayed() || !node.Up() {
		return false, nil
	}
	if node.HoldsLock() {
		status.Faults = append(status.Faults,
			o.Host.Name+" leads, and the inventory makes it a delayed replica: run switchover.yml, and then site.yml")
		return false, nil
	}
	is, err := member.ReadReplay(ctx, o, o.View)
	if err != nil {
		return false, err
	}
	status.Add("delay", shownDelay(time.Duration(is.Delay)*time.Millisecond))
	status.Add("replayed until", is.Until)
	status.Faults = append(status.Faults, replayFaults(is, o.Host.Name, r.RecoveryMinApplyDelay, streams)...)
	return !is.Starved, nil
}

func replayFaults(p member.Replay, host string, wanted time.Duration, streams bool) []string {
	var faults []string
	if p.Delay != wanted.Milliseconds() {
		faults = append(faults, fmt.Sprintf("%s runs with a delay of %s, and the inventory says %s: run site.yml",
			host, shownDelay(time.Duration(p.Delay)*time.Millisecond), shownDelay(wanted)))
	}
	if p.Paused {
		faults = append(faults, "replay is paused on "+host+", so WAL piles up: when nobody needs its old data any "+
			"more, run `SELECT pg_wal_replay_resume()` there")
	}
	if p.Starved && !streams {
		faults = append(faults, host+" is a delayed replica that has replayed all its WAL and receives no more: "+
			"if this lasts, see its server's log, or run reinit.yml -e host="+host)
	}
	return faults
}

// shownDelay writes a time as an inventory would: 1h, not 1h0m0s.
func shownDelay(d time.Duration) string {
	text := d.String()
	for _, end := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, end) {
			text = text[:len(text)-2]
		}
	}
	return text
}
