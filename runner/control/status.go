package control

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

// collectStatus queries all hosts in parallel, with a single request for each host's whole status. A slow host
// therefore does not delay the others, and a distant host costs only one round trip.
func (r *run) collectStatus(ctx context.Context) {
	r.reportLayouts()
	r.querySides(ctx)
	r.reportSplitBrain()
	r.reportUnknownRegions()
	readers, removed := r.stateReaders(), r.listRemovedHosts()
	stays := slices.Concat(r.stays, r.plan.listBackupHosts(removed))
	r.forEach(r.activeLinks(r.plan.Hosts), func(l *link) {
		request := wire.Request{Journal: slices.Contains(readers, l), Removed: removed, Stays: stays}
		if setup := r.plan.setups[l.host]; r.inspects {
			request.Inspect = &setup
			l.inspections.Add(1)
		}
		for entry, hosts := range r.plan.roleEntries() {
			if slices.Contains(hosts, l.host) {
				request.Show = append(request.Show, wire.Action{Role: entry.Role, Name: entry.Action})
			}
		}
		_, _ = r.dispatch(ctx, l, r.plan.Plays[0].Play, request) // the error is already reported
	})
	r.compareVersions()
	r.compareIPHolders()
	r.compareRecords()
}

// compareRecords reports what no single host can see: a pooled session that keeps a lock or a setting, and a promise
// of the inventory that does not hold.
func (r *run) compareRecords() {
	r.mu.Lock()
	records := r.compared
	r.compared = nil
	r.mu.Unlock()
	for _, e := range diagnosis.FindPoolFaults(records, r.plan.Cluster) {
		e.Finding = sanitizeFinding(e.Finding, r.options.Verbosity > 0)
		r.emitEvent(e)
	}
	byCluster := map[string][]runner.Event{}
	for _, e := range records {
		cluster := r.plan.Cluster(e.Host)
		byCluster[cluster] = append(byCluster[cluster], e)
	}
	for _, hosts := range r.byCluster(r.plan.Hosts) {
		cluster := r.plan.Cluster(hosts[0])
		for _, e := range diagnosis.FindBrokenPromises(r.describeLayout(cluster), byCluster[cluster], hosts) {
			r.emitEvent(e)
		}
	}
}

// reportLayouts reports what the inventory promises for each cluster, whichever of its hosts the run includes.
func (r *run) reportLayouts() {
	for _, hosts := range r.byCluster(r.plan.Hosts) {
		r.emitEvent(record.Event(hosts[0], r.describeLayout(r.plan.Cluster(hosts[0]))))
	}
}

func (r *run) describeLayout(cluster string) observed.Layout {
	groups, removed := r.plan.fleet.clusters[cluster], r.listRemovedHosts()
	list := func(group string) []string {
		isRemoved := func(host string) bool { return slices.Contains(removed, host) }
		return slices.DeleteFunc(runner.Names(groups[group]), isRemoved)
	}
	layout := observed.Layout{
		Members: list("postgres"), Etcd: list("etcd"), Balancers: list("balancers"), BackupHosts: list(runner.Backups),
	}
	for _, peer := range groups[""] {
		isShared := func(endpoint runner.Door) bool { return endpoint.Shared }
		layout.HasVirtualIP = layout.HasVirtualIP || slices.ContainsFunc(peer.Doors(runner.DoorWrites), isShared)
		layout.HasBackups = layout.HasBackups || peer.Archive() != nil
	}
	return layout
}

// sameVersionRoles returns the roles whose hosts must all have the same version.
func (p *Plan) sameVersionRoles() map[string]bool {
	same := map[string]bool{}
	for entry := range p.roleEntries() {
		action, _ := findAction(p.options.Registry, entry)
		same[entry.Role] = same[entry.Role] || action.SameVersion
	}
	return same
}

// compareVersions reports a fault if a cluster's hosts run different versions of a service that requires equal
// versions. Only the controller sees the versions of all hosts.
func (r *run) compareVersions() {
	r.mu.Lock()
	var faults []runner.Event
	hosts := slices.DeleteFunc(slices.Clone(r.plan.Hosts), func(host string) bool { return r.versions[host] == nil })
	for _, members := range r.byCluster(hosts) {
		for _, role := range slices.Sorted(maps.Keys(r.sameVersion)) {
			difference := describeDifference(role, members, r.versions)
			if difference == "" {
				continue
			}
			f := runner.Finding{
				Code: fault.VersionsIncompatible, Object: role,
				Layer: runner.LayerArchive, Kind: runner.FaultCause, Certain: true, Hosts: members,
			}
			faults = append(faults, diagnosis.NewEvent(members[0], f.Cure(
				"different versions of "+difference+". They are incompatible", advice.Format("run %s",
					versions.UpgradeCommand(role)))))
		}
	}
	r.mu.Unlock()
	for _, e := range faults {
		r.emitEvent(e)
	}
}

// compareIPHolders reports a virtual IP that several balancers have. Each of them sees nothing wrong.
func (r *run) compareIPHolders() {
	r.mu.Lock()
	byCluster := r.byCluster(slices.Sorted(slices.Values(r.ipHolders)))
	r.ipHolders = nil
	r.mu.Unlock()
	for _, holders := range byCluster {
		if len(holders) < 2 {
			continue
		}
		f := runner.Finding{
			Code:  fault.VirtualIPConflict,
			Layer: runner.LayerClients, Kind: runner.FaultCause, Hosts: holders, Hinders: runner.Writes | runner.Reads,
			Settles: 15 * time.Second, // the hosts do not look at the same moment
		}
		f = f.Cure(strings.Join(holders, " and ")+" each have the virtual IP, so connections may break",
			advice.Say("open the firewalls between them for VRRP (IP protocol 112) or Corosync; or, if keepalived hangs on "+
				"one of them, restart it there"))
		r.emitEvent(diagnosis.NewEvent(holders[0], f))
	}
}
