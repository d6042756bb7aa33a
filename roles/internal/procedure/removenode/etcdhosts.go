package removenode

// Patroni reads etcd3.hosts only when it starts. It discovers later members every 10 times ttl, but returns to the
// first list whenever all members fail it. So that list must have enough members that remain.

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/runner"
)

// listAfterRemoval returns the client addresses of etcd's voting members that remain, or none if no member leaves.
func listAfterRemoval(ctx context.Context, o *runner.Observer) (remaining []string, _ error) {
	_, list, err := api.Of(o.View, o.Get).Members(ctx)
	if err != nil {
		return nil, runner.Refusing("cannot list etcd's members: %w", err)
	}
	departs := func(m api.Member) bool { return m.IsHost(o.View, removevars.Departing(o)) }
	if !slices.ContainsFunc(list, departs) {
		return nil, nil
	}
	for _, m := range list {
		if departs(m) || m.Learner || len(m.ClientURLs) == 0 {
			continue
		}
		if a, err := runner.ParseAddress(m.ClientURLs[0]); err == nil {
			remaining = append(remaining, a.Host.String())
		}
	}
	return remaining, nil
}

// listAfterMoves returns the configured addresses of etcd, if Patroni has started with one that is no longer among
// them. That happens without a removal when a member moves, or when an instance replaces another one.
func listAfterMoves(ctx context.Context, o *runner.Observer) ([]string, error) {
	started, isKnown := conf.ReadStartedEtcd(ctx, o)
	if !isKnown || o.NoRestart {
		return nil, nil
	}
	own, err := member.Configured(ctx, o)
	if err != nil || countShared(started, own.Etcd.Hosts) == len(started) {
		return nil, err
	}
	return own.Etcd.Hosts, nil
}

func countShared(a, b []string) int {
	return lists.Count(a, func(address string) bool { return slices.Contains(b, address) })
}

// refuseLastEndpoint refuses if this host's configuration of Patroni would keep no member of etcd.
func refuseLastEndpoint(ctx context.Context, o *runner.Observer) error {
	own, err := member.Configured(ctx, o)
	if err != nil || len(own.Etcd.Hosts) == 0 {
		return err
	}
	remaining, err := listAfterRemoval(ctx, o)
	if err != nil || len(remaining) == 0 {
		return err
	}
	if countShared(own.Etcd.Hosts, remaining) > 0 {
		return nil
	}
	return runner.Refusing("Patroni on %s would lose etcd together with %s", o.Host.Name,
		naming.Shown(removevars.Departing(o))).
		Because("etcd3.hosts in %s names no other member", conf.Path).
		Next("run `pgrun site.yml` on all hosts, and then this playbook again")
}
