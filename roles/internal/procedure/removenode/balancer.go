package removenode

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/queries"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member/outage"
	"github.com/pgrun/pgrun/roles/internal/state/downtime"
	"github.com/pgrun/pgrun/roles/internal/virtual"
	"github.com/pgrun/pgrun/runner"
)

// drainDue selects the departing host while it is a balancer in service.
func drainDue(ctx context.Context, o *runner.Observer) (string, error) {
	if !isRetiring(o) || !o.Host.In("balancers") {
		return "", nil
	}
	if serves, err := virtual.IsServing(ctx, o); err != nil || !serves {
		return "", err
	}
	own, err := planRetirement(ctx, o)
	if err != nil || len(downtime.Without(virtual.ListProxyUnits(o.Host), own.Merge().Units)) > 0 {
		return "", err // pgrun has not set them up, so they may be somebody else's
	}
	return "it still accepts clients", nil
}

// runDrain leaves a record first. Without it, status would take the stopped services of an interrupted run for faults.
func runDrain(ctx context.Context, t *runner.Target) error {
	if err := (downtime.Removal{IsUnfinished: true, Host: t.Host.Name}).Save(ctx, t); err != nil {
		return err
	}
	return virtual.Retire(ctx, t)
}

// refuseLastBalancer refuses unless another balancer can serve all clients of this one.
func refuseLastBalancer(ctx context.Context, o *runner.Observer) error {
	if why, err := drainDue(ctx, o); err != nil || why == "" {
		return err
	}
	routes, err := outage.AskBalancers(ctx, o)
	if err != nil {
		return err
	}
	var reasons []string
	for _, p := range o.Group("balancers") {
		if p.Name == o.Host.Name {
			continue
		}
		why := whyNoSuccessor(ctx, o, p, routes)
		if why == "" {
			return nil
		}
		reasons = append(reasons, p.Name+" "+why)
	}
	if len(reasons) > 0 {
		return runner.Refusing("no other balancer can take the clients of %s", o.Host.Name).
			Because("%s", strings.Join(reasons, "; ")).
			Next("if a balancer was removed earlier, take it out of the inventory, or site.yml brings it back").
			Next("run `pgrun site.yml`, and then this playbook again")
	}
	return runner.Refusing("%s is the only balancer", o.Host.Name).Because("its clients could not reach the database").
		Next("add its successor to the inventory, and run `pgrun site.yml`").
		Next("or, if no client needs a balancer any more, run `sudo systemctl stop %s` on %s",
			strings.Join(virtual.ListProxyUnits(o.Host), " "), o.Host.Name)
}

// whyNoSuccessor returns "" if p reaches the database, and accepts the kinds of clients that this host accepts.
func whyNoSuccessor(ctx context.Context, o *runner.Observer, p runner.Peer, routes outage.Routes) string {
	if !slices.ContainsFunc(routes, func(a queries.Listing) bool {
		return a.Host == p.Name && slices.Contains(slices.Collect(maps.Values(a.Value)), queries.Reachable)
	}) {
		return "does not run, or reaches no database host"
	}
	accepts := func(d runner.Door) bool {
		address := netip.AddrPortFrom(d.Address, uint16(d.Port))
		_, err := o.Get(ctx, modules.Request{URL: "tcp://" + address.String(), Deadline: 2 * time.Second})
		return err == nil
	}
	for _, own := range o.Host.Doors(runner.DoorWrites) {
		if own.Shared || own.Rank < 0 || !accepts(own) {
			continue
		}
		replaces := func(d runner.Door) bool { return !d.Shared && d.Rank == own.Rank && accepts(d) }
		if !slices.ContainsFunc(p.Doors(runner.DoorWrites), replaces) {
			return fmt.Sprintf("has no running service for the clients of port %d", own.Port)
		}
	}
	return ""
}
