package restore

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/pg/wal"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/internal/service/pgbackrest/repo"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/member/pggauge"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/state/restorestate"
	"github.com/pgrun/pgrun/runner"
)

// When a restore is rolled back, all members start and Patroni elects the leader. Patroni knows which members have
// every acknowledged commit. For the other members, it compares WAL positions.

// cleanupHost returns the host that deletes the restore plan from etcd at the end of a rollback. It always picks a host
// that this run can reach.
func cleanupHost(o *runner.Observer, plan *restorestate.Plan) string {
	members := o.Group("postgres")
	names, unreachable := runner.Names(members), o.Unreached(members)
	for _, name := range append([]string{plan.Keeper(o.View), plan.Last}, names...) {
		if slices.Contains(names, name) && !slices.Contains(unreachable, name) {
			return name
		}
	}
	return ""
}

// hasSyncState reports whether etcd records which members can become the leader without losing acknowledged commits.
func (j *job) hasSyncState(ctx context.Context) (bool, error) {
	text, err := readPatroniKey(ctx, j, j.View, "sync")
	if err != nil {
		return false, err
	}
	var sync struct{ Leader string }
	return json.Unmarshal(text, &sync) == nil && sync.Leader != "", nil
}

// promotionTimeout is how long Patroni may take to promote an eligible member. electionTimeout is how long Patroni may
// take to elect a leader when all members are running.
const (
	promotionTimeout = 2 * time.Minute
	electionTimeout  = time.Minute
)

// waitLeaderOrReplica waits until the other members can start safely: either there is a leader, or the local server has
// stayed a replica for a while, which means that Patroni cannot promote it.
func (j *job) waitLeaderOrReplica() modules.Until {
	// If the others started before this server reports its WAL position, a member with less WAL could become the leader.
	return j.waitLeaderOr(promotionTimeout, func(ctx context.Context, r modules.Reader) bool {
		n, err := rest.Of(j.Host).Node(ctx, r)
		return err == nil && n.Up()
	}, func() { j.Warn("there is no leader yet, so the other members start too") })
}

// waitLeaderOr waits until there is a leader, or until a condition has held for the given duration.
func (j *job) waitLeaderOr(duration time.Duration, holds func(context.Context, modules.Reader) bool,
	otherwise func()) modules.Until {
	wait, since := j.waitForLeader(), time.Time{}
	hasLeader := wait.Met
	wait.Met = func(ctx context.Context, r modules.Reader) (string, error) {
		missing, err := hasLeader(ctx, r)
		switch {
		case missing == "" || err != nil:
			return missing, err
		case !holds(ctx, r):
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > duration:
			otherwise()
			return "", nil
		}
		return missing, nil
	}
	return wait
}

// awaitElection waits until Patroni has elected a leader. Patroni elects none while etcd names a leader that is
// permanently lost. In that case awaitElection removes the name from etcd, and the member with the newest data becomes
// the leader.
func (j *job) awaitElection(ctx context.Context) error {
	members := j.Group("postgres")
	unreachable, none := j.Unreached(members), false
	run := func(ctx context.Context, r modules.Reader) bool {
		up := 0
		for _, n := range rest.TakeSnapshot(ctx, r, members).Nodes {
			if n.Up() {
				up++
			}
		}
		return up >= len(members)-len(unreachable)
	}
	if err := j.Ensure(ctx, j.waitLeaderOr(electionTimeout, run, func() { none = true })); err != nil || !none {
		return err
	}
	switch {
	case len(unreachable) > 0:
		return runner.Refusing("no member can take over").
			Because("%s may have the latest writes, but cannot be reached", strings.Join(unreachable, ", ")).
			Next("bring it back, or, if it is lost for good, remove it from the inventory").
			Next("then run restore-undo.yml again")
	case !j.plan.Orphaned(j.View):
		j.Warn("all members are running, but none is the leader. To see why, run `pgrun status`")
		return nil
	}
	return j.Ensure(ctx, j.resetPatroniState(false), j.waitForLeader())
}

// If the restoring host is lost, the member that starts first becomes the leader. The order in which the members
// stopped does not show which one has the newest data, since any of them may have lagged. The members therefore compare
// the positions at which their WAL ends.

// isLeaderless reports whether the restoring host is permanently lost and no other member has taken over.
func (j *job) isLeaderless(ctx context.Context) bool {
	return j.plan.Orphaned(j.View) && restorekit.FindLeader(ctx, j, j.View) == ""
}

// firstToStart returns the member that starts before the others.
func (j *job) firstToStart(ctx context.Context) (string, error) {
	first := cleanupHost(j.Observer, j.plan)
	if !j.plan.Orphaned(j.View) {
		return first, nil
	}
	ends, err := restorestate.ReadEnds(ctx, j.Get, j.View)
	members := j.Group("postgres")
	for _, p := range members {
		if ends[p.Name].After(ends[first]) && !slices.Contains(j.Unreached(members), p.Name) {
			first = p.Name
		}
	}
	return first, err
}

// publishWALEnd publishes this member's WAL end position to the other members.
func (j *job) publishWALEnd() modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		end, err := j.readWALEnd(ctx, h)
		if err != nil {
			return runner.Refusing("%s may have the newest data, but the end of its WAL cannot be read", j.Host.Name).
				Because("%v", err).Next("run this again").
				Next("or, if the host's data is damaged, move %s away first, so that the host gets the data of the next leader",
					j.server.Data)
		}
		return end.Write(ctx, h, j.View)
	}
	return modules.Always("end of this host's WAL", modules.Change{
		Label: modules.Verb("record").Of("the end of this host's WAL in etcd").
			Because("the member with the newest data becomes the leader"),
		Summary:  "recorded in etcd: the member with the newest data becomes the leader",
		Deadline: gauge.Deadline, Apply: apply,
	})
}

var recordAt = regexp.MustCompile(`lsn: ([0-9A-F]+/[0-9A-F]+)`)

// readWALEnd returns the end of the local WAL, or zero for a member that has no data or may not become the leader.
func (j *job) readWALEnd(ctx context.Context, h modules.Host) (end restorestate.End, err error) {
	there, err := modules.Lookup(ctx, h, j.server.Data+"/global/pg_control")
	if err != nil {
		return end, err
	}
	if there == nil {
		return end, nil
	}
	own, err := conf.Read(ctx, h)
	if err != nil {
		return end, err
	}
	if rest.On(own.Tags["nofailover"]) {
		return end, nil
	}
	control, err := j.readControlData(ctx, h, j.server.Data)
	if err != nil {
		return end, err
	}
	timeline := control.LastTimeline()
	position, err := j.lastReceivedLSN(ctx, h, timeline, max(control.Checkpoint, control.MinRecovery))
	if err != nil {
		return end, err
	}
	return restorestate.End{Timeline: timeline, Position: position}, nil
}

// lastReceivedLSN returns a position inside the last WAL record that was received but not replayed. If there is no such
// record, it returns the replayed position.
func (j *job) lastReceivedLSN(ctx context.Context, h modules.Host, timeline int, replayed wal.LSN) (uint64,
	error) {
	// pg_waldump always fails at the end of the WAL, so its exit code is ignored.
	result, err := pggauge.Activity{What: "search for the end of the WAL"}.Exec(ctx, h, modules.Command{Argv: []string{
		"sh", "-c", `"$@" | tail -n 1`, "sh", j.server.Bin + "/pg_waldump",
		"--path=" + j.server.Data + "/pg_wal", "--timeline=" + strconv.Itoa(timeline), "--start=" + replayed.String(),
	}, User: pgusers.Superuser})
	if err != nil {
		return 0, err
	}
	if last := recordAt.FindSubmatch(result.Stdout); last != nil {
		return repo.Position(string(last[1])) + 1, nil
	}
	return uint64(replayed), nil
}
