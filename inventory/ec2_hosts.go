package inventory

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/inventory/internal/roster"
)

// ec2Host is an instance with the name of its host.
type ec2Host struct {
	name     string
	record   roster.Record
	instance Instance
}

// hosts returns the instances that are hosts. They are sorted by name, so that a successor takes its
// predecessor's place in every list; for Current by ID, as in Ansible.
func (f *ec2File) hosts(regions []ec2Region, listing Listing) []ec2Host {
	var all, hosts []ec2Host
	for _, region := range regions {
		for _, r := range region.Records {
			instance := Instance{ID: r.ID, Region: region.name, State: r.State, Absent: r.Absent != ""}
			all = append(all, ec2Host{name: f.nameOf(r.Instance), record: r, instance: instance})
		}
	}
	slices.SortFunc(all, func(a, b ec2Host) int { return cmp.Compare(a.record.ID, b.record.ID) })
	byName, taken := map[string][]ec2Host{}, map[netip.Addr]bool{}
	for _, h := range all {
		byName[h.name], taken[h.record.Address] = append(byName[h.name], h), true
	}
	for _, h := range all {
		if h.record.Listed && f.named(h) && f.alone(h, byName[h.name], listing) {
			h.instance.Former = former(h.name, regions, taken)
			hosts = append(hosts, h)
		}
	}
	if listing != Current {
		slices.SortFunc(hosts, func(a, b ec2Host) int { return cmp.Compare(a.name, b.name) })
	}
	return hosts
}

// named reports whether an instance has a name that a host can have. It warns of one that is kept.
func (f *ec2File) named(h ec2Host) bool {
	switch {
	case h.name == "":
		f.warn(f.Hostnames, "", "the instance %s in %s is left out: it has none of the names in hostnames",
			h.record.ID, h.instance.Region)
		return false
	case !namesHost(h.name):
		f.warn(f.Hostnames, "", "the instance %s in %s is left out: %q cannot name a host (letters, digits, . _ and -)",
			h.record.ID, h.instance.Region, h.name)
		return false
	case h.instance.Absent:
		f.warn(f.Filters, "", "%s (instance %s) is no longer listed: %s; it stays in the inventory, since it may "+
			"still run; to drop it, terminate it, or %s", h.name, h.record.ID, h.record.Absent, excluding(h.record.ID))
	}
	return true
}

// alone reports whether no other instance of a host's name may run.
func (f *ec2File) alone(h ec2Host, sameName []ec2Host, listing Listing) bool {
	for _, other := range sameName {
		switch {
		case other.record.ID == h.record.ID, other.record.State == aws.Terminated:
		case h.record.State == aws.Terminated: // the filters ask for those
			return false
		case listing == Current && !other.record.Listed:
			f.warn(f.Hostnames, "", "%s", namesakes(h.name, h.instance, other.instance))
		case other.record.Listed && other.record.ID < h.record.ID: // it was told there
			return false
		default:
			f.problem(f.Hostnames, "", "%s", namesakes(h.name, h.instance, other.instance))
			return false
		}
	}
	return true
}

// former returns the addresses that ended instances of a name had, and no other has now.
func former(name string, regions []ec2Region, taken map[netip.Addr]bool) []netip.Addr {
	var addresses []netip.Addr
	for _, region := range regions {
		for _, gone := range region.Gone {
			if gone.Name == name && !taken[gone.Address] && !slices.Contains(addresses, gone.Address) {
				addresses = append(addresses, gone.Address)
			}
		}
	}
	return addresses
}
