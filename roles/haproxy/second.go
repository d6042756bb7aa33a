package haproxy

import (
	"net/netip"
	"slices"

	"github.com/pgrun/pgrun/runner"
)

// forClients returns the address at which * serves clients that are not in the members' network:
// the one that pgrun logs in to, if that lies in their networks and the host's address does not.
func (r *Role) forClients(v *runner.View) (netip.Addr, bool) {
	if !slices.Contains(r.Bind, "*") {
		return netip.Addr{}, false
	}
	return v.Host.SecondIn(r.Networks(v))
}

// otherDoors are those for writes at the addresses that HAProxy listens on beside its own.
func (r *Role) otherDoors(v *runner.View, own netip.Addr) []runner.Door {
	hosts := slices.Clone(r.Bind)
	if second, ok := r.forClients(v); ok {
		hosts = append(hosts, second.String())
	}
	var doors []runner.Door
	for _, host := range hosts {
		if other, err := netip.ParseAddr(host); err == nil && other != own {
			doors = append(doors, runner.Door{Purpose: runner.DoorWrites, Address: other, Port: r.WritesPort, Rank: -1})
		}
	}
	return doors
}
