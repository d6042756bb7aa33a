package logins

import (
	"errors"
	"net/netip"
	"reflect"
	"slices"

	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/runner"
)

// login is a client that connects over TCP. A group or a regular expression stands for a name that only it matches.
type login struct {
	database, role string
	address        netip.Addr
	hasTLS         bool
}

func (r Rule) matches(l login) bool {
	has := func(names []string, name string) bool {
		return slices.Contains(names, all) || slices.Contains(names, name)
	}
	isOtherType := r.Type == local || r.Type == "hostgssenc" || r.Type == "hostssl" && !l.hasTLS ||
		r.Type == "hostnossl" && l.hasTLS
	return !isOtherType && r.Network.Contains(l.address) && has(r.Users, l.role) &&
		(has(r.Databases, l.database) || slices.Contains(r.Databases, "sameuser") && l.database == l.role)
}

// findRule returns the index of the rule that decides on a login, or -1.
func (p Policy) findRule(l login) int {
	return slices.IndexFunc(p.Rules, func(r Rule) bool { return r.matches(l) })
}

// RefuseBypasses refuses each rule that keeps a client out, or asks more of it than a password, if that client gets in
// otherwise through a balancer. needsTLS is set if the clients of a balancer must use TLS where no rule applies.
func (p Policy) RefuseBypasses(v *runner.View, needsTLS bool) error {
	var refusals []error
	for i, r := range p.Rules {
		for host := range v.Each("balancers") {
			ports := clientPorts(host, "haproxy")
			if len(ports) == 0 || !p.isBypassed(i, host.Address, ports[0].Networks, needsTLS) {
				continue
			}
			refusal := runner.Refusing("clients can bypass postgres.hba[%d] through HAProxy on %s", i, host.Name).
				Because("behind HAProxy all clients have the balancer's address, %s, and get past the rule `%s`",
					host.Address, r.formatLine(r.Method)).
				Next("to apply the rule to all clients of the balancers, repeat it at the top with each balancer's address").
				Next("or keep %s away from the balancers with haproxy.client_networks", r.Network).
				Next("or, to accept that it holds only for direct connections, add `direct_only: true` to the rule")
			refusals = append(refusals, override.Choice{Refusal: refusal})
			break
		}
	}
	return errors.Join(refusals...)
}

// isBypassed tries one login of each kind that the rules can tell apart. sources may connect to the balancer.
func (p Policy) isBypassed(i int, balancer netip.Addr, sources []netip.Prefix, needsTLS bool) bool {
	r := p.Rules[i]
	if r.IsDirectOnly || r.isPasswordOnly() || r.Type == local || slices.Equal(r.Databases, []string{"replication"}) {
		return false
	}
	for _, l := range p.listLogins(r, sources) {
		if p.findRule(l) != i {
			continue
		}
		l.address = balancer
		switch behind := p.findRule(l); {
		case behind < 0 && (l.hasTLS || !needsTLS) && l.role != "postgres":
			return true
		case behind >= 0 && p.Rules[behind].Method != reject && !r.asksTheSameAs(p.Rules[behind]):
			return true
		}
	}
	return false
}

func (r Rule) asksTheSameAs(other Rule) bool {
	return r.Method == other.Method && reflect.DeepEqual(r.Options, other.Options)
}

// listLogins returns logins from the sources that rule r may match.
func (p Policy) listLogins(r Rule, sources []netip.Prefix) (logins []login) {
	databases := p.listNames(r.Databases, func(other Rule) []string { return other.Databases })
	roles := p.listNames(r.Users, func(other Rule) []string { return other.Users })
	for _, address := range p.listAddresses(sources) {
		if !r.Network.Contains(address) {
			continue
		}
		for _, role := range roles {
			for _, database := range append(slices.Clip(databases), role) {
				logins = append(logins, login{database, role, address, false}, login{database, role, address, true})
			}
		}
	}
	return logins
}

// listNames replaces the keyword all by the names of all rules, and one that no rule has.
func (p Policy) listNames(names []string, of func(Rule) []string) []string {
	if !slices.Contains(names, all) {
		return names
	}
	names = []string{""}
	for _, r := range p.Rules {
		names = append(names, of(r)...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == all || name == "replication" })
}

// listAddresses returns the first address of each stretch of the sources in which no network begins or ends.
func (p Policy) listAddresses(sources []netip.Prefix) (addresses []netip.Addr) {
	networks := slices.Clone(sources)
	for _, r := range p.Rules {
		if r.Network.IsValid() {
			networks = append(networks, r.Network)
		}
	}
	for _, network := range networks {
		last := network.Masked().Addr().AsSlice()
		for bit := network.Bits(); bit < len(last)*8; bit++ {
			last[bit/8] |= 0x80 >> (bit % 8)
		}
		end, _ := netip.AddrFromSlice(last) // it has the length of an address
		addresses = append(addresses, network.Masked().Addr(), end.Next())
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(addresses), func(address netip.Addr) bool {
		return !slices.ContainsFunc(sources, func(source netip.Prefix) bool { return source.Contains(address) })
	})
}
