package imports

import (
	"context"
	"errors"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
)

// checkUndo is the first play of import-undo.yml.
func (p *participant) checkUndo(ctx context.Context) error {
	if p.ignores(ignoreSource) && p.isIn(importstate.Opening, importstate.Switched, importstate.SwitchingBack) {
		return runner.Refusing("clients cannot go back to a source that is ignored").Next("leave out -e ignore=source").
			Next("or, to stay with %s, run `pgrun import-switchover.yml -e ignore=source`", p.Cluster)
	}
	if err := p.settleInterrupted(ctx); err != nil {
		return err
	}
	p.run.isChecked = true
	switch {
	case p.plan == nil:
		p.Warn("no import is open in %s, so nothing is rolled back", p.Cluster)
		return nil
	case p.isIn(importstate.Finishing):
		return p.plan.Refuse("reverse replication has ended, so there is no rollback")
	case p.isIn(importstate.Switched):
		if err := p.planRollback(ctx); err != nil {
			return err
		}
	case !p.canAbandon():
		return nil
	case p.ignores(ignoreSource):
		p.Plan(0, "%s is not contacted; %s keeps its copy, and is closed to clients", p.plan.Source, p.Cluster)
		return procedure.WouldChange(ctx, p.Target, "the rollback")
	}
	p.Plan(0, "pgrun's slots and objects are dropped on %s; %s keeps its copy, and is closed to clients", p.plan.Source,
		p.Cluster)
	return procedure.WouldChange(ctx, p.Target, "the rollback")
}

// canAbandon reports whether a rollback has work to do, but no rows to bring back.
func (p *participant) canAbandon() bool {
	if p.ignores(ignoreSource) {
		return p.isIn(importstate.Following, importstate.Undoing, importstate.Switching)
	}
	return p.isIn(importstate.Following, importstate.Undoing) || p.isIn(importstate.Undone) && p.plan.HasLeftovers
}

func (p *participant) planRollback(ctx context.Context) error {
	isLost, err := p.checkLostSwitch(ctx, ignoreRows)
	if err != nil {
		return err
	}
	if p.plan.HasRollback && !p.plan.IsForced && !p.ignores(ignoreRows) {
		_, err := p.planHandover(ctx, reverse, p.Cluster, p.plan.Source.String())
		return err
	}
	var risks override.Risks
	risks.Add(p.Observer, ignoring(ignoreRows), runner.Refusing("there is no reverse replication to the source").
		Because("the rollback loses what was written since the switchover, and leaves the source's sequences behind").
		Next("to stay with %s, run `pgrun import-switchover.yml -e finish=true`", p.Cluster))
	if err := risks.Settle(p.Target); err != nil {
		return err
	}
	outage := baseOutage
	if isLost { // clients cannot write on either side
		outage = 0
	}
	return p.planOutage(outage, "%s is closed to clients, and %s is opened as it is", p.Cluster, p.plan.Source)
}

// undoImport gives the clients back to the source. A former leader may still run a copy.
func (p *participant) undoImport(ctx context.Context) error {
	if !p.isIn(importstate.Switched) && !p.canAbandon() {
		return nil
	}
	if err := p.stopCopy(ctx); err != nil {
		return err
	}
	switch {
	case !p.isLeader:
		return nil
	case !p.run.isChecked:
		return errLeaderChanged
	}
	if err := p.savePlan(ctx); err != nil { // no other run has changed the phase
		return err
	}
	if !p.isIn(importstate.Switched) || p.ignores(ignoreRows) {
		return p.handOver(ctx, "the source accepts writes", modules.Verb("open").
			Of("the source to clients"), handover.abandon)
	}
	if err := p.removeForward(ctx); err != nil {
		return err
	}
	if err := p.prepareHandover(ctx, reverse); err != nil {
		return err
	}
	return p.handOver(ctx, "bar the new cluster, and open the source",
		modules.Verb("switch").Of("clients back to the source"), handover.switchBack)
}

// cleanUp runs once clients write again.
func (p *participant) cleanUp(ctx context.Context) error {
	if !p.run.isChecked {
		return errLeaderChanged
	}
	late, err := p.proveFence(ctx)
	if err != nil {
		return err
	}
	if err := p.removeReplication(ctx); err != nil {
		return err
	}
	if len(late) == 0 {
		return nil
	}
	next := late[0].Fix
	if p.isIn(importstate.Switched) {
		next = next.Add(advice.Format("; then end the import with `pgrun import-switchover.yml -e finish=true -e ignore=" +
			importer.IgnoreWrites + "`"))
	}
	return modules.Hint(errors.New(lists.Join(late, "\n", func(o importer.Obstacle) string { return o.What })),
		"%s", next)
}

// proveFence returns the writes to the side that a handover has closed. It needs that side's slot, so it comes before
// removeReplication.
func (p *participant) proveFence(ctx context.Context) (late []importer.Obstacle, err error) {
	way := forward
	switch {
	case p.isIn(importstate.Undoing) && p.plan.HasRollback:
		way = reverse
	case !p.isIn(importstate.Switched) || p.plan.IsClean || p.plan.IsForced || p.ignores(ignoreSource):
		return nil, nil
	}
	outage := time.Since(p.run.blockedAt)
	label := modules.Verb("check").Of("that nobody has written to the closed side")
	prove := func(ctx context.Context, h modules.Host) error {
		reply, err := p.execute(ctx, h, p.newRequest(importer.ProveFence, way))
		if err != nil {
			return err
		}
		late, reply.Obstacles = reply.Obstacles, nil
		return p.reportOutcome(ctx, reply)
	}
	if err := p.Ensure(ctx, procedure.Step("nobody has written to the closed side", label, prove)); err != nil {
		return nil, err
	}
	if len(late) == 0 && !p.run.blockedAt.IsZero() {
		p.Report("the clients have moved, with all rows", outage)
	}
	return late, nil
}

// removeReplication removes what a handover has made needless.
func (p *participant) removeReplication(ctx context.Context) error {
	switch {
	case p.isIn(importstate.Switched) && p.plan.IsForced:
		if err := p.removeBoth(ctx); err != nil {
			return err
		}
	case p.isIn(importstate.Switched) && !p.plan.IsClean:
		if err := p.removeForward(ctx); err != nil {
			return err
		}
	case p.isIn(importstate.Undoing):
		if err := p.removeAll(ctx); err != nil {
			return err
		}
		if err := p.enterPhase(ctx, importstate.Undone); err != nil {
			return err
		}
	default:
		return nil
	}
	p.Advise("%s", p.plan.Describe())
	return nil
}

// removeForward ends the replication into this cluster.
func (p *participant) removeForward(ctx context.Context) error {
	if p.plan.IsClean && (!p.plan.HasLeftovers || p.ignores(ignoreSource)) {
		return nil
	}
	if err := p.perform(ctx, "drop the subscriptions", importer.Unsubscribe, forward); err != nil {
		return err
	}
	if !p.ignores(ignoreSource) {
		if err := releaseSourceSlots(ctx, p.Target, p.plan); err != nil {
			return err
		}
	}
	if err := p.perform(ctx, "drop the source's slots and publications", importer.Unpublish, forward); err != nil {
		return err
	}
	p.plan.IsClean, p.plan.HasLeftovers = true, p.ignores(ignoreSource)
	return p.savePlan(ctx)
}

// removeReverse ends reverse replication.
func (p *participant) removeReverse(ctx context.Context) error {
	if !p.plan.HasRollback {
		return nil
	}
	if err := p.perform(ctx, "drop the source's subscriptions", importer.Unsubscribe, reverse); err != nil {
		return err
	}
	if err := releaseOwnSlots(ctx, p.Target, p.imp.Work, p.plan); err != nil {
		return err
	}
	if err := p.perform(ctx, "drop the slots and publications", importer.Unpublish, reverse); err != nil {
		return err
	}
	p.plan.HasRollback = false
	return p.savePlan(ctx)
}

func (p *participant) removeBoth(ctx context.Context) error {
	if err := p.removeForward(ctx); err != nil {
		return err
	}
	return p.removeReverse(ctx)
}

func (p *participant) removeAll(ctx context.Context) error {
	if p.ignores(ignoreSource) {
		fix := advice.Format("`pgrun import-undo.yml` drops them")
		if p.isIn(importstate.Finishing) {
			fix = advice.Say("keep clients away from it, and drop its slots pgrun_import_*, which keep WAL")
		}
		p.plan.HasLeftovers = true
		p.Warn("accepted by -e ignore=source: %s keeps pgrun's slots and objects. Should it come back, %s", p.plan.Source,
			fix)
	}
	if p.plan.IsClean { // a failover may have brought them back
		if err := p.perform(ctx, "drop the subscriptions", importer.Unsubscribe, forward); err != nil {
			return err
		}
	}
	if err := p.removeBoth(ctx); err != nil {
		return err
	}
	return p.perform(ctx, "drop pgrun's other objects", importer.Remove, forward)
}
