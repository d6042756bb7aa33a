package imports

import (
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
)

// adviseWithoutSource returns the command that needs no source.
func adviseWithoutSource(plan *importstate.Plan, isComplete bool) advice.Text {
	gone := advice.Say("if the source is gone for good, ")
	switch {
	case plan.Phase == importstate.Switched || plan.Phase == importstate.Finishing:
		return gone.Run("import-switchover.yml", "-e", "finish=true", "-e", "ignore=source")
	case isComplete:
		return gone.Say("and you accept the copy as it is, ").Run("import-switchover.yml", "-e", "ignore=source")
	}
	return gone.Say("and you abandon the incomplete copy, ").Run("import-undo.yml", "-e", "ignore=source")
}

// openWithoutSource is the switchover with -e ignore=source, from any phase in which this cluster may be blocked.
func (p *participant) openWithoutSource(ctx context.Context) error {
	if !p.isIn(importstate.Opening, importstate.Switched, importstate.SwitchingBack) {
		p.plan.IsForced = true
	}
	request := p.newRequest(importer.PrepareTakeover, forward)
	request.HasAllRows = p.isIn(importstate.SwitchingBack)
	if _, err := p.runCheck(ctx, request); err != nil {
		return err
	}
	p.run.isChecked = true
	p.Plan(0, "%s is opened as it is, without %s", p.Cluster, p.plan.Source)
	if p.run.given.finishes {
		p.planFinish()
	}
	if request.HasAllRows {
		p.Warn("the rollback is given up, and %s lacks no row. If %s comes back, it still blocks connections", p.Cluster,
			p.plan.Source)
		return p.handOver(ctx, "let clients in", modules.Verb("open").Of("the cluster to clients"), handover.abortSwitchBack)
	}
	if p.plan.IsForced {
		p.Warn("take %s out of the clients' connection strings now. If it comes back, it may accept writes, and no rows "+
			"are replicated in either direction. In that case, copy by hand what this cluster lacks. Then, to drop "+
			"pgrun's slots there, run `pgrun import-switchover.yml -e finish=true`", p.plan.Source)
	} else {
		p.Warn("if %s comes back, it still blocks connections. To drop pgrun's slots there, run `pgrun "+
			"import-switchover.yml -e finish=true`", p.plan.Source)
	}
	if err := p.stopCopy(ctx); err != nil {
		return err
	}
	if !p.plan.IsCopied && !p.Check { // no run has joined the copy since it ended
		if err := p.imp.OwnObjects(ctx, p.Target); err != nil {
			return err
		}
		p.plan.IsCopied = true
	}
	return p.handOver(ctx, "advance the sequences, and let clients in",
		modules.Verb("open").Of("the cluster to clients, with advanced sequences"), handover.takeOver)
}

func (p *participant) stopCopy(ctx context.Context) error {
	label := modules.VerbStop.Of("any running copy")
	return p.Ensure(ctx, procedure.Step("no copy runs", label, func(ctx context.Context, h modules.Host) error {
		return job.Stop(ctx, h, copyUnit)
	}))
}
