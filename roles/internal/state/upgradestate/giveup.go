package upgradestate

import (
	"context"
	"errors"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// OrReturn starts a rollback of the upgrade if failure is not nil. If it is too late to roll back, it returns failure.
func (p *Plan) OrReturn(ctx context.Context, t *runner.Target, failure error) error {
	if failure == nil || ctx.Err() != nil || !p.Returns() {
		return failure
	}
	// Record the failure instead of returning it: a host that returns an error leaves the run and cannot roll back.
	return p.GiveUp(ctx, t, t.Host.Name+": "+failure.Error())
}

// GiveUp makes all members roll back, unless the leader has committed the upgrade. Only the first reason is recorded.
func (p *Plan) GiveUp(ctx context.Context, t *runner.Target, why string) error {
	if p.Phase == Returning {
		return nil
	}
	apply := func(ctx context.Context, h modules.Host) (err error) {
		for range t.Size("postgres") + 1 { // the others may write at the same time
			var now *Plan
			if now, err = Read(ctx, h.Send, t.View); err != nil {
				return err
			}
			if now == nil || !now.Returns() {
				return errors.New("the upgrade can no longer be aborted: " + why)
			}
			if *p = *now; p.Phase == Returning {
				return nil
			}
			p.Phase, p.Failure = Returning, why[:min(len(why), 4000)]
			if err = p.Write(ctx, h, t.Observer); err == nil {
				return nil
			}
		}
		return err
	}
	return t.Ensure(ctx, modules.Always("abort the upgrade", modules.Change{Apply: apply, Label: modules.Verb("abort").
		Of("the upgrade")}))
}
