package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws/roster"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/placement"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// AskForLostRegions asks the hosts for their lists of the regions that EC2 could not list, and adds them to the
// inventory's Lookup. It needs no playbook. It returns the failure of a host only if none has answered.
func AskForLostRegions(ctx context.Context, o Options) error {
	o.Inventory.Groups, o.Inventory.Sections = o.Registry.Groups(), o.Registry.Names()
	o.Problems = &config.Problems{}                                  // Prepare reports them, for the complete inventory
	if allowed, _ := o.Inventory.Limit(o.Limit); len(allowed) == 0 { // the pattern may name a lost host
		o.Limit = ""
	}
	p := &Plan{options: o, keys: placement.FindKeys(o.Registry), fleet: &fleet{}}
	r := newRun(ctx, p, Operator{})
	defer r.releaseContexts()
	hosts := slices.DeleteFunc(p.allowedHosts(), func(name string) bool {
		host := o.Inventory.Host(name)
		return host.Instance == nil || !o.Inventory.InKnownGroup(host)
	})
	failures := make([]error, len(hosts))
	var group sync.WaitGroup
	for i, name := range hosts {
		connection, err := o.Inventory.ResolveConnection(ctx, o.Inventory.Host(name))
		if failures[i] = err; err == nil {
			setup := wire.Setup{Host: name, Cluster: p.keys.ClusterName(o.Inventory.Host(name))}
			group.Go(func() { failures[i] = r.readInstanceLists(ctx, connection, setup) })
		}
	}
	if group.Wait(); len(hosts) == 0 || slices.Contains(failures, nil) {
		return nil
	}
	return fmt.Errorf("%s: %s", hosts[0], failureOf(failures[0]).Text())
}

func (r *run) readInstanceLists(ctx context.Context, to inventory.Connection, setup wire.Setup) error {
	setup.Check, setup.Shows, setup.TasksOnly, setup.Unlocked = true, true, true, true
	l, err := r.startWorker(ctx, to, responders{}, nil, setup, rootAlways)
	if err != nil {
		return err
	}
	defer l.shutdown()
	lookup := roster.LookupOf(r.options.Inventory.Lookup())
	wanted := lists.Map(lookup.Gaps(), func(gap roster.Gap) roster.Key { return gap.Key })
	body, _ := json.Marshal(wanted) // it has only strings
	reply, err := l.call(ctx, wire.Request{ReadInstances: true, Body: body})
	if err != nil {
		return err
	}
	var copies []roster.Copy
	if err := json.Unmarshal(reply.Body, &copies); err != nil {
		return fmt.Errorf("%w: %w", wire.ErrFrame, err)
	}
	lookup.AddCopies(setup.Host, copies)
	return nil
}

// writeInstanceLists leaves on each instance what EC2 lists of its cluster, and of its partner, in the other regions.
func (r *run) writeInstanceLists(ctx context.Context, reviews []*review) {
	for _, v := range reviews {
		if !v.isBegun || !r.options.Inventory.Dynamic() {
			continue
		}
		ids := lists.Map(r.plan.listWithPartner(v.cluster), func(peer runner.Peer) string { return peer.Instance })
		r.forEach(r.activeLinks(r.byCluster(r.plan.Hosts)[v.cluster]), func(l *link) {
			own := r.options.Inventory.Host(l.host).Instance
			if own == nil || !r.plan.keepsRevisions(l.host) {
				return
			}
			copies := roster.LookupOf(r.options.Inventory.Lookup()).ListCopies(own.Region, ids)
			if len(copies) == 0 {
				return
			}
			body, _ := json.Marshal(copies) // the worker reports an empty body
			_, err := r.callForBody(ctx, l.host, wire.Request{WriteInstances: true, Body: body})
			if _, isReported := errors.AsType[*workerFailure](err); isReported {
				r.warnf("could not write the list of the other regions' instances on %s: %v", l.host, err)
			}
		})
	}
}

func (p *Plan) listWithPartner(cluster string) []runner.Peer {
	return slices.Concat(p.fleet.clusters[cluster][""], p.fleet.clusters[p.fleet.partners[cluster]][""])
}

// findUnknownRegion returns a region in which a cluster or its partner may have hosts that the inventory lacks.
func (p *Plan) findUnknownRegion(cluster string) (gap roster.Gap, isFound bool) {
	for _, gap := range roster.LookupOf(p.options.Inventory.Lookup()).Gaps() {
		remembers := func(peer runner.Peer) bool { return !gap.Copies[peer.Name].Asked.IsZero() }
		if !slices.ContainsFunc(p.listWithPartner(cluster), remembers) {
			return gap, true
		}
	}
	return roster.Gap{}, false
}

const lostRegionAdvice = "run this on a machine that has a cached answer of EC2, or list that region's hosts in a " +
	"file (docs/cloud-init.md#a-region-that-cannot-be-listed)"

// validateLostRegions refuses what a partial list of hosts would make unsafe. A run that applies the inventory would
// remove the members that it lacks, and a failover could not check that they accept no writes.
func (p *Plan) validateLostRegions() {
	o := p.options
	gaps := roster.LookupOf(o.Inventory.Lookup()).Gaps()
	if len(gaps) == 0 || o.Shows {
		return
	}
	if !o.Playbook.BuiltIn || len(p.applies)+len(p.tasked) > 0 || p.removedHost != "" {
		o.Problems.Add(config.Pos{}, "", "%s needs all hosts, but EC2 cannot list those in %s: %s", o.Playbook.Path,
			gaps[0].Region, lostRegionAdvice)
		return
	}
	for _, cluster := range p.clustersOf(p.Hosts) {
		if gap, isFound := p.findUnknownRegion(cluster); isFound {
			o.Problems.Add(config.Pos{}, "", "EC2 cannot list the hosts in %s, and no host of the cluster %s has returned "+
				"a copy of that list, so pgrun cannot check whether they still run: %s", gap.Region, cluster, lostRegionAdvice)
		}
	}
}

// reportUnknownRegions keeps status from calling a cluster healthy of which it may have seen only a part.
func (r *run) reportUnknownRegions() {
	for cluster, hosts := range r.byCluster(r.plan.Hosts) {
		if gap, isFound := r.plan.findUnknownRegion(cluster); isFound {
			f := runner.Finding{Code: fault.StateUnknown, Layer: runner.LayerOther, Kind: runner.FaultUnknown}
			f = f.Cure("the hosts in "+gap.Region+" are unknown, because EC2 cannot list them", advice.Format(lostRegionAdvice))
			r.emitEvent(diagnosis.NewEvent(hosts[0], f.Explain("%v", gap.Err)))
		}
	}
}

// chooseTimerRule lets a run that deals with lost hosts go before an instance's timer, which may be waiting for them.
func (p *Plan) chooseTimerRule(host *inventory.Host) wire.TimerRule {
	switch {
	case host.Instance == nil || p.options.Local || p.options.Shows:
		return ""
	case p.survivor != "" || p.removedHost != "" || p.hasScope(platform.RemovesLost):
		return wire.InterruptTimer
	}
	return wire.AwaitTimer
}
