package region

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/guard/partner"
	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/internal/slotgap"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/runner"
)

// checkFailover refuses a failover while any host in the run sees the source accept writes, and reports what may be
// lost.
func (g Region) checkFailover(ctx context.Context, t *runner.Target) error {
	given := regionstate.ParseVariables(t.Given)
	to, consent := given.To, given.Consent
	switch {
	case regionstate.SiteTakesOver(t.View):
		return checkSiteFailover(ctx, t, to)
	case consent != "" && consent != to:
		return runner.Refusing("-e consent names %s, but the failover is to %s", consent, to).
			Next("run this again %s", advice.Consent(to))
	case to == t.Cluster:
		return g.readAction((*job).checkSourceLost)(ctx, t)
	}
	// The source's etcd may be lost, so only its members are queried.
	own := standbykit.MergeAnswers(t.Cluster, rest.OwnSide(ctx, t, t.View))
	if own.Primary == "" {
		return nil
	}
	own = own.Merge(partner.FromReport(standbykit.ReportSide(ctx, t.Observer, false))) // Patroni may have lost etcd
	other := queryPartner(ctx, t, t.Observer).Merge(partner.FromReport(t.PartnerSide))
	verdict := partner.Compare(own, other)
	// Between two running primaries that no failover orders, the operator's choice wins.
	if isChosen := verdict == partner.Tied && other.Primary != ""; verdict != partner.Superseded && !isChosen {
		return refuseWriter(t.Cluster, own.Primary, to)
	}
	t.Plan(0, "is fenced, because %s has taken over: region-rejoin.yml preserves this host's data", to)
	return wouldChange(ctx, t)
}

func refuseWriter(source, member, to string) error {
	return runner.Refusing("%s accepts writes (%s), so %s is not promoted as a second primary", source, member, to).
		Next("if the two clusters can reach each other, a switchover loses nothing, so run "+
			"`pgrun region-switchover.yml -e to=%s`", to).
		Next("otherwise stop Patroni on all members of %s, or power them off, and run this again", source)
}

func (j *job) checkSourceLost(ctx context.Context) error {
	open := j.refuseOpen(regionstate.Switchover, regionstate.Failover)
	if err := errors.Join(open, fence.Check(ctx, j.Observer)); err != nil {
		return err
	}
	if !j.side.Standby() {
		return j.checkAlreadyPromoted(ctx)
	}
	if writer, writes := rest.OtherSide(ctx, j, j.View).Writer(); writes {
		return refuseWriter(standbykit.PartnerName(j.View), writer.Name, j.Cluster)
	}
	isLeader, _ := j.holdsLock(ctx) // a member that is down is no reason to refuse
	j.announceFailover(ctx, isLeader)
	if !isLeader {
		return j.refuseLeaderless(ctx)
	}
	if _, replay := standbykit.Foreign(j.View); replay {
		if err := j.refuseRunningSource(ctx, j); err != nil {
			return err
		}
	}
	replay, err := standbykit.ReadReplay(ctx, j, j.View)
	if err != nil {
		return err
	}
	if replay.Streams && replay.Heard { // the source may be alive even though its REST API is unreachable
		return refuseWriter(standbykit.PartnerName(j.View), "its WAL is still arriving", j.Cluster)
	}
	warnIfBackupsEnd(j.Target)
	j.Plan(0, "is promoted: %s", describeLoss(replay, standbykit.PartnerName(j.View)))
	j.planLastReplay(ctx)
	return wouldChange(ctx, j.Target)
}

func (j *job) checkAlreadyPromoted(ctx context.Context) error {
	if partner.Compare(describeOwn(j.View, j.side), queryPartner(ctx, j, j.Observer)) == partner.Superseded {
		return runner.Refusing("%s has taken over from %s by a failover", standbykit.PartnerName(j.View), j.Cluster).
			Next("start %s if it is stopped, and run `pgrun region-rejoin.yml -e consent=%s`", standbykit.PartnerName(j.View),
				j.Cluster).
			Next("then run region-switchover.yml")
	}
	if j.open == nil {
		return nil
	}
	return wouldChange(ctx, j.Target)
}

// refuseLeaderless refuses a failover to a cluster that has no standby leader. A cluster that a switchover has stopped
// is accepted without one. Call it before fencing the source.
func (j *job) refuseLeaderless(ctx context.Context) error {
	_, hasLeader := rest.OwnSide(ctx, j, j.View).Find(func(t rest.Told) bool { return t.Node.HoldsLock() && t.Node.Up() })
	switch {
	case j.side.Own.Stopped != "":
		j.Plan(0, "accepts writes again: if %s was promoted, what it has written since %s is lost",
			standbykit.PartnerName(j.View),
			time.UnixMilli(j.side.Own.StoppedMS).UTC().Format(time.RFC3339))
		return wouldChange(ctx, j.Target)
	case hasLeader:
		return nil
	}
	return runner.Refusing("%s has no standby leader that could be promoted", j.Cluster).
		Next("to find the cause, run `pgrun status`").
		Next("to start stopped members, run site.yml with --limit set to that cluster's hosts")
}

// describeLoss describes the data that a promotion loses.
func describeLoss(s standbykit.Replay, source string) string {
	if s.Commit == 0 {
		return fmt.Sprintf("what %s has written after the WAL position %s is lost", source, formatLSN(s.Received))
	}
	return fmt.Sprintf("what %s has committed after %s (%s ago, WAL position %s) may be lost", source,
		s.LastCommit().Format("2006-01-02 15:04:05.000Z"), time.Since(s.LastCommit()).Round(time.Second),
		formatLSN(s.Received))
}

// fenceSource stops the source cluster's reachable members. Unreachable members stop themselves when they detect the
// failover.
func (g Region) fenceSource(ctx context.Context, t *runner.Target) error {
	switch {
	case t.Check || regionstate.SiteTakesOver(t.View):
		return nil
	case isTakingOver(t):
		return g.writeAction((*job).prepareFailover)(ctx, t)
	}
	fenced, err := fence.IsSet(ctx, t)
	if err != nil {
		return err
	}
	if fenced || rest.Standby(ctx, t, t.View) {
		return nil
	}
	label := modules.Verb("fence").Of("this member")
	return t.Ensure(ctx, procedure.Step("fencing", label, func(ctx context.Context, h modules.Host) error {
		_, err := h.Exec(ctx, modules.Command{Argv: program.ArgvNow(ctx, h, hostcmd.Fence(), fence.Path, "now"),
			Deadline: 2 * member.Settle})
		return err
	}))
}

func (j *job) prepareFailover(ctx context.Context) error {
	if err := j.resumePatroni(ctx); err != nil {
		return err
	}
	if isLeader, _ := j.holdsLock(ctx); !isLeader || !j.side.Standby() { // a member that is down has no clients
		return nil
	}
	return j.blockClients(ctx)
}

// resumePatroni resumes Patroni, because a paused Patroni promotes no member. An interrupted switchover may have left
// Patroni paused.
func (j *job) resumePatroni(ctx context.Context) error {
	if !j.isJournalWriter() || !j.side.Standby() && j.open == nil {
		return nil
	}
	var steps []modules.Module
	if j.side.Pause {
		steps = append(steps, j.kit().PatchStep("resume Patroni", resumePatch(j.View)))
	}
	return j.Ensure(ctx, append(steps, j.kit().UntilLeader("there is a leader", patronikit.HoldsLock))...)
}

// forceFailover promotes the surviving cluster or site.
func (g Region) forceFailover(ctx context.Context, t *runner.Target) error {
	switch {
	case regionstate.SiteTakesOver(t.View):
		return g.promoteAtSite(ctx, t, regionstate.ParseVariables(t.Given).To)
	case !isTakingOver(t):
		return nil
	}
	return g.writeAction((*job).forcePromotion)(ctx, t)
}

// forcePromotion promotes the standby cluster in a failover. It can run on any member.
func (j *job) forcePromotion(ctx context.Context) error {
	// The failover is not recorded until the promotion itself, so there is nothing to abort if the source comes back
	// earlier.
	if !j.side.Standby() && !j.isOpen(regionstate.Failover) {
		return nil
	}
	if j.isJournalWriter() && j.side.Standby() {
		promote := func(ctx context.Context, h modules.Host) error {
			others := rest.OtherSide(ctx, h, j.View)
			if writer, writes := others.Writer(); writes {
				return refuseWriter(standbykit.PartnerName(j.View), writer.Name, j.Cluster)
			}
			what := j.Cluster + " is taking over from " + standbykit.PartnerName(j.View)
			if err := j.openJournal(ctx, h, regionstate.Failover, regionstate.Force, what); err != nil {
				return err
			}
			if err := slotgap.Record(ctx, h, j.View, j.region.Prefix(j.View), "the failover of regions"); err != nil {
				return err
			}
			return j.commitPromotion(ctx, h, max(others.Epoch()+1, j.side.Own.Epoch+1, time.Now().Unix()))
		}
		if err := j.Ensure(ctx, procedure.Step("promotion", modules.Verb("promote").Of(j.Cluster), promote)); err != nil {
			return err
		}
	}
	if err := j.region.awaitWriter(ctx, j.Target, standbykit.PartnerName(j.View)); err != nil {
		return err
	}
	if !rest.Of(j.Host).TakesWrites(ctx, j) {
		return nil
	}
	return j.finishPromotion(ctx)
}

// awaitWriter waits until a member accepts writes. That member then reports the data loss.
func (g Region) awaitWriter(ctx context.Context, t *runner.Target, source string) error {
	var writer string
	wait := g.reachedKit(t).UntilLeader(t.Cluster+" accepts writes", func(c patronikit.Candidate) bool {
		if patronikit.IsPrimary(c) {
			writer = c.Name
		}
		return writer != ""
	})
	wait.Every = 5 * fastPoll
	err := t.Ensure(ctx, wait)
	if writer != t.Host.Name {
		return err
	}
	replay, err := standbykit.ReadReplay(ctx, t, t.View)
	if err != nil {
		return err
	}
	reportTakeover(t, replay, regionstate.ParseVariables(t.Given).To, source)
	return nil
}

func reportTakeover(t *runner.Target, s standbykit.Replay, successor, source string) {
	t.Measured(advice.Format("%s has taken over: %s", successor, describeLoss(s, source)),
		map[string]int64{"last_commit_us": s.LastCommit().UnixMicro(), "wal_position": s.Received})
}

// finishFailover runs on the new primary. It creates the objects that a standby cannot have, and waits for the load
// balancers.
//
// Bounded: one write through each balancer, after the promotion.
func (g Region) finishFailover(ctx context.Context, t *runner.Target) error {
	if t.Check || regionstate.SiteTakesOver(t.View) || !isTakingOver(t) {
		return nil
	}
	if !rest.Of(t.Host).TakesWrites(ctx, t) {
		return nil
	}
	if err := g.Lead(ctx, t); err != nil {
		return err
	}
	return t.Ensure(ctx, modules.Always("a client can write", modules.Change{Waits: true, Deadline: member.Settle,
		Label: modules.VerbWait.Of("until a client can write"),
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := outage.AwaitWrite(ctx, h, g.Probe(t)); err != nil {
				t.Warn("%s has taken over, but %v", t.Cluster, err)
			}
			return nil
		}}))
}
