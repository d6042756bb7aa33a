package control

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/runner"
)

// keepsRevisions reports whether the run applies the inventory to a host of a cluster.
func (p *Plan) keepsRevisions(host string) bool {
	return p.keys.Cluster.Role != "" && len(p.applies[host]) > 0 && p.isInKnownGroup(host)
}

func appliesRoles(play playbooks.Play) bool {
	return slices.ContainsFunc(play.Roles, func(entry playbooks.RoleEntry) bool { return entry.Action == "" })
}

// appliesAll reports whether a host gets all that the inventory has for it, as from site.yml.
func (p *Plan) appliesAll(host string) bool {
	isBuiltIn := func(planned PlannedPlay) bool { return planned.Play.BuiltIn && appliesRoles(planned.Play) }
	return !p.setups[host].Tagged && slices.Contains(p.applies[host], p.keys.Cluster.Role) &&
		slices.ContainsFunc(p.Plays, isBuiltIn)
}

// listReaders returns the roles that apply a section to a host. Patroni applies most keys of postgres, for example.
func (p *Plan) listReaders(m *member, section string) []string {
	readers := []string{section}
	for _, entry := range p.options.Registry {
		if slices.Contains(entry.Reads, section) && entry.On(m.peer) &&
			runner.Wants(m.roles[entry.Name], p.fleet.roleView(m, entry.Name)) {
			readers = append(readers, entry.Name)
		}
	}
	return readers
}

// keyLister lists the keys of hosts. It reads each section once, however many hosts share it.
type keyLister struct {
	revision.Inventory
	plan     *Plan
	sections map[sectionKey]revision.Keys
	groups   map[string]revision.Keys // by cluster
	isUsed   map[clusterRoleName]bool
}

type clusterRoleName struct{ cluster, role string }

// listSections returns the sections that the run applies to a host. A role that no host uses counts for all of them,
// since turning it on or off is a change too.
func (k keyLister) listSections(host string) (sections []sectionKey) {
	p := k.plan
	m, appliesAll := p.fleet.byName[host], p.appliesAll(host)
	isApplied := func(role string) bool { return slices.Contains(p.applies[host], role) }
	for _, entry := range p.options.Registry {
		isOwn := entry.On(m.peer) && (entry.Guests || !m.peer.Guest())
		if !isOwn || !appliesAll && !slices.ContainsFunc(p.listReaders(m, entry.Name), isApplied) {
			continue
		}
		usesRole := func(peer runner.Peer) bool {
			other := p.fleet.byName[peer.Name]
			return entry.On(peer) && runner.Wants(other.roles[entry.Name], p.fleet.roleView(other, entry.Name))
		}
		id := clusterRoleName{m.cluster, entry.Name}
		if _, isKnown := k.isUsed[id]; !isKnown {
			k.isUsed[id] = slices.ContainsFunc(p.fleet.clusters[m.cluster][""], usesRole)
		}
		if !k.isUsed[id] || usesRole(m.peer) {
			sections = append(sections, sectionKey{entry.Name, m.host.Section(entry.Name)})
		}
	}
	return sections
}

func (p *Plan) newKeyLister(ctx context.Context, hosts []string) keyLister {
	inv := p.options.Inventory
	k := keyLister{
		plan: p, sections: map[sectionKey]revision.Keys{}, groups: map[string]revision.Keys{},
		isUsed: map[clusterRoleName]bool{},
	}
	extra := inv.TaskVars(inv.Host(hosts[0])).Extra
	k.Files, k.Directory, k.HasExtraVars = inv.Files, findDirectory(inv.Paths), extra != nil && len(extra.Content) > 0
	type sectionNodes struct{ written, resolved *yaml.Node }
	nodes := map[sectionKey]sectionNodes{}
	for _, host := range hosts {
		for _, id := range k.listSections(host) {
			if _, isKnown := nodes[id]; isKnown {
				continue
			}
			entry, _ := p.options.Registry.Find(id.role)
			role, written := entry.New(), id.section
			if written != nil {
				written = stripControllerKeys(role, written)
			}
			if resolved, err := inv.Files.ResolveTexts(ctx, written, id.role); err == nil { // or it is not recorded
				config.Decode(inv.Files, resolved, role, id.role, &config.Problems{}) // Prepare has reported them
				nodes[id], k.Secrets = sectionNodes{written, resolved}, append(k.Secrets, config.SecretsIn(role)...)
			}
		}
	}
	k.Secrets = slices.Compact(slices.Sorted(slices.Values(k.Secrets)))
	for id, n := range nodes {
		k.sections[id] = k.ListSection(id.role, n.written, n.resolved)
	}
	return k
}

// findDirectory returns the directory of an inventory's first source.
func findDirectory(sources []string) string {
	dir := "."
	if len(sources) > 0 {
		dir = filepath.Dir(sources[0])
		if info, _ := os.Stat(sources[0]); info != nil && info.IsDir() {
			dir = sources[0]
		}
	}
	dir, _ = filepath.Abs(dir) // the inventory was found from the same working directory
	return dir
}

func (k keyLister) listKeys(host string) revision.Keys {
	m, inv := k.plan.fleet.byName[host], k.plan.options.Inventory
	keys := k.NewKeys(m.host.Pos())
	for _, id := range k.listSections(host) {
		keys.Add(k.sections[id])
		isLeftOut := func(role string) bool { return !slices.Contains(k.plan.applies[host], role) }
		if k.plan.setups[host].Tagged && slices.ContainsFunc(k.plan.listReaders(m, id.role), isLeftOut) {
			keys.InPart = append(keys.InPart, id.role)
		}
	}
	if inv.Dynamic() || !k.plan.appliesAll(host) { // a cloud's hosts come and go without a change of the inventory
		return keys
	}
	if _, isKnown := k.groups[m.cluster]; !isKnown {
		hostsOf := map[string][]string{}
		for _, group := range inv.KnownGroups() {
			hostsOf[group] = runner.Names(k.plan.fleet.clusters[m.cluster][group])
		}
		k.groups[m.cluster] = k.ListGroups(hostsOf)
	}
	keys.Add(k.groups[m.cluster])
	return keys
}
