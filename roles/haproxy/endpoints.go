package haproxy

import (
	"context"
	"slices"
	"time"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/regions"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// endpoints describes the ports of this balancer, with that of a pooler in front of it.
func (r *Role) endpoints(v *runner.View) hostcmd.Endpoints {
	e := hostcmd.Endpoints{
		Writes: hostcmd.Route{Backend: writes}, HAProxy: socketPath,
		Members: rest.SideURLs(v.Group("postgres")), CA: pki.AuthorityPath,
	}
	e.Writes.Ports = []int{r.WritesPort}
	for _, door := range v.Host.Doors(runner.DoorWrites) {
		if !slices.Contains(e.Writes.Ports, door.Port) {
			e.Writes.Ports, e.Pooler = append(e.Writes.Ports, door.Port), endpoints.PoolerPath
		}
	}
	for _, l := range r.listens() {
		if l.Name != writes {
			e.Reads = append(e.Reads, hostcmd.Route{Backend: l.Name, Ports: []int{l.Port}})
		}
	}
	return e
}

// ensureEndpoints comes when HAProxy runs. A cluster that is no side of two keeps its ports open.
func (r *Role) ensureEndpoints(ctx context.Context, t *runner.Target) error {
	if !cluster.Replicates(t.View) {
		return endpoints.Remove(ctx, t)
	}
	return endpoints.Install(ctx, t, r.endpoints(t.View))
}

// updateEndpoints saves clients the wait for the timer, and after a promotion that for HAProxy's checks.
func (r *Role) updateEndpoints(ctx context.Context, t *runner.Target, afterPromotion bool) error {
	if t.Check || !cluster.Replicates(t.View) {
		return nil
	}
	update := func(ctx context.Context, h modules.Host) error {
		_, hasPrimary := rest.OwnSide(ctx, h, t.View).Writer()
		if hasPrimary && afterPromotion {
			if err := Follow(ctx, h, t.View); err != nil {
				return err
			}
		}
		return endpoints.Settle(ctx, h, r.WritesPort, hasPrimary)
	}
	return t.Ensure(ctx, modules.Always("ports that lead nowhere are closed", modules.Change{
		Summary: "clients go on to the other side", Waits: true, Deadline: 5 * time.Minute, Apply: update,
	}))
}

// routeAction is the balancers' part of a change of region. It installs the timer where a former release has not.
func (r *Role) routeAction() runner.Action {
	return runner.Action{Name: regions.Route, Wanted: cluster.Replicates,
		Do: func(ctx context.Context, t *runner.Target) error {
			installed, err := modules.Lookup(ctx, t, endpoints.SettingsPath)
			if err != nil {
				return err
			}
			if installed == nil && !t.Check {
				if err := r.ensureEndpoints(ctx, t); err != nil {
					return err
				}
			}
			return r.updateEndpoints(ctx, t, true)
		}}
}

// faults are what is wrong although HAProxy does its work.
func (r *Role) faults(ctx context.Context, o *runner.Observer) ([]string, error) {
	faults, err := r.aside(ctx, o)
	if err != nil {
		return nil, err
	}
	if !cluster.Replicates(o.View) {
		return faults, nil
	}
	more, err := endpoints.Faults(ctx, o)
	return append(faults, more...), err
}
