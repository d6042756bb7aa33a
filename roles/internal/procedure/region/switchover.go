package region

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/host/controldata"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/fence"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/internal/status/reconnection"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// needsSwitch reports whether this cluster still has to change its role (primary or standby) for the switchover.
func (j *job) needsSwitch() bool { return isTakingOver(j.Target) == j.side.Standby() }

// checkSwitchover refuses a switchover unless both clusters are healthy.
func (j *job) checkSwitchover(ctx context.Context) error {
	j.region.Run.isSwitchover = true
	if err := errors.Join(j.refuseOpen(regionstate.Switchover), fence.Check(ctx, j.Observer)); err != nil {
		return err
	}
	switch {
	case j.open != nil && regionstate.ParseVariables(j.open.Given).To != j.given.To:
		return j.refuseOpen()
	case j.open != nil:
		return j.checkResumable(ctx)
	case !j.needsSwitch():
		return nil
	}
	if err := j.region.Healthy(ctx, j.Observer); err != nil {
		return err
	}
	return j.checkReady(ctx)
}

// checkResumable runs when an interrupted switchover is resumed. If the source still accepts writes, it repeats the
// checks, since the interrupted run may have ended hours ago.
func (j *job) checkResumable(ctx context.Context) error {
	_, here := rest.OwnSide(ctx, j, j.View).Writer()
	if _, there := rest.OtherSide(ctx, j, j.View).Writer(); j.needsSwitch() && (here || there) {
		return j.checkReady(ctx)
	}
	j.Plan(0, "resumes the switchover to %s", j.given.To)
	return wouldChange(ctx, j.Target)
}

func (j *job) checkReady(ctx context.Context) error {
	if err := j.checkSuccessor(ctx); err != nil {
		return err
	}
	servers := slices.Concat(j.Group("postgres"), j.Partner().Group("postgres")) // the clusters swap their roles
	if err := reconnection.Require(ctx, j.Observer, servers, j.region.Timing.Loops(2)); err != nil {
		return err
	}
	if _, is := standbykit.Foreign(j.View); is {
		return j.checkAdoptionReady(ctx)
	}
	if isTakingOver(j.Target) {
		if err := j.checkPrerequisites(ctx); err != nil {
			return err
		}
	}
	isLeader, err := j.holdsLock(ctx)
	if err != nil {
		return err
	}
	if !isLeader {
		return nil
	}
	if isTakingOver(j.Target) {
		err = j.checkStandbyReady(ctx)
	} else {
		err = j.checkSourceReady(ctx)
	}
	if err != nil {
		return err
	}
	return wouldChange(ctx, j.Target)
}

// checkSuccessor looks, on the standby leader, at what clients and backups will meet after its promotion.
func (j *job) checkSuccessor(ctx context.Context) error {
	if !isTakingOver(j.Target) {
		return nil
	}
	isLeader, err := j.holdsLock(ctx)
	if !isLeader {
		return err
	}
	warnIfBackupsEnd(j.Target)
	routes, err := outage.AskBalancers(ctx, j.Observer)
	if err != nil {
		return err
	}
	own := rest.Cluster{Members: []rest.Member{{Name: j.Host.Name}}}
	if balancers := routes.ListUnreachable(own)[j.Host.Name]; len(balancers) > 0 {
		return runner.Refusing("%s, the standby leader of %s, cannot be reached from %s", j.Host.Name, j.Cluster,
			strings.Join(balancers, ", ")).Because("after its promotion, those balancers' clients could not write").
			Next("repair the network between them, and run this again").
			Next("or, to make another member the standby leader first, run `pgrun switchover.yml`")
	}
	routes.WarnOfUnchecked(j.Target)
	return nil
}

// warnIfBackupsEnd warns on a cluster that takes over, if only its partner has a repository.
func warnIfBackupsEnd(t *runner.Target) {
	hasArchive := func(p runner.Peer) bool { return p.Archive() != nil }
	if !hasArchive(t.Host) && slices.ContainsFunc(t.Partner().Group("postgres"), hasArchive) {
		t.Warn("%s has no repository, so backups and the archiving of WAL end when it takes over from %s: give it a "+
			"backup host or pgbackrest.s3, and run site.yml", t.Cluster, t.Partner().Name)
	}
}

func (j *job) checkSourceReady(ctx context.Context) error {
	if !rest.OtherSide(ctx, j, j.View).Standby() {
		return runner.Refusing("%s does not respond to %s as a standby cluster", standbykit.PartnerName(j.View), j.Host.Name).
			Next("check that patroni.rest_port is open between the two clusters").Next("to see both, run `pgrun status`")
	}
	if err := standbykit.RefuseLostSlot(ctx, j.Observer); err != nil {
		return err
	}
	if err := j.announceSwitchover(ctx); err != nil {
		return err
	}
	if err := j.region.Unused(ctx, j.Observer); err != nil {
		return err
	}
	return j.awaitCatchUp(ctx)
}

func (j *job) checkStandbyReady(ctx context.Context) error {
	j.Plan(0, "is promoted when it has replayed all WAL of %s", standbykit.PartnerName(j.View))
	if err := j.announceSettings(ctx); err != nil {
		return err
	}
	replay, err := standbykit.ReadReplay(ctx, j, j.View)
	if err != nil {
		return err
	}
	return replay.RefuseUnlessStreaming(j.View)
}

// refuseCollations refuses a host whose sort order differs from the one that the indexes were built with.
func (j *job) refuseCollations(ctx context.Context) error {
	affected, err := collation.SurveyServer(ctx, j, member.Server(j.View), pgcollation.Providers{})
	if len(affected) == 0 {
		return err
	}
	return runner.Refusing("%s has a different version of the collation library", j.Host.Name).
		Because("the indexes on text of these databases could give wrong results: %s",
			strings.Join(affected.ListNames(), ", ")).
		Next("give both clusters the same release of the operating system").
		Next("if they already run the same release, run REINDEX and ALTER DATABASE with REFRESH COLLATION VERSION on the " +
			"source")
}

// prepareSwitchover records the start of the switchover in both clusters. It pauses Patroni on the source,
// to prevent a failover there when the leader stops.
func (j *job) prepareSwitchover(ctx context.Context) error {
	isLeader, err := j.holdsLock(ctx)
	if err != nil {
		return err
	}
	if !isLeader || !j.needsSwitch() {
		return nil
	}
	j.plan.Leader = j.Host.Name
	what := "the writes are being switched over to " + j.given.To
	if err := j.Ensure(ctx, j.beginProcedure(regionstate.Switchover, regionstate.Prepare, what)); err != nil {
		return err
	}
	if isTakingOver(j.Target) {
		return nil
	}
	port, err := patronikit.ListensOn(ctx, j, member.Paths(j.View).Data)
	if err != nil {
		return err
	}
	pause := j.kit().PatchStep("pause Patroni", settings.Map{"pause": true})
	if port == "" { // an interrupted run stopped the server without recording it
		return j.Ensure(ctx, pause)
	}
	return j.Ensure(ctx, pause, j.kit().UntilPaused())
}

// demoteSource stops the source cluster's primary and reconfigures that cluster as a standby.
func (j *job) demoteSource(ctx context.Context) error {
	if !j.needsSwitch() || j.plan.Leader != j.Host.Name {
		return nil
	}
	if isTakingOver(j.Target) {
		return j.blockClients(ctx)
	}
	return j.Ensure(ctx, procedure.Step("stop PostgreSQL, and make the cluster a standby",
		modules.Verb("run").Of("the demotion of "+j.Cluster+" to a standby cluster"),
		func(ctx context.Context, h modules.Host) error {
			if err := j.recheckReplay(ctx, h); err != nil {
				return j.recordFailure(ctx, h, err)
			}
			err := j.refuseUnannounced(ctx, h)
			if err != nil {
				return j.recordFailure(ctx, h, err)
			}
			began := time.Now()
			if j.region.Run.releasePoolers, err = j.Hold(ctx); err != nil {
				j.Warn("transactions of PgBouncer's clients may have been cut off: %v", err)
			}
			// Do not leave this to Patroni: version 4.0 would do an immediate shutdown, without sending the last WAL.
			checkpoint, err := j.stopPrimary(ctx, h)
			if err != nil {
				return j.recordFailure(ctx, h, err) // PgBouncer is resumed automatically
			}
			stopped := standbykit.RecordPatch(j.View, settings.Map{"stopped": checkpoint, "stopped_ms": began.UnixMilli()})
			return j.kit().PatchConfig(ctx, h, standbykit.Following(j.View).With(stopped))
		}))
}

// disconnectClients makes PgBouncer disconnect its clients while the other cluster is promoted.
func (j *job) disconnectClients(ctx context.Context) error {
	if j.region.Run.releasePoolers == nil || !j.side.Standby() {
		return nil
	}
	const name = "disconnect PgBouncer's clients"
	return j.Ensure(ctx, procedure.Do(name, func(ctx context.Context, _ modules.Host) error {
		if err := j.region.Run.releasePoolers(ctx); err != nil {
			j.Warn("clients of PgBouncer in %s may wait, instead of connecting to %s: %v", j.Cluster,
				standbykit.PartnerName(j.View), err)
		}
		return nil
	}))
}

// stopPrimary stops the only server that could accept writes, and returns its shutdown checkpoint.
//
// Gauge: the shutdown checkpoint.
func (j *job) stopPrimary(ctx context.Context, h modules.Host) (checkpoint string, err error) {
	writer, writes := rest.OwnSide(ctx, h, j.View).Writer()
	if !j.side.Pause || writes && writer.Name != j.Host.Name {
		return "", errors.New("someone has resumed Patroni meanwhile, or another member is the leader")
	}
	// Use --no-wait: the server exits only after archiving its last WAL, and clients need not wait for that.
	pg := postgres.Wanted(j.View)
	// Ignore the error: the server may already be down.
	_ = asPostgres(ctx, h, pg.Bin+"/pg_ctl", "stop", "--mode=fast", "--no-wait", "--pgdata="+pg.Data)
	written := func(ctx context.Context, r modules.Reader) (string, error) {
		port, _ := patronikit.ListensOn(ctx, r, pg.Data)
		control, err := controldata.Read(ctx, r, pg.Bin, pg.Data)
		if err != nil {
			return "", err
		}
		switch {
		case control.State == controldata.ShutDown:
			checkpoint = control.Checkpoint.String()
			return "", nil
		case port == "":
			return "", modules.Hopeless(fmt.Errorf("its data is in the state %s, but should be shut down", control.State))
		}
		return "it is " + control.State, nil
	}
	err = modules.Wait(ctx, h, modules.Until{Name: "the shutdown checkpoint", For: "the shutdown checkpoint",
		Met: written, Every: fastPoll,
		Deadline: patronikit.Timeout, Failed: j.kit().ReportServer().AsFailed()})
	return checkpoint, err
}

func resumePatch(v *runner.View) settings.Map {
	return settings.Map{"pause": nil}.With(standbykit.RecordPatch(v, settings.Map{"stopped": nil, "stopped_ms": nil}))
}

// resumeSource resumes the former source: as the standby, or as the primary again if the other cluster declined the
// promotion.
//
// Bounded: the other cluster has decided in the play before.
func (j *job) resumeSource(ctx context.Context) error {
	if isTakingOver(j.Target) {
		return j.reportSwitchover(ctx)
	}
	if !j.isJournalWriter() {
		return nil
	}
	promoted := j.side.Standby()
	decided := func(ctx context.Context, r modules.Reader) (string, error) {
		all := rest.OtherSide(ctx, r, j.View)
		if all.Epoch() > j.side.Own.Epoch { // Patroni would rewind the WAL that the other cluster has not received
			return "", runner.Refusing("%s has taken over by a failover meanwhile", standbykit.PartnerName(j.View)).
				Next("to set this cluster's data aside and make it the standby, run `pgrun region-rejoin.yml -e consent=%s`",
					j.Cluster)
		}
		_, declined := all.Find(func(t rest.Told) bool { return t.Side.Own.Declined == j.side.Own.Stopped })
		if _, promoted = all.Writer(); promoted || declined {
			return "", nil
		}
		return "it has neither been promoted nor declined the promotion, so no cluster accepts writes: run this again, or, " +
			"if one cluster is lost, run region-failover.yml to promote the other", nil
	}
	if j.side.Own.Stopped != "" {
		if err := j.Ensure(ctx, modules.Until{Name: standbykit.PartnerName(j.View) + " has decided", Met: decided,
			For:   standbykit.PartnerName(j.View) + " to be promoted or to decline",
			Every: fastPoll}); err != nil {
			return err
		}
	}
	resume := resumePatch(j.View)
	if !promoted {
		resume[standbykit.StandbyKey] = nil
		return j.Ensure(ctx, j.kit().PatchStep(j.Cluster+" accepts writes again", resume), j.region.Whole(j.Target))
	}
	resume[member.SlotsKey] = nil // on a standby the slots are unused, and would retain WAL
	live, err := rest.Of(j.Host).Config(ctx, j)
	if err != nil {
		return err
	}
	resume = resume.KeepLostSlots(live)
	return j.Ensure(ctx, j.kit().PatchStep("resume Patroni, as a standby cluster", resume), j.untilStreaming(),
		j.region.WakeSelfWhileWaiting(j.View, j.region.Whole(j.Target)))
}

// untilStreaming waits until the standby leader streams from the other cluster.
func (j *job) untilStreaming() modules.Until {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		if isStreaming(ctx, r, j.View) {
			return "", nil
		}
		return "no member streams from it as the standby leader yet", nil
	}
	return j.kit().UntilCluster(j.Cluster+" streams from "+standbykit.PartnerName(j.View), met)
}

func isStreaming(ctx context.Context, r modules.Reader, v *runner.View) bool {
	_, streams := rest.OwnSide(ctx, r, v).Find(func(t rest.Told) bool {
		return t.Node.HoldsLock() && t.Node.Replication == "streaming"
	})
	return streams
}
