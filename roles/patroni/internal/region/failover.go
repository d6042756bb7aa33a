package region

import (
	"context"
	"errors"
	"fmt"
	"time"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/regions"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// lost refuses a failover while any host of the run can see the source take writes, and says what may be lost.
func (g Region) lost(ctx context.Context, t *runner.Target) error {
	to, consent := t.Given["to"], t.Given["consent"]
	switch {
	case regions.SiteTakesOver(t.View):
		return siteLost(ctx, t)
	case consent != "" && consent != to:
		return runner.Refusing("the consent is for %s, and the failover to %s", consent, to).Next("write -e consent=%s", to)
	case to == t.Cluster:
		return g.look((*job).sourceLost)(ctx, t)
	}
	// The source's etcd may be lost, so only its members are asked.
	own := rest.OwnSide(ctx, t, t.View)
	writer, writes := own.Writer()
	if !writes {
		return nil
	}
	// The controller may reach a primary that this side does not. Of two with one epoch, the operator chooses.
	isSuperseded := t.PartnerSide.Primary != "" && t.PartnerSide.Epoch >= own.Epoch()
	if !isSuperseded && rest.OtherSide(ctx, t, t.View).Epoch() <= own.Epoch() {
		return refuseWriter(t.Cluster, writer.Name, to)
	}
	t.Plan(0, "is fenced, since %s accepts writes too: region-rejoin.yml keeps the data that is here", to)
	return wouldChange(ctx, t)
}

func refuseWriter(source, member, to string) error {
	return runner.Refusing("%s takes writes (%s), so %s is not promoted beside it", source, member, to).
		Next("if both can reach each other, run `pgrun region-switchover.yml -e to=%s`, which loses nothing", to).
		Next("otherwise stop Patroni on all members of %s, or power them off, and run this again", source)
}

func (j *job) sourceLost(ctx context.Context) error {
	if err := errors.Join(j.refuseOpen(regions.Switchover, regions.Failover), refuseFenced(ctx, j.Observer)); err != nil {
		return err
	}
	if !j.side.Standby() {
		return j.promotedAlready(ctx)
	}
	if writer, writes := rest.OtherSide(ctx, j, j.View).Writer(); writes {
		return refuseWriter(other(j.View), writer.Name, j.Cluster)
	}
	leads, _ := j.holdsLock(ctx) // a member that is down is no reason to refuse
	j.announceFailover(ctx, leads)
	if !leads {
		return j.refuseLeaderless(ctx)
	}
	if _, is := Foreign(j.View); is {
		if err := j.refuseRunningSource(ctx, j); err != nil {
			return err
		}
	}
	is, err := readReplay(ctx, j, j.View)
	if err != nil {
		return err
	}
	if is.Streams && is.Heard { // its REST API may be out of reach
		return refuseWriter(other(j.View), "its WAL still arrives", j.Cluster)
	}
	j.Plan(0, "is promoted: %s", is.loss(other(j.View)))
	return wouldChange(ctx, j.Target)
}

func (j *job) promotedAlready(ctx context.Context) error {
	if max(j.PartnerSide.Epoch, rest.OtherSide(ctx, j, j.View).Epoch()) > j.side.Own.Epoch {
		return runner.Refusing("%s has taken over from %s by a failover", other(j.View), j.Cluster).
			Next("run region-rejoin.yml first, and then region-switchover.yml")
	}
	if j.open == nil {
		return nil
	}
	return wouldChange(ctx, j.Target)
}

// refuseLeaderless comes before the source is fenced. A switchover that has stopped this side is no such case.
func (j *job) refuseLeaderless(ctx context.Context) error {
	_, led := rest.OwnSide(ctx, j, j.View).Find(func(t rest.Told) bool { return t.Node.HoldsLock() && t.Node.Up() })
	switch {
	case j.side.Own.Stopped != "":
		j.Plan(0, "takes writes again: if %s was promoted, what it has written since %s is lost", other(j.View),
			time.UnixMilli(j.side.Own.StoppedMS).UTC().Format(time.RFC3339))
		return wouldChange(ctx, j.Target)
	case led:
		return nil
	}
	return runner.Refusing("%s has no standby leader that could be promoted", j.Cluster).
		Next("see `pgrun status`; site.yml with --limit to its hosts starts what is stopped")
}

// loss says what a promotion gives up.
func (is replay) loss(source string) string {
	if is.Commit == 0 {
		return fmt.Sprintf("what %s has written after the WAL position %s is lost", source, lsn(is.Received))
	}
	return fmt.Sprintf("what %s has committed after %s (%s ago, WAL position %s) may be lost", source,
		is.lastCommit().Format("2006-01-02 15:04:05.000Z"), time.Since(is.lastCommit()).Round(time.Second), lsn(is.Received))
}

// fence stops those members of the source that the run reaches. The others do that by themselves when they learn of
// the failover.
func (g Region) fence(ctx context.Context, t *runner.Target) error {
	switch {
	case t.Check || regions.SiteTakesOver(t.View):
		return nil
	case t.Given["to"] == t.Cluster:
		return g.act((*job).prepareFailover)(ctx, t)
	}
	is, err := fenced(ctx, t)
	if err != nil {
		return err
	}
	if is || rest.Standby(ctx, t, t.View) {
		return nil
	}
	return t.Ensure(ctx, procedure.Always("fencing", func(ctx context.Context, h modules.Host) error {
		_, err := h.Exec(ctx, modules.Command{Argv: program.ArgvNow(ctx, h, hostcmd.Fence(), fencingPath, "now"),
			Deadline: 2 * member.Settle})
		return err
	}))
}

func (j *job) prepareFailover(ctx context.Context) error {
	if err := j.resume(ctx); err != nil {
		return err
	}
	if leads, _ := j.holdsLock(ctx); !leads || !j.side.Standby() { // a member that is down has no clients
		return nil
	}
	return j.keepClientsOut(ctx)
}

// resume ends a pause, in which Patroni promotes nobody. An interrupted switchover may have left it.
func (j *job) resume(ctx context.Context) error {
	if !j.isJournalWriter() || !j.side.Standby() && j.open == nil {
		return nil
	}
	var steps []modules.Module
	if j.side.Pause {
		steps = append(steps, j.patch("resume Patroni", resumed(j.View)))
	}
	led := func(ctx context.Context, r modules.Reader) (string, error) {
		if _, is := rest.OwnSide(ctx, r, j.View).Find(func(t rest.Told) bool { return t.Node.HoldsLock() }); is {
			return "", nil
		}
		return "no member has the leader lock", nil
	}
	return j.Ensure(ctx, append(steps, modules.Until{Name: "there is a leader", Met: led})...)
}

// force promotes the side or the site that is left.
func (g Region) force(ctx context.Context, t *runner.Target) error {
	switch {
	case regions.SiteTakesOver(t.View):
		return g.promoteAtSite(ctx, t)
	case t.Given["to"] != t.Cluster:
		return nil
	}
	return g.act((*job).force)(ctx, t)
}

// force is done by any member, and the standby leader reports the loss. The journal is opened only with the
// promotion: until then the source may come back, and nothing is to be given up.
func (j *job) force(ctx context.Context) error {
	if !j.side.Standby() && !j.continues(regions.Failover) {
		return nil
	}
	if j.isJournalWriter() && j.side.Standby() {
		promote := func(ctx context.Context, h modules.Host) error {
			others := rest.OtherSide(ctx, h, j.View)
			if writer, writes := others.Writer(); writes {
				return refuseWriter(other(j.View), writer.Name, j.Cluster)
			}
			what := j.Cluster + " is taking over from " + other(j.View)
			if err := j.openJournal(ctx, h, regions.Failover, regions.Force, what); err != nil {
				return err
			}
			return j.takeWrites(ctx, h, max(others.Epoch()+1, j.side.Own.Epoch+1, time.Now().Unix()))
		}
		if err := j.Ensure(ctx, procedure.Always("promotion", promote)); err != nil {
			return err
		}
	}
	if err := awaitWriter(ctx, j.Target, other(j.View)); err != nil {
		return err
	}
	if !rest.Of(j.Host).TakesWrites(ctx, j) {
		return nil
	}
	return j.finishPromotion(ctx)
}

// awaitWriter waits until a member takes writes, which then reports what it lacks.
func awaitWriter(ctx context.Context, t *runner.Target, source string) error {
	var writer string
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		for p := range t.Each("postgres") {
			if len(t.Unreached([]runner.Peer{p})) == 0 && rest.Of(p).TakesWrites(ctx, r) {
				writer = p.Name
				return "", nil
			}
		}
		return "no member of this run does yet: see `journalctl -u patroni`", nil
	}
	err := t.Ensure(ctx, modules.Until{Name: t.Cluster + " takes writes", Met: met, Every: 5 * soon})
	if writer != t.Host.Name {
		return err
	}
	is, err := readReplay(ctx, t, t.View)
	if err != nil {
		return err
	}
	t.Measured(fmt.Sprintf("%s has taken over: %s", t.Given["to"], is.loss(source)),
		map[string]int64{"last_commit_us": is.lastCommit().UnixMicro(), "wal_position": is.Received})
	return nil
}

// settle creates on the new primary what a standby cannot have, and waits for the balancers.
func (g Region) settle(ctx context.Context, t *runner.Target) error {
	if t.Check || regions.SiteTakesOver(t.View) || t.Given["to"] != t.Cluster {
		return nil
	}
	if !rest.Of(t.Host).TakesWrites(ctx, t) {
		return nil
	}
	if err := g.Lead(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, modules.Always("a client can write", modules.Change{Waits: true, Deadline: member.Settle,
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := g.write(ctx, h, t); err != nil {
				t.Warn("%s has taken over, but %v", t.Cluster, err)
			}
			return nil
		}}))
}
