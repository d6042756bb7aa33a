// Package majorupgrade upgrades a cluster to another major version of PostgreSQL with pg_upgrade --link, and rolls it
// back.
//
// Until the leader marks the upgrade as committed in the procedure state, any member can make the whole cluster roll
// back to the old data, whose tables are still unchanged. Only two things in the leader's old data have changed by
// then: pg_upgrade has renamed pg_control, which a rollback reverts, and the slots in patroni.lose_slots have been
// removed, which is permanent. See docs/major-upgrade.md.
package majorupgrade

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/upgradestate"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// Upgrade holds what an upgrade needs from the patroni section.
type Upgrade struct {
	member.Member
	Strict             int      // number of synchronous replicas that every commit requires
	LongestTransaction int      // in seconds
	Slots, LoseSlots   []string // the permanent slots, and the slots that may be lost
	// Configure writes Patroni's files for the wanted version.
	Configure func(context.Context, *runner.Target) error
	Run       *Run
}

// Run is the state that a host keeps between plays.
type Run struct {
	rehearsed     *source // on the leader, if the rehearsal has passed
	predicted     time.Duration
	begun         bool // this run passed its rehearsal, so a rollback means that the run failed
	resumePoolers func(context.Context) error
	advice        []string // what advise has printed
}

// Actions returns the actions of major-upgrade.yml and major-upgrade-undo.yml.
func (u Upgrade) Actions() []runner.Action {
	consent := runner.Consent()
	consent.Unless = "rehearse"
	return []runner.Action{
		{Name: upgradestate.Rehearse, Do: u.runRehearsal, Takes: []runner.Variable{
			{Name: "rehearse", Form: "true", What: "true, to test the upgrade without downtime",
				Valid: maintenance.ValidTrue},
			{Name: "finish", Form: "true", What: "true, to remove the old data, after which no rollback is possible",
				Valid: maintenance.ValidTrue},
			consent,
		}},
		{Name: upgradestate.Begin, Do: u.beginUpgrade},
		{Name: upgradestate.Detach, Do: u.withRollback((*job).detachReplica)},
		{Name: upgradestate.Stop, Do: u.withRollback((*job).stopLeader)},
		{Name: upgradestate.Convert, Do: u.withRollback((*job).convertData)},
		{Name: upgradestate.Link, Do: u.withRollback((*job).prepareLink)},
		{Name: upgradestate.Lead, Do: u.inPhases((*job).startNewLeader, upgradestate.Begun, upgradestate.Committed,
			upgradestate.Upgraded,
			upgradestate.Finishing)},
		{Name: upgradestate.Return, Do: u.inPhases((*job).rollBackLeader, upgradestate.Begun, upgradestate.Returning)},
		{Name: upgradestate.Rejoin, Do: u.inPhases((*job).rollBackReplica, upgradestate.Begun, upgradestate.Returning)},
		{Name: upgradestate.Returned, Do: u.inPhases((*job).finishRollback, upgradestate.Returning)},
		{Name: upgradestate.Follow, Do: u.inPhases((*job).startNewReplica, upgradestate.Committed)},
		{Name: upgradestate.Serve, Do: u.inPhases((*job).markUpgraded, upgradestate.Committed)},
		{Name: upgradestate.Analyze, Do: u.inPhases((*job).analyzeDatabases, upgradestate.Upgraded)},
		{Name: upgradestate.Finish, Do: u.inPhases((*job).beginFinishing, upgradestate.Upgraded)},
		{Name: upgradestate.Clean, Do: u.inPhases((*job).deleteOldData, upgradestate.Finishing)},
		{Name: upgradestate.Close, Do: u.inPhases((*job).closeProcedure, upgradestate.Finishing, upgradestate.Undone)},
		{Name: upgradestate.Advise, Do: u.repeatAdvice},
		{Name: upgradestate.Undoable, Do: u.checkUndo, Takes: []runner.Variable{runner.Consent()}},
		{Name: upgradestate.Undo, Do: u.inPhases((*job).beginUndo, upgradestate.Committed, upgradestate.Upgraded)},
		{Name: upgradestate.Halt, Do: u.inPhases((*job).stopForUndo, upgradestate.Undoing)},
		{Name: upgradestate.Revive, Do: u.inPhases((*job).promoteRollbackReplica, upgradestate.Undoing)},
		{Name: upgradestate.Recopy, Do: u.inPhases((*job).wipeForReinit, upgradestate.Undone)},
	}
}

// variables are the variables of major-upgrade.yml.
type variables struct{ rehearse, finish bool }

func parseVariables(t *runner.Target) variables {
	return variables{rehearse: t.Given["rehearse"] != "", finish: t.Given["finish"] != ""}
}

// job is a host's part in an upgrade.
type job struct {
	*runner.Target
	upgrade  Upgrade
	plan     *upgradestate.Plan
	old, new postgres.Installation
}

type step func(*job, context.Context) error

func (u Upgrade) newJob(t *runner.Target, plan *upgradestate.Plan) *job {
	return &job{Target: t, upgrade: u, plan: plan, old: postgres.Of(t.View, plan.From), new: postgres.Of(t.View, plan.To)}
}

// inPhases returns an action that runs a step only if the upgrade is in one of the given phases.
func (u Upgrade) inPhases(do step, phases ...upgradestate.Phase) func(context.Context, *runner.Target) error {
	return func(ctx context.Context, t *runner.Target) error {
		// In check mode, the rehearsal step prints the plan instead. With -e rehearse=true, the operator has not consented to
		// a real upgrade.
		if t.Check || parseVariables(t).rehearse {
			return nil
		}
		plan, err := upgradestate.Read(ctx, t.Get, t.View)
		if err != nil {
			return err
		}
		if plan == nil || !slices.Contains(phases, plan.Phase) {
			return nil
		}
		return do(u.newJob(t, plan), ctx)
	}
}

// withRollback returns an action whose failure makes all members roll back.
func (u Upgrade) withRollback(do step) func(context.Context, *runner.Target) error {
	return u.inPhases(func(j *job, ctx context.Context) error { return j.rollBackOnError(ctx, do) }, upgradestate.Begun)
}

// rollBackOnError runs a step, and makes all members roll back if the step fails or if a member has left the run.
func (j *job) rollBackOnError(ctx context.Context, do step) error {
	if gone := j.Unreached(j.Group("postgres")); len(gone) > 0 {
		return j.plan.GiveUp(ctx, j.Target, gone[0]+" has left the run")
	}
	return j.plan.OrReturn(ctx, j.Target, do(j, ctx))
}

// applyChange makes a change that is safe to repeat.
func (j *job) applyChange(ctx context.Context, imperative string,
	apply func(context.Context, modules.Host) error,
) error {
	return j.Ensure(ctx, procedure.Do(imperative, apply))
}

// enterPhase returns the step that records a phase in the procedure state.
func (j *job) enterPhase(phase upgradestate.Phase) modules.Module {
	return procedure.SaveState("procedure state: "+string(phase), func(ctx context.Context, h modules.Host) error {
		j.plan.Phase = phase
		return j.plan.Write(ctx, h, j.Observer)
	})
}

func (j *job) isLeader() bool { return j.Host.Name == j.plan.Leader }

func (j *job) isRollbackReplica() bool { return j.Host.Name == j.plan.Kept }
