package haproxy

import (
	"context"
	"slices"
	"time"

	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/endpoints"
	"github.com/pgrun/pgrun/roles/internal/state/regionstate"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// describeEndpoints lists this balancer's ports, including the port of a pooler that runs in front of HAProxy.
func (r *Role) describeEndpoints(v *runner.View) hostcmd.Endpoints {
	e := hostcmd.Endpoints{
		Writes: hostcmd.Route{Backend: writes}, HAProxy: socketPath,
		Members: rest.SideURLs(v.Group("postgres")), CA: pki.AuthorityPath,
	}
	e.Writes.Ports = []int{r.WritesPort}
	for _, endpoint := range v.Host.Doors(runner.DoorWrites) {
		if !slices.Contains(e.Writes.Ports, endpoint.Port) {
			e.Writes.Ports, e.Pooler = append(e.Writes.Ports, endpoint.Port), endpoints.PoolerPath
		}
	}
	for _, l := range r.listListeners(v) {
		if l.Direct {
			e.Writes.Ports = append(e.Writes.Ports, l.Port)
		} else if l.Name != writes {
			e.Reads = append(e.Reads, hostcmd.Route{Backend: l.Name, Ports: []int{l.Port}})
		}
	}
	return e
}

// ensureEndpoints installs a timer that closes each port while that port has no backend. HAProxy must be running. Only
// the clusters of a primary/standby pair get the timer; other clusters keep their ports open.
func (r *Role) ensureEndpoints(ctx context.Context, t *runner.Target) error {
	if !cluster.Replicates(t.View) {
		return endpoints.Remove(ctx, t)
	}
	return endpoints.Install(ctx, t, r.describeEndpoints(t.View))
}

// updateEndpoints opens the ports that have a backend and closes the others, without waiting for the timer that
// normally does so. After a promotion it also routes to the new leader without waiting for HAProxy's health checks.
//
// Bounded: it waits for no server to be promoted, only for ports to open or close.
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
	return t.Ensure(ctx, modules.Always("ports without a backend are closed", modules.Change{
		Label:   modules.VerbWait.Of("until the ports without a backend are closed"),
		Summary: "clients move on to the other cluster", Waits: true, Deadline: 5 * time.Minute, Apply: update,
	}))
}

// routeAction returns the action that opens and closes the balancers' ports during a region switchover or failover.
func (r *Role) routeAction() runner.Action {
	return runner.Action{Name: regionstate.Route, Wanted: cluster.Replicates,
		Do: func(ctx context.Context, t *runner.Target) error {
			installed, err := modules.Lookup(ctx, t, endpoints.SettingsPath)
			if err != nil {
				return err
			}
			// An earlier pgrun release may not have installed the timer that closes ports without a backend.
			if installed == nil && !t.Check {
				if err := r.ensureEndpoints(ctx, t); err != nil {
					return err
				}
			}
			return r.updateEndpoints(ctx, t, true)
		}}
}

// listFaults returns the problems of an HAProxy that is otherwise working.
func (r *Role) listFaults(ctx context.Context, o *runner.Observer) ([]runner.Finding, error) {
	faults, err := r.disabledFaults(ctx, o)
	if err != nil {
		return nil, err
	}
	if len(faults) > 0 && runner.IsRefused(r.gateOneWriter(ctx, o)) {
		faults = nil // the status names a disabled leader, which comes first
	}
	if !cluster.Replicates(o.View) {
		return faults, nil
	}
	more, err := endpoints.Faults(ctx, o)
	return append(faults, more...), err
}
