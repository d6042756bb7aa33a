package control

import (
	"context"
	"slices"

	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/wire"
)

// look asks each host at once, and only once, for all that the plays show of it. So a host
// that is slow holds up no other, and one that is far away takes one round trip.
func (r *run) look(ctx context.Context) {
	readers := r.journalReaders()
	r.each(r.present(r.plan.Hosts), func(l *link) {
		request := wire.Request{Journal: slices.Contains(readers, l)}
		for entry, hosts := range r.plan.entries() {
			if slices.Contains(hosts, l.host) {
				request.Show = append(request.Show, wire.Action{Role: entry.Role, Name: entry.Action})
			}
		}
		_, _ = r.work(ctx, l, r.plan.Plays[0].Play, request) // it reports the error itself
	})
	r.compareVersions()
}

// sameVersion returns the roles whose hosts must all have the same version.
func (p *Plan) sameVersion() map[string]bool {
	same := map[string]bool{}
	for entry := range p.entries() {
		action, _ := findAction(p.options.Registry, entry)
		same[entry.Role] = same[entry.Role] || action.SameVersion
	}
	return same
}

// compareVersions tells of versions that differ in a cluster, and must not. Each host knows only
// its own.
func (r *run) compareVersions() {
	r.mu.Lock()
	var faults []runner.Event
	hosts := slices.DeleteFunc(slices.Clone(r.plan.Hosts), func(host string) bool { return r.versions[host] == nil })
	for _, members := range r.byCluster(hosts) {
		for _, difference := range differ(members, r.versions) {
			faults = append(faults, runner.Event{
				Event: runner.EventStatus, Host: members[0], State: runner.Failed,
				Why: "different versions of " + difference + ". They do not work together: run rolling-upgrade.yml",
			})
		}
	}
	r.mu.Unlock()
	for _, fault := range faults {
		r.emit(fault)
	}
}
