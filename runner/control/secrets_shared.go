package control

import (
	"context"
	"maps"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/guard/traits"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/runner"
)

// checkSharedSecrets reports the secrets that differ between hosts which, by their roles' traits, must agree.
func (p *Plan) checkSharedSecrets(ctx context.Context) {
	for _, entry := range p.options.Registry {
		for _, secret := range traits.Of(entry).SharedSecrets {
			for _, pair := range p.listSharers(entry.Name, secret.Between) {
				if p.secretsDiffer(ctx, pair[0], pair[1], entry.Name, secret) {
					secret.Report(p.fleet.roleView(pair[0], entry.Name), pair[1].host.Name)
				}
			}
		}
	}
}

// listSharers returns the pairs of hosts whose secrets matter to this run.
func (p *Plan) listSharers(role string, between traits.Sharers) (pairs [][2]*member) {
	f := p.fleet
	switch between {
	case traits.BackupAndDatabaseHosts:
		for _, cluster := range p.clustersOf(p.Hosts) {
			takers, members := f.clusters[cluster][runner.Backups], f.clusters[cluster]["postgres"]
			if p.options.Shows || len(takers) == 0 || len(members) == 0 {
				continue
			}
			if taker := f.byName[takers[0].Name]; slices.Contains(p.sectionsFor(taker), role) {
				pairs = append(pairs, [2]*member{taker, f.byName[members[0].Name]})
			}
		}
	case traits.WatchedAndMonitorHosts:
		for _, cluster := range slices.Sorted(maps.Keys(f.watchers)) {
			for _, monitor := range f.externalMonitors(cluster) {
				for _, m := range f.managedMembers(cluster) {
					if p.monitoring[m.host.Name] || p.monitoring[monitor.Name] {
						pairs = append(pairs, [2]*member{m, f.byName[monitor.Name]})
					}
				}
			}
		}
	}
	return pairs
}

// checkReplicatedSecrets reports secrets that differ between a cluster and its standby in the inventory. It compares
// only secrets that replication copies, such as database passwords.
func (p *Plan) checkReplicatedSecrets(ctx context.Context) {
	f := p.fleet
	if p.options.Shows {
		return
	}
	for _, cluster := range p.clustersOf(p.Hosts) {
		here, there := f.clusters[cluster]["postgres"], f.clusters[f.partners[cluster]]["postgres"]
		if len(here) == 0 || len(there) == 0 {
			continue
		}
		a, b := f.byName[here[0].Name], f.byName[there[0].Name]
		for _, role := range p.sectionsFor(a) {
			replicator, is := a.roles[role].(platform.Replicator)
			if !is {
				continue
			}
			for _, key := range replicator.Replicated() {
				if p.secretsDiffer(ctx, a, b, role, traits.SharedSecret{Key: key}) {
					f.roleView(a, role).Problem(key, "differs between %s and %s, but a standby cluster replicates the database "+
						"roles of its source: set this option once, for the hosts of both clusters", a.cluster, b.cluster)
				}
			}
		}
	}
}

// secretsDiffer reports whether a secret that the run needs on host a has another value on host b. If both hosts get it
// from the same definition, the secret is not read.
func (p *Plan) secretsDiffer(ctx context.Context, a, b *member, role string, secret traits.SharedSecret) bool {
	path := role + "." + secret.Key
	if !p.needsSecret(a, path) {
		return false
	}
	find := func(m *member) *yaml.Node {
		if secret.Find != nil {
			return secret.Find(m.host.Section(role))
		}
		_, value := yamlnode.Get(m.host.Section(role), secret.Key)
		return value
	}
	one, other := find(a), find(b)
	if one == other || one == nil || other == nil {
		return one != other
	}
	one, err := p.fleet.inventory.Files.Resolve(ctx, one, path)
	if err == nil {
		other, err = p.fleet.inventory.Files.Resolve(ctx, other, path)
	}
	p.fleet.problems.Absorb(err)
	return err == nil && one.Value != other.Value
}
