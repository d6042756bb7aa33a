package etcd

import (
	"cmp"
	"context"
	"path"

	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/footprint"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/runner"
)

// Footprints implements runner.Occupant.
func (r *Role) Footprints(ctx context.Context, o *runner.Observer, c runner.Claims) ([]runner.Footprint, error) {
	own, _ := readHostConfig(ctx, o) // a damaged file must not keep a cluster from being destroyed
	if own.Token != "" && own.Token != o.Cluster {
		return nil, footprint.RefuseOtherCluster(o.View, configPath, own.Token)
	}
	f := footprint.Service(runner.StageStore, c.Units, configPath, stopDropIn, moveDropIn, founding.RecordPath(o.Cluster),
		(&member{view: o.View}).startPermitPath())
	// The directory may be a disk with other things on it.
	data := path.Join(cmp.Or(own.DataDir, r.dataDir(o.View)), "member")
	removed, err := footprint.ListPrefixed(ctx, o, path.Dir(data), "member.removed-")
	f.Data, f.Jobs = append(removed, data), []string{forceNewUnit}
	return []runner.Footprint{f}, err
}

// stopFollower stops etcd on a host that is going out of service, unless it is the leader. If all stopped at once, the
// leader would try for 7 s to hand over to a member that has just gone.
func (r *Role) stopFollower(ctx context.Context, t *runner.Target) error {
	status, err := newMember(r, t.View).localClient(t.Get).Status(ctx)
	if err != nil {
		return context.Cause(ctx) // it stops with the other services
	}
	if status.Leads() {
		return nil
	}
	return downtime.StopAhead(ctx, t, unit)
}
