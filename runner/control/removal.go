package control

import (
	"slices"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/runner"
)

// skipRemovedHosts lets a removal go on without the hosts that earlier removals have taken out of the cluster. So the
// inventory needs only one edit for all of them.
func (r *run) skipRemovedHosts() {
	if r.plan.removedHost == "" {
		return
	}
	for _, l := range r.activeLinks(r.plan.Hosts) {
		if !l.isRemoved || l.host == r.plan.removedHost {
			continue
		}
		l.shutdown()
		r.mu.Lock()
		delete(r.links, l.host)
		r.gone = append(r.gone, l.host)
		r.mu.Unlock()
		r.emitEvent(runner.Event{Event: runner.EventNote, Host: l.host, Why: "was removed earlier, and takes no part"})
	}
}

// listRemovedHosts returns the hosts that `pgrun status` does not count as members, although the inventory has them.
func (r *run) listRemovedHosts() (hosts []string) {
	if r.inspects { // the run may have brought them back
		return nil
	}
	for _, l := range r.activeLinks(r.plan.Hosts) {
		if l.isRemoved {
			hosts = append(hosts, l.host)
		}
	}
	return hosts
}

// findRemainingGroups returns the groups that the departing host stays in, if tags select only a part of its removal.
func (r *run) findRemainingGroups() *wire.Membership {
	p := r.plan
	m := p.fleet.byName[p.removedHost]
	r.mu.Lock()
	defer r.mu.Unlock()
	if m == nil || len(p.options.Tags)+len(p.options.SkipTags) == 0 || r.canSkipHost(p.removedHost) {
		return nil
	}
	groups := slices.Clone(m.peer.Groups)
	for entry := range p.roleEntries() {
		if role, _ := p.options.Registry.Find(entry.Role); entry.Action == platform.ActionLeave {
			groups = slices.DeleteFunc(groups, func(group string) bool { return group == role.Group })
		}
	}
	return &wire.Membership{Host: p.removedHost, Groups: groups}
}
