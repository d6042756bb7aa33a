package region

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/etcd/journal"
	"github.com/pgrun/pgrun/roles/internal/etcd/lostquorum"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/internal/state/stored"
	"github.com/pgrun/pgrun/runner"
)

// Actions returns the actions of region-switchover.yml, region-failover.yml, region-rejoin.yml and recover-quorum.yml.
func (g Region) Actions() []runner.Action {
	to := runner.Variable{Name: "to", Form: "CLUSTER", What: "the standby cluster that takes over", Required: true,
		Valid: validSide}
	survivor := runner.Variable{Name: "to", Form: "CLUSTER", What: "the standby cluster, or the site, that takes over",
		Required: true, Survives: true, Valid: validSurvivor}
	consent := func(cluster string) runner.Variable {
		v := runner.Consent()
		v.What, v.Valid = v.What+" that "+cluster, validName
		return v
	}
	ifLost := consent("takes over") // without a terminal, a switchover requires consent only if it would lose something
	ifLost.Optional = true
	backups := declareOverride(regionstate.Switchover, ignoreBackups(),
		"wait neither for the source's archiver nor for its backup")
	failover := declareOverride(regionstate.Rejoin, ignoreFailover(),
		"give up the commits of a stopped cluster that has taken over")
	return append([]runner.Action{
		{Name: regionstate.Switchable, Unanimous: true, Do: g.readAction((*job).checkSwitchover),
			Takes: []runner.Variable{to, {
				Name: "checkpoint", Form: "LSN", Valid: validCheckpoint,
				What: "the latest checkpoint location of a stopped source that pgrun does not manage",
			}, ifLost, backups}},
		{Name: regionstate.Prepare, Do: g.writeAction((*job).prepareSwitchover)},
		{Name: regionstate.Demote, Do: g.duringProcedure(regionstate.Switchover, (*job).demoteSource)},
		{Name: regionstate.Promote, Do: g.duringProcedure(regionstate.Switchover, (*job).promoteStandby)},
		{Name: regionstate.Follow, Do: g.duringProcedure(regionstate.Switchover, (*job).resumeSource)},

		{Name: regionstate.Lost, Unanimous: true, Do: g.checkFailover,
			Takes: []runner.Variable{survivor, consent("takes over")}},
		{Name: regionstate.Fence, Do: g.fenceSource},
		{Name: regionstate.Force, Do: g.forceFailover},
		{Name: regionstate.Settle, Do: g.finishFailover},

		{Name: regionstate.Rejoinable, Unanimous: true, Do: g.readAction((*job).checkRejoin), Needs: needsPartner,
			Takes: []runner.Variable{consent("becomes the standby"), failover}},
		{Name: regionstate.Begin, Do: g.writeAction((*job).beginRejoin)},
		{Name: regionstate.Halt, Do: g.duringProcedure(regionstate.Rejoin, (*job).stopMember)},
		{Name: regionstate.SetAside, Do: g.duringProcedure(regionstate.Rejoin, (*job).setAside)},
		{Name: regionstate.Reseed, Do: g.duringProcedure(regionstate.Rejoin, (*job).reseedDCS)},

		{Name: regionstate.Close, Do: g.finishProcedure},
		{Name: regionstate.Verify, Do: g.reportOutcome},
	}, g.recoveryActions()...)
}

// declareOverride returns the variable for a playbook's only override.
func declareOverride(playbook string, opt override.Option, effect string) runner.Variable {
	valid := func(_ *runner.View, value string) error {
		if value != opt.Value {
			return fmt.Errorf("%q is not a check of %s.yml: the only one is %s", value, playbook, opt.Value)
		}
		return nil
	}
	return runner.Variable{Name: opt.Variable, Form: opt.Value, What: opt.Value + ", to " + effect, Valid: valid}
}

func validName(v *runner.View, name string) error {
	switch {
	case name == v.Cluster || name == v.Partner().Name:
		return nil
	case v.Partner().Name == "":
		return fmt.Errorf("%q is not the name of the cluster, which is %s", name, v.Cluster)
	}
	return fmt.Errorf("%q is neither %s nor %s", name, min(v.Cluster, standbykit.PartnerName(v)),
		max(v.Cluster, standbykit.PartnerName(v)))
}

func validSide(v *runner.View, name string) error {
	if !cluster.Replicates(v) {
		return fmt.Errorf("%s is not a standby cluster and does not have one (cluster.standby_of); to move the leader "+
			"within a cluster, use switchover.yml", v.Cluster)
	}
	return validName(v, name)
}

func validSurvivor(v *runner.View, name string) error {
	if cluster.Replicates(v) {
		return validName(v, name)
	}
	if !slices.ContainsFunc(v.Group("postgres"), func(p runner.Peer) bool { return p.Site == name }) {
		return fmt.Errorf("%s has no standby cluster (cluster.standby_of), and no member at a site %q (cluster.site)",
			v.Cluster, name)
	}
	return nil
}

func needsPartner(v *runner.View) {
	if v.Partner().Name == "" {
		v.Problem("", "region-rejoin.yml is for a cluster and its standby cluster (cluster.standby_of: NAME), and %s is "+
			"neither; exclude other clusters with --limit", v.Cluster)
	}
}

// plan is the data in a cluster's procedure state.
type plan struct {
	Leader  string    `json:"leader,omitempty"` // the source's leader, which hands over
	Began   time.Time `json:"began"`
	Failure string    `json:"failure,omitempty"` // why the switchover was aborted
}

// job is a host's part in a procedure, with the state read from etcd at the start of a step.
type job struct {
	*runner.Target
	region Region
	given  regionstate.Variables
	side   rest.Side
	open   *runner.Journal // nil if no procedure is open
	plan   plan
}

func (g Region) newJob(t *runner.Target) *job {
	return &job{Target: t, region: g, given: regionstate.ParseVariables(t.Given)}
}

type (
	step   func(*job, context.Context) error
	action func(context.Context, *runner.Target) error
)

// readAction returns an action that also runs in check mode.
func (g Region) readAction(do step) action {
	return func(ctx context.Context, t *runner.Target) (err error) {
		j := g.newJob(t)
		if j.side, _, err = g.ReadSide(ctx, t.Get, t.View); err != nil {
			return err
		}
		if j.open, err = journal.Read(ctx, t, t.View); err != nil {
			return err
		}
		if err := importstate.RefuseOther(j.open); err != nil {
			return err
		}
		if j.open != nil {
			stored, err := stored.Decode[plan](j.open, j.open.Procedure)
			if err != nil {
				return err
			}
			j.plan = *stored
		}
		return do(j, ctx)
	}
}

// writeAction returns an action that is skipped in check mode, where the first step prints the plan.
func (g Region) writeAction(do step) action {
	return func(ctx context.Context, t *runner.Target) error {
		if t.Check {
			return nil
		}
		return g.readAction(do)(ctx, t)
	}
}

// duringProcedure returns an action that runs only while the named procedure is in progress in this cluster.
func (g Region) duringProcedure(name string, do step) action {
	return g.writeAction(func(j *job, ctx context.Context) error {
		if !j.isOpen(name) {
			return nil
		}
		return do(j, ctx)
	})
}

func (j *job) kit() patronikit.Kit { return j.region.Kit(j.Target) }

// reachedKit does not query the members that may be lost.
func (g Region) reachedKit(t *runner.Target) patronikit.Kit {
	return g.Kit(t).Among(lostquorum.Reached(t.Observer, "postgres")...)
}

func (j *job) isOpen(name string) bool { return j.open != nil && j.open.Procedure == name }

// isTakingOver reports whether this is the cluster that will accept writes.
func isTakingOver(t *runner.Target) bool { return regionstate.ParseVariables(t.Given).To == t.Cluster }

func (j *job) isJournalWriter() bool { return procedure.IsJournalWriter(j.Target) }

// holdsLock reports whether this host is the primary or the standby leader of its cluster.
func (j *job) holdsLock(ctx context.Context) (bool, error) { return member.HoldsLock(ctx, j.Observer) }

func (j *job) beginProcedure(name, step, what string) modules.Module {
	return procedure.SaveState("procedure state: "+name, func(ctx context.Context, h modules.Host) error {
		return j.openJournal(ctx, h, name, step, what)
	})
}

// openJournal records that the named procedure is in progress. It replaces the record of any other unfinished region
// procedure.
func (j *job) openJournal(ctx context.Context, h modules.Host, name, step, what string) error {
	fresh := &runner.Journal{Procedure: name, Step: step, What: what, Owner: j.Operator, Given: j.Given}
	if j.open != nil {
		fresh.Revision = j.open.Revision
	}
	j.open, j.plan.Began, j.plan.Failure = fresh, time.Now(), ""
	return j.writeState(ctx, h)
}

func (j *job) writeState(ctx context.Context, h modules.Host) error {
	return stored.Write(ctx, h, j.View, j.open, j.plan)
}

// recordFailure stores a failure in the procedure state instead of returning it. A host that returned an error would
// leave the run, and so could not take part in the rollback.
func (j *job) recordFailure(ctx context.Context, h modules.Host, cause error) error {
	j.plan.Failure = j.Host.Name + ": " + cause.Error()
	return j.writeState(ctx, h)
}

// refuseOpen refuses if a procedure is unfinished, unless that procedure is named in the arguments.
func (j *job) refuseOpen(but ...string) error {
	if j.open == nil || slices.Contains(but, j.open.Procedure) {
		return nil
	}
	for _, p := range regionstate.Procedures() {
		if p.Name == j.open.Procedure {
			return p.Refusal(j.View, *j.open)
		}
	}
	return runner.Refusing("%s is unfinished in %s", j.open.Procedure, j.Cluster).Because("%s", j.open.What).
		Next("complete that procedure first")
}

func wouldChange(ctx context.Context, t *runner.Target) error {
	return procedure.WouldChange(ctx, t, "the region change")
}

// finishProcedure records in etcd that the switchover, failover or rejoin has finished.
func (g Region) finishProcedure(ctx context.Context, t *runner.Target) error {
	// A switchover is finished in both clusters. Other procedures skip the cluster that -e consent does not name, because
	// that cluster may have lost its etcd. A running standby cluster is never skipped: it may still record an unfinished
	// switchover that the failover has ended.
	if t.Check || regionstate.SiteTakesOver(t.View) {
		return nil
	}
	// The first cluster that reports an aborted switchover stops the run. The other one must still close its procedure.
	ctx = context.WithoutCancel(ctx)
	if err := unblockClients(ctx, t); err != nil { // for a member that was not promoted after all
		return err
	}
	isNamed := regionstate.ParseVariables(t.Given).Consent == t.Cluster
	if !g.Run.isSwitchover && !isNamed && !rest.Standby(ctx, t, t.View) {
		return nil
	}
	return g.writeAction((*job).closeProcedure)(ctx, t)
}

func (j *job) closeProcedure(ctx context.Context) error {
	// Keep the procedure open in a stopped cluster, which may have WAL that the other cluster lacks.
	if j.open == nil || !j.isJournalWriter() || j.side.Own.Stopped != "" {
		return nil
	}
	err := j.Ensure(ctx, procedure.SaveState("procedure state: closed", func(ctx context.Context, h modules.Host) error {
		return journal.Close(ctx, h, j.View, j.open)
	}))
	if err != nil {
		return err
	}
	if j.plan.Failure != "" && j.region.Run.isSwitchover {
		return modules.Hint(errors.New("the switchover was aborted with no data loss: "+j.plan.Failure),
			"once both clusters are healthy, run region-switchover.yml again")
	}
	return nil
}
