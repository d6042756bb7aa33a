package control

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner"
)

// guestKey names the owner in a guest's section cluster.
const guestKey = "guest_of"

// admitGuests gives each owner the ports, folders, units and packages that its guests claim. So its
// firewall, its checks and its installation cover them.
func (f *fleet) admitGuests() {
	f.checkUndeclared()
	for _, guest := range f.members {
		if !guest.peer.Guest() || !f.checkOwner(guest) {
			continue
		}
		owner := f.byName[guest.peer.GuestOf]
		for _, c := range guest.peer.Claims {
			f.checkClaims(guest, owner, c)
			owner.peer.Claims = append(owner.peer.Claims, runner.Claims{
				Role: c.Role, Guest: guest.peer.Name, Ports: f.byAddress(guest, c.Ports), Folders: c.Folders, Units: c.Units, Packages: c.Packages,
			})
		}
	}
}

// checkUndeclared reports backup hosts of two clusters on one machine, of which neither is a guest.
// Each would replace the certificates of the other.
func (f *fleet) checkUndeclared() {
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
			f.problems.Add(m.host.Pos(), "", "%s and %s are one machine in two clusters: if %[1]s had it first, write %[3]s: %[1]s in the section cluster of %[2]s", first.host.Name, m.host.Name, guestKey)
		}
	}
}

// checkOwner reports whether a guest can use the machine that it names.
func (f *fleet) checkOwner(guest *member) bool {
	v, name := f.view(guest, clusterRole), guest.peer.GuestOf
	switch owner := f.byName[name]; {
	case owner == nil:
		v.Problem(guestKey, "the inventory has no host %q: name the backup host of another cluster", name)
	case owner.cluster == guest.cluster:
		v.Problem(guestKey, "%s is in the cluster %s too: name the backup host of another cluster", name, guest.cluster)
	case owner.peer.Guest():
		v.Problem(guestKey, "%s is a guest itself: write %s", name, owner.peer.GuestOf)
	case !f.onlyBackups(guest):
		v.Problem(guestKey, "is only for a host that keeps backups and does nothing else: put %s into the group %s and into no other group of pgrun", guest.peer.Name, runner.Backups)
	case !f.onlyBackups(owner): // etcd and Prometheus may trust whoever is on their machine
		v.Problem(guestKey, "%s must keep backups and do nothing else, or the cluster %s could reach its other services: put it into the group %s and into no other group of pgrun", name, guest.cluster, runner.Backups)
	case !certified(owner) || !certified(guest):
		v.Problem(guestKey, "needs pki.members: true in the clusters %s and %s: both let the address of %s in, and only certificates keep one out of the other's etcd", owner.cluster, guest.cluster, name)
	case owner.peer.Address != guest.peer.Address:
		v.Problem(guestKey, "%s has the address %s, and %s has %s: they are one machine, so write the same for both", name, owner.peer.Address, guest.peer.Name, guest.peer.Address)
	default:
		return true
	}
	return false
}

// certified reports whether the members of a host's cluster let others in only by certificate. The
// role that signs then claims one for pgrun itself.
func certified(m *member) bool {
	return slices.ContainsFunc(m.peer.Claims, func(c runner.Claims) bool {
		_, signs := m.roles[c.Role].(runner.Signer)
		return signs && len(c.Certificates) > 0
	})
}

func (f *fleet) onlyBackups(m *member) bool {
	return m.peer.In(runner.Backups) && !slices.ContainsFunc(f.inventory.KnownGroups(), func(group string) bool {
		return group != runner.Backups && m.peer.In(group)
	})
}

// checkClaims reports what a guest claims and cannot have on the owner's machine.
func (f *fleet) checkClaims(guest, owner *member, c runner.Claims) {
	v := f.view(guest, c.Role)
	if len(c.Packages) > 0 && !runner.Wants(owner.roles[c.Role], f.view(owner, c.Role)) {
		v.Problem("", "%s needs %s, and %s does not install that: set up %s for the cluster %s too", guest.peer.Name, c.Packages[0], owner.peer.Name, c.Role, owner.cluster)
	}
	for _, taken := range owner.peer.Ports() {
		for _, p := range c.Ports {
			if p.Number == taken.Number && p.Protocol == taken.Protocol {
				v.Problem(p.Key, "%d is the port of %s on %s: give %s another one", p.Number, taken.What, owner.peer.Name, guest.peer.Name)
			}
		}
	}
	for _, other := range owner.peer.Claims {
		for _, taken := range other.Folders {
			if slices.ContainsFunc(c.Folders, func(folder string) bool { return within(folder, taken) || within(taken, folder) }) {
				v.Problem("folder", "another cluster has %s on %s: give %s a folder beside that one, such as %[1]s-%[4]s", taken, owner.peer.Name, guest.peer.Name, guest.cluster)
			}
		}
	}
}

func within(folder, parent string) bool { return strings.HasPrefix(folder+"/", parent+"/") }

// byAddress returns a guest's ports with addresses in place of groups: for the owner, a group is
// one of its own cluster.
func (f *fleet) byAddress(guest *member, ports []runner.Port) (list []runner.Port) {
	for _, p := range ports {
		p.What, p.Networks = p.What+" for "+guest.cluster, slices.Clone(p.Networks)
		for _, group := range p.Groups {
			for _, from := range f.reaching(guest.cluster, group) {
				address := from.Address.Unmap().WithZone("")
				p.Networks = append(p.Networks, netip.PrefixFrom(address, address.BitLen()))
			}
		}
		p.Groups = nil
		list = append(list, p)
	}
	return list
}

// sharing knows which clusters share machines, directly or through others. Each cluster leads to
// another of its set, except the one that stands for the set.
type sharing map[string]string

func sharingOf(inv *inventory.Inventory) sharing {
	s := sharing{}
	for _, host := range inv.Hosts {
		owner := inv.Host(clusterValue(host, guestKey))
		if owner == nil {
			continue
		}
		if from, to := s.set(clusterName(host)), s.set(clusterName(owner)); from != to {
			s[from] = to
		}
	}
	return s
}

// set returns the same name for all clusters that share machines.
func (s sharing) set(cluster string) string {
	for s[cluster] != "" {
		cluster = s[cluster]
	}
	return cluster
}

// bySharing is byCluster, with clusters that share machines counted as one.
func (p *Plan) bySharing(hosts []string) map[string][]string {
	s, sets := sharingOf(p.options.Inventory), map[string][]string{}
	for _, host := range hosts {
		set := s.set(p.Cluster(host))
		sets[set] = append(sets[set], host)
	}
	return sets
}

// validateShared reports an action for all clusters of a machine if the run lacks some of their hosts.
func (p *Plan) validateShared(role, action string, hosts []string) {
	s, inRun := sharingOf(p.options.Inventory), p.bySharing(hosts)
	for _, guest := range p.fleet.members {
		set := s.set(guest.cluster)
		if !guest.peer.Guest() || len(inRun[set]) == 0 {
			continue
		}
		var missing []string
		for _, m := range p.fleet.members {
			if s.set(m.cluster) == set && !slices.Contains(hosts, m.host.Name) && runner.WantsAction(m.roles[role], action,
				p.fleet.view(m, role)) {
				missing = append(missing, m.host.Name)
			}
		}
		if len(missing) > 0 {
			p.options.Problems.Add(config.Pos{}, "", "several clusters share %s, so %s must have one version in all of them, "+
				"and this run leaves out %s: include these hosts, or add --skip-tags %[2]s",
				guest.peer.GuestOf, role, some(missing))
			return
		}
	}
}

// tellOwners warns of guests that are set up without their owners.
func (p *Plan) tellOwners() {
	for _, name := range p.Hosts {
		if owner := p.fleet.byName[name].peer.GuestOf; owner != "" && len(p.applies[name]) > 0 && len(p.applies[owner]) == 0 {
			p.options.Problems.Warn(config.Pos{}, "", "the run leaves out %s, which installs the packages and opens the "+
				"ports of %s: include it if hosts or ports of %s have changed", owner, name, p.Cluster(name))
		}
	}
}

// ownersFirst is each, but a guest begins when its owner has ended: it needs the owner's packages.
func (r *run) ownersFirst(links []*link, do func(*link)) {
	ended := make(map[string]chan struct{}, len(links))
	for _, l := range links {
		ended[l.host] = make(chan struct{})
	}
	r.each(links, func(l *link) {
		defer close(ended[l.host])
		if owner, there := ended[r.plan.fleet.byName[l.host].peer.GuestOf]; there {
			if <-owner; r.isStopped() {
				return
			}
		}
		do(l)
	})
}
