package control

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/placement"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// mergeGuestClaims makes the owner of each shared machine open the ports and install the packages that its guests need.
// A guest is a host of another cluster that uses the owner's machine.
func (f *fleet) mergeGuestClaims() {
	f.checkUndeclaredGuests()
	for _, guest := range f.members {
		if !guest.peer.Guest() || !f.checkOwner(guest) {
			continue
		}
		owner := f.byName[guest.peer.GuestOf]
		for _, c := range guest.peer.Claims {
			f.checkClaims(guest, owner, c)
			owner.peer.Claims = append(owner.peer.Claims, runner.Claims{
				Role: c.Role, Guest: guest.peer.Name, Ports: f.resolvePortGroups(guest, c.Ports), Folders: c.Folders,
				Units: c.Units, Packages: c.Packages,
			})
		}
	}
}

// checkUndeclaredGuests reports backup hosts of two clusters that share a machine without setting cluster.guest_of.
// They would overwrite each other's certificates.
func (f *fleet) checkUndeclaredGuests() {
	machines := map[string]*member{}
	for _, m := range f.members {
		if !m.peer.In(runner.Backups) || m.peer.Guest() {
			continue
		}
		machine := m.peer.Address.String() + f.inventory.Connection(m.host, &config.Problems{}).Way()
		first, taken := machines[machine]
		switch {
		case !taken:
			machines[machine] = m
		case first.cluster != m.cluster && (f.inventory.Involved(m.host) || f.inventory.Involved(first.host)):
			f.problems.Add(m.host.Pos(), "", "%s and %s are the same machine in two clusters: if %[1]s was set up first, set "+
				"`%[3]s: %[1]s` in the %[4]s section of %[2]s",
				first.host.Name, m.host.Name, f.keys.Owner.Name, f.keys.Owner.Role)
		}
	}
}

// checkOwner reports whether guest may share the machine of the host named in its cluster.guest_of.
func (f *fleet) checkOwner(guest *member) bool {
	v, name := f.roleView(guest, f.keys.Cluster.Role), guest.peer.GuestOf
	switch owner := f.byName[name]; {
	case owner == nil:
		v.Problem(f.keys.Owner.Name, "the inventory has no host %q: name the backup host of another cluster", name)
	case owner.cluster == guest.cluster:
		v.Problem(f.keys.Owner.Name,
			"%s is in the same cluster (%s) as this host: name the backup host of another cluster", name,
			guest.cluster)
	case owner.peer.Guest():
		v.Problem(f.keys.Owner.Name, "%s is itself a guest on another host's machine: set %s to that host, %s",
			name, f.keys.Owner.Name, owner.peer.GuestOf)
	case !f.isBackupOnly(guest):
		v.Problem(f.keys.Owner.Name,
			"is only for a dedicated backup host: put %s in the group %s and in no other pgrun group",
			guest.peer.Name, runner.Backups)
	case !f.isBackupOnly(owner): // etcd and Prometheus may trust any local user
		v.Problem(f.keys.Owner.Name,
			"%s must be a dedicated backup host, because cluster %s could reach any other service on it: "+
				"put the host in the group %s and in no other pgrun group", name, guest.cluster, runner.Backups)
	case !requiresClientCerts(owner) || !requiresClientCerts(guest):
		v.Problem(f.keys.Owner.Name,
			"needs %s: true in the clusters %s and %s: both accept connections from the address "+
				"of %s, so only certificates keep one cluster out of the other's etcd",
			f.keys.Mutual, owner.cluster, guest.cluster, name)
	case owner.peer.Address != guest.peer.Address:
		v.Problem(f.keys.Owner.Name,
			"%s has the address %s, but %s has %s: they are the same machine, so give both the same address",
			name, owner.peer.Address, guest.peer.Name, guest.peer.Address)
	default:
		return true
	}
	return false
}

// requiresClientCerts reports whether the hosts of m's cluster authenticate each other with client certificates.
func requiresClientCerts(m *member) bool {
	// The signing role requests a certificate of its own only in such a cluster.
	return slices.ContainsFunc(m.peer.Claims, func(c runner.Claims) bool {
		_, signs := m.roles[c.Role].(platform.Signer)
		return signs && len(c.Certificates) > 0
	})
}

func (f *fleet) isBackupOnly(m *member) bool {
	return m.peer.In(runner.Backups) && !slices.ContainsFunc(f.inventory.KnownGroups(), func(group string) bool {
		return group != runner.Backups && m.peer.In(group)
	})
}

// checkClaims reports conflicts between two hosts that share a machine: guest needs a port or directory that is already
// in use, or a package that owner does not install.
func (f *fleet) checkClaims(guest, owner *member, c runner.Claims) {
	v := f.roleView(guest, c.Role)
	if len(c.Packages) > 0 && !runner.Wants(owner.roles[c.Role], f.roleView(owner, c.Role)) {
		v.Problem("", "%s needs the package %s, but the machine's owner %s does not install it: set up %s for the "+
			"cluster %s too", guest.peer.Name,
			c.Packages[0], owner.peer.Name, c.Role, owner.cluster)
	}
	for _, taken := range owner.peer.Ports() {
		for _, p := range c.Ports {
			if p.Number == taken.Number && p.Protocol == taken.Protocol {
				v.Problem(p.Key, "%d is the port of %s on %s: give %s another port", p.Number, taken.What, owner.peer.Name,
					guest.peer.Name)
			}
		}
	}
	for _, other := range owner.peer.Claims {
		for _, taken := range other.Folders {
			if slices.ContainsFunc(c.Folders, func(dir string) bool { return isWithin(dir, taken) || isWithin(taken, dir) }) {
				v.Problem("folder", "another cluster uses %s on %s: give %s a separate directory, such as %[1]s-%[4]s", taken,
					owner.peer.Name, guest.peer.Name, guest.cluster)
			}
		}
	}
}

func isWithin(dir, parent string) bool { return strings.HasPrefix(dir+"/", parent+"/") }

// resolvePortGroups returns a copy of ports in which each allowed group is replaced by its hosts' addresses. The
// machine's owner opens these ports, and would otherwise look the groups up in the wrong cluster.
func (f *fleet) resolvePortGroups(guest *member, ports []runner.Port) (list []runner.Port) {
	for _, p := range ports {
		p.What, p.Networks = p.What+" for "+guest.cluster, slices.Clone(p.Networks)
		for _, group := range p.Groups {
			for _, from := range f.allowedPeers(guest.cluster, group) {
				address := from.Address.Unmap().WithZone("")
				p.Networks = append(p.Networks, netip.PrefixFrom(address, address.BitLen()))
			}
		}
		p.Groups = nil
		list = append(list, p)
	}
	return list
}

// clusterSets is a union-find structure of the clusters that share machines, directly or transitively. It maps each
// cluster to its parent; the root of a set has no entry.
type clusterSets map[string]string

func clusterSetsOf(inv *inventory.Inventory, keys placement.Keys) clusterSets {
	s := clusterSets{}
	for _, host := range inv.Hosts {
		owner := inv.Host(keys.Owner.Of(host))
		if owner == nil {
			continue
		}
		if from, to := s.root(keys.ClusterName(host)), s.root(keys.ClusterName(owner)); from != to {
			s[from] = to
		}
	}
	return s
}

// root returns the cluster that represents the given cluster's set. Clusters that share machines have the same root.
func (s clusterSets) root(cluster string) string {
	for s[cluster] != "" {
		cluster = s[cluster]
	}
	return cluster
}

// byClusterSet is like byCluster, but treats clusters that share machines as one.
func (p *Plan) byClusterSet(hosts []string) map[string][]string {
	s, sets := clusterSetsOf(p.options.Inventory, p.keys), map[string][]string{}
	for _, host := range hosts {
		set := s.root(p.Cluster(host))
		sets[set] = append(sets[set], host)
	}
	return sets
}

// validateShared reports a problem if an action must run on all clusters that share a machine, but the run excludes
// some of their hosts.
func (p *Plan) validateShared(role, action string, hosts []string) {
	s, inRun := clusterSetsOf(p.options.Inventory, p.keys), p.byClusterSet(hosts)
	for _, guest := range p.fleet.members {
		set := s.root(guest.cluster)
		if !guest.peer.Guest() || len(inRun[set]) == 0 {
			continue
		}
		var missing []string
		for _, m := range p.fleet.members {
			if s.root(m.cluster) == set && !slices.Contains(hosts, m.host.Name) &&
				runner.WantsAction(p.fleet.extendedRole(m, role), action, p.fleet.roleView(m, role)) {
				missing = append(missing, m.host.Name)
			}
		}
		if len(missing) > 0 {
			p.options.Problems.Add(config.Pos{}, "", "several clusters share host %s, so %s must have the same version in all "+
				"of them, but this run excludes %s: include these hosts, or add --skip-tags %[2]s",
				guest.peer.GuestOf, role, joinFirstFew(missing))
			return
		}
	}
}

// warnMissingOwners warns if the run sets up a host with cluster.guest_of but not the host that owns the machine.
func (p *Plan) warnMissingOwners() {
	for _, name := range p.Hosts {
		if owner := p.fleet.byName[name].peer.GuestOf; owner != "" && len(p.applies[name]) > 0 && len(p.applies[owner]) == 0 {
			p.options.Problems.Warn(config.Pos{}, "", "the run excludes %s, which installs the packages and opens the ports "+
				"for the guest %s: include the excluded host if any hosts or ports of the cluster %s have changed", owner, name,
				p.Cluster(name))
		}
	}
}

// forEachOwnersFirst is like forEach, but a host with cluster.guest_of waits for the machine's owner, which installs
// the packages for both.
func (r *run) forEachOwnersFirst(links []*link, do func(*link)) {
	ended := make(map[string]chan struct{}, len(links))
	for _, l := range links {
		ended[l.host] = make(chan struct{})
	}
	r.forEach(links, func(l *link) {
		defer close(ended[l.host])
		if owner, there := ended[r.plan.fleet.byName[l.host].peer.GuestOf]; there {
			if <-owner; r.isStopped() {
				return
			}
		}
		do(l)
	})
}
