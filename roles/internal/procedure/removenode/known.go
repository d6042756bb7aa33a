package removenode

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/internal/service/naming"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/removevars"
	"github.com/pgrun/pgrun/runner"
)

// checkHost runs whatever the tags are, before any change.
func (r Removal) checkHost(ctx context.Context, t *runner.Target) error {
	if !isRemaining(t.Observer) { // it may be broken, or have lost its keys for etcd in an earlier run
		return nil
	}
	if err := refuseLastEndpoint(ctx, t.Observer); err != nil {
		return err
	}
	if why, err := rereadDue(ctx, t.Observer, listAfterRemoval); err != nil || why == "" {
		return err
	}
	return r.refuseBusyPatroni(ctx, t.Observer)
}

// explainUnknown returns a reason if the cluster has never had a host of that name.
func (r Removal) explainUnknown(ctx context.Context, o *runner.Observer) (string, error) {
	name := removevars.Departing(o)
	if slices.Contains(runner.Names(o.Peers()), name) {
		return "", nil
	}
	recorded := revision.Read(ctx, o, o.Cluster).ListHosts()
	if len(recorded) == 0 {
		return platform.NamesUnrecorded, nil
	}
	if slices.Contains(recorded, name) {
		return "", nil
	}
	keys, err := r.Keys(ctx, o.Get, o.View)
	if err != nil {
		return "", runner.Refusing("%w", err)
	}
	if _, isMember := keys[member.Named(name, member.SortedNames(keys))]; isMember {
		return "", nil
	}
	_, list, err := api.Of(o.View, o.Get).Members(ctx)
	if err != nil {
		return "", runner.Refusing("cannot list etcd's members: %w", err)
	}
	if slices.ContainsFunc(list, func(m api.Member) bool { return m.IsCalled(name) }) {
		return "", nil
	}
	return "the name is unknown", nil
}

// refuseUnknown keeps a typo from looking like a finished removal, after which a script would switch off a member.
func refuseUnknown(_ context.Context, t *runner.Target) error {
	return runner.Refusing("%s has no host %s", t.Cluster, naming.Shown(removevars.Departing(t.Observer))).
		Because("it is in neither the inventory, etcd, Patroni nor the cluster's revisions. The hosts are %s",
			strings.Join(runner.Names(t.Peers()), ", ")).
		Next("correct the name in -e host")
}
