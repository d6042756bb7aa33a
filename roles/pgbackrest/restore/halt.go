package restore

import (
	"context"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/conf"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/patroni/restoring"
	"github.com/pgrun/pgrun/runner"
)

// stopped is Patroni, stopped for as long as the restore takes: it must not come back at a boot.
func stopped() modules.Service {
	return modules.Service{Name: conf.Unit, Stopped: true, Disabled: true, Deadline: rest.RestartDeadline}
}

// HaltDue says whether a member still runs with the former data.
func HaltDue(ctx context.Context, o *runner.Observer) (string, error) {
	plan, err := readPlan(ctx, o)
	if err != nil || plan == nil || plan.Replaced {
		return "", err
	}
	change, err := stopped().Check(ctx, o)
	if err != nil {
		return "", err
	}
	if change == nil {
		runs, err := serves(ctx, o, serverOf(o.View).Data)
		if err != nil || !runs {
			return "", err
		}
	}
	return "the restored data takes the place of its data", refuseOtherLeader(ctx, o, plan)
}

// refuseOtherLeader refuses to stop a member while another than plan.Host leads. It also refuses while nobody leads, if
// plan.Host led and has not been stopped. plan.Host stops last, since only a leader archives the newest WAL. If it is lost,
// another member must be able to take over.
func refuseOtherLeader(ctx context.Context, o *runner.Observer, plan *restoring.Plan) error {
	leader := ""
	for range 3 { // it may be slow to answer
		if leader = Leader(ctx, o, o.View); leader != "" {
			break
		}
		if err := modules.Pause(ctx, 2*time.Second); err != nil {
			return err
		}
	}
	switch {
	case leader == plan.Host, leader == "" && (!plan.Led || plan.Halted):
		return nil
	case leader == "":
		return runner.Refusing("%s, which restores, does not lead any more, and no other member has taken over yet",
			plan.Host).Next("look at `pgrun status` in a minute").Next("if a member leads then, run restore.yml again").
			Next("if none does, run restore-undo.yml, which starts all members")
	}
	return runner.Refusing("%s has taken over since the restore began", leader).
		Next("to go on with the copy on %s, run `pgrun switchover.yml -e to=%[1]s` and then restore.yml again", plan.Host).
		Next("or, if %s cannot lead any more, run restore-undo.yml and then restore.yml again, "+
			"which copies the backup to %s", plan.Host, leader)
}

// HaltRank puts the member that restores last, which leads if any does: so no replica takes
// over. Before it come those that could lead in its place if it is lost.
func HaltRank(ctx context.Context, o *runner.Observer) (int, error) {
	plan, err := readPlan(ctx, o)
	switch {
	case err != nil:
		return 0, err
	case plan != nil && plan.Host == o.Host.Name:
		return 2, nil
	case couldLead(ctx, o):
		return 1, nil
	}
	return 0, nil
}

// couldLead reports whether Patroni runs here, may lead, and has what clients were told is safe.
func couldLead(ctx context.Context, o *runner.Observer) bool {
	n, err := rest.Of(o.Host).Node(ctx, o)
	return err == nil && n.Up() && !rest.On(n.Tags["nofailover"]) && !rest.On(n.Tags["nosync"])
}

// Halt stops a member, and its server with it. Before that, it notes that this member has the
// newest data of those that could lead in place of the one that restores.
func Halt(ctx context.Context, t *runner.Target) error {
	if err := refusePaused(ctx, t.Observer); err != nil {
		return err
	}
	plan, err := readPlan(ctx, t.Observer)
	if err != nil {
		return err
	}
	var steps []modules.Module
	if plan != nil && note(ctx, t.Observer, plan) {
		steps = append(steps, modules.Always("plan in etcd", modules.Change{Summary: "this host stops next", Apply: func(ctx context.Context, h modules.Host) error {
			return plan.Write(ctx, h, t.View)
		}}))
	}
	return t.Ensure(ctx, append(steps, stopped(), ended(serverOf(t.View).Data))...)
}

// note brings the plan up to date before this host stops, and reports whether that changed it.
func note(ctx context.Context, o *runner.Observer, plan *restoring.Plan) bool {
	if plan.Host != o.Host.Name {
		if !couldLead(ctx, o) {
			return false
		}
		plan.Last = o.Host.Name
		return true
	}
	plan.Halted = true
	plan.Led = plan.Led || Leader(ctx, o, o.View) == o.Host.Name // nobody may have led when the restore began
	return true
}
