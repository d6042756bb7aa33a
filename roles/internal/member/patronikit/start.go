package patronikit

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
)

// Start returns the steps that start Patroni, and wait until it has read etcd.
func (k Kit) Start() []modules.Module {
	own := k.Among(k.target.Host)
	wait := own.UntilMember("Patroni responds", func(ctx context.Context, r modules.Reader) (string, error) {
		_, err := rest.Of(k.target.Host).Cluster(ctx, r)
		return "", err
	})
	wait.Every, wait.Deadline = fastPoll, k.target.Patience
	return []modules.Module{conf.Service(), wait}
}

// StartPrimary returns the step that has a paused Patroni start the server as it is, on its timeline. By itself,
// Patroni would start it in recovery and promote it, which empties unlogged tables. before runs only if the start is
// due, and may be nil.
func (k Kit) StartPrimary(before func(context.Context, modules.Host) error) modules.Module {
	apply := func(ctx context.Context, h modules.Host) error {
		if before != nil {
			if err := before(ctx, h); err != nil {
				return err
			}
		}
		err := WatchServer(ctx, h, k.server, func(ctx context.Context) error {
			return k.apiOf(k.target.Host).Restart(ctx, h)
		})
		// Patroni responds after primary_start_timeout, while a crash recovery goes on.
		if refused, is := errors.AsType[*rest.Refusal](err); !is || !refused.Undecided() {
			return err
		}
		return k.awaitRecovery(ctx, h, err)
	}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		due, err := isPrimaryStartDue(k.TakeSnapshot(ctx, r), k.target.Host.Name)
		if !due {
			return nil, err
		}
		port, err := ListensOn(ctx, r, k.server.Data)
		if err != nil {
			return nil, err
		}
		if port != "" { // a restart would begin its recovery again
			return nil, nil
		}
		return &modules.Change{Summary: "as the primary", Deadline: gauge.Deadline, Apply: apply,
			Label: modules.VerbStart.Of("PostgreSQL as the primary")}, nil
	}
	return modules.Func{Name: "start PostgreSQL", Find: find}
}

// awaitRecovery returns failure if the server exits: a paused Patroni does not start it again.
func (k Kit) awaitRecovery(ctx context.Context, h modules.Host, failure error) error {
	met := func(ctx context.Context, r modules.Reader) (string, error) {
		port, err := ListensOn(ctx, r, k.server.Data)
		if err != nil {
			return "", err
		}
		if port == "" {
			return "", modules.Hopeless(failure)
		}
		return k.WhyNotUp(ctx, r)
	}
	return modules.Wait(ctx, h, k.UntilMember("PostgreSQL has started", met))
}

// isPrimaryStartDue is false if the member's server runs, or if somebody has resumed Patroni or made another member
// the leader.
func isPrimaryStartDue(snapshot rest.Snapshot, name string) (bool, error) {
	cluster, responds := snapshot.Clusters[name]
	if !responds {
		return false, fmt.Errorf("cannot query Patroni on %s: %w", name, snapshot.Silent[name])
	}
	for other, node := range snapshot.Nodes {
		if other != name && node.HoldsLock() {
			return false, nil
		}
	}
	own := snapshot.Nodes[name]
	return cluster.Pause && cmp.Or(cluster.Leader(), name) == name && !own.Up() && own.State != "starting", nil
}
