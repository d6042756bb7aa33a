package outage

import (
	"context"
	"slices"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/handover"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/runner"
)

// MaxGateAge is how long a wait may last before the gate that preceded it must pass again.
const MaxGateAge = 15 * time.Second

// Handover is a switchover that is about to be requested.
type Handover struct {
	Leader string
	// Choose returns the candidates, or none if another member has become the leader.
	Choose func(context.Context) ([]string, error)
	Gate   func(context.Context, *runner.Observer) error
}

// PrepareSwitchover waits, while clients still write, until little work is left for the switchover. It returns the
// candidates, all of which have replayed the leader's WAL.
func (out *Outage) PrepareSwitchover(ctx context.Context, t *runner.Target, h Handover) ([]string, error) {
	for round := 1; ; round++ {
		candidates, err := h.Choose(ctx)
		if len(candidates) == 0 {
			return nil, err
		}
		began := time.Now()
		if err := out.awaitWork(ctx, t, h.Leader, candidates); err != nil {
			return nil, err
		}
		isStale := !t.Check && time.Since(began) > MaxGateAge
		if isStale {
			if err := h.Gate(ctx, t.Observer); err != nil {
				return nil, err
			}
		}
		if !isStale || round > 1 {
			return candidates, out.refuseLongOutage(ctx, t, "switchover")
		}
	}
}

func (out *Outage) awaitWork(ctx context.Context, t *runner.Target, leader string, candidates []string) error {
	const step = "the next leader has replayed its WAL"
	replays := handover.ListReplays(t.View, leader, candidates)
	steps := []modules.Module{handover.Wait(step, replays...)}
	var archive []handover.Backlog
	if leader == t.Host.Name {
		if !out.isForced {
			archive = listArchive(ctx, t.Observer, adviseForce(t.Observer))
			steps = slices.Insert(steps, 0, handover.WaitForBackup(member.Server(t.View)))
			steps = append(steps, handover.Wait(archiveStep, archive...))
		}
		steps = append(steps, Checkpoint(t, &out.writing))
	}
	if err := t.Ensure(ctx, steps...); err != nil {
		return err
	}
	// Patroni hands over while the archiver finishes, so only replay adds to the outage.
	if err := out.forecast(ctx, t, replays, archive); err != nil {
		return err
	}
	if t.Check || len(out.waits) == 0 {
		return nil
	}
	// The full-page images after a checkpoint may have put a replica behind again.
	return t.Ensure(ctx, handover.Wait(step, replays...))
}

const archiveStep = "the archiver has caught up"

// NamedSuccessor returns the replica that switchover.yml's -e to names, or "".
func NamedSuccessor(o *runner.Observer) string { return o.Given["to"] }

func adviseForce(o *runner.Observer) advice.Text {
	args := []string{"switchover.yml", "-e", "force=true"}
	if to := NamedSuccessor(o); to != "" {
		args = append(args, "-e", "to="+to)
	}
	return advice.Format("repair the archive if it has a fault in `pgrun status`; or wait until clients write less; " +
		"or, to accept a gap in the archive, ").Run(args...)
}

// listArchive returns the archiver's backlog if this host is a primary.
func listArchive(ctx context.Context, o *runner.Observer, cure advice.Text) []handover.Backlog {
	if n, _ := rest.Of(o.Host).Node(ctx, o); n.Up() && !n.TakesWrites() {
		return nil
	}
	backlog := handover.Archive(member.Paths(o.View).Data)
	backlog.Advice = cure
	return []handover.Backlog{backlog}
}

// PrepareDeparture waits for what only a member that is about to be removed can see: another requests its switchover.
func PrepareDeparture(ctx context.Context, t *runner.Target) error {
	return t.Ensure(ctx, handover.WaitForBackup(member.Server(t.View)),
		handover.Wait(archiveStep, listArchive(ctx, t.Observer, adviseForce(t.Observer))...))
}

// AcceptRisks lets a switchover go ahead of a backup and of the archiver, and warns of each that it would wait for.
func (out *Outage) AcceptRisks(ctx context.Context, t *runner.Target) error {
	out.isForced = true
	var risks override.Risks
	if backup, _ := handover.WaitForBackup(member.Server(t.View)).Check(ctx, t); backup != nil {
		risks.Add(t.Observer, override.Force(), runner.Refusing("%s", backup.Summary))
	}
	archive := listArchive(ctx, t.Observer, nil)
	predictions, err := handover.Forecast(ctx, t, archive...)
	if err != nil {
		risks.Add(t.Observer, override.Force(), runner.Refusing("%w", err))
	}
	for i, prediction := range predictions {
		if !prediction.IsSmall {
			risks.Add(t.Observer, override.Force(), runner.Refusing("%s", prediction).Because("%s", archive[i].Harm))
		}
	}
	return risks.Settle(t)
}

const readArchiverFails = `SELECT pg_catalog.to_json(coalesce(
  last_failed_time OPERATOR(pg_catalog.>) coalesce(last_archived_time, '-infinity'), false))
  FROM pg_catalog.pg_stat_archiver;
`

// PrepareRestart is like PrepareSwitchover, for a leader that stops in place.
func (out *Outage) PrepareRestart(ctx context.Context, t *runner.Target) error {
	// An archiver that fails gives up at the shutdown, and continues after the start.
	var fails bool
	_ = member.Server(t.View).Query(ctx, t, "postgres", readArchiverFails, nil, &fails) // the checkpoint reports it
	var archive []handover.Backlog
	if !fails {
		archive = listArchive(ctx, t.Observer, nil)
	}
	if err := t.Ensure(ctx, handover.Wait(archiveStep, archive...), Checkpoint(t, &out.writing)); err != nil {
		return err
	}
	if err := out.forecast(ctx, t, archive, nil); err != nil {
		return err
	}
	return out.refuseLongOutage(ctx, t, "restart")
}

// Checkpoint returns the step that writes a server's buffers. Clients change others meanwhile, so it repeats while that
// gets faster. The last checkpoint then takes about as long as the shutdown's will.
//
// Gauge: what the checkpointer has written.
func Checkpoint(t *runner.Target, last *time.Duration) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		once, err := patronikit.Checkpoint(member.Server(t.View)).Check(ctx, h)
		if err != nil {
			return err
		}
		for *last = 0; ; {
			began, previous := time.Now(), *last
			if err := once.Apply(ctx, h); err != nil {
				return err
			}
			if *last = time.Since(began); *last <= usualWork || previous > 0 && *last > previous*3/4 {
				return nil
			}
		}
	}
	return modules.Always("checkpoint",
		modules.Change{Summary: "to speed up the shutdown", Waits: true, Deadline: gauge.Deadline, Apply: apply,
			Label: modules.VerbWait.Of("for a checkpoint").Because("it speeds up the shutdown")})
}
