package maintenance

import (
	"context"

	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/runner"
)

// Evacuation prepares a member for a reboot.
func (w Work) Evacuation() runner.Evacuation {
	return runner.Evacuation{
		Rank: rankReboot, Gate: w.checkRebootable, Do: w.whenDispensable(w.checkRebootable, w.evacuateMember),
		Outage: func(ctx context.Context, o *runner.Observer) (string, error) {
			c, err := member.Cluster(ctx, o)
			return w.explainOutage(o, c), err
		},
	}
}

// rankReboot puts the leader last, so that it switches over once, to a host that has rebooted.
func rankReboot(ctx context.Context, o *runner.Observer) (int, error) {
	isLeader, err := member.HoldsLock(ctx, o)
	if isLeader {
		return leaderRank, err
	}
	return 0, err
}

func (w Work) explainOutage(o *runner.Observer, c rest.Cluster) string {
	if c.Leader() == o.Host.Name && isOnlyCandidate(o, c) {
		return "no other member can become the leader"
	}
	if w.IsNeededForCommits(o.Host.Name, c) {
		return member.CommitsWait
	}
	return ""
}

func (w Work) checkRebootable(ctx context.Context, o *runner.Observer) error {
	if err := w.checkHealthyAndIdle(ctx, o); err != nil {
		return err
	}
	if err := refuseLowered(ctx, o); err != nil {
		return err
	}
	if err := requireSuccessor(ctx, o); err != nil {
		return err
	}
	return w.refusePromotion(ctx, o, "the reboot of the leader") // without a successor, Patroni promotes it again
}

func (w Work) evacuateMember(ctx context.Context, t *runner.Target, out *outage.Outage) error {
	if err := t.Ensure(ctx, conf.StopTimeout()); err != nil {
		return err
	}
	c, err := member.Cluster(ctx, t.Observer)
	if err != nil {
		return err
	}
	if c.Leader() == t.Host.Name && !isOnlyCandidate(t.Observer, c) {
		if err := w.handOver(ctx, t, out); err != nil {
			return err
		}
		if t.Check {
			return nil
		}
		return t.Ensure(ctx, w.Whole(t)) // the other replicas follow only when they have replayed
	}
	if err := w.beforeStop(ctx, t, out, c.Leader() == t.Host.Name); err != nil {
		return err
	}
	return w.refusePromotion(ctx, t.Observer, "the reboot of the leader") // a job may have filled a table meanwhile
}
