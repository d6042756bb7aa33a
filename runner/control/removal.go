package control

import (
	"context"
	"maps"
	"slices"

	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/internal/status/diagnosis"
	"github.com/pgrun/pgrun/playbooks"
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

// skipsNameCheck reports whether the part is platform.ActionCheckName, and must not run. A removal runs on all clusters
// of the inventory, of which only one knows the host.
func (r *run) skipsNameCheck(ctx context.Context, play playbooks.Play, p playPart, hosts []string) bool {
	if p.action == nil || p.action.Name != platform.ActionCheckName {
		return false
	}
	if r.plan.fleet.byName[r.plan.removedHost] != nil {
		return true
	}
	links := r.activeLinks(hosts)
	surveys, ok := r.surveyHosts(ctx, play, p, links, false)
	if !ok {
		r.stop()
		return true
	}
	hasRecord := map[string]bool{} // by cluster
	for i, s := range surveys {
		if s.Why == "" {
			return true
		}
		cluster := r.plan.fleet.byName[links[i].host].cluster
		hasRecord[cluster] = hasRecord[cluster] || s.Why != platform.NamesUnrecorded
	}
	return slices.Contains(slices.Collect(maps.Values(hasRecord)), false)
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

// listBackupHosts returns those of the removed hosts that stay in the group backup. They receive WAL, and count for the
// numbers of the repositories, until site.yml has run without them.
func (p *Plan) listBackupHosts(removed []string) (stays []wire.Membership) {
	for _, host := range removed {
		if m := p.fleet.byName[host]; m != nil && m.peer.In(runner.Backups) {
			stays = append(stays, wire.Membership{Host: host, Groups: []string{runner.Backups}})
		}
	}
	return stays
}

// listPartlyRemoved returns the groups that hosts stay in after a removal. Tags may select only a part of it.
func (r *run) listPartlyRemoved(ended diagnosis.Run) []wire.Membership {
	p := r.plan
	if p.removedHost == "" {
		return nil
	}
	m, stays := p.fleet.byName[p.removedHost], p.listBackupHosts(ended.Removed)
	r.mu.Lock()
	defer r.mu.Unlock()
	if m == nil || ended.Failed || len(p.options.Tags)+len(p.options.SkipTags) == 0 || r.canSkipHost(p.removedHost) {
		return stays
	}
	groups := slices.Clone(m.peer.Groups)
	for entry := range p.roleEntries() {
		if role, _ := p.options.Registry.Find(entry.Role); entry.Action == platform.ActionLeave {
			groups = slices.DeleteFunc(groups, func(group string) bool { return group == role.Group })
		}
	}
	return append([]wire.Membership{{Host: p.removedHost, Groups: groups}}, stays...)
}
