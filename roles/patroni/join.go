package patroni

import (
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/memberwatch"
	"github.com/pgrun/pgrun/roles/patroni/founding"
	"github.com/pgrun/pgrun/roles/patroni/internal/maintenance"
	"github.com/pgrun/pgrun/roles/patroni/internal/member"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// join waits until there is a leader and this host is a running member. It does
// not wait for the copy of a big database, which goes on by itself.
func (r *Role) join(ctx context.Context, t *runner.Target) (copying bool, err error) {
	watch := r.member().WatchStart(t.View)
	watch.Grace = t.Patience / 2
	founder := founding.Watch{Guard: founding.Guard{Namespace: r.Namespace}, View: t.View, Data: member.Server(t.View).Data}
	if err := t.Ensure(ctx,
		modules.Until{Name: "there is a leader", Met: func(ctx context.Context, reader modules.Reader) (string, error) {
			c, err := rest.Of(t.Host).Cluster(ctx, reader)
			if err != nil {
				return "", err
			}
			if c.Leader() == "" {
				if err := founder.Abandoned(ctx, reader); err != nil {
					return "", err
				}
				return endedByPause(c, fmt.Sprintf("%d members have registered and none leads", len(c.Members)))
			}
			missing, err := leads(ctx, reader, t.View, c.Leader())
			if err != nil {
				return "", err
			}
			return endedByPause(c, missing)
		}, Failed: watch.FailedToLead}, r.replaceHalfRewound(t)); err != nil {
		return false, err
	}
	return awaitMember(ctx, t, "this host is a member", watch, nil)
}

// awaitMember waits until this host is a running member, or has copied the leader's data
// for most of the time that there is. first, if set, says what else is missing before that.
func awaitMember(ctx context.Context, t *runner.Target, name string, watch *memberwatch.Watch,
	first func(context.Context, modules.Reader) string,
) (copying bool, err error) {
	begin := time.Now()
	met := func(ctx context.Context, reader modules.Reader) (string, error) {
		if first != nil {
			if missing := first(ctx, reader); missing != "" {
				return missing, nil
			}
		}
		missing, copies, err := member.Missing(ctx, reader, t.View)
		if !copies || time.Since(begin) <= t.Patience*3/4 {
			return missing, err
		}
		if copying, err = watch.CopyGoesOn(ctx, reader); copying {
			return "", nil
		}
		return missing, err
	}
	err = t.Ensure(ctx, modules.Until{Name: name, Every: 500 * time.Millisecond, Met: met, Failed: watch.Failed})
	if err == nil && copying {
		t.Skip(ctx, "replica streams", "it still copies the data from the leader")
		t.Warn("%s still copies the leader's data, and is no replica until that has ended: "+
			"`pgrun status` shows when it streams, or why the copy has failed", t.Host.Name)
	}
	return copying, err
}

// endedByPause ends a wait for a leader while Patroni is paused: it neither starts
// the leader nor lets a replica take over.
func endedByPause(c rest.Cluster, missing string) (string, error) {
	if missing == "" || !c.Pause {
		return missing, nil
	}
	return "", modules.Hopeless(modules.Hint(fmt.Errorf("nobody leads, and Patroni is paused: %s", missing),
		"start PostgreSQL on the leader, or let a replica take over: %s", maintenance.ResumeByForce))
}

// leads says why the member that etcd names as the leader does not lead; "" means
// that it does. The key of a lost leader stays for up to ttl.
func leads(ctx context.Context, r modules.Reader, v *runner.View, name string) (missing string, err error) {
	for _, p := range v.Group("postgres") {
		if p.Name != name {
			continue // another check reports a leader that the inventory does not have
		}
		switch n, err := rest.Of(p).Node(ctx, r); {
		case err != nil:
			return "", fmt.Errorf("etcd names %s as the leader: %w", name, err)
		case !n.TakesWrites():
			return fmt.Sprintf("etcd names %s as the leader, and its PostgreSQL is %s (%s)", name, n.Role, n.State), nil
		}
	}
	return "", nil
}
