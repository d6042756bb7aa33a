package imports

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
)

// checkSwitchover is the first play of import-switchover.yml.
func (p *participant) checkSwitchover(ctx context.Context) error {
	isLost, err := p.checkLostSwitch(ctx, ignoreSource)
	if err != nil {
		return err
	}
	if isLost || p.plan != nil && p.ignores(ignoreSource) && !p.isIn(importstate.Switched, importstate.Finishing) {
		return p.openWithoutSource(ctx)
	}
	if err := p.settleInterrupted(ctx); err != nil {
		return err
	}
	return p.checkSettled(ctx)
}

func (p *participant) checkSettled(ctx context.Context) error {
	p.run.isChecked = true
	switch {
	case p.plan == nil && p.run.given.finishes,
		p.isIn(importstate.Switching, importstate.Opening, importstate.SwitchingBack):
		return nil
	case p.plan == nil:
		return runner.Refusing("no import is open in %s", p.Cluster).Next("begin one with import.yml")
	case p.isIn(importstate.Switched, importstate.Finishing):
		if !p.run.given.finishes {
			return nil
		}
		if p.isIn(importstate.Switched) && !p.ignores(ignoreSource) && !p.plan.IsForced {
			if _, err := p.runCheck(ctx, p.newRequest(importer.ProveFence, forward)); err != nil {
				return hintAtLostSource(err)
			}
		}
		p.planFinish()
		return procedure.WouldDo(ctx, p.Target, "the end of the import", modules.Verb("finish").Of("the import"))
	case !p.isIn(importstate.Following) || !p.plan.IsCopied || p.run.given.finishes:
		return p.plan.Refuse("the import is not ready for this step")
	}
	return p.planSwitchover(ctx)
}

func (p *participant) planFinish() {
	if p.plan.IsForced {
		p.Plan(0, "the import ends; pgrun does not block connections to %s, so keep clients away from it", p.plan.Source)
		return
	}
	p.Plan(0, "reverse replication to %s ends, so that there is no rollback; the source keeps blocking connections",
		p.plan.Source)
}

func (p *participant) planSwitchover(ctx context.Context) error {
	reply, err := p.planHandover(ctx, forward, p.plan.Source.String(), p.Cluster)
	if err != nil {
		return err
	}
	p.run.hasRollback = !slices.ContainsFunc(reply.Obstacles,
		func(o importer.Obstacle) bool { return o.Ignore == importer.IgnoreRollback })
	if p.run.hasRollback {
		p.Plan(0, "new rows are replicated back to the source, for import-undo.yml; Patroni restarts each replica for that")
	} else {
		p.Plan(0, "there is no rollback that keeps the new rows")
	}
	return procedure.WouldChange(ctx, p.Target, "the switchover")
}

// switchClients lets the new cluster take over, or ends the import.
func (p *participant) switchClients(ctx context.Context) error {
	switch {
	case !p.run.isChecked:
		return errLeaderChanged
	case p.run.given.finishes && p.isIn(importstate.Switched, importstate.Finishing):
		return p.finishImport(ctx)
	case !p.isIn(importstate.Following):
		return nil
	}
	if err := p.prepareHandover(ctx, forward); err != nil {
		return err
	}
	if err := p.prepareReverse(ctx); err != nil {
		return err
	}
	err := p.handOver(ctx, "bar the source, and let clients in",
		modules.Verb("switch").Of("clients from the source to "+p.Cluster), handover.switchOver)
	if p.plan.HasRollback && p.isIn(importstate.Following) {
		p.Warn("the slots of reverse replication stay in %s for the next switchover; `pgrun import.yml` drops them",
			p.Cluster)
	}
	return err
}

// prepareReverse prepares reverse replication. The publications come before the slots.
func (p *participant) prepareReverse(ctx context.Context) error {
	if !p.run.hasRollback {
		return p.removeReverse(ctx)
	}
	p.plan.HasRollback = true
	if err := p.savePlan(ctx); err != nil {
		return err
	}
	label := modules.Verb("prepare").Of("reverse replication")
	if err := p.performAs(ctx, "prepare the replication back", label, importer.PrepareReverse, reverse); err != nil {
		return err
	}
	return keepOwnSlots(ctx, p.Target, p.imp.Work, p.plan)
}

func (p *participant) finishImport(ctx context.Context) error {
	if err := p.savePlan(ctx); err != nil { // no other run has begun a rollback
		return err
	}
	// This fails while the source cannot be reached, and leaves the rollback possible.
	label := modules.VerbStop.Of("reverse replication")
	if err := p.performAs(ctx, "the source stops following", label, importer.Unsubscribe, reverse); err != nil {
		return err
	}
	if err := p.enterPhase(ctx, importstate.Finishing); err != nil {
		return err
	}
	if err := p.removeAll(ctx); err != nil {
		return err
	}
	return p.Ensure(ctx, procedure.SaveState("procedure state: closed", func(ctx context.Context, h modules.Host) error {
		if err := forgetClosed(ctx, h, p.Target, p.imp.Member); err != nil {
			return err
		}
		return p.plan.Close(ctx, h, p.View)
	}))
}
