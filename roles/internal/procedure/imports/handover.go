package imports

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/state/importstate"
	"github.com/pgrun/pgrun/runner"
)

// handover moves the clients from one side to the other. A side is opened only after a compare-and-swap of the phase
// has given it the right to, and the other side is blocked before that. So both never accept writes, whatever fails.
type handover struct {
	record    func(importstate.Phase) error
	operate   func(importer.Operation, direction) error
	setClosed func(bool) error // the new cluster's ports
}

// switchOver goes from Following to Switched, or back to Following.
func (h handover) switchOver() error {
	if err := h.record(importstate.Switching); err != nil {
		return err
	}
	if err := h.drainAndRecord(forward, importstate.Opening); err != nil {
		return explainAbort(err, h.abortSwitch(), "the source")
	}
	if err := h.operate(importer.ActivateReceiver, forward); err != nil {
		return explainAbort(err, h.abortOpening(), "the source")
	}
	return h.completeSwitch()
}

func (h handover) drainAndRecord(way direction, next importstate.Phase) error {
	if err := h.operate(importer.Drain, way); err != nil {
		return err
	}
	return h.record(next)
}

// abortSwitch first repeats the phase. That fails if a write of Opening has taken effect despite its error.
func (h handover) abortSwitch() error {
	if err := h.record(importstate.Switching); err != nil {
		return err
	}
	if err := h.operate(importer.UnblockSender, forward); err != nil {
		return err
	}
	return h.record(importstate.Following)
}

func (h handover) abortOpening() error {
	if err := h.operate(importer.ResumeReplication, forward); err != nil {
		return err
	}
	return h.abortSwitch()
}

// settleOpening goes back if it can, since a crash may have lost drained rows that the source still has.
func (h handover) settleOpening() error {
	if err := h.record(importstate.Opening); err != nil {
		return err
	}
	err := h.operate(importer.ResumeReplication, forward)
	if err == nil {
		return h.abortSwitch()
	}
	if !runner.IsRefused(err) {
		return err
	}
	if err := h.operate(importer.ActivateReceiver, forward); err != nil {
		return err
	}
	return h.completeSwitch()
}

func (h handover) completeSwitch() error {
	if err := h.setClosed(false); err != nil {
		return err
	}
	return h.record(importstate.Switched)
}

// takeOver goes from any phase to Switched, without the source. If it is interrupted, this cluster is still blocked, as
// after a lost switchover.
func (h handover) takeOver() error {
	if err := h.record(importstate.Switched); err != nil {
		return err
	}
	if err := h.operate(importer.PrepareTakeover, forward); err != nil {
		return err
	}
	if err := h.setClosed(false); err != nil {
		return err
	}
	return h.operate(importer.ActivateReceiver, forward)
}

// switchBack goes from Switched to Undoing, or back to Switched.
func (h handover) switchBack() error {
	if err := h.record(importstate.SwitchingBack); err != nil {
		return err
	}
	if err := h.drainAndRecord(reverse, importstate.Undoing); err != nil {
		return explainAbort(err, h.abortSwitchBack(), "the new cluster")
	}
	return h.completeSwitchBack()
}

func (h handover) abortSwitchBack() error {
	if err := h.record(importstate.SwitchingBack); err != nil {
		return err
	}
	if err := h.operate(importer.UnblockSender, reverse); err != nil {
		return err
	}
	return h.record(importstate.Switched)
}

// abandon goes to Undoing without any rows. Its first step fails if the source could not be opened.
func (h handover) abandon() error {
	if err := h.operate(importer.Unsubscribe, reverse); err != nil {
		return err
	}
	if err := h.record(importstate.Undoing); err != nil {
		return err
	}
	return h.completeSwitchBack()
}

func (h handover) completeSwitchBack() error {
	if err := h.setClosed(true); err != nil {
		return err
	}
	return h.operate(importer.ActivateReceiver, reverse)
}

// settle lets clients write again after an interrupted handover, by the shortest way.
func (h handover) settle(phase importstate.Phase) error {
	switch phase {
	case importstate.Switching:
		return h.abortSwitch()
	case importstate.Opening:
		return h.settleOpening()
	case importstate.SwitchingBack:
		return h.abortSwitchBack()
	}
	return nil
}

func explainAbort(cause, abort error, side string) error {
	if abort != nil {
		return modules.Hint(errors.Join(cause, abort), "connections may be blocked on both sides, so run this again")
	}
	return modules.Hint(cause, "no row is lost, and %s accepts writes as before", side)
}

// handOver runs a sequence as one step, which the host finishes without the controller.
func (p *participant) handOver(ctx context.Context, name string, label modules.Label, sequence func(handover) error,
) error {
	return p.Ensure(ctx, procedure.Step(name, label, func(ctx context.Context, h modules.Host) error {
		return sequence(handover{
			record:    func(phase importstate.Phase) error { return p.plan.Enter(ctx, h, p.Observer, phase) },
			operate:   func(operation importer.Operation, way direction) error { return p.operate(ctx, h, operation, way) },
			setClosed: func(isClosed bool) error { return setClosed(ctx, h, p.Target, p.imp.Member, isClosed) },
		})
	}))
}

// settleInterrupted comes before any check that could refuse or take long, since clients are waiting.
func (p *participant) settleInterrupted(ctx context.Context) error {
	if !p.isIn(importstate.Switching, importstate.Opening, importstate.SwitchingBack) || p.ignores(ignoreSource) {
		return nil
	}
	p.Plan(0, "an interrupted run may have blocked connections on both sides, so one side is opened before the checks")
	return p.handOver(ctx, "end the outage of an interrupted run", modules.Verb("end").
		Of("the outage of an interrupted run"),
		func(h handover) error { return h.settle(p.plan.Phase) })
}

// A handover takes baseOutage, plus the time for what replication does not copy.
const (
	baseOutage           = 3 * time.Second
	reloadBytesPerSecond = 20 << 20
)

// planHandover checks a switchover or its rollback, and shows its plan.
func (p *participant) planHandover(ctx context.Context, way direction, from, to string) (importer.Reply, error) {
	request := p.newRequest(importer.CheckStep, way)
	request.IsHandover = true
	reply, err := p.runCheck(ctx, request)
	if err != nil {
		return reply, err
	}
	outage := baseOutage + time.Duration(reply.UnreplicatedBytes/reloadBytesPerSecond)*time.Second
	return reply, p.planOutage(outage, "%s is closed to clients, its sessions end, and %s takes over with all rows",
		from, to)
}

// planOutage announces an outage. A real run checks --max-outage again, since the dry run does not get this far after
// an interrupted handover.
func (p *participant) planOutage(outage time.Duration, format string, args ...any) error {
	p.Plan(outage, format, args...)
	if refusal := p.MaxOutage.RefuseExcess("the switchover", outage); refusal != nil && !p.Check {
		return refusal
	}
	return nil
}

// prepareHandover brings the receiving side up to date while clients still write.
func (p *participant) prepareHandover(ctx context.Context, way direction) error {
	p.plan.Keyless, p.plan.Accepted = cmp.Or(p.run.given.keyless, p.plan.Keyless), p.listAccepted()
	request := p.newRequest(importer.Copy, way)
	request.IsHandover = true
	_, err := p.runCopy(ctx, request)
	return err
}
